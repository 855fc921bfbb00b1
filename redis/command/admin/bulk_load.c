#include "redis/command/admin/bulk_load.h"

#include "keyspace/backlog.h"
#include "redis/session/invocation.h"
#include "ring/membership/feature_level.h"
#include "ring/region.h"

static const char *excuse_of(const struct cluster_view *view, const struct view_member *member)
{
    if (!region_is_same(member->rack, view->members[view->self].rack)) {
        return "is in another region";
    }
    if (!member->live) {
        return "is down";
    }
    if (member->rebuilding) {
        return "is rebuilding";
    }
    if (member->disk_space != DISK_SPACE_OK) {
        return "has a full disk";
    }
    if (member->disk_is_too_slow) {
        return "has a disk that is reported as too slow";
    }
    if (!member->self && member->feature_level < FEATURE_LEVEL_3_0) {
        return "runs an older version";
    }
    return "";
}

static void reply_member(struct invocation *in, const struct cluster_view *view, uint16_t index)
{
    const char *excuse = excuse_of(view, &view->members[index]);
    struct backlog_answer answer = {0};

    if (excuse[0] == '\0') {
        answer = keyspace_ask_backlog(clients_keyspace(in->clients), in->clients->now, index);
    }
    reply_array(&in->reply, 8);
    reply_bulk_text(&in->reply, view->members[index].name);
    reply_bulk_text(&in->reply, excuse);
    reply_integer(&in->reply, (int64_t)answer.reached_ns);
    reply_integer(&in->reply, (int64_t)answer.took_ns);
    reply_integer(&in->reply, (int64_t)answer.missing_count);
    reply_integer(&in->reply, (int64_t)answer.overdue_count);
    reply_integer(&in->reply, answer.is_busy);
    reply_integer(&in->reply, answer.is_working);
}

static bool stores_data(const struct view_member *member)
{
    return member->status < MEMBER_REMOVED && member->weight > 0;
}

static void reply_backlog(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    size_t count = 0;

    if (!view->ready || clients_keyspace(in->clients) == NULL) {
        reply_error(&in->reply, "LOADING this node does not serve yet; ask another one");
        return;
    }
    for (uint16_t i = 0; i < view->members_count; i++) {
        count += stores_data(&view->members[i]);
    }
    reply_array(&in->reply, 2 + count);
    reply_bulk_text(&in->reply, view->members[view->self].name);
    reply_integer(&in->reply, (int64_t)in->clients->now.ns);
    for (uint16_t i = 0; i < view->members_count; i++) {
        if (stores_data(&view->members[i])) {
            reply_member(in, view, i);
        }
    }
}

enum run run_rf_bulkload(struct invocation *in)
{
    if (in->argc == 1) {
        in->session->mode.bulk_load = true;
        reply_ok(&in->reply);
    } else if (in->argc == 2 && bytes_equal_nocase(in->argv[1], "backlog")) {
        reply_backlog(in);
    } else {
        reply_error(&in->reply, "ERR syntax error");
    }
    return RUN_REPLIED;
}
