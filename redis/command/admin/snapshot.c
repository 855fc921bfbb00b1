#include "redis/command/admin/snapshot.h"

#include "config/address.h"
#include "quorum/record/multikey_op.h"
#include "quorum/snapshot/request.h"
#include "redis/session/call.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"

/* A request cannot use up the damage count, which never decreases. */
enum { DAMAGE_STEP_MAX = 1000 };

enum run run_rf_snapshot_members(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    size_t start = in->reply.buf->size, count = 0;

    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        bool is_standalone = member->client_port != 0;
        const char *host = is_standalone ? member->client_host : member->cluster_host;
        if (member->status == MEMBER_GONE || (member->weight == 0 && !member->self)) {
            continue;
        }
        reply_array(&in->reply, 4);
        reply_bulk_text(&in->reply, member->name);
        reply_bulk_text(&in->reply, address_is_wildcard(host) ? member->peer_host : host);
        reply_integer(&in->reply, is_standalone ? member->client_port : member->cluster_port);
        reply_integer(&in->reply, member->self);
        count++;
    }
    reply_array_since(&in->reply, start, count);
    return RUN_REPLIED;
}

enum run run_rf_snapshot_complete(struct invocation *in)
{
    const struct clients_io *io = &in->clients->io;
    int64_t wall_ms;

    if (!bytes_to_i64(in->argv[2], &wall_ms) || wall_ms <= 0) {
        reply_error(&in->reply, "ERR the time of a backup must be a positive number of Unix ms");
    } else if (!io->record_backup(io->context, (uint64_t)wall_ms)) {
        reply_error(&in->reply, "ERR the time is in the future");
    } else {
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}

enum run run_rf_snapshot_damage(struct invocation *in)
{
    const struct clients_io *io = &in->clients->io;
    uint64_t present = clients_view(in->clients)->backup_damage;
    int64_t count;

    if (!bytes_to_i64(in->argv[2], &count) || count < 0 ||
        (uint64_t)count > present + DAMAGE_STEP_MAX) {
        reply_error_printf(&in->reply, "ERR the count must be from 0 to %d above the present one",
                           DAMAGE_STEP_MAX);
        return RUN_REPLIED;
    }
    io->record_backup_damage(io->context, (uint64_t)count);
    reply_integer(&in->reply, MAX((int64_t)present, count));
    return RUN_REPLIED;
}

static void on_counted(struct call *call, const void *answer)
{
    const struct count_result *result = answer;
    struct reply reply = call_reply(call);

    if (result->outcome != OUTCOME_DONE) {
        reply_error(&reply, "TRYAGAIN some partitions cannot be counted");
    } else {
        reply_array(&reply, QUORUM_DATABASES);
        for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
            reply_integer(&reply, (int64_t)result->keys[i]);
        }
    }
    call_finish(call);
}

enum run run_rf_snapshot_keys(struct invocation *in)
{
    const struct count_query count = {.timeout_ms = in->clients->options->request_timeout_ms,
                                      .regional = clients_view(in->clients)->is_regional,
                                      .takes_global = true};

    operation_query(in->call, (struct cluster_query){CLUSTER_QUERY_COUNT, .count = count},
                    on_counted, &(struct count_result){.outcome = OUTCOME_BUSY});
    return RUN_STARTED;
}

enum run run_rf_snapshot(struct invocation *in)
{
    const struct snapshot_request request = {(enum snapshot_action)in->command->variant,
                                             invocation_arg(in, 2), invocation_arg(in, 3),
                                             invocation_arg(in, 4)};

    struct cluster_query query = {CLUSTER_QUERY_SNAPSHOT, .snapshot = {in->session->id, &request}};
    return operation_run_encoded(in, query);
}
