#include "tests/sim/trace.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "base/hash.h"
#include "node/peer/wire.h"

static const char *const FRAME_NAMES[UINT8_MAX + 1] = {
#define MESSAGE_OF(number, NAME, ...) [number] = #NAME,
#include "quorum/record/message_table.h"
#define CONTROL_OF(number, NAME, ...) [number] = #NAME,
#include "node/peer/control_table.h"
};

static const char *const EVENT_NAMES[] = {
    [EVENT_START] = "start",
    [EVENT_STOP] = "stop",
    [EVENT_ANNOUNCE_STOP] = "announce stop",
    [EVENT_BATCH_END] = "turn",
    [EVENT_TIMER] = "timer",
    [EVENT_CLIENT_OPEN] = "client open",
    [EVENT_CLIENT_BYTES] = "client bytes",
    [EVENT_CLIENT_HUNG_UP] = "client hung up",
    [EVENT_CLIENT_EOF] = "client ended",
    [EVENT_CLIENT_CLOSED] = "client closed",
    [EVENT_CLIENT_BLOCKED] = "client blocked",
    [EVENT_PEER_OPEN] = "peer open",
    [EVENT_PEER_FAILED] = "peer failed",
    [EVENT_PEER_BYTES] = "peer bytes",
    [EVENT_PEER_CLOSED] = "peer closed",
    [EVENT_PEER_BLOCKED] = "peer blocked",
    [EVENT_HTTP_REQUEST] = "page",
    [EVENT_PEER_LISTEN] = "peer port",
    [EVENT_PEER_UDP] = "peer datagram",
    [EVENT_DISK_READ] = "disk read",
    [EVENT_DISK_SCAN] = "disk scan",
    [EVENT_DISK_DROP] = "disk drop",
    [EVENT_DISK_LOAD] = "disk load",
    [EVENT_DURABLE] = "durable",
    [EVENT_DISK_BLOCKED] = "disk blocked",
    [EVENT_STATS] = "stats",
};

static const char *const EFFECT_NAMES[] = {
    [EFFECT_CLIENT_SEND] = "client send",
    [EFFECT_CLIENT_CLOSE] = "client close",
    [EFFECT_CLIENT_PAUSE] = "client pause",

    [EFFECT_PEER_DIAL] = "peer dial",
    [EFFECT_PEER_SEND] = "peer send",
    [EFFECT_PEER_CLOSE] = "peer close",
    [EFFECT_DISK_READ] = "disk read",
    [EFFECT_DISK_SCAN] = "disk scan",
    [EFFECT_DISK_PUT] = "disk put",
    [EFFECT_DISK_DELETE] = "disk delete",
    [EFFECT_DISK_DROP] = "disk drop",
    [EFFECT_DISK_LOAD] = "disk load",
    [EFFECT_DISK_COMMIT] = "disk commit",
    [EFFECT_LOG] = "log",
    [EFFECT_TRACE] = "trace",
    [EFFECT_STOPPED] = "stopped",
    [EFFECT_FATAL] = "fatal",
    [EFFECT_DISK_COMPACT] = "disk compact",
    [EFFECT_DISK_SNAPSHOT] = "disk snapshot",
    [EFFECT_DISK_CORRUPT] = "disk damaged",
    [EFFECT_HTTP_RESPONSE] = "page",
    [EFFECT_PEER_LISTEN] = "peer listen",
    [EFFECT_PEER_UDP] = "peer datagram",
    [EFFECT_REJOIN] = "join",
};

/* The hashed fields of an event or effect. The struct has no padding. */
struct chained {
    uint64_t before, at_ns, id, sequence, now_ns;
    int64_t wall_ms;
    uint32_t node, type;
    uint32_t member, flags;
    uint64_t err, bytes; /* `bytes` is the hash of the payload. */
};

static_assert(sizeof(struct chained) == 6 * 8 + 4 * 4 + 2 * 8, "padding would be hashed");

static struct bytes bytes_of_chained(const struct chained *chained)
{
    return (struct bytes){(const uint8_t *)chained, sizeof(*chained)};
}

