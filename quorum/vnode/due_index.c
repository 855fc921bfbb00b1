/* quorum/vnode/due_index.c - the due index: the records that need a visit, on disk and by time. */
#include "quorum/vnode/due_index.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/record/key.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

enum {
    SCAN_BYTES_MAX = 1024 * 1024,
    /* The search for the next expiry looks ahead by this multiple of the time for which the queue
     * has been idle. It passes the deletion markers of cancelled TTLs, so an unlimited search after
     * every batch would pass the same markers again and again. */
    LOOKAHEAD_FACTOR = 8,
    LOOKAHEAD_MIN_MS = 1000,
};

void due_index_init(struct due_index *index, const struct vnodes *vnodes)
{
    struct group_commit *commit = vnodes->commit;

    *index = (struct due_index){
        .env = commit->env,
        .commit = commit,
        .vnodes = vnodes,
        .queues_count = DUE_TOMBSTONES + commit->env->options.partitions_count,
    };
    index->queues = mem_alloc(index->queues_count * sizeof(index->queues[0]));
    for (uint32_t i = 0; i < index->queues_count; i++) {
        index->queues[i] = (struct due_queue){
            .cursor = DUE_NEVER, .stored = DUE_NEVER, .steady_offset_ms = INT64_MIN / 2};
        buf_init(&index->queues[i].cursor_key, SIZE_MAX);
    }
    buf_init(&index->scratch, SIZE_MAX);
}

void due_index_release(struct due_index *index)
{
    for (uint32_t i = 0; i < index->queues_count; i++) {
        buf_release(&index->queues[i].cursor_key);
    }
    mem_free(index->queues);
    buf_release(&index->scratch);
}

static struct due_queue *queue_of(const struct due_index *index, uint16_t queue)
{
    ASSERT(queue < index->queues_count);
    return &index->queues[queue];
}

/* -- Cursors. */

/* Write the bound of a queue's cursor in the open batch. DUE_NEVER deletes it. */
static void store_bound(struct due_index *index, uint16_t id, int64_t bound)
{
    struct due_queue *queue = queue_of(index, id);
    uint8_t name[3] = {'q'}, value[8];

    if (bound == queue->stored) {
        return;
    }
    queue->stored = bound;
    be16_set(name + 1, id);
    be64_set(value, (uint64_t)bound);
    group_commit_put_meta(index->commit, (struct bytes){name, sizeof(name)},
                          bound == DUE_NEVER ? NULL : &(struct bytes){value, sizeof(value)});
}

static void set_cursor(struct due_queue *queue, int64_t time)
{
    queue->cursor = time;
    buf_clear(&queue->cursor_key);
}

void due_index_recover(struct due_index *index, uint16_t id, struct bytes value)
{
    if (id >= index->queues_count) {
        return;
    }
    struct due_queue *queue = queue_of(index, id);
    uint64_t bound = value.size == 8 ? be64_at(value.data) : 0;
    queue->stored = queue->cursor = bound <= DUE_TIME_MAX ? (int64_t)bound : 0;
    queue->latest = DUE_TIME_MAX;
}

int64_t due_index_cursor(const struct due_index *index, uint16_t queue)
{
    return queue_of(index, queue)->cursor;
}

int64_t due_index_steady_ms(struct due_index *index, uint16_t id, int64_t delay_max_ms)
{
    struct due_queue *queue = queue_of(index, id);
    int64_t monotonic_ms = (int64_t)(index->env->now.ns / NS_PER_MS);
    int64_t wall_ms = MAX(wall_clock_ms(index->env), (int64_t)0);
    int64_t now_ms = MAX(monotonic_ms + queue->steady_offset_ms, wall_ms);

    /* A cursor comes from the disk, and must leave room for the times of later entries. */
    if (queue->cursor > now_ms + delay_max_ms && queue->cursor <= DUE_TIME_MAX / 2) {
        now_ms = queue->cursor;
    }
    queue->steady_offset_ms = now_ms - monotonic_ms;
    return now_ms;
}

/* -- Entries. */

