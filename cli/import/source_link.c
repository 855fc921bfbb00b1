/* cli/import/source_link.c - the connection on which an import acts as a replica of its source. */
#include "cli/import/source_link.h"

#include "cli/import/replication/sync.h"
#include "cli/import/spool.h"
#include "client/clock.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

enum {
    ACK_PERIOD_MS = 1000,
    RECONNECT_MS = 500,
    SILENCE_MS = 60 * 1000, /* The default of Redis's repl-timeout. */
    ARRIVAL_STEP_MS = 100,
    READS_MAX = 256, /* In one poll. */
};

/* The time at which the stream from `offset` on began to arrive. */
struct arrival {
    uint64_t offset, time_ms;
};

struct source_link {
    const struct source *source;
    const char *directory;
    bool follows;
    struct source_link_status status;
    struct redis_client *client; /* NULL while the link is down. */
    struct sync_parser sync;
    struct spool snapshot, stream;
    struct buf arrivals; /* An array of struct arrival, for the bytes that are not yet handled. */
    uint64_t handled_offset, acknowledged_offset;
    uint64_t received_ms, acknowledged_ms, closed_ms; /* Monotonic times of the last such event. */
    char id[SYNC_ID_SIZE + 1], error[1024];
};

/* Close the connection. A link that has no snapshot yet cannot resume, so it always fails. */
static PRINTF_LIKE(3, 4) void disconnect(struct source_link *link, enum source_link_state state,
                                         const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(link->error, sizeof(link->error), format, arguments);
    va_end(arguments);
    link->status.state = link->status.state == SOURCE_LINK_SNAPSHOT ? SOURCE_LINK_FAILED : state;
    link->closed_ms = clock_now_ms();
    redis_client_free(link->client);
    link->client = NULL;
}

static void fail_file(struct source_link *link)
{
    disconnect(link, SOURCE_LINK_FAILED, "cannot use a temporary file in %s (--temp-dir): %s",
               link->directory, strerror(errno));
}

/* ---- Connecting ---- */

static int64_t read_clock_lead_ms(struct redis_client *client)
{
    int64_t asked_ms = clock_unix_ms(), now_us;
    redisReply *info = redis_client_command(client, "INFO server");
    char text[32];
    bool is_known = redis_reply_info_field(info, "server_time_usec", text, sizeof(text)) &&
                    bytes_to_i64(bytes_of(text), &now_us);

    freeReplyObject(info);
    return is_known ? now_us / 1000 - asked_ms : 0;
}

static void request_sync(struct source_link *link)
{
    bool is_first = link->status.state == SOURCE_LINK_SNAPSHOT;
    struct redis_client *client =
        redis_client_connect(link->source->host, link->source->port, &link->source->options);
    char text[32];

    /* A server refuses the options that it does not know, which does no harm. Valkey sends hashes
     * with field TTLs only to a replica of version 9. */
    freeReplyObject(redis_client_command(client, "REPLCONF capa eof capa psync2"));
    freeReplyObject(redis_client_command(client, "REPLCONF version 9.0.0"));
    if (is_first) {
        link->status.clock_lead_ms = read_clock_lead_ms(client);
    }
    if (!link->follows) {
        freeReplyObject(redis_client_command(client, "REPLCONF rdb-only 1"));
    } else if (is_first) {
        redisReply *info = redis_client_command(client, "INFO cluster");
        bool is_known = redis_reply_info_field(info, "cluster_enabled", text, sizeof(text));
        link->status.is_standalone = is_known && text[0] == '0';
        link->status.is_cluster = is_known && text[0] != '0';
        freeReplyObject(info);
    }
    snprintf(text, sizeof(text), "%" PRIu64, link->status.offset + 1);
    const struct bytes argv[] = {BYTES_LITERAL("PSYNC"), bytes_of(is_first ? "?" : link->id),
                                 bytes_of(is_first ? "-1" : text)};
    redis_client_append(client, ARRAY_COUNT(argv), argv);
    link->client = client;
    link->sync = (struct sync_parser){0};
    link->received_ms = clock_now_ms();
    link->status.state = is_first ? SOURCE_LINK_SNAPSHOT : SOURCE_LINK_RESUMING;
    if (!redis_client_flush(client)) {
        disconnect(link, redis_client_was_refused(client) ? SOURCE_LINK_FAILED : SOURCE_LINK_DOWN,
                   "%s", redis_client_error(client));
    }
}

