#include "redis/command/admin/snapshot.h"

#include "config/address.h"
#include "keyspace/snapshot/request.h"
#include "quorum/record/multikey_op.h"
#include "redis/command/data/changes.h"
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

/* The state of the call is the damage count for the reply, or NULL if the reply is OK. */
static void on_stored(struct call *call, const void *answer)
{
    const bool *is_stored = answer;
    const int64_t *count = call->state;
    struct reply reply = call_reply(call);

    if (!*is_stored) {
        reply_error(&reply, "BUSY too many requests in flight");
    } else if (count != NULL) {
        reply_integer(&reply, *count);
    } else {
        reply_ok(&reply);
    }
    call_finish(call);
}

static enum run reply_when_stored(struct invocation *in)
{
    operation_query(in->call, (struct cluster_query){.kind = CLUSTER_QUERY_DURABLE}, on_stored,
                    &(bool){false});
    return RUN_STARTED;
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
        return reply_when_stored(in);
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
    if (count == 0) { /* The caller only reads the count, and need not wait for the disk. */
        reply_integer(&in->reply, (int64_t)present);
        return RUN_REPLIED;
    }
    io->record_backup_damage(io->context, (uint64_t)count);
    int64_t *raised = call_set_state(in->call, mem_alloc(sizeof(*raised)), NULL);
    *raised = MAX((int64_t)present, count);
    return reply_when_stored(in);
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

/* -- The dot log. A hold is a cursor, like that of a consumer of changes. */

/* Parse the partition argv[at] and the next dot set, which the caller releases, or else reply. */
static bool parse_dots(struct invocation *in, uint32_t at, uint16_t *partition, struct dotset *dots)
{
    struct reader encoded = reader_of(in->argv[at + 1]);
    const struct place *place = clients_view(in->clients)->place;
    int64_t number;

    if (!changes_parse_number(in, in->argv[at], "the partition", 0,
                              place != NULL ? (int64_t)place->partitions_count - 1 : -1, &number)) {
        return false;
    }
    *partition = (uint16_t)number;
    if (dotset_decode(dots, &encoded, DOTSET_INTERVALS_MAX) != OK || !reader_done(&encoded)) {
        dotset_release(dots);
        reply_error_printf(&in->reply, "ERR the dot set of partition %u is malformed", *partition);
        return false;
    }
    return true;
}

enum run run_rf_snapshot_hold(struct invocation *in)
{
    struct arena *arena = &in->clients->arena;
    struct partition_cursor *cursors = ARENA_ARRAY(arena, struct partition_cursor, in->argc / 2);
    struct changes_query query = {CHANGES_HOLD, .cursors = cursors};

    if (in->argc % 2 == 0) {
        return invocation_syntax_error(in);
    }
    if (!changes_parse_name(in, CURSOR_OF_BACKUP, &query.name)) {
        return RUN_REPLIED;
    }
    for (uint32_t i = 3; i < in->argc; i += 2) {
        struct partition_cursor *next = &cursors[query.cursors_count++];
        struct log_cursor cursor = {0};
        struct buf encoded;
        if (!parse_dots(in, i, &next->partition, &cursor.dots)) {
            return RUN_REPLIED;
        }
        buf_init(&encoded, SIZE_MAX);
        log_cursor_encode(&cursor, &encoded);
        next->encoded = arena_copy_bytes(arena, buf_bytes(&encoded));
        buf_release(&encoded);
        dotset_release(&cursor.dots);
    }
    return changes_start(in->call, &query, changes_on_done);
}

static void on_released(struct call *call, const void *result)
{
    changes_on_done(call, &(struct changes_result){
                              .failure = ((const struct changes_result *)result)->failure});
}

enum run run_rf_snapshot_release(struct invocation *in)
{
    struct changes_query query = {.action = CHANGES_DELETE};

    return changes_parse_name(in, CURSOR_OF_BACKUP, &query.name)
               ? changes_start(in->call, &query, on_released)
               : RUN_REPLIED;
}

static void on_log(struct call *call, const void *answer)
{
    const struct log_page *page = answer;
    struct reply reply = call_reply(call);

    if (page == NULL) {
        reply_error(&reply, "BUSY too many requests in flight");
    } else {
        reply_array(&reply, 2);
        reply_integer(&reply, page->is_last ? -1 : (int64_t)page->position);
        reply_bulk(&reply, page->entries);
    }
    call_finish(call);
}

enum run run_rf_snapshot_log(struct invocation *in)
{
    struct dotset dots = {0};
    struct log_query query = {.dots = &dots};
    int64_t position;

    if (!changes_parse_number(in, in->argv[4], "the position", 0, INT64_MAX, &position) ||
        !parse_dots(in, 2, &query.partition, &dots)) {
        return RUN_REPLIED;
    }
    query.position = (uint64_t)position;
    operation_query(in->call, (struct cluster_query){CLUSTER_QUERY_LOG, .log = &query}, on_log,
                    NULL);
    dotset_release(&dots);
    return RUN_STARTED;
}
