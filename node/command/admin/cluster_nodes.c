#include "node/command/admin/cluster_nodes.h"

#include "node/command/admin/cluster.h"
#include "node/session/invocation.h"
#include "ring/slot.h"

#include <string.h>

/* CLUSTER subcommands that monitoring asks for: replicas (there are none), links, shard id,
 * failure reports, and what slots hold. */

static bool is_member(const struct view *view, struct bytes id)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        if (view->members[i].status != MEMBER_GONE &&
            bytes_equal(id, bytes_of(view->members[i].id))) {
            return true;
        }
    }
    return false;
}

/* Return true if argv[2] is the id of a member. Otherwise reply with an error. */
static bool require_member(struct invocation *in)
{
    struct bytes id = in->argv[2];

    if (!is_member(clients_view(in->clients), id)) {
        reply_error_with_argument(&in->reply, "ERR Unknown node ", id, "");
        return false;
    }
    return true;
}

/* Nobody reports failures to others: each node judges by what it hears itself. */
enum run run_cluster_count_failure_reports(struct invocation *in)
{
    if (invocation_require_cluster_mode(in) && require_member(in)) {
        reply_integer(&in->reply, 0);
    }
    return RUN_REPLIED;
}

/* CLUSTER REPLICAS, CLUSTER SLAVES: every node is a master. */
enum run run_cluster_replicas(struct invocation *in)
{
    if (invocation_require_cluster_mode(in) && require_member(in)) {
        reply_array(&in->reply, 0);
    }
    return RUN_REPLIED;
}

/* One connection per pair of members carries both directions. */
enum run run_cluster_links(struct invocation *in)
{
    const struct view *view = clients_view(in->clients);
    struct reply *reply = &in->reply;
    size_t count = 0;

    if (!invocation_require_cluster_mode(in)) {
        return RUN_REPLIED;
    }
    for (unsigned i = 0; i < view->members_count; i++) {
        count += view->members[i].connected && !view->members[i].self;
    }
    reply_array(reply, count);
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = view->members + i;
        if (!member->connected || member->self) {
            continue;
        }
        bool dialed = view->self < i;
        reply_map(reply, 6);
        reply_bulk_text(reply, "direction");
        reply_bulk_text(reply, dialed ? "to" : "from");
        reply_bulk_text(reply, "node");
        reply_bulk_text(reply, member->id);
        reply_bulk_text(reply, "create-time");
        reply_integer(reply, in->clients->now.wall_ms - (int64_t)member->since_ms);
        reply_bulk_text(reply, "events");
        reply_bulk_text(reply, "rw");
        reply_bulk_text(reply, "send-buffer-allocated");
        reply_integer(reply, 0);
        reply_bulk_text(reply, "send-buffer-used");
        reply_integer(reply, 0);
    }
    return RUN_REPLIED;
}

/* Every node is a shard of its own. */
enum run run_cluster_myshardid(struct invocation *in)
{
    return run_cluster_myid(in);
}