void trace_init(struct sim_trace *trace, bool on, bool all)
{
    memset(trace, 0, sizeof(*trace));
    trace->on = on || all;
    trace->all = all;
    if (trace->on) {
        trace->lines = mem_alloc_zero(TRACE_LINES, TRACE_LINE_SIZE);
    }
}

void trace_release(struct sim_trace *trace)
{
    mem_free(trace->lines);
    trace->lines = NULL;
}

void trace_mix(struct sim_trace *trace, uint64_t a, uint64_t b)
{
    uint64_t three[3] = {trace->hash, a, b};
    trace->hash = hash_xxh3((struct bytes){(const uint8_t *)three, sizeof(three)});
}

void trace_line(struct sim_trace *trace, uint64_t at_ns, const char *format, ...)
{
    if (!trace->on) {
        return;
    }
    char *line = trace->lines[trace->lines_count++ % TRACE_LINES];
    int used = snprintf(line, TRACE_LINE_SIZE, "[%10.3f ms] ", (double)at_ns / 1e6);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(line + used, TRACE_LINE_SIZE - (size_t)used, format, args);
    va_end(args);
    if (trace->all) {
        (void)fprintf(stderr, "%s\n", line);
    }
}

/* Write a printable prefix of `bytes` to `out` and return `out`. */
static const char *shown(struct bytes bytes, char out[100])
{
    size_t at = 0;
    for (size_t i = 0; i < bytes.size && at < 96; i++) {
        uint8_t c = bytes.data[i];
        if (c == '\r') {
            continue;
        }
        out[at++] = c == '\n' ? ' ' : c >= 0x20 && c < 0x7f ? (char)c : '.';
    }
    out[at] = '\0';
    return out;
}

/* The parts of an event or effect that the trace hashes and prints. Unused parts are zero. */
struct summary {
    uint64_t id;
    uint64_t number; /* A commit sequence, a byte count, a column family or an HTTP status. */
    uint16_t member;
    bool flag;
    enum err err;
    struct bytes key, bytes;
    const char *text;
};

static struct summary event_summary(const struct event *e)
{
    switch (e->type) {
    case EVENT_CLIENT_OPEN:
        return (struct summary){.id = e->client_open.id, .number = e->client_open.listener_mode};
    case EVENT_CLIENT_BYTES:
        return (struct summary){.id = e->client_bytes.id, .bytes = e->client_bytes.bytes};
    case EVENT_CLIENT_HUNG_UP:
        return (struct summary){.id = e->client_hung_up.id, .number = e->client_hung_up.age_ns};
    case EVENT_CLIENT_EOF:
        return (struct summary){.id = e->client_eof.id};
    case EVENT_CLIENT_CLOSED:
        return (struct summary){.id = e->client_closed.id};
    case EVENT_CLIENT_BLOCKED:
        return (struct summary){.id = e->client_blocked.id,
                                .number = e->client_blocked.unsent_bytes};
    case EVENT_PEER_OPEN:
        return (struct summary){.id = e->peer_open.id, .member = e->peer_open.member};
    case EVENT_PEER_FAILED:
        return (struct summary){.member = e->peer_failed.member, .flag = e->peer_failed.refused};
    case EVENT_PEER_BYTES:
        return (struct summary){.id = e->peer_bytes.id, .bytes = e->peer_bytes.bytes};
    case EVENT_PEER_CLOSED:
        return (struct summary){.id = e->peer_closed.id};
    case EVENT_PEER_BLOCKED:
        return (struct summary){.id = e->peer_blocked.id, .flag = e->peer_blocked.blocked};
    case EVENT_PEER_UDP:
        return (struct summary){.bytes = e->peer_udp.bytes};
    case EVENT_DISK_READ:
        return (struct summary){
            .id = e->disk_read.id, .err = e->disk_read.err, .bytes = e->disk_read.value};
    case EVENT_DISK_SCAN:
        return (struct summary){
            .id = e->disk_scan.id, .err = e->disk_scan.err, .flag = e->disk_scan.more};
    case EVENT_DISK_DROP:
        return (struct summary){.id = e->disk_drop.result};
    case EVENT_DURABLE:
        return (struct summary){.number = e->durable.sequence};
    default:
        return (struct summary){0};
    }
}