struct source_link *source_link_new(const struct source *source, const char *temporary_directory,
                                    bool follows)
{
    struct source_link *link = mem_alloc(sizeof(*link));

    *link = (struct source_link){.source = source,
                                 .directory = temporary_directory,
                                 .follows = follows,
                                 .status = {.error = link->error, .id = link->id},
                                 .stream.file = -1};
    buf_init(&link->arrivals, SIZE_MAX);
    if (!spool_open(&link->snapshot, temporary_directory) ||
        !spool_open(&link->stream, temporary_directory)) {
        fail_file(link);
    } else {
        request_sync(link);
    }
    return link;
}

void source_link_free(struct source_link *link)
{
    if (link == NULL) {
        return;
    }
    redis_client_free(link->client);
    spool_close(&link->snapshot);
    spool_close(&link->stream);
    buf_release(&link->arrivals);
    mem_free(link);
}

const struct source_link_status *source_link_status(const struct source_link *link)
{
    return &link->status;
}

/* ---- Receiving ---- */

static bool is_node(struct source_link *link)
{
    redisReply *status = redis_client_command(link->client, "RF.STATUS");
    bool is_from_node = status != NULL && redis_reply_is_from_node(status);

    freeReplyObject(status);
    return is_from_node;
}

/* Ringfort refuses PSYNC, and answers SYNC with a snapshot. */
static void on_ringfort(struct source_link *link)
{
    link->status.is_ringfort = true;
    if (link->follows) {
        disconnect(link, SOURCE_LINK_FAILED, "the server has no replication stream");
        return;
    }
    redis_client_append(link->client, 1, (struct bytes[]){BYTES_LITERAL("SYNC")});
    link->sync = (struct sync_parser){.state = SYNC_HEADER};
}

static void on_refused(struct source_link *link, const char *error)
{
    bool is_temporary = source_error_is_temporary(error);
    if (link->status.is_ringfort) {
        disconnect(link, SOURCE_LINK_FAILED, "the server refused SYNC (%s)", error);
        return;
    }
    const char *advice = redis_error_has_code(error, "NOAUTH")
                             ? "give the password in the URL or with --source-password-file"
                         : redis_error_has_code(error, "NOPERM")
                             ? "the user needs +psync and +replconf"
                         : is_temporary ? "try again later"
                                        : "if it allows no replicas, import an RDB file";

    disconnect(link, is_temporary ? SOURCE_LINK_DOWN : SOURCE_LINK_FAILED,
               "the server refused PSYNC (%s); %s", error, advice);
}

/* Consume the part of `*input` that belongs to the answer to PSYNC. */
static void receive_answer(struct source_link *link, struct bytes *input)
{
    struct source_link_status *status = &link->status;
    const struct sync_parser *sync = &link->sync;
    struct bytes part = sync_parse(&link->sync, input);
    bool is_first = status->state == SOURCE_LINK_SNAPSHOT;

    if (sync->state == SYNC_REFUSED && is_first && !status->is_ringfort &&
        redis_error_has_code(sync->line + 1, "ERR") && is_node(link)) {
        on_ringfort(link);
    } else if (sync->state == SYNC_REFUSED) {
        on_refused(link, sync->line + 1);
    } else if (sync->state == SYNC_MALFORMED || (is_first && sync->state == SYNC_PARTIAL)) {
        disconnect(link, SOURCE_LINK_FAILED, "the answer to PSYNC is malformed");
    } else if (!is_first && sync->state != SYNC_ANSWER && sync->state != SYNC_PARTIAL) {
        disconnect(link, SOURCE_LINK_FAILED,
                   "the server demands a full resynchronization, because it has restarted or its "
                   "backlog is too small; raise its repl-backlog-size, empty the cluster with "
                   "FLUSHALL, and import again");
    } else if (!spool_write(&link->snapshot, part) ||
               (sync->state == SYNC_FULL &&
                ftruncate(link->snapshot.file, (off_t)sync->size) != 0)) {
        fail_file(link);
    } else if (sync->state == SYNC_FULL || sync->state == SYNC_PARTIAL) {
        status->state = SOURCE_LINK_UP;
        link->acknowledged_ms = 0;
        if (sync->id[0] != '\0') {
            memcpy(link->id, sync->id, sizeof(link->id));
        }
    }
    if (is_first) {
        status->start_offset = status->offset = sync->offset;
        status->snapshot_size = sync->size;
        status->snapshot_received_size = sync->received_size;
    }
}

