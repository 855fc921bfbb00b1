#include "redis/command/admin/sync.h"

#include "base/fiber.h"
#include "base/hex.h"
#include "base/time_units.h"
#include "redis/command/admin/member_snapshots.h"
#include "redis/pubsub/pubsub.h"
#include "redis/rdb/crc64.h"
#include "redis/rdb/file.h"
#include "redis/rdb/payload.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/types/generic/export.h"

#include <inttypes.h>
#include <stdio.h>

#define NO_REPLICAS                                                                                \
    "ERR Ringfort sends no replication stream, so a replica would not stay current; use "          \
    "'ringfort import --follow' to keep a Redis server up to date"

enum {
    STACK_SIZE = 512 * 1024,
    MARK_SIZE = 40,
    ERROR_SIZE = 384,
    PART_SIZE = 256 * 1024, /* The output that is passed to the client at a time. */
    SLICE_NS = 2 * NS_PER_MS,
    RETRY_MS = 250,
    QUORUM_WAIT_MS = 10000,
    NEWLINE_MS = 1000,
    STALL_MS = 60 * 1000,   /* The members keep an unused snapshot for this long. */
    MEMORY_SIZE = 48 << 20, /* About what the reader's batches can take. */
};

/* The state of one SYNC. The fiber writes the file into `output`, and the call's own stack sends
 * that and the requests. Between events, the call has queries in flight or sleeps, never both. */
struct sync_state {
    struct call *call;
    struct sync_options options;
    struct member_snapshots *snapshots;
    struct fiber *fiber;
    bool can_continue; /* The fiber does not wait for a result, or one has arrived. */
    bool is_advancing, is_cancelled, is_done;
    uint64_t resume_ns;     /* The fiber pauses until then. */
    uint64_t newline_ns;    /* When the client is next shown that the node is alive. */
    bool has_begun;         /* The first line of the reply has been written. */
    char error[ERROR_SIZE]; /* Why the SYNC has failed; empty if it has not. */
    struct buf output;
    struct timer stall; /* Set while the call waits for the client to read. */

    /* The state of one pass over the snapshot. */
    struct snapshot_reader *reader;
    struct exporter *exporter;
    bool is_measuring; /* The pass only finds the size and the dialect. */
    enum rdb_dialect dialect;
    uint64_t size, crc;
    unsigned database;
    struct buf item;
    struct arena arena; /* The memory of one key. */
};

/* ---- The fiber ---- */

static bool suspend(struct call *call, bool can_continue)
{
    struct sync_state *sync = call->state;

    sync->can_continue = can_continue;
    if (!sync->is_cancelled) {
        fiber_suspend(sync->fiber);
    }
    return !sync->is_cancelled;
}

static bool append(void *context, struct bytes part)
{
    struct sync_state *sync = context;

    sync->size += part.size;
    if (sync->is_measuring) {
        return !sync->is_cancelled;
    }
    sync->crc = crc64_update(sync->crc, part);
    buf_put_bytes(&sync->output, part);
    return sync->output.size < PART_SIZE || suspend(sync->call, true /* can_continue */);
}

static bool append_item(struct sync_state *sync)
{
    bool goes_on = append(sync, buf_bytes(&sync->item));

    buf_clear_shrink(&sync->item, PART_SIZE);
    return goes_on;
}

