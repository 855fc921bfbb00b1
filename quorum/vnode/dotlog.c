/* quorum/vnode/dotlog.c - the dot log and the reference counts of its segments. */
#include "quorum/vnode/dotlog.h"

#include "quorum/record/replicas.h"

#include <string.h>

enum {
    ENTRY_HEAD = 8 + 8 + 8 + 4, /* Actor, counter, segment and key length. */
    HAS_REPLACED = 1 << 30,     /* In the key length: a size u32 and `replaced` follow the key. */
};

void dotlog_init(struct dotlog *log)
{
    *log = (struct dotlog){0};
    buf_init(&log->entries, SIZE_MAX);
}

void dotlog_release(struct dotlog *log)
{
    buf_release(&log->entries);
}

void segments_init(struct segments *segments)
{
    *segments = (struct segments){0};
}

void segments_release(struct segments *segments)
{
    mem_free(segments->live);
    segments_init(segments);
}

/* Make `index` addressable. The counts move to the front once half of the array is unused. */
static void segments_reserve(struct segments *segments, size_t index)
{
    if (segments->head > 0 && segments->head >= segments->count) {
        memmove(segments->live, segments->live + segments->head,
                segments->count * sizeof(segments->live[0]));
        segments->head = 0;
    }
    if (segments->head + index >= segments->capacity) {
        size_t capacity = MAX(segments->head + index + 1, segments->capacity * 2);
        segments->live = mem_resize(segments->live, capacity * sizeof(segments->live[0]));
        segments->capacity = capacity;
    }
    ASSERT(segments->head + index < segments->capacity);
}

static void segments_add(struct segments *segments, uint64_t segment)
{
    ASSERT(segment > 0);
    if (segments->count == 0) {
        segments->first = segment;
        segments->head = 0;
        segments->cursor = 0;
    }
    ASSERT(segment >= segments->first);
    size_t index = (size_t)(segment - segments->first);
    segments_reserve(segments, index);
    while (segments->count < index) { /* Batches that logged nothing have no segment on disk. */
        segments->live[segments->head + segments->count++] = SEGMENT_DELETED;
    }
    if (segments->count == index) {
        segments->live[segments->head + segments->count++] = 0;
        segments->dead++;
    }
    int32_t *live = &segments->live[segments->head + index];
    ASSERT(*live != SEGMENT_DELETED);
    segments->dead -= *live == 0;
    (*live)++;
}

static void segments_drop(struct segments *segments, uint64_t segment)
{
    ASSERT(segment >= segments->first);
    ASSERT(segment - segments->first < segments->count);
    int32_t *live = &segments->live[segments->head + (size_t)(segment - segments->first)];
    ASSERT(*live > 0);
    (*live)--;
    segments->dead += *live == 0;
}

/* Remove deleted segments from the front. */
static void segments_shift(struct segments *segments)
{
    while (segments->count > 0 && segments->live[segments->head] == SEGMENT_DELETED) {
        segments->first++;
        segments->head++;
        segments->count--;
        segments->cursor -= segments->cursor > 0;
    }
}

uint64_t segments_take_dead(struct segments *segments, uint64_t before, size_t *steps)
{
    segments_shift(segments);
    for (; segments->dead > 0 && *steps > 0; (*steps)--) {
        if (segments->cursor >= segments->count || segments->first + segments->cursor >= before) {
            segments->cursor = 0;
            return 0;
        }
        int32_t *live = &segments->live[segments->head + segments->cursor];
        uint64_t segment = segments->first + segments->cursor;
        segments->cursor++;
        if (*live == 0) {
            *live = SEGMENT_DELETED;
            segments->dead--;
            segments_shift(segments);
            return segment;
        }
    }
    return 0;
}

void dotlog_append(struct dotlog *log, struct segments *segments, const struct dotlog_entry *entry)
{
    uint32_t flag = entry->replaced.size > 0 ? HAS_REPLACED : 0;

    ASSERT(entry->dot.counter > 0);
    buf_put_be64(&log->entries, entry->dot.actor);
    buf_put_be64(&log->entries, entry->dot.counter);
    buf_put_be64(&log->entries, entry->segment);
    buf_put_be32(&log->entries, (uint32_t)entry->key.size | flag);
    buf_put_bytes(&log->entries, entry->key);
    if (flag != 0) {
        buf_put_be32(&log->entries, (uint32_t)entry->replaced.size);
        buf_put_bytes(&log->entries, entry->replaced);
    }
    log->count++;
    segments_add(segments, entry->segment);
}

void dotlog_put_item(struct buf *out, struct dot dot, struct bytes key)
{
    buf_put_be64(out, dot.actor);
    buf_put_varint(out, dot.counter);
    buf_put_sized(out, key);
}

