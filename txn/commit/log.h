/* txn/commit/log.h - the log of votes, which holds the durable state of a voter.
 *
 * The voter keeps its entries and receipts in memory, and reads the log only at a start. Each piece
 * of that state is a *slot*, which has nothing to do with the hash slots of keys. A slot is written
 * to the log again whenever it changes, and its earlier contents are then garbage. All slots that
 * are written in one batch of the store share one record of the meta family, a *segment*:
 *
 *     "t" | number u64   ->   (size varint | bytes) ...
 *
 * Segments are deleted oldest first, once they hold only garbage. A slot that stays current for
 * long would hold up all later segments, so it is copied to the end of the log (Rosenblum and
 * Ousterhout, The Design and Implementation of a Log-Structured File System, TOCS 1992).
 *
 * A start therefore finds every current slot. It may find garbage too, but then also everything
 * that was written after it. For example, if it finds the yes of an entry that was later logged as
 * applied, it also finds that later state, and does not lock the keys again. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "base/timers.h"

struct group_commit;
struct txn_log_segment;

enum { TXN_LOG_NAME_SIZE = 9 };

/* One piece of state in the log. An entry or a receipt embeds the slot, zeroes it and sets
 * `write`. */
struct txn_log_slot {
    /* Encode the slot's present contents: append their first bytes to `out`, and return the rest,
     * which may be large and is thus copied only once. The function must not call the log. */
    struct bytes (*write)(const struct txn_log_slot *slot, struct buf *out);
    struct txn_log_segment *segment; /* NULL if the slot is not in the log. */
    struct list link;
    size_t size;
};

struct txn_log {
    struct group_commit *commit;
    struct list segments;         /* Oldest first. */
    struct txn_log_segment *open; /* That of the open batch, or NULL. */
    struct buf contents, scratch; /* Of the open segment, and the beginning of one slot. */
    uint64_t next_number;
    uint64_t size, current_size; /* The bytes of all segments, and of the current slots. */
    struct timer timer;
};

/* Initialize an empty log. `commit` must outlive it. */
void txn_log_init(struct txn_log *log, struct group_commit *commit);
/* Free all memory. The segments stay on the disk. */
void txn_log_release(struct txn_log *log);
/* Write a slot into the open batch, in place of its earlier contents. The batch is then synced
 * before it is reported durable, whatever the option `sync` says. */
void txn_log_put(struct txn_log *log, struct txn_log_slot *slot);
/* Let the log forget a slot. Nothing happens if it is not in the log. */
void txn_log_drop(struct txn_log *log, struct txn_log_slot *slot);
/* Delete all segments in the open batch, after all slots have been dropped. */
void txn_log_clear(struct txn_log *log);
/* Write the segment of the open batch, which is about to be closed, and delete old ones. */
void txn_log_on_batch_end(struct txn_log *log);

/* Return the number of the segment that has the current contents of a slot, which is in the log. */
uint64_t txn_log_segment_of(const struct txn_log_slot *slot);
/* Return the name of a segment's record, which is written to `name`. */
struct bytes txn_log_name(uint64_t number, uint8_t name[TXN_LOG_NAME_SIZE]);
/* Return true for the name of a segment. No key of the data family looks like one, because such a
 * key begins with a hash slot, and no hash slot is as high as a number that begins with "t". */
bool txn_log_is_name(struct bytes name);

/* Begin to recover the segment `number`, whose record has `size` bytes. Return false if the
 * previous segment is missing. */
MUST_CHECK bool txn_log_recover_segment(struct txn_log *log, uint64_t number, size_t size);
/* Record that `slot` was restored from `size` bytes of the segment that is being recovered. */
void txn_log_recover_slot(struct txn_log *log, struct txn_log_slot *slot, size_t size);
/* Let `to`, which is not in the log, take the place of `from`. */
void txn_log_move(struct txn_log_slot *to, struct txn_log_slot *from);
/* Begin to delete and rewrite the recovered segments. */
void txn_log_serve(struct txn_log *log);