struct bytes due_index_encode(struct due_index *index, struct due_entry entry)
{
    ASSERT(entry.time >= 0);
    buf_clear(&index->scratch);
    buf_put_be16(&index->scratch, entry.queue);
    buf_put_be64(&index->scratch, (uint64_t)entry.time);
    buf_put_bytes(&index->scratch, entry.key);
    return buf_bytes(&index->scratch);
}

bool due_index_decode(struct bytes stored, struct due_entry *entry)
{
    enum { HEADER_SIZE = 10 };
    struct key_parts parts;

    if (stored.size <= HEADER_SIZE || be64_at(stored.data + 2) > DUE_TIME_MAX) {
        return false;
    }
    *entry = (struct due_entry){be16_at(stored.data),
                                (int64_t)be64_at(stored.data + 2),
                                {stored.data + HEADER_SIZE, stored.size - HEADER_SIZE}};
    return key_decode(entry->key, &parts) == OK;
}

void due_index_add(struct due_index *index, struct due_entry entry)
{
    struct due_queue *queue = queue_of(index, entry.queue);

    ASSERT(entry.time <= DUE_TIME_MAX);
    group_commit_put(index->commit, QUORUM_FAMILY_DUE, due_index_encode(index, entry),
                     &(struct bytes){(const uint8_t *)"", 0});
    index->added_count++;
    if (entry.time <= queue->cursor) {
        set_cursor(queue, entry.time);
    }
    if (entry.time < queue->stored) {
        store_bound(index, entry.queue, entry.time);
    }
    queue->unseen = MIN(queue->unseen, entry.time);
    queue->latest = MAX(queue->latest, entry.time);
}

uint64_t due_index_added_count(const struct due_index *index)
{
    return index->added_count;
}

void due_index_remove(struct due_index *index, struct due_entry entry)
{
    group_commit_put(index->commit, QUORUM_FAMILY_DUE, due_index_encode(index, entry), NULL);
}

/* -- Reading. A read is a scan for the due entries and, once they are all taken and none is left,
 * a search for the next entry. */

/* Scan from the cursor to before the time `end`. */
static void scan(struct due_reader *reader, int64_t end, uint32_t count_max,
                 struct scan_waiter waiter)
{
    struct due_index *index = reader->index;
    struct due_queue *queue = queue_of(index, reader->queue);
    const struct due_entry first = {reader->queue, queue->cursor, buf_bytes(&queue->cursor_key)};
    struct bytes from = arena_copy_bytes(&index->env->step, due_index_encode(index, first));
    struct bytes to = due_index_encode(index, (struct due_entry){reader->queue, end, {NULL, 0}});

    ASSERT(queue->cursor < end);
    reader->end = end;
    queue->unseen = DUE_NEVER;
    range_scan_family(index->env, QUORUM_FAMILY_DUE, waiter,
                      (struct scan_range){from, to, count_max, SCAN_BYTES_MAX});
}

/* Move the cursor to where the scan has ended, or to an entry that the scan may have missed. */
static void advance(struct due_reader *reader)
{
    struct due_queue *queue = queue_of(reader->index, reader->queue);

    if (queue->unseen <= reader->end) {
        set_cursor(queue, queue->unseen);
    } else if (reader->end > queue->latest) {
        set_cursor(queue, DUE_NEVER);
        queue->latest = 0;
    } else if (reader->more) {
        queue->cursor = reader->end; /* on_scan has set the key. */
    } else {
        set_cursor(queue, reader->end);
    }
}

static void finish(struct due_reader *reader, enum err err)
{
    ASSERT(reader->busy);
    reader->busy = false;
    reader->on_end(reader->context, err);
}

static void on_next_found(void *context, uint64_t id, enum err err,
                          const struct quorum_scanned *entries, size_t count, bool more)
{
    struct due_reader *reader = context;
    struct due_entry entry;

    (void)id, (void)more;
    if (err == OK && count > 0 && !due_index_decode(entries[0].key, &entry)) {
        group_commit_put(reader->index->commit, QUORUM_FAMILY_DUE, entries[0].key, NULL);
    } else if (err == OK) {
        if (count > 0) {
            reader->end = entry.time;
        }
        advance(reader);
    }
    if (due_index_cursor(reader->index, reader->queue) == DUE_NEVER) {
        store_bound(reader->index, reader->queue, DUE_NEVER);
    }
    finish(reader, err);
}

