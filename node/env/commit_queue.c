/* node/env/commit_queue.c - the rules of model/commit_queue_model.py. */
#include "node/env/commit_queue.h"

#include "base/mutant.h"

enum { ARENA_BLOCK_SIZE = 2048 };

struct queued_change {
    struct queued_change *next;
    enum storage_family family;
    bool is_deletion;
    struct bytes key, value;
};

/* A commit, or a change of a snapshot. */
struct queued_entry {
    struct list link;
    struct effect_disk_snapshot snapshot; /* Its number is 0 for a commit. */
    uint64_t sequence;
    struct commit_marker marker;
    bool must_sync;
    struct arena arena; /* Holds the changes. */
    struct queued_change *first, **last;
};

static struct queued_entry *entry_new(void)
{
    struct queued_entry *entry = mem_alloc_zero(1, sizeof(*entry));

    arena_init(&entry->arena, ARENA_BLOCK_SIZE);
    entry->last = &entry->first;
    return entry;
}

static void entry_free(struct queued_entry *entry)
{
    arena_release(&entry->arena);
    mem_free(entry);
}

static struct queued_entry *entry_at(struct list *link)
{
    return CONTAINER_OF(link, struct queued_entry, link);
}

static uint64_t entry_bytes(const struct queued_entry *entry)
{
    return sizeof(*entry) + MAX(entry->arena.used, (size_t)ARENA_BLOCK_SIZE);
}

static void free_entries(struct list *entries)
{
    LIST_FOR_SAFE (item, after, entries) {
        entry_free(entry_at(item));
    }
    list_init(entries);
}

void commit_queue_init(struct commit_queue *queue, enum sync_mode mode, uint64_t bytes_max)
{
    *queue = (struct commit_queue){.syncs_always = mode == SYNC_ALWAYS, .bytes_max = bytes_max};
    list_init(&queue->waiting);
}

void commit_queue_release(struct commit_queue *queue)
{
    if (queue->open != NULL) {
        entry_free(queue->open);
        queue->open = NULL;
    }
    free_entries(&queue->waiting);
}

/* -- The event loop. */

void commit_queue_put(struct commit_queue *queue, enum storage_family family, struct bytes key,
                      const struct bytes *value)
{
    ASSERT(family < STORAGE_FAMILIES_COUNT);
    if (queue->open == NULL) {
        queue->open = entry_new();
    }
    struct queued_entry *entry = queue->open;
    struct queued_change *change = arena_alloc(&entry->arena, sizeof(*change));

    *change = (struct queued_change){.family = family,
                                     .is_deletion = value == NULL,
                                     .key = arena_copy_bytes(&entry->arena, key)};
    if (value != NULL) {
        change->value = arena_copy_bytes(&entry->arena, *value);
    }
    *entry->last = change;
    entry->last = &change->next;
}

static void add_entry(struct commit_queue *queue, struct queued_entry *entry)
{
    list_push_back(&queue->waiting, &entry->link);
    queue->waiting_bytes += entry_bytes(entry);
}

static void want_written(struct commit_queue *queue, struct commit_position position)
{
    queue->wanted.sequence = MAX(queue->wanted.sequence, position.sequence);
    queue->wanted.snapshots_count = MAX(queue->wanted.snapshots_count, position.snapshots_count);
}

void commit_queue_close(struct commit_queue *queue, const struct effect_disk_commit *effect)
{
    struct queued_entry *entry = queue->open != NULL ? queue->open : entry_new();

    ASSERT(effect->sequence > queue->closed.sequence);
    queue->open = NULL;
    queue->closed.sequence = entry->sequence = effect->sequence;
    entry->marker = *effect->commit_marker;
    add_entry(queue, entry);
    if (effect->is_deferred) {
        return;
    }
    queue->awaited = effect->sequence;
    /* The marker must say that commits are reported without a sync before the first one is. */
    entry->must_sync = (queue->syncs_always || effect->must_sync || queue->reported == 0) &&
                       !MUTANT(disk_ack_unsynced);
    if (entry->must_sync) {
        queue->required = effect->sequence;
    } else {
        want_written(queue, queue->closed);
    }
}

void commit_queue_snapshot(struct commit_queue *queue, const struct effect_disk_snapshot *effect)
{
    struct queued_entry *entry = entry_new();

    ASSERT(effect->number != 0);
    entry->snapshot = *effect;
    add_entry(queue, entry);
    queue->closed.snapshots_count++;
    want_written(queue, queue->closed);
}

struct commit_position commit_queue_await(struct commit_queue *queue)
{
    struct commit_position position = queue->closed;

    position.sequence += queue->open != NULL; /* The open batch gets this number or a higher one. */
    if (!MUTANT(scan_wants_no_write)) {
        want_written(queue, position);
    }
    return position;
}