struct bytes dotlog_read_item(struct reader *in, struct dot *dot)
{
    dot->actor = reader_be64(in);
    dot->counter = reader_varint(in);
    struct bytes key = reader_sized(in);
    in->failed = in->failed || dot->counter == 0 || dot->counter > DOT_COUNTER_MAX;
    return key;
}

bool dotlog_next(const struct dotlog *log, size_t *at, struct dotlog_entry *entry)
{
    if (*at >= log->entries.size) {
        return false;
    }
    const uint8_t *data = log->entries.data + *at;
    entry->dot.actor = be64_at(data);
    entry->dot.counter = be64_at(data + 8);
    entry->segment = be64_at(data + 16);
    uint32_t length = be32_at(data + 24);
    entry->key = (struct bytes){data + ENTRY_HEAD, length & ~(uint32_t)HAS_REPLACED};
    entry->replaced = (struct bytes){NULL, 0};
    *at += ENTRY_HEAD + entry->key.size;
    if ((length & HAS_REPLACED) != 0) {
        data = log->entries.data + *at;
        entry->replaced = (struct bytes){data + 4, be32_at(data)};
        *at += 4 + entry->replaced.size;
    }
    ASSERT(*at <= log->entries.size);
    return true;
}

/* Return true if all `vectors` contain `dot`; otherwise record one that does not. The search starts
 * with the dot set that lacked the previous entry, which usually belongs to an absent replica. */
static bool dotlog_covered(struct dotlog *log, const struct dotset *const *vectors,
                           unsigned vectors_count, struct dot dot)
{
    for (unsigned i = 0; i < vectors_count; i++) {
        unsigned at = (log->keeper + i) % vectors_count;
        if (!dotset_has(vectors[at], dot)) {
            log->keeper = at;
            mask_add(&log->keepers, at);
            return false;
        }
    }
    return true;
}

/* Drop the entries from offset `from` on that all `vectors` contain. */
static uint32_t dotlog_drop_covered(struct dotlog *log, struct segments *segments,
                                    const struct dotset *const *vectors, unsigned vectors_count,
                                    size_t from)
{
    size_t at = from, kept = from, size = log->entries.size;
    uint32_t dropped = 0;
    struct dotlog_entry entry;

    while (at < size) {
        size_t start = at;
        (void)dotlog_next(log, &at, &entry);
        if (dotlog_covered(log, vectors, vectors_count, entry.dot)) {
            segments_drop(segments, entry.segment);
            dropped++;
            continue;
        }
        if (kept < start) {
            memmove(log->entries.data + kept, log->entries.data + start, at - start);
        }
        kept += at - start;
    }
    log->walked += at - from;
    log->scanned = log->entries.size = kept;
    ASSERT(dropped <= log->count);
    log->count -= dropped;
    return dropped;
}

void dotlog_rescan(struct dotlog *log)
{
    log->scanned = 0;
    log->keepers = 0;
}

uint32_t dotlog_truncate(struct dotlog *log, struct segments *segments, size_t bytes_max)
{
    size_t at = 0;
    uint32_t dropped = 0;
    struct dotlog_entry entry;

    while (log->entries.size - at > bytes_max) {
        bool found = dotlog_next(log, &at, &entry);
        ASSERT(found);
        segments_drop(segments, entry.segment);
        dropped++;
    }
    buf_consume(&log->entries, at);
    if (at > log->entries.size) { /* The limit on all tails must bound their capacity too. */
        struct buf rest;
        buf_init(&rest, SIZE_MAX);
        buf_put_bytes(&rest, buf_bytes(&log->entries));
        buf_release(&log->entries);
        log->entries = rest;
    }
    log->kept = log->entries.size;
    ASSERT(dropped <= log->count);
    log->count -= dropped;
    log->walked += at;
    log->scanned -= MIN(log->scanned, at);
    return dropped;
}

void dotlog_clear(struct dotlog *log, struct segments *segments)
{
    size_t at = 0;
    struct dotlog_entry entry;

    while (dotlog_next(log, &at, &entry)) {
        segments_drop(segments, entry.segment);
    }
    buf_clear_shrink(&log->entries, 4096);
    dotlog_rescan(log);
    log->walked += at;
    log->count = 0;
    log->kept = 0;
}

uint32_t dotlog_collect(struct dotlog *log, struct segments *segments,
                        const struct dotset *const *vectors, unsigned vectors_count,
                        uint32_t changed)
{
    bool again = (log->keepers & changed) != 0 || vectors_count == 0;

    ASSERT(vectors_count <= 32);
    ASSERT(log->scanned <= log->entries.size);
    if (again) {
        dotlog_rescan(log);
    }
    uint32_t dropped = 0;
    if (log->scanned < log->entries.size) {
        dropped = dotlog_drop_covered(log, segments, vectors, vectors_count, log->scanned);
    }
    log->kept = log->entries.size;
    if (log->entries.size == 0) {
        buf_clear_shrink(&log->entries, 4096);
    }
    return dropped;
}
