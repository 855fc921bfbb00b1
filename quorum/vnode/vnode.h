/* quorum/vnode/vnode.h - one vnode: the clock, the log and what the other owners have told us.
 *
 * model/partition_model.py, class Replica, is the specification; the functions have its names. The
 * objects of keys are loaded and stored by the caller (quorum/vnode/store.h). Pure. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/object.h"
#include "quorum/record/sync_reason.h"
#include "quorum/vnode/dotlog.h"

enum { PARTITION_OWNERS_MAX = 14 }; /* While they change: the old ones and the new. */

/* The part of a partition transfer that reads and writes must take into account. */
struct sync_progress {
    enum sync_reason reason;
    bool telling;       /* A rebuild is still sending our writes to the other replicas. */
    struct buf cursor;  /* Keys up to this one are merged; empty: none yet. */
    struct clock clock; /* The intersection of the dot sets of all chunks so far. While `telling`:
                           the dots that a catch-up before the rebuild still lacked. */
};

/* A delete of every key of a database in this partition, held here; see
 * quorum/vnode/range_tombstone.c. */
struct clear {
    struct dot dot;
    uint64_t timestamp;
    uint64_t sequence; /* The batch that brought it here, 0: before this process began. */
    uint8_t database;  /* KEY_DATABASE_ALL: of all. */
    struct clock gone; /* What a read quorum knew: these dots count as known to be gone. */
};

struct partition {
    struct clock clock; /* Dots whose delta was applied here. */
    struct dot
        issued; /* Our last dot when the clock was last dropped; see quorum/transfer/cleanup.c. */
    struct dotlog log;
    struct clock
        seen[PARTITION_OWNERS_MAX]; /* By owner index: the last durable clock it told us. */
    bool seen_valid[PARTITION_OWNERS_MAX];
    uint64_t clock_version;                       /* Counts changes of the clock. */
    uint64_t told[PARTITION_OWNERS_MAX];          /* The clock_version last told to each owner. */
    uint32_t told_exchange[PARTITION_OWNERS_MAX]; /* In which exchange that was. */
    struct buf tombstones; /* Keys that may hold one: length u32, stored key. */
    uint32_t tombstones_count;
    bool tombstones_due;      /* One was noted, or more has been reported, since the last look. */
    uint32_t reports_changed; /* Bit i: `seen` of owner i, since the last collection of the log. */
    const struct sync_progress *sync; /* Borrowed from the transfer in progress; NULL: none. */
    uint32_t others_syncing;          /* Bit i: owner i has said that it is SYNCING, */
    uint32_t others_forgot;           /* and that what it holds is not to be believed. */
    bool checkpoint_due;              /* Log entries went since the clock was last put. */
    uint32_t checkpoint_exchange;     /* In which exchange that was. */
    struct clear *clears;             /* Owned. */
    uint32_t clears_count;
    uint64_t clears_sequence; /* They are durable with it. */
    uint64_t floor; /* No rank above it has gone from here: quorum/coordinator/write_at.c. */
};

void partition_init(struct partition *partition);
void partition_release(struct partition *partition);

/* The next dot of an actor, which is our own: counters have no gaps. */
struct dot partition_next_dot(const struct partition *partition, uint64_t actor);

/* Apply a write: insert the version unless covered, drop the replaced dots, add only the write's
 * own dot to the clock. The caller stores the object and logs the dot when true is returned; false
 * means the delta had been applied before and the object is unchanged. */
bool partition_apply(struct partition *partition, struct object *object,
                     const struct version *version, const struct dot *replaced,
                     uint32_t replaced_count, struct arena *arena);
/* Read repair: versions of unknown ancestry; no dot enters the clock. Return true when the object
 * changed. */
bool partition_repair(const struct partition *partition, struct object *object,
                      const struct version *versions, uint32_t versions_count,
                      const struct dot *obsolete, uint32_t obsolete_count, struct arena *arena);
