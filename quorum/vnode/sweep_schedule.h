/* quorum/vnode/sweep_schedule.h - which slots active expiry and tombstone GC must read, and when.
 *
 * Every write updates the schedule. gc/sweep.c does the reading. */
#pragma once

#include "base/bytes.h"

struct env;
struct object;
struct vnodes;

/* Whether all range tombstones have been applied to the stored records of a slot. */
enum swept { SWEPT, UNSWEPT, SWEEPING };

/* All replicas have turned an expired value into a tombstone after this long. */
enum { SWEEP_SETTLED_MS = 1000 };

/* When each slot must be read next. */
struct sweep_schedule {
    struct env *env;
    struct vnodes *vnodes;

    int64_t *due_ms;     /* By slot, in Unix ms; INT64_MAX: never. */
    uint8_t *swept;      /* By slot: enum swept. */
    int64_t earliest_ms; /* No slot is due earlier, so an idle node need not search. */
    uint64_t next_ns;    /* When the sweep runs next; UINT64_MAX while its scan is in flight. */

    /* The pages of a slot can be many, so they are read only on their own account. */
    int64_t *pages_due_ms; /* By slot, and never before `due_ms`. */
    bool *pages_wanted;    /* By slot: the pages were due, and no scan has finished since. */
};

/* Initialize with no slot due. */
void sweep_schedule_init(struct sweep_schedule *schedule, struct vnodes *vnodes);
/* Free the schedule. */
void sweep_schedule_release(struct sweep_schedule *schedule);
/* Make all slots of a partition due now. */
void sweep_schedule_partition(struct sweep_schedule *schedule, uint16_t partition);
/* Make the key's slot due when the next version of `object` expires. */
void sweep_schedule_expiry(struct sweep_schedule *schedule, struct bytes key,
                           const struct object *object);
/* If the object holds a tombstone, queue the key for tombstone GC, or schedule its slot if the
 * queue is full. `fresh` is as in vnode_note_tombstone. */
void sweep_schedule_tombstone(struct sweep_schedule *schedule, struct bytes key,
                              const struct object *object, bool fresh);
/* Return true if all range tombstones of the partition have been applied to its stored keys. */
bool sweep_schedule_is_swept(const struct sweep_schedule *schedule, uint16_t partition);
/* Make `slot` due at `due_ms` (Unix ms) at the latest. */
void sweep_schedule_slot(struct sweep_schedule *schedule, uint32_t slot, int64_t due_ms);
/* Return true if the object holds a tombstone or a range tombstone. */
bool object_has_tombstone(const struct object *object);
/* Make all scheduled slots due now, because the wall clock was set back. */
void sweep_schedule_on_clock_set_back(struct sweep_schedule *schedule);
/* Unschedule the run of due slots that begins at `slot`, bridging up to `gap` slots that are not
 * due. Return the end of the run. */
uint32_t sweep_schedule_take(struct sweep_schedule *schedule, uint32_t slot, uint32_t gap);
/* Schedule a slot soon, and keep its range tombstones until it has been read again. */
void sweep_schedule_unswept(struct sweep_schedule *schedule, uint16_t slot);
/* Schedule the slots [slot, slot_end), which could not be processed, for a later attempt. */
void sweep_schedule_retry(struct sweep_schedule *schedule, uint32_t slot, uint32_t slot_end);
/* Schedule the slot of a key that could not be processed for a later attempt. */
void sweep_schedule_retry_key(struct sweep_schedule *schedule, struct bytes key);
/* Return true if a scan of `slot` must read the pages of collections. */
bool sweep_schedule_wants_pages(const struct sweep_schedule *schedule, uint16_t slot);
/* Set when the sweep runs next. UINT64_MAX means that its scan is in flight. */
void sweep_schedule_set_next(struct sweep_schedule *schedule, uint64_t at_ns);
/* Return the first slot that is due, searching cyclically from `start`, or SLOTS_COUNT if none is.
 * In that case `earliest_ms` is exact afterwards. */
uint32_t sweep_schedule_find_due(struct sweep_schedule *schedule, uint32_t start);
/* Make all slots of a partition due now, because a range tombstone must be applied to them. */
void sweep_schedule_on_range_tombstone(struct sweep_schedule *schedule, uint16_t partition);
/* Record that a scan of the slots [slot, end) begins. */
void sweep_schedule_begin(struct sweep_schedule *schedule, uint32_t slot, uint32_t end);
/* Record that the slots [slot, end) were read completely. Return true if that finished applying a
 * range tombstone to any of them. */
bool sweep_schedule_finish(struct sweep_schedule *schedule, uint32_t slot, uint32_t end);