static struct summary effect_summary(const struct effect *e)
{
    switch (e->type) {
    case EFFECT_CLIENT_SEND:
        return (struct summary){.id = e->client_send.id,
                                .number = e->client_send.message_size,
                                .bytes = e->client_send.bytes};
    case EFFECT_CLIENT_CLOSE:
        return (struct summary){.id = e->client_close.id};
    case EFFECT_CLIENT_PAUSE:
        return (struct summary){.id = e->client_pause.id, .flag = e->client_pause.paused};
    case EFFECT_PEER_DIAL:
        return (struct summary){.member = e->peer_dial.member, .text = e->peer_dial.address};
    case EFFECT_PEER_SEND:
        return (struct summary){.id = e->peer_send.id, .bytes = e->peer_send.bytes};
    case EFFECT_PEER_UDP:
        return (struct summary){.member = e->peer_udp.member, .bytes = e->peer_udp.bytes};
    case EFFECT_PEER_CLOSE:
        return (struct summary){.id = e->peer_close.id, .flag = e->peer_close.discard_unsent};
    case EFFECT_DISK_READ:
        return (struct summary){
            .id = e->disk_read.id, .number = e->disk_read.family, .key = e->disk_read.key};
    case EFFECT_DISK_SCAN:
        return (struct summary){.id = e->disk_scan.id};
    case EFFECT_DISK_PUT:
        return (struct summary){
            .number = e->disk_put.family, .key = e->disk_put.key, .bytes = e->disk_put.value};
    case EFFECT_DISK_DELETE:
        return (struct summary){.number = e->disk_delete.family, .key = e->disk_delete.key};
    case EFFECT_DISK_DROP:
        return (struct summary){.id = e->disk_drop.first_slot, .flag = e->disk_drop.only_checks};
    case EFFECT_DISK_COMMIT:
        return (struct summary){.number = e->disk_commit.sequence};
    case EFFECT_DISK_CORRUPT:
        return (struct summary){.flag = e->disk_corrupt.stop_first, .text = e->disk_corrupt.what};
    case EFFECT_REJOIN:
        return (struct summary){.text = e->rejoin.address};
    case EFFECT_LOG:
        return (struct summary){.flag = e->log.is_state_change, .text = e->log.text};
    case EFFECT_FATAL:
        return (struct summary){.text = e->fatal.text};
    default:
        return (struct summary){0};
    }
}

static void event_line(struct sim_trace *trace, uint64_t at_ns, unsigned node,
                       const struct event *event)
{
    struct summary summary = event_summary(event);
    char text[100];
    switch (event->type) {
    case EVENT_BATCH_END:
    case EVENT_STATS:
        return;
    case EVENT_DURABLE:
        trace_line(trace, at_ns, "n%u < durable %" PRIu64, node + 1, event->durable.sequence);
        return;
    case EVENT_DISK_SCAN:
        trace_line(trace, at_ns, "n%u < disk scan %" PRIu64 " %s, %zu entries", node + 1,
                   summary.id, err_text(summary.err), event->disk_scan.entries_count);
        return;
    case EVENT_CLIENT_BYTES:
        trace_line(trace, at_ns, "n%u < client %" PRIu64 ": %s", node + 1, summary.id,
                   shown(summary.bytes, text));
        return;
    default:
        trace_line(trace, at_ns, "n%u < %s id %" PRIu64 " member %d flag %d %s, %zu bytes",
                   node + 1, EVENT_NAMES[event->type], summary.id, (int)(int16_t)summary.member,
                   summary.flag, err_text(summary.err), summary.bytes.size);
    }
}

