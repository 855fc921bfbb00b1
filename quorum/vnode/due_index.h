/* quorum/vnode/due_index.h - the due index: the records that need a visit, on disk and by time.
 *
 *     entry   queue u16 | time u64 | stored key   (the value is empty)
 *
 * The queue names the action, and has one consumer. An entry only says that the record is worth a
 * look: the consumer decides from the record what to do, so a stale or repeated entry is harmless.
 *
 * A visit happens at least once. The consumer removes an entry in the batch that makes it needless.
 * An action that takes longer, such as a command, first adds an entry for its next attempt, and
 * the visit of that entry finds out whether the action has succeeded.
 *
 * Each queue has a cursor below which it has no entry. A scan begins there, so it does not pass
 * the storage engine's deletion markers again, and a queue is not read before its cursor is due.
 * The meta family holds a lower bound of the cursor of each queue that is not empty. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct env;
struct group_commit;
struct vnodes;

enum due_queue_id {
    DUE_EXPIRY, /* A version expires. The time is its expiry time in Unix ms. */
    DUE_RETRY,  /* A visit has left work undone. The time is by due_index_steady_ms. */
    DUE_PAGES, /* A collection may have ended: keyspace/gc/page_gc.h. The time is by that clock too.
                */
    DUE_FIELDS, /* A field of a hash has expired by this time, in Unix ms:
                   keyspace/gc/field_expiry.h. */
    DUE_LIVE,   /* The key exists. The time is its database: keyspace/eviction/live_index.h. */
    /* Plus the partition: a tombstone waits for the other replicas. The time is only an order. */
    DUE_TOMBSTONES = 16,
};

/* Times are between 0 and DUE_TIME_MAX. DUE_NEVER is the cursor of an empty queue. */
#define DUE_TIME_MAX ((int64_t)1 << 62)
#define DUE_NEVER INT64_MAX

struct due_entry {
    uint16_t queue;
    int64_t time;
    struct bytes key; /* A stored key that key_decode accepts. */
};

struct due_queue {
    int64_t cursor;           /* No entry is earlier. */
    struct buf cursor_key;    /* No entry at the time `cursor` has a lower key. */
    int64_t latest;           /* No entry is later. */
    int64_t stored;           /* The bound in the meta family; DUE_NEVER: there is none. */
    int64_t unseen;           /* The earliest entry that was added since the last scan began. */
    int64_t steady_offset_ms; /* Of due_index_steady_ms, from the monotonic clock. */
    uint64_t active_ns;       /* When a scan last found an entry, or the first scan began. */
};

struct due_index {
    struct env *env;
    struct group_commit *commit;
    const struct vnodes *vnodes;
    struct due_queue *queues;
    uint32_t queues_count;
    uint64_t added_count; /* The calls of due_index_add. */
    struct buf scratch;
};

/* Reads one batch of entries at a time. The owner sets the first four fields and zeroes the rest.
 * The struct must not move while it is busy. */
struct due_reader {
    struct due_index *index;
    /* Called for each entry, which is borrowed. The owner answers with due_reader_take, now or in a
     * later step. */
    void (*on_entry)(void *context, const struct due_entry *entry);
    /* Called when the reader is idle again. `err` is the error of a failed scan. The callback must
     * not start a read. */
    void (*on_end)(void *context, enum err err);
    void *context;

    bool busy;
    uint16_t queue;
    uint32_t pending; /* The entries that are not yet taken. */
    bool more;        /* The batch has left due entries. */
    int64_t end;      /* The time at which the scan has ended. */
};

/* Initialize with all queues empty. `vnodes` must outlive the index. */
void due_index_init(struct due_index *index, const struct vnodes *vnodes);
/* Free all memory. */
void due_index_release(struct due_index *index);
/* Restore the cursor of a queue from its meta record, whose name is "q" and the queue (be16). A
 * malformed value gives the lowest cursor, and an unknown queue is ignored. */
void due_index_recover(struct due_index *index, uint16_t queue, struct bytes value);

/* Add an entry in the open batch. Adding an entry twice has no effect. */
void due_index_add(struct due_index *index, struct due_entry entry);
/* Remove an entry in the open batch. The entry need not exist. */
void due_index_remove(struct due_index *index, struct due_entry entry);
/* Return a time before which `queue` has no entry, or DUE_NEVER if it is known to be empty. */
int64_t due_index_cursor(const struct due_index *index, uint16_t queue);
/* Return the time in ms for a queue whose entries are delays of at most `delay_max_ms`. This time
 * follows the wall clock, but never goes back, so an entry does not wait longer if a clock is set
 * back. It leaps to the entries that an earlier process has left further ahead. */
int64_t due_index_steady_ms(struct due_index *index, uint16_t queue, int64_t delay_max_ms);
/* Return the number of entries that have been added since the start, including repeated ones. */
uint64_t due_index_added_count(const struct due_index *index);
/* Return the key under which an entry is stored. It is valid until the next call of the module. */
struct bytes due_index_encode(struct due_index *index, struct due_entry entry);
/* Decode such a key, with `entry->key` pointing into it. Return false if it is malformed. */
MUST_CHECK bool due_index_decode(struct bytes stored, struct due_entry *entry);

/* Read up to `count_max` (> 0) entries of `queue` whose time is at most `until`. The reader must be
 * idle, no other reader may be in the queue, and its cursor must be at most `until`. The callbacks
 * run in later steps. */
void due_reader_start(struct due_reader *reader, uint16_t queue, int64_t until, uint32_t count_max);
/* Remove an entry that on_entry has delivered. The caller handles the record afterwards, in the
 * same step, and adds the entries that it still needs. */
void due_reader_take(struct due_reader *reader, int64_t time, struct bytes key);