static bool visit(void *context, struct bytes stored_key, const struct object *object)
{
    struct sync_state *sync = context;
    struct export_item item;

    arena_reset(&sync->arena);
    enum export_kind kind =
        export_decode(stored_key, object, sync->reader->sources->wall_ms, &sync->arena, &item);
    if (kind == EXPORT_LIBRARY) {
        rdb_payload_put_library(&sync->item, item.value.payload);
        return append_item(sync);
    }
    if (kind == EXPORT_NOTHING || sync->options.wants_only_functions) {
        return true;
    }
    if (kind == EXPORT_MARKER) {
        rdb_file_put_note(&sync->item, RDB_NOTE_RESTORING);
        return append_item(sync);
    }
    /* The order of the keys can differ between passes, and the size must not depend on it. */
    if (item.key.database != sync->database || !sync->options.accepts_mark) {
        sync->database = item.key.database;
        rdb_file_put_database(&sync->item, item.key.database);
    }
    if (item.has_siblings) {
        rdb_file_put_siblings(&sync->item, item.siblings);
    }
    if (export_has_field_ttls(&item.value)) {
        sync->dialect = RDB_REDIS;
    }
    return append_item(sync) && exporter_put_key(sync->exporter, item.key.user, &item.value,
                                                 (struct export_sink){append, sync});
}

/* Write or measure the whole file. Return false with sync->error set. */
static bool run_pass(struct sync_state *sync)
{
    sync->size = sync->crc = 0;
    sync->database = QUORUM_DATABASES;
    rdb_file_put_header(&sync->item, sync->dialect);
    if (append_item(sync) &&
        snapshot_reader_scan(sync->reader, (struct snapshot_visitor){visit, sync})) {
        rdb_file_put_end(&sync->item, sync->crc);
        return append_item(sync);
    }
    bool lacks_quorum = sync->reader->failure == SNAPSHOT_FAILURE_QUORUM;
    snprintf(sync->error, sizeof(sync->error), "%s%s",
             lacks_quorum ? "TRYAGAIN too many members have failed during the transfer; "
                          : "ERR a value is corrupt; 'ringfort export' names it",
             lacks_quorum ? member_snapshots_problem(sync->snapshots) : "");
    return false;
}

static void write_with_size(struct sync_state *sync)
{
    sync->is_measuring = true;
    if (!run_pass(sync)) {
        return;
    }
    uint64_t size = sync->size;
    sync->is_measuring = false;
    sync->has_begun = true;
    buf_printf(&sync->output, "$%" PRIu64 "\r\n", size);
    /* A write that only a failed member has is missing from the second pass. */
    if (run_pass(sync) && sync->size != size) {
        snprintf(sync->error, sizeof(sync->error), "a member has failed meanwhile");
    }
}

/* The header precedes the keys, so it has the oldest version even if a hash has field TTLs. */
static void write_with_mark(struct sync_state *sync)
{
    const struct clients_io *io = &sync->call->clients->io;
    uint8_t random[MARK_SIZE / 2];
    char mark[MARK_SIZE + 1];

    io->random(io->context, random, sizeof(random));
    hex_encode(random, sizeof(random), mark);
    sync->has_begun = true;
    buf_printf(&sync->output, "$EOF:%s\r\n", mark);
    if (run_pass(sync)) {
        buf_put(&sync->output, mark, MARK_SIZE);
    }
}

/* Set sync->reader, or sync->error if some partition stays without a quorum. */
static void take_snapshot(struct sync_state *sync)
{
    const struct clients *clients = sync->call->clients;
    uint64_t until_ns = sync->call->started_ns + QUORUM_WAIT_MS * NS_PER_MS;

    while ((sync->reader = member_snapshots_take(sync->snapshots)) == NULL) {
        sync->resume_ns = clients->now.ns + RETRY_MS * NS_PER_MS;
        if (sync->resume_ns > until_ns || !suspend(sync->call, true /* can_continue */)) {
            snprintf(sync->error, sizeof(sync->error),
                     "TRYAGAIN some partitions have too few replicas for a snapshot; %s",
                     member_snapshots_problem(sync->snapshots));
            return;
        }
    }
}

static void run_fiber(void *context)
{
    struct sync_state *sync = context;

    if (!sync->is_cancelled) {
        take_snapshot(sync);
    }
    if (sync->reader != NULL) {
        sync->exporter = exporter_new(export_pages_of(sync->reader), RDB_REDIS);
        (sync->options.accepts_mark ? write_with_mark : write_with_size)(sync);
        exporter_free(sync->exporter);
    }
    sync->is_done = true;
    for (;;) {
        fiber_suspend(sync->fiber);
    }
}

