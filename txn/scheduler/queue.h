/* txn/scheduler/queue.h - orders the batches of one node by the keys that they use.
 *
 * Each key points to the youngest batch that uses it. A batch waits for the older batches that
 * share a key with it, and for no others. Waits therefore never form a cycle, no batch starves, and
 * batches without common keys run in parallel. The ordering is that of Calvin's lock manager
 * (Thomson et al., SIGMOD 2012, section 3.2).
 *
 * The queue only avoids conflicts, which the commit protocol would detect anyway. Keys are thus
 * identified by their hashes. The caller owns the entries. Pure. */
#pragma once

#include "base/map.h"
#include "txn/scheduler/job.h"

/* The place of one batch in the queue. */
struct txn_queue_entry {
    uint64_t sequence; /* Older entries have lower numbers. */
    bool open;         /* The batch can take more jobs. */
    uint32_t blockers; /* Older entries that must leave the queue first. */
    struct txn_queue_entry **dependents;
    uint64_t *hashes; /* The keys that have pointed to this entry. */
    uint32_t dependents_count, dependents_capacity, hashes_count, hashes_capacity;
    struct txn_queue_entry *successor; /* The dependent that collects the jobs which must wait. */
};

struct txn_queue {
    struct map youngest; /* Entries by the hash of a key, mixed with `seed`. */
    uint64_t seed, sequence;
};

/* Initialize an empty queue. `seed` is secret, so that clients cannot degrade the hash table. */
void txn_queue_init(struct txn_queue *queue, uint64_t seed);
/* Free an empty queue. */
void txn_queue_release(struct txn_queue *queue);
/* Initialize `entry` as the youngest entry. It is open and has no keys. */
void txn_queue_push(struct txn_queue *queue, struct txn_queue_entry *entry);
/* Return the open entry that a job with these keys should join, or NULL if it needs a new one. */
struct txn_queue_entry *txn_queue_find(const struct txn_queue *queue, const struct txn_key *keys,
                                       uint32_t count);
/* Return true if an entry uses one of these keys. */
bool txn_queue_has_any(const struct txn_queue *queue, const struct txn_key *keys, uint32_t count);
/* Add keys to an entry that txn_queue_find has just returned for them, or to the youngest entry. */
void txn_queue_add_keys(struct txn_queue *queue, struct txn_queue_entry *entry,
                        const struct txn_key *keys, uint32_t count);
/* Stop further jobs from joining the entry. */
void txn_queue_close(struct txn_queue_entry *entry);
/* Return true if the entry has no blocker. */
bool txn_queue_may_start(const struct txn_queue_entry *entry);
/* Add a key to an entry that is running. Return false if another batch may be using the key. */
bool txn_queue_claim(struct txn_queue *queue, struct txn_queue_entry *entry, uint64_t hash);
/* Remove an entry that has no blockers, and call `on_ready` for each entry that may then start. */
void txn_queue_remove(struct txn_queue *queue, struct txn_queue_entry *entry,
                      void (*on_ready)(struct txn_queue_entry *entry));