/* Say that versions of this object were applied here: those that the issuer of `actor` issued under
 * an earlier actor, and that neither our clock nor `theirs` (unless NULL) has. Their dots enter the
 * clock; `adopted` receives their places in object->versions and has room for all of them. Return
 * how many there were. See quorum/repair/orphan.c. */
uint32_t partition_adopt(struct partition *partition, const struct object *object, uint64_t actor,
                         const struct clock *theirs, uint32_t *adopted);
/* Join the state of one key as another owner with clock `theirs` holds it. The clock stays: it is
 * joined (partition_join_clock) after the last key. */
void partition_join_key(const struct partition *partition, struct object *object,
                        const struct clock *theirs, const struct version *versions,
                        uint32_t versions_count, const struct dot *residual,
                        uint32_t residual_count, struct arena *arena);
void partition_join_clock(struct partition *partition, const struct clock *theirs);

/* Note an owner's durable clock. */
void partition_seen(struct partition *partition, unsigned owner, const struct clock *clock);
/* An owner may have forgotten what it told us, or is none any more. */
void partition_unsee(struct partition *partition, unsigned owner);
/* Every other owner has said that this dot is durable there, and it is applied here: each holds the
 * version, or what replaced it. */
bool partition_settled(const struct partition *partition, struct dot dot, unsigned owners_count,
                       unsigned self);
/* Drop log entries that every other owner has durably, or beyond `bytes_max`. Nothing is dropped
 * for the first reason while an owner has not reported. Return how many went. */
uint32_t partition_collect_log(struct partition *partition, struct segments *segments,
                               unsigned owners_count, unsigned self, size_t bytes_max);
/* Tombstones can vanish at all: all other owners have reported, and our clock covers the join of
 * their reports. */
bool partition_may_forget(const struct partition *partition, unsigned owners_count, unsigned self);
/* With partition_may_forget: take out of the object the tombstones that every owner covers. Return
 * true when any went. */
bool partition_forget(const struct partition *partition, struct object *object,
                      unsigned owners_count, unsigned self);
/* Remember that a key holds a tombstone, so that collection finds it. `fresh`: it has not been
 * looked at since the last report. */
void partition_note_tombstone(struct partition *partition, struct bytes key, bool fresh);

/* Record that the dot set or the status has changed, so that the other replicas are sent it. */
void partition_mark_changed(struct partition *partition);
/* Add `dots` to the dot set, without scheduling a checkpoint or tombstone GC. */
void partition_claim(struct partition *partition, const struct clock *dots);
/* Record that the current dot set was sent to `replica` in anti-entropy round `round`. */
void partition_note_reported(struct partition *partition, unsigned replica, uint32_t round);
/* Make the next anti-entropy round send the dot set to `replica` again. */
void partition_report_again(struct partition *partition, unsigned replica);
/* Record whether another replica is catching up. Return true if it has just finished. */
bool partition_set_peer_syncing(struct partition *partition, unsigned replica, bool syncing);
/* Record whether the replicas in the bit mask `replicas` are being rebuilt. */
void partition_set_peers_rebuilding(struct partition *partition, uint32_t replicas,
                                    bool rebuilding);
/* Forget which other replicas are catching up or being rebuilt. */
void partition_reset_peer_status(struct partition *partition);
/* Discard all reports of other replicas: a report is valid for one replica set only. */
void partition_on_replicas(struct partition *partition);
/* Make the next anti-entropy round run tombstone GC on this vnode. */
void partition_recheck_tombstones(struct partition *partition);
/* Remove up to `budget` keys from the tombstone queue, and set `count` to their number. Return them
 * in `arena`, each as a u32 length followed by the key. */
struct bytes partition_take_tombstones(struct partition *partition, uint32_t budget,
                                       struct arena *arena, uint32_t *count);
/* Empty the tombstone queue, and keep at most `keep_size` bytes of its memory. */
void partition_clear_tombstones(struct partition *partition, size_t keep_size);
