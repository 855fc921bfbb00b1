#include "redis/activity/report.h"

#include "redis/info/figures.h"

void report_put_request(const struct report_request *request, struct buf *out)
{
    buf_put_varint(out, request->first_interval);
    buf_put_varint(out, request->intervals_count);
    buf_put_varint(out, request->events_max);
}

bool report_get_request(struct bytes in, struct report_request *out)
{
    struct reader reader = reader_of(in);
    uint64_t first = reader_varint(&reader);
    uint64_t intervals = reader_varint(&reader);
    uint64_t events = reader_varint(&reader);

    *out = (struct report_request){first, (uint32_t)MIN(intervals, (uint64_t)TIMELINE_INTERVALS),
                                   (uint32_t)MIN(events, (uint64_t)EVENT_LOG_SIZE)};
    return !reader.failed;
}

/* ---- Encoding ---- */

static void put_integers(const uint64_t *values, unsigned count, struct buf *out)
{
    while (count > 0 && values[count - 1] == 0) {
        count--;
    }
    buf_put_varint(out, count);
    for (unsigned i = 0; i < count; i++) {
        buf_put_varint(out, values[i]);
    }
}

static void put_string(struct bytes text, struct buf *out)
{
    buf_put_sized(out, text);
}

static void put_figures(struct clients *clients, struct buf *out)
{
    const struct figures *figures = figures_take(clients);
    uint64_t values[REPORT_FIGURES] = {
        [REPORT_READY] = figures->ready,
        [REPORT_UPTIME_MS] = figures->uptime_ms,
        [REPORT_DISK_USED_BYTES] = figures->disk_used_bytes,
        [REPORT_DISK_FREE_BYTES] = figures->disk_free_bytes,
        [REPORT_CONNECTIONS] = figures->connections,
        [REPORT_PARTITIONS_BEHIND] = figures->partitions_behind,
        [REPORT_CATCH_UP_ETA_MS] = figures->catch_up_eta_ms,
        [REPORT_CPU_PERCENT] = figures->shell.cpu_percent,
        [REPORT_MEMORY_BYTES] = figures->shell.resident_bytes,
        [REPORT_HINTS_PENDING] = figures->quorum.hints_pending,
        [REPORT_READ_REPAIRS] = figures->quorum.read_repair_started,
        [REPORT_SYNC_US] = activity_sync_us(clients),
        [REPORT_SIBLING_READS] = figures->quorum.sibling_reads,
        [REPORT_SIBLINGS_MAX] = figures->quorum.siblings_read_max,
        [REPORT_SIBLING_REFUSALS] = figures->quorum.outcome_too_many_siblings,
    };

    if (clients->io.count_snapshots != NULL) {
        values[REPORT_SNAPSHOTS] = clients->io.count_snapshots(clients->io.context);
    }
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        values[REPORT_KEYS] += figures->replicas.keys[i];
    }
    for (unsigned kind = 0; kind < ALERT_KINDS_COUNT; kind++) {
        values[REPORT_ALERTS] |= (uint64_t)(alerts_count(figures->alert_list, kind) > 0) << kind;
    }
    put_integers(values, REPORT_FIGURES, out);
}

static void put_events(const struct event_log *log, unsigned count, struct buf *out)
{
    while (count > 0 && event_log_at(log, count - 1) == NULL) {
        count--;
    }
    buf_put_varint(out, count);
    for (unsigned age = 0; age < count; age++) {
        const struct event_log_entry *entry = event_log_at(log, age);
        buf_put_varint(out, (uint64_t)entry->wall_ms);
        buf_put_varint(out, entry->level);
        put_string(bytes_of(entry->text), out);
    }
}

void report_put(struct clients *clients, const struct report_request *request, struct buf *out)
{
    const struct hot_keys_top *top = activity_hot_keys(clients);
    const struct timeline *timeline = activity_timeline(clients);

    put_figures(clients, out);
    buf_put_varint(out, top->count);
    for (const struct hot_key *key = top->keys; key < top->keys + top->count; key++) {
        buf_put_varint(out, key->count);
        buf_put_varint(out, key->database);
        buf_put_varint(out, key->size);
        put_string(hot_keys_name(key), out);
    }
    put_events(clients->io.events, request->events_max, out);
    buf_put_varint(out, request->intervals_count);
    for (uint32_t i = 0; i < request->intervals_count; i++) {
        struct timeline_counts counts = timeline_at(timeline, request->first_interval + i);
        put_integers(counts.of, TIMELINE_COUNTERS, out);
    }
}

/* ---- Decoding ---- */

/* Read an integer. If it exceeds `limit`, fail and return 0. */
static unsigned get_bounded(struct reader *in, unsigned limit)
{
    uint64_t value = reader_varint(in);

    in->failed |= value > limit;
    return in->failed ? 0 : (unsigned)value;
}

static void get_integers(struct reader *in, uint64_t *values, unsigned count)
{
    unsigned present = get_bounded(in, UINT8_MAX);

    memset(values, 0, count * sizeof(values[0]));
    for (unsigned i = 0; i < present; i++) {
        uint64_t value = reader_varint(in);
        if (i < count) {
            values[i] = value;
        }
    }
}

static void get_hot_key(struct reader *in, struct hot_key *key)
{
    key->count = get_bounded(in, UINT32_MAX);
    key->database = (uint8_t)get_bounded(in, UINT8_MAX);
    key->size = reader_varint(in);
    struct bytes name = reader_bytes(in, get_bounded(in, HOT_KEY_NAME_MAX));
    in->failed |= name.size != hot_keys_name(key).size;
    if (name.size > 0) {
        memcpy(key->name, name.data, name.size);
    }
}

bool report_get(struct bytes bytes, const struct report_request *request, struct report *out)
{
    struct reader in = reader_of(bytes);

    get_integers(&in, out->figures, REPORT_FIGURES);
    out->hot_keys.count = get_bounded(&in, HOT_KEYS_TOP);
    for (unsigned i = 0; i < out->hot_keys.count; i++) {
        get_hot_key(&in, &out->hot_keys.keys[i]);
    }
    out->events_count = get_bounded(&in, MIN(request->events_max, (uint32_t)EVENT_LOG_SIZE));
    for (unsigned i = 0; i < out->events_count; i++) {
        out->events[i].wall_ms = reader_varint(&in);
        out->events[i].level = (enum log_level)get_bounded(&in, LOG_ERROR);
        out->events[i].text = reader_bytes(&in, get_bounded(&in, EVENT_LOG_TEXT_SIZE));
    }
    in.failed |= reader_varint(&in) != request->intervals_count;
    for (uint32_t i = 0; i < request->intervals_count && !in.failed; i++) {
        get_integers(&in, out->samples[i].of, TIMELINE_COUNTERS);
    }
    return !in.failed;
}