void trace_event(struct sim_trace *trace, uint64_t at_ns, unsigned node, const struct event *event)
{
    struct summary summary = event_summary(event);
    struct chained chained = {
        .before = trace->hash,
        .at_ns = at_ns,
        .id = summary.id,
        .sequence = summary.number,
        .now_ns = event->now_ns,
        .wall_ms = event->wall_ms,
        .node = node,
        .type = event->type,
        .member = summary.member,
        .flags = summary.flag,
        .err = summary.err,
        .bytes = hash_xxh3(summary.bytes),
    };
    trace->events++;
    trace->hash = hash_xxh3(bytes_of_chained(&chained));
    for (size_t i = 0; event->type == EVENT_DISK_SCAN && i < event->disk_scan.entries_count; i++) {
        const struct storage_entry *entry = &event->disk_scan.entries[i];
        trace_mix(trace, hash_xxh3(entry->key), hash_xxh3(entry->value));
    }
    if (trace->on) {
        event_line(trace, at_ns, node, event);
    }
}

static void effect_line(struct sim_trace *trace, uint64_t at_ns, unsigned node,
                        enum effect_type type, const struct summary *summary)
{
    char text[100];
    switch (type) {
    case EFFECT_LOG:
    case EFFECT_FATAL:
        trace_line(trace, at_ns, "n%u    > %s: %s", node + 1, EFFECT_NAMES[type], summary->text);
        return;
    case EFFECT_CLIENT_SEND:
        trace_line(trace, at_ns, "n%u    > client %" PRIu64 ": %s", node + 1, summary->id,
                   shown(summary->bytes, text));
        return;
    case EFFECT_DISK_READ:
    case EFFECT_DISK_PUT:
    case EFFECT_DISK_DELETE:
        trace_line(trace, at_ns, "n%u    > %s %" PRIu64 " family %" PRIu64 " key %s, %zu bytes",
                   node + 1, EFFECT_NAMES[type], summary->id, summary->number,
                   shown(summary->key, text), summary->bytes.size);
        return;
    default:
        trace_line(trace, at_ns,
                   "n%u    > %s id %" PRIu64 " member %d flag %d seq %" PRIu64 " %zu bytes",
                   node + 1, EFFECT_NAMES[type], summary->id, (int)(int16_t)summary->member,
                   summary->flag, summary->number, summary->bytes.size);
    }
}

void trace_effects(struct sim_trace *trace, uint64_t at_ns, unsigned node,
                   const struct effects *effects)
{
    for (size_t i = 0; i < effects->count; i++) {
        enum effect_type type = effects->items[i].type;
        struct summary summary = effect_summary(&effects->items[i]);
        struct chained chained = {
            .before = trace->hash,
            .id = summary.id,
            .sequence = summary.number,
            .node = node,
            .type = 0x100U + (uint32_t)type,
            .member = summary.member,
            .flags = summary.flag,
            .bytes = hash_xxh3(summary.bytes),
        };
        trace->hash = hash_xxh3(bytes_of_chained(&chained));
        trace->hash ^= hash_xxh3(summary.key);
        if (summary.text != NULL) {
            trace->hash ^= hash_xxh3(bytes_of(summary.text));
        }
        if (trace->on) {
            effect_line(trace, at_ns, node, type, &summary);
        }
    }
    trace_mix(trace, effects->count, effects->deadline_ns);
}

void trace_frames(struct sim_trace *trace, uint64_t at_ns, unsigned from, unsigned to,
                  struct bytes bytes)
{
    struct frame frame;
    size_t used = 0;

    while (wire_next(bytes, bytes.size, &frame, &used) == OK) {
        const char *name = FRAME_NAMES[frame.type];
        trace_line(trace, at_ns, "n%u    > n%u: %s request %" PRIu64 " partition %u, %zu bytes",
                   from + 1, to + 1, name != NULL ? name : "unknown", frame.request,
                   frame.partition, frame.body.size);
        bytes = (struct bytes){bytes.data + used, bytes.size - used};
    }
}

void trace_print(const struct sim_trace *trace, FILE *out, unsigned count)
{
    if (!trace->on) {
        return;
    }
    uint64_t kept = MIN(trace->lines_count, (uint64_t)TRACE_LINES);
    for (uint64_t i = trace->lines_count - MIN(kept, (uint64_t)count); i < trace->lines_count;
         i++) {
        (void)fprintf(out, "%s\n", trace->lines[i % TRACE_LINES]);
    }
}
