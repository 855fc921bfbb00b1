/* txn/scheduler/queue.c - the dependencies between batches. */
#include "txn/scheduler/queue.h"

/* The slots of a million keys are not in the CPU's cache, so they are fetched this far ahead. */
enum { PREFETCH_DISTANCE = 16 };

void txn_queue_init(struct txn_queue *queue, uint64_t seed)
{
    *queue = (struct txn_queue){.seed = seed};
    map_init(&queue->youngest);
}

void txn_queue_release(struct txn_queue *queue)
{
    ASSERT(queue->youngest.count == 0);
    map_release(&queue->youngest);
}

void txn_queue_push(struct txn_queue *queue, struct txn_queue_entry *entry)
{
    *entry = (struct txn_queue_entry){.sequence = ++queue->sequence, .open = true};
}

static struct txn_queue_entry *youngest_of(const struct txn_queue *queue, uint64_t hash)
{
    return map_get(&queue->youngest, hash ^ queue->seed);
}

static void prefetch(const struct txn_queue *queue, const struct txn_key *keys, uint32_t count,
                     uint32_t index)
{
    if (index + PREFETCH_DISTANCE < count) {
        map_prefetch(&queue->youngest, keys[index + PREFETCH_DISTANCE].hash ^ queue->seed);
    }
}

struct txn_queue_entry *txn_queue_find(const struct txn_queue *queue, const struct txn_key *keys,
                                       uint32_t count)
{
    struct txn_queue_entry *best = NULL;
    uint64_t sequence_min = 0;

    for (uint32_t i = 0; i < count; i++) {
        prefetch(queue, keys, count, i);
        struct txn_queue_entry *entry = youngest_of(queue, keys[i].hash);
        if (entry == NULL) {
            continue;
        }
        sequence_min = MAX(sequence_min, entry->sequence);
        /* All jobs that wait for one batch form one batch, even if their keys differ. Otherwise a
         * few hot keys would be served by a long chain of small batches. */
        if (!entry->open) {
            entry = entry->successor;
        }
        if (entry != NULL && entry->open && (best == NULL || entry->sequence > best->sequence)) {
            best = entry;
        }
    }
    return best != NULL && best->sequence >= sequence_min ? best : NULL;
}

bool txn_queue_has_any(const struct txn_queue *queue, const struct txn_key *keys, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (youngest_of(queue, keys[i].hash) != NULL) {
            return true;
        }
    }
    return false;
}

static void add_dependent(struct txn_queue_entry *older, struct txn_queue_entry *entry)
{
    ASSERT(older->sequence < entry->sequence);
    /* A repeated edge is harmless, because it is counted as often as it is removed. */
    if (older->successor == entry ||
        (older->dependents_count > 0 && older->dependents[older->dependents_count - 1] == entry)) {
        return;
    }
    if (older->dependents_count == older->dependents_capacity) {
        older->dependents_capacity = MAX(2U, 2 * older->dependents_capacity);
        older->dependents = mem_resize(older->dependents, older->dependents_capacity *
                                                              sizeof(struct txn_queue_entry *));
    }
    older->dependents[older->dependents_count++] = entry;
    entry->blockers++;
    if (older->successor == NULL || !older->successor->open) {
        older->successor = entry;
    }
}

/* Point a key to `entry`, and return the entry that it pointed to. */
static struct txn_queue_entry *take_key(struct txn_queue *queue, struct txn_queue_entry *entry,
                                        uint64_t hash)
{
    struct txn_queue_entry *previous = map_set(&queue->youngest, hash ^ queue->seed, entry);

    ASSERT(entry->sequence <= queue->sequence);
    if (previous == entry) {
        return NULL;
    }
    if (entry->hashes_count == entry->hashes_capacity) {
        entry->hashes_capacity = MAX(2U, 2 * entry->hashes_capacity);
        entry->hashes = mem_resize(entry->hashes, entry->hashes_capacity * sizeof(uint64_t));
    }
    entry->hashes[entry->hashes_count++] = hash;
    return previous;
}

void txn_queue_add_keys(struct txn_queue *queue, struct txn_queue_entry *entry,
                        const struct txn_key *keys, uint32_t count)
{
    ASSERT(entry->open);
    map_reserve(&queue->youngest, count);
    for (uint32_t i = 0; i < count; i++) {
        prefetch(queue, keys, count, i);
        struct txn_queue_entry *previous = take_key(queue, entry, keys[i].hash);
        if (previous != NULL) {
            add_dependent(previous, entry);
        }
    }
}

void txn_queue_close(struct txn_queue_entry *entry)
{
    ASSERT(entry->sequence != 0);
    entry->open = false;
}

bool txn_queue_may_start(const struct txn_queue_entry *entry)
{
    return entry->blockers == 0;
}

bool txn_queue_claim(struct txn_queue *queue, struct txn_queue_entry *entry, uint64_t hash)
{
    const struct txn_queue_entry *youngest = youngest_of(queue, hash);

    ASSERT(entry->blockers == 0);
    if (youngest == NULL) {
        take_key(queue, entry, hash);
        return true;
    }
    return youngest == entry || youngest == entry->successor;
}

void txn_queue_remove(struct txn_queue *queue, struct txn_queue_entry *entry,
                      void (*on_ready)(struct txn_queue_entry *entry))
{
    ASSERT(entry->blockers == 0);
    for (uint32_t i = 0; i < entry->hashes_count; i++) {
        if (i + PREFETCH_DISTANCE < entry->hashes_count) {
            map_prefetch(&queue->youngest, entry->hashes[i + PREFETCH_DISTANCE] ^ queue->seed);
        }
        if (youngest_of(queue, entry->hashes[i]) == entry) {
            map_remove(&queue->youngest, entry->hashes[i] ^ queue->seed);
        }
    }
    for (uint32_t i = 0; i < entry->dependents_count; i++) {
        struct txn_queue_entry *dependent = entry->dependents[i];
        ASSERT(dependent->blockers > 0);
        dependent->blockers--;
        if (txn_queue_may_start(dependent)) {
            on_ready(dependent);
        }
    }
    mem_free(entry->dependents);
    mem_free(entry->hashes);
}
