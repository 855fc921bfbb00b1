/* quorum/vnode/sweep_schedule.h - which records the sweep must visit, and when.
 *
 * Every write updates the schedule, in its own batch. gc/sweep.c and gc/flush_sweep.c do the
 * reading.
 *
 *     The record has            It is found through
 *     an expiry time            DUE_EXPIRY, with one entry for each time
 *     hash fields with TTLs     DUE_FIELDS, with one entry for the earliest time
 *     a tombstone, or           the vnode's queue in memory, or if that is full, the partition's
 *     residual dots             backlog in DUE_TOMBSTONES
 *     work that has failed      DUE_RETRY
 *     a flushed version         a scan of the flushed database in its partition
 *
 * While the confirmed time lags, a TTL that need not wait for it has a second, earlier entry.
 *
 * A backlog is read in generations. Closing a generation saves the version vector, and its entries
 * are read once all replicas have reported that vector, and its tombstones are old enough
 * (settling.h). Nothing is read while a replica is down. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"

struct due_index;
struct env;
struct object;
struct vnodes;

enum {
    /* All replicas have turned an expired value into a tombstone after this long. */
    SWEEP_SETTLED_MS = 1000,
    /* No entry of DUE_RETRY is further ahead, unless the wall clock was set back. */
    SWEEP_RETRY_MAX_MS = 6000,
};

/* Whether all range tombstones have been applied to the stored records of a partition. */
enum swept { SWEPT, UNSWEPT, SWEEPING };

struct sweep_partition {
    uint8_t swept;     /* enum swept. */
    uint64_t retry_ns; /* The flush sweep does not begin earlier. */

    int64_t generation;         /* The time of new entries of the backlog; 0: none yet. */
    int64_t closed;             /* The newest closed generation; 0: none. */
    uint32_t closed_round;      /* The anti-entropy round in which it was closed. */
    uint64_t closed_hlc;        /* The hybrid clock at that moment. */
    struct dotset closed_after; /* The version vector at that moment. */
};

struct sweep_schedule {
    struct env *env;
    struct vnodes *vnodes;
    struct due_index *due;

    struct sweep_partition *partitions;
    uint32_t unswept_count; /* The partitions that are not SWEPT. */
};

/* Initialize with nothing due. `vnodes` and `due` must outlive the schedule. */
void sweep_schedule_init(struct sweep_schedule *schedule, struct vnodes *vnodes,
                         struct due_index *due);
/* Free the schedule. */
void sweep_schedule_release(struct sweep_schedule *schedule);

/* -- Records. */

/* Schedule the visits of a record that the open batch changes from `before`, its stored form, to
 * `after`, and cancel the expiries that no longer apply. */
void sweep_schedule_on_change(struct sweep_schedule *schedule, struct bytes key,
                              const struct object *before, const struct object *after);
/* Return false if sweep_schedule_on_change does nothing for a new record with this object. */
bool sweep_schedule_concerns(const struct object *object);
/* Schedule the expiries of `object` that are still to come, and that of its first hash field. */
void sweep_schedule_expiry(struct sweep_schedule *schedule, struct bytes key,
                           const struct object *object);
/* Schedule a visit to a key with a field that expires at `expiry_ms`, which may have passed. */
void sweep_schedule_fields(struct sweep_schedule *schedule, struct bytes key, int64_t expiry_ms);
/* Return the time in Unix ms at which a record is due because its hash has an expired field, or
 * DUE_NEVER. That is the earliest expiry time, rounded up so that one visit finds several. */
int64_t object_fields_due_ms(const struct object *object);
/* If the object holds a tombstone, queue the key for tombstone GC, or add it to the backlog if the
 * queue is full. Residual dots are queued only while there is ample room. `fresh` is as in
 * vnode_note_tombstone. */
void sweep_schedule_tombstone(struct sweep_schedule *schedule, struct bytes key,
                              const struct object *object, bool fresh);
/* Add a key to the backlog of its partition, in the open batch. */
void sweep_schedule_backlog(struct sweep_schedule *schedule, struct bytes key);
/* Return the time in ms up to which the entries of DUE_RETRY are due. */
int64_t sweep_schedule_retry_now_ms(struct sweep_schedule *schedule);
/* Schedule another visit to a key, within SWEEP_RETRY_MAX_MS. */
void sweep_schedule_retry_key(struct sweep_schedule *schedule, struct bytes key);
/* Schedule a visit to a stored record that seems to have missed one. The scrub calls this for every
 * record, so a lost entry only delays its visit. Other records cause no write. */
void sweep_schedule_restore(struct sweep_schedule *schedule, struct bytes key,
                            const struct object *object);
/* Return true if the object holds a tombstone or a range tombstone. */
bool object_has_tombstone(const struct object *object);
/* Return the time in Unix ms up to which any version has expired on all clocks. The queues are read
 * by this time. */
int64_t sweep_schedule_expired_ms(const struct sweep_schedule *schedule);
/* Return the same for the versions of one object. The time is later if all their TTLs began after
 * a jump of the clocks that is not yet confirmed (env/hlc.h). */
int64_t object_expired_ms(const struct env *env, const struct object *object);
/* Return true if the key has causal values that have expired by `wall_ms`, or marks without a
 * value, and only a request that has asked all replicas may delete them (record/sibling.h). */
bool object_awaits_all_replicas(const struct env *env, const struct object *object,
                                int64_t wall_ms);
/* Return the same for the fields of the object's hash. */
int64_t object_fields_expired_ms(const struct env *env, const struct object *object);
/* Return a time in Unix ms before which no stored value expires, or DUE_NEVER. */
int64_t sweep_schedule_next_expiry_ms(const struct sweep_schedule *schedule);
/* Return for how many ms active expiry is behind, or 0. */
uint64_t sweep_schedule_lag_ms(const struct sweep_schedule *schedule);
/* Return true if the partition's backlog has entries that can be collected now, and set `*until` to
 * their newest generation. The call may close a generation. */
bool sweep_schedule_backlog_is_due(struct sweep_schedule *schedule, uint16_t partition,
                                   int64_t *until);

/* -- Range tombstones. */

/* Return true if all range tombstones of the partition have been applied to its stored keys. */
bool sweep_schedule_is_swept(const struct sweep_schedule *schedule, uint16_t partition);
/* Make a partition due now, because a range tombstone must be applied to it. */
void sweep_schedule_on_range_tombstone(struct sweep_schedule *schedule, uint16_t partition);
/* Make a partition due after a pause, because its sweep has left a flushed record. */
void sweep_schedule_unswept(struct sweep_schedule *schedule, uint16_t partition);
/* Return true if a flush sweep of the partition is due. */
bool sweep_schedule_flush_is_due(const struct sweep_schedule *schedule, uint16_t partition);
/* Record that the flush sweep of a partition begins. */
void sweep_schedule_begin(struct sweep_schedule *schedule, uint16_t partition);
/* Record that the flush sweep of a partition has ended. Return false if it has become due again. */
bool sweep_schedule_finish(struct sweep_schedule *schedule, uint16_t partition);
