#include "node/command/data/fanout.h"
#include "node/command/dispatch.h"

#include "ring/slot.h"

#include <string.h>

/* CLUSTER subcommands that monitoring asks for: replicas (there are none), links, shard id,
 * failure reports, and what slots hold. */

static bool refuse_if_standalone(struct invocation *in)
{
    if (in->session->listener_mode == LISTENER_STANDALONE) {
        reply_error(&in->reply, "ERR This instance has cluster support disabled");
        return true;
    }
    return false;
}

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
    if (!refuse_if_standalone(in) && require_member(in)) {
        reply_integer(&in->reply, 0);
    }
    return RUN_REPLIED;
}

/* CLUSTER REPLICAS, CLUSTER SLAVES: every node is a master. */
enum run run_cluster_replicas(struct invocation *in)
{
    if (!refuse_if_standalone(in) && require_member(in)) {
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

    if (refuse_if_standalone(in)) {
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

static bool member_takes_over(const struct view_member *member)
{
    return !member->self && member->live && !member->stops && !member->rebuilding &&
           member->cluster_port != 0 && member->status != MEMBER_GONE;
}

/* So long after it was sent beyond a cut, a client that comes back has found nobody there. */
static const uint64_t AWAY_NS = 500000000;
/* So long a client may send nothing but what is ours, before it has to ask for the map anyway. */
static const uint64_t HINT_NS = 10000000000;

/* Who serves the slot when this node does not: its first live owner, else anybody. -1: nobody. */
static int successor(const struct view *view, unsigned slot)
{
    const struct place *place = view->place;
    const uint16_t *owners =
        place_owners(place, slot_partition((uint16_t)slot, place->partitions_count));
    unsigned owners_count = place_owners_count(place);

    for (unsigned i = 0; i < owners_count + view->members_count; i++) {
        unsigned index = i < owners_count ? owners[i] : i - owners_count;
        if (member_takes_over(&view->members[index])) {
            return (int)index;
        }
    }
    return -1;
}

/* Who may serve the slot beyond a cut. -1: nobody, or the client comes from there: it shall pause,
 * as it does when it reads that there is no quorum. */
static int beyond_cut(struct invocation *in, const struct view *view, unsigned slot)
{
    struct session *session = in->session;
    uint64_t now_ns = in->clients->now.ns;
    int to = slot_beyond(view, slot);
    bool again =
        session->away_ns != 0 && session->away_slot == slot && now_ns - session->away_ns < AWAY_NS;

    /* What has waited for its key, or has been taken in in pieces, is not to be sent again. */
    if (to < 0 || again || in->call != NULL || session->intake != NULL) {
        return -1;
    }
    session->away_ns = now_ns;
    session->away_slot = slot;
    return to;
}

/* Some clients learn from MOVED where this one slot is, and no more. So who is back is named by a
 * slot that it has again: a client with an old map soon sends one. */
static bool is_early_to_hint(const struct session *session, const struct view *view, unsigned slot)
{
    return !session->hint_presses && slot_primary(view, slot) == view->self &&
           session->clients->now.ns - session->hint_ns < HINT_NS;
}

bool command_is_sent_on(struct invocation *in)
{
    if (in->session->listener_mode != LISTENER_CLUSTER ||
        transaction_replies(in->session) != NULL) {
        return false; /* What has begun is done here. */
    }
    const struct view *view = clients_view(in->clients);
    bool leaves = in->clients->draining ||
                  (view->members_count > 0 && view->members[view->self].status == MEMBER_GONE);
    bool sends_on = leaves || hint_is_due(in);
    uint32_t first, step;

    if ((!sends_on && view->lost == 0) || view->place == NULL ||
        command_keys(in->command, in->argc, &first, &step) == 0) {
        return false;
    }
    unsigned slot = slot_of(in->argv[first]);
    if (!leaves && sends_on && is_early_to_hint(in->session, view, slot)) {
        return false;
    }
    int to = sends_on ? successor(view, slot) : -1;
    if (sends_on) {
        in->session->hint_ns = 0;
        in->session->hint_presses = false;
    }
    if (to < 0 && view->lost > 0) {
        if (command_knows_nobody(in, view)) {
            return true;
        }
        to = beyond_cut(in, view, slot);
    }
    if (to >= 0) {
        in->clients->sent_on_ns = in->clients->now.ns;
        reply_error_printf(&in->reply, "MOVED %u %s:%u", slot, view->members[to].cluster_host,
                           view->members[to].cluster_port);
    }
    return to >= 0;
}