static void receive_stream(struct source_link *link, struct bytes input)
{
    const struct arrival *arrivals = (const void *)link->arrivals.data;
    size_t count = link->arrivals.size / sizeof(*arrivals);

    if (!spool_write(&link->stream, input)) {
        fail_file(link);
        return;
    }
    if (count == 0 || link->received_ms - arrivals[count - 1].time_ms >= ARRIVAL_STEP_MS) {
        buf_put(&link->arrivals, &(struct arrival){link->status.offset, link->received_ms},
                sizeof(*arrivals));
    }
    link->status.offset += input.size;
}

/* Handle what the client has read. Return false if that is nothing. */
static bool receive(struct source_link *link)
{
    struct bytes input = redis_client_take_raw(link->client, SIZE_MAX);

    if (input.size == 0) {
        return false;
    }
    link->received_ms = clock_now_ms();
    if (link->status.state != SOURCE_LINK_UP) {
        receive_answer(link, &input);
    }
    if (link->status.state == SOURCE_LINK_UP && input.size > 0) {
        receive_stream(link, input);
    }
    return true;
}

static void send_acknowledgement(struct source_link *link)
{
    char digits[32];

    if (link->status.state != SOURCE_LINK_UP || !link->follows) {
        return;
    }
    snprintf(digits, sizeof(digits), "%" PRIu64, link->acknowledged_offset);
    const struct bytes argv[] = {BYTES_LITERAL("REPLCONF"), BYTES_LITERAL("ACK"), bytes_of(digits)};
    redis_client_append(link->client, ARRAY_COUNT(argv), argv);
    link->acknowledged_ms = clock_now_ms();
}

void source_link_poll(struct source_link *link, int timeout_ms)
{
    if (link->status.state == SOURCE_LINK_DOWN &&
        clock_now_ms() - link->closed_ms >= RECONNECT_MS) {
        request_sync(link);
    }
    if (link->client == NULL) {
        (void)poll(NULL, 0, timeout_ms);
        return;
    }
    if (clock_now_ms() - link->acknowledged_ms >= ACK_PERIOD_MS) {
        send_acknowledgement(link);
    }
    for (unsigned i = 0; i < READS_MAX && link->client != NULL; i++) {
        struct pollfd ready = redis_client_pollfd(link->client);
        if (receive(link)) {
            timeout_ms = 0;
        } else if (redis_client_error(link->client) != NULL) {
            disconnect(link, SOURCE_LINK_DOWN, "%s", redis_client_error(link->client));
        } else if (poll(&ready, 1, timeout_ms) > 0) {
            (void)!redis_client_transfer(link->client);
        } else if (clock_now_ms() - link->received_ms > SILENCE_MS) {
            disconnect(link, SOURCE_LINK_DOWN, "nothing has arrived for %d s", SILENCE_MS / 1000);
        } else {
            break;
        }
    }
}

/* ---- The consumer ---- */

int source_link_take_snapshot(struct source_link *link)
{
    int file = link->snapshot.file;

    ASSERT(file >= 0);
    link->snapshot.file = -1;
    return file;
}

void source_link_read(struct source_link *link, size_t size_max, struct buf *out)
{
    if (!spool_read(&link->stream, size_max, out)) {
        fail_file(link);
    }
}

void source_link_advance(struct source_link *link, uint64_t offset, bool acknowledges)
{
    const struct arrival *arrivals = (const void *)link->arrivals.data;
    size_t count = link->arrivals.size / sizeof(*arrivals), past = 0;

    if (offset <= link->handled_offset) {
        return;
    }
    link->handled_offset = offset;
    while (past < count &&
           (past + 1 < count ? arrivals[past + 1].offset : link->status.offset) <= offset) {
        past++;
    }
    if (past > 0) {
        buf_consume(&link->arrivals, past * sizeof(*arrivals));
    }
    if (acknowledges) {
        link->acknowledged_offset = offset;
        send_acknowledgement(link);
    }
}

uint64_t source_link_lag_ms(const struct source_link *link)
{
    const struct arrival *arrivals = (const void *)link->arrivals.data;

    return link->arrivals.size == 0 ? 0 : clock_now_ms() - arrivals[0].time_ms;
}