bool commit_position_is_reached(struct commit_position position, struct commit_position written)
{
    return written.sequence >= position.sequence &&
           written.snapshots_count >= position.snapshots_count;
}

void commit_queue_request_sync(struct commit_queue *queue)
{
    queue->sync_due = queue->written.sequence;
}

uint64_t commit_queue_take_report(struct commit_queue *queue)
{
    uint64_t durable = queue->synced;

    /* A commit that needs no sync must still survive kill -9, and overtake none that needs one. */
    if (queue->synced >= queue->required || MUTANT(reports_unsynced)) {
        durable = MAX(durable, MIN(queue->awaited, queue->written.sequence));
    }
    if (durable <= queue->reported) {
        return 0;
    }
    ASSERT(durable <= queue->closed.sequence);
    queue->reported = durable;
    return durable;
}

uint64_t commit_queue_bytes(const struct commit_queue *queue)
{
    return queue->waiting_bytes + queue->writing_bytes;
}

bool commit_queue_update_full(struct commit_queue *queue)
{
    bool was_full = queue->is_full;

    queue->is_full = queue->waiting_bytes > (was_full ? queue->bytes_max / 2 : queue->bytes_max);
    return queue->is_full != was_full;
}

/* -- The threads. */

static bool is_write_awaited(const struct commit_queue *queue)
{
    return !commit_position_is_reached(queue->wanted, queue->written) || queue->is_full ||
           queue->waiting_bytes >= COMMIT_QUEUE_WRITE_BYTES;
}

bool commit_queue_is_write_due(const struct commit_queue *queue)
{
    return !queue->is_writing && !list_empty(&queue->waiting) &&
           (queue->syncing == 0 || is_write_awaited(queue));
}

/* Return true if `entry` can share one batch of the store with what `write` has already. */
static bool can_join(const struct commit_write *write, const struct queued_entry *entry)
{
    return write->snapshot.number == 0 && entry->snapshot.number == 0 &&
           write->bytes + entry_bytes(entry) <= COMMIT_QUEUE_WRITE_BYTES;
}

void commit_queue_begin_write(struct commit_queue *queue, struct commit_write *write)
{
    ASSERT(commit_queue_is_write_due(queue));
    *write = (struct commit_write){0};
    list_init(&write->entries);
    do {
        struct queued_entry *entry = entry_at(queue->waiting.next);

        list_remove(&entry->link);
        list_push_back(&write->entries, &entry->link);
        write->snapshot = entry->snapshot;
        write->sequence = entry->sequence;
        write->marker = entry->marker;
        if (entry->must_sync) {
            write->must_sync = entry->sequence;
        }
        write->bytes += entry_bytes(entry);
    } while (!list_empty(&queue->waiting) && can_join(write, entry_at(queue->waiting.next)));
    ASSERT(queue->waiting_bytes >= write->bytes);
    queue->waiting_bytes -= write->bytes;
    queue->writing_bytes = write->bytes;
    queue->is_writing = true;
}

void commit_write_visit(const struct commit_write *write,
                        void (*visit)(void *context, enum storage_family family, struct bytes key,
                                      const struct bytes *value),
                        void *context)
{
    LIST_FOR (item, &write->entries) {
        for (const struct queued_change *it = entry_at(item)->first; it != NULL; it = it->next) {
            visit(context, it->family, it->key, it->is_deletion ? NULL : &it->value);
        }
    }
}

void commit_write_release(struct commit_write *write)
{
    free_entries(&write->entries);
}

bool commit_queue_end_write(struct commit_queue *queue, const struct commit_write *write)
{
    bool is_awaited = is_write_awaited(queue);

    ASSERT(queue->is_writing);
    queue->is_writing = false;
    queue->writing_bytes = 0;
    if (write->snapshot.number != 0) {
        queue->written.snapshots_count++;
        return is_awaited;
    }
    ASSERT(write->sequence > queue->written.sequence);
    queue->written.sequence = write->sequence;
    queue->written_marker = write->marker;
    queue->sync_due = MAX(queue->sync_due, write->must_sync);
    return is_awaited;
}

bool commit_queue_is_sync_due(const struct commit_queue *queue)
{
    return queue->syncing == 0 && queue->sync_due > queue->synced;
}

struct commit_marker commit_queue_begin_sync(struct commit_queue *queue)
{
    ASSERT(commit_queue_is_sync_due(queue));
    queue->syncing = queue->written.sequence;
    return queue->written_marker;
}

void commit_queue_end_sync(struct commit_queue *queue)
{
    ASSERT(queue->syncing > queue->synced);
    queue->synced = queue->syncing;
    queue->syncing = 0;
}