/* ---- The call ---- */

/* An unfinished fiber runs to its end without waiting, so that it frees its memory. */
static void on_free(struct call *call)
{
    struct sync_state *sync = call->state;

    timer_cancel(call->clients->timers, &sync->stall);
    sync->is_cancelled = true;
    fiber_resume(sync->fiber);
    ASSERT(sync->is_done);
    fiber_free(sync->fiber);
    member_snapshots_free(sync->snapshots);
    arena_release(&sync->arena);
    buf_release(&sync->item);
    buf_release(&sync->output);
}

/* A client can recognize a failure within the file only by the end of the connection. */
static void cut_off(struct session *session, const char *error)
{
    char text[ERROR_SIZE + 128];

    snprintf(text, sizeof(text), "SYNC of client %s failed: %s", session->address, error);
    clients_log(session->clients, LOG_WARNING, text);
    lifecycle_close(session);
}

static void on_stall(void *context, struct timer *timer)
{
    const struct call *call = context;

    (void)timer;
    if (call->session != NULL) {
        cut_off(call->session, "it has read nothing for a minute");
    }
}

static void finish(struct call *call, const char *error)
{
    const struct sync_state *sync = call->state;

    if (call->session != NULL && error[0] != '\0' && sync->has_begun) {
        cut_off(call->session, error);
    } else if (error[0] != '\0') {
        struct reply reply = call_reply(call);
        reply_error(&reply, error);
    }
    call_finish(call);
}

static void send_output(struct sync_state *sync, struct session *session)
{
    uint64_t now_ns = session->clients->now.ns;

    if (!sync->has_begun && now_ns >= sync->newline_ns) {
        sync->newline_ns = now_ns + NEWLINE_MS * NS_PER_MS;
        buf_put_u8(&sync->output, '\n');
    }
    if (sync->output.size > 0 && sync->error[0] == '\0') {
        buf_put_bytes(output_buffer(session), buf_bytes(&sync->output));
    }
    buf_clear_shrink(&sync->output, 2 * PART_SIZE);
}

/* Run the fiber until it needs a result, its client is behind, or other work is due. */
static void run_slice(struct sync_state *sync, struct session *session)
{
    struct clients *clients = session->clients;
    uint64_t until_ns = clients_read_clock(clients) + SLICE_NS;

    member_snapshots_send(sync->snapshots);
    while (sync->can_continue && !sync->is_done && clients->now.ns >= sync->resume_ns &&
           session->backlog.unread_bytes == 0 &&
           output_event_bytes(session) <= sessions_output_limit(clients) &&
           clients_read_clock(clients) <= until_ns) {
        fiber_resume(sync->fiber);
        send_output(sync, session);
        if (!sync->is_done) {
            member_snapshots_send(sync->snapshots);
        }
    }
}

static void advance(struct call *call)
{
    struct sync_state *sync = call->state;
    struct session *session = call->session;
    /* Nothing resumes a session that is being closed when its client has read more. */
    bool must_end = session == NULL || session->departure.is_reset ||
                    hold_is_draining(call->clients) ||
                    (session->closing && session->backlog.unread_bytes > 0);

    if (sync->is_advancing) {
        return;
    }
    timer_cancel(call->clients->timers, &sync->stall);
    if (!must_end && !sync->is_done) {
        sync->is_advancing = true;
        run_slice(sync, session);
        sync->is_advancing = false;
    }
    if (call->pending > 0) {
        return;
    }
    if (sync->is_done || must_end) {
        finish(call,
               sync->is_done ? sync->error : "TRYAGAIN the node or the connection is being closed");
    } else if (call_await_turn(call, PART_SIZE, advance)) {
        timer_set(call->clients->timers, &sync->stall,
                  call->clients->now.ns + STALL_MS * NS_PER_MS);
    } else {
        call_sleep(call, MAX(sync->resume_ns, call->clients->now.ns + 1), advance);
    }
}