/* Count an entry as taken, or the scan's result as delivered. */
static void count_down(struct due_reader *reader)
{
    struct due_index *index = reader->index;
    struct due_queue *queue = queue_of(index, reader->queue);

    ASSERT(reader->pending > 0);
    if (--reader->pending > 0) {
        return;
    }
    advance(reader);
    /* An idle node writes nothing: the bound follows the cursor only along with other writes. */
    if (queue->cursor == DUE_NEVER || index->commit->batch_open) {
        store_bound(index, reader->queue, queue->cursor);
    }
    if (reader->more || queue->cursor != reader->end) {
        finish(reader, OK);
        return;
    }
    int64_t idle_ms = (int64_t)((index->env->now.ns - queue->active_ns) / NS_PER_MS);
    int64_t horizon = reader->end + LOOKAHEAD_MIN_MS + LOOKAHEAD_FACTOR * idle_ms;
    bool is_cancelled_often = reader->queue == DUE_EXPIRY || reader->queue == DUE_FIELDS;
    scan(reader, is_cancelled_often ? MIN(horizon, DUE_TIME_MAX + 1) : DUE_TIME_MAX + 1, 1,
         (struct scan_waiter){on_next_found, reader, 0});
}

/* A fill adds the entries of its records while those still read as absent, so a visit would drop
 * them. Move such an entry beyond the scan, and return true. */
static bool postpone(const struct due_reader *reader, struct due_entry entry)
{
    enum { POSTPONED_MS = 1000 };
    struct due_index *index = reader->index;

    if (reader->queue > DUE_FIELDS || MUTANT(fill_loses_due_entries) ||
        !vnode_is_filling(index->vnodes, partition_of_key(index->env, entry.key))) {
        return false;
    }
    due_index_remove(index, entry);
    entry.time = MIN(reader->end + POSTPONED_MS, DUE_TIME_MAX);
    due_index_add(index, entry);
    return true;
}

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more)
{
    struct due_reader *reader = context;
    struct due_index *index = reader->index;
    struct due_queue *queue = queue_of(index, reader->queue);
    struct due_entry entry, last = {.time = -1};

    (void)id;
    if (err != OK) {
        finish(reader, err);
        return;
    }
    reader->pending = 1;
    reader->more = more;
    for (size_t i = 0; i < count; i++) {
        if (due_index_decode(entries[i].key, &entry)) {
            last = entry;
            queue->active_ns = index->env->now.ns;
            if (!postpone(reader, entry)) {
                reader->pending++;
                index->env->stats.due_entries_read++;
                reader->on_entry(reader->context, &entry);
            }
        } else {
            group_commit_put(index->commit, QUORUM_FAMILY_DUE, entries[i].key, NULL);
        }
    }
    if (more && last.time < 0) {
        reader->end = queue->cursor;
    } else if (more) {
        reader->end = last.time;
        /* The key belongs to the time `end`. Nothing reads it before `advance` sets that time. */
        buf_clear(&queue->cursor_key);
        buf_put_bytes(&queue->cursor_key, last.key);
        buf_put_u8(&queue->cursor_key, 0); /* The zero byte gives the next possible key. */
    }
    count_down(reader);
}

void due_reader_start(struct due_reader *reader, uint16_t id, int64_t until, uint32_t count_max)
{
    struct due_queue *queue = queue_of(reader->index, id);

    ASSERT(!reader->busy);
    ASSERT(count_max > 0);
    reader->busy = true;
    reader->queue = id;
    if (queue->active_ns == 0) {
        queue->active_ns = reader->index->env->now.ns;
    }
    scan(reader, MIN(until, DUE_TIME_MAX) + 1, count_max, (struct scan_waiter){on_scan, reader, 0});
}

void due_reader_take(struct due_reader *reader, int64_t time, struct bytes key)
{
    ASSERT(reader->busy);
    due_index_remove(reader->index, (struct due_entry){reader->queue, time, key});
    count_down(reader);
}