static void on_result(struct call *call, const void *result)
{
    struct sync_state *sync = call->state;

    member_snapshots_on_result(sync->snapshots, result);
    sync->can_continue = true;
    advance(call);
}

/* ---- The commands ---- */

enum run run_sync(struct invocation *in)
{
    struct session *session = in->session;
    uint64_t limit = in->clients->options->clients_max_bytes;

    if (session->mode.sync.is_replica) {
        reply_error(&in->reply, NO_REPLICAS);
        return RUN_REPLIED;
    }
    if (pubsub_is_subscriber(session) || session->mode.monitor ||
        session->tracking.client != NULL) {
        reply_error(&in->reply, "ERR SYNC needs a connection that receives no other messages");
        return RUN_REPLIED;
    }
    if (!call_claim(in->call, limit == 0 ? MEMORY_SIZE : MIN(limit / 8, (uint64_t)MEMORY_SIZE))) {
        reply_error(&in->reply, ERROR_NO_MEMORY);
        return RUN_REPLIED;
    }
    struct sync_state *sync = call_set_state(in->call, mem_alloc_zero(1, sizeof(*sync)), on_free);
    invocation_keep_args(in); /* A change of the user checks them again. */
    sync->call = in->call;
    sync->options = session->mode.sync;
    sync->snapshots =
        member_snapshots_new(&(struct member_snapshots_options){in->call, on_result, suspend});
    sync->fiber = fiber_new(STACK_SIZE, run_fiber, sync);
    sync->can_continue = true;
    sync->stall = (struct timer){.fire = on_stall, .context = in->call};
    sync->newline_ns = in->clients->now.ns + NEWLINE_MS * NS_PER_MS;
    buf_init(&sync->output, SIZE_MAX);
    buf_init(&sync->item, SIZE_MAX);
    arena_init(&sync->arena, 4096);
    call_sleep(in->call, in->clients->now.ns, advance);
    return RUN_STARTED;
}

/* Apply one option of REPLCONF. Return false after replying with an error. */
static bool set_option(struct invocation *in, struct bytes name, struct bytes value)
{
    struct sync_options *options = &in->session->mode.sync;
    bool is_filter = bytes_equal_nocase(name, "rdb-filter-only");

    /* An empty filter asks for the stream of commands without any data. */
    if (bytes_equal_nocase(name, "listening-port") || (is_filter && value.size == 0)) {
        options->is_replica = true;
        reply_error(&in->reply, NO_REPLICAS);
        return false;
    }
    if (is_filter && !bytes_equal_nocase(value, "functions")) {
        reply_error_printf(&in->reply, "ERR Unsupported rdb-filter-only option: %.*s",
                           invocation_quoted_size(value, 128), (const char *)value.data);
        return false;
    }
    if (!is_filter && !command_has_word("capa ip-address rdb-only version", name)) {
        reply_error_printf(&in->reply, "ERR Unrecognized REPLCONF option: %.*s",
                           invocation_quoted_size(name, 128), (const char *)name.data);
        return false;
    }
    options->wants_only_functions |= is_filter;
    options->accepts_mark |= bytes_equal_nocase(name, "capa") && bytes_equal_nocase(value, "eof");
    return true;
}

enum run run_replconf(struct invocation *in)
{
    if (in->argc % 2 == 0) {
        return invocation_syntax_error(in);
    }
    for (uint32_t i = 1; i < in->argc; i += 2) {
        if (bytes_equal_nocase(in->argv[i], "ack") || bytes_equal_nocase(in->argv[i], "getack")) {
            return RUN_REPLIED; /* Redis sends no reply to these. */
        }
        if (!set_option(in, in->argv[i], in->argv[i + 1])) {
            return RUN_REPLIED;
        }
    }
    reply_ok(&in->reply);
    return RUN_REPLIED;
}
