/* quorum/vnode/vnode.h - one vnode: the clock, the log and what the other owners have told us.
 *
 * model/partition_model.py, class Replica, is the specification; the functions have its names. The
 * objects of keys are loaded and stored by the caller (quorum/vnode/store.h). Pure. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/object.h"
#include "quorum/record/rank.h"
#include "quorum/record/sync_reason.h"
#include "quorum/vnode/dotlog.h"

enum { VNODE_REPLICAS_MAX = 14 }; /* While they change: the old ones and the new. */

/* The part of a partition transfer that reads and writes must take into account. */
struct sync_progress {
    enum sync_reason reason;
    bool sending_writes; /* A rebuild is still sending our writes to the other replicas. */
    struct buf cursor;   /* Keys up to this one are merged; empty: none yet. */
    struct dotset clock; /* The intersection of the dot sets of all chunks so far. While `telling`:
                           the dots that a catch-up before the rebuild still lacked. */
};

/* A delete of every key of a database in this partition, held here; see
 * quorum/vnode/range_tombstone.c. */
struct range_tombstone {
    struct dot dot;
    uint64_t timestamp;
    uint64_t sequence;  /* The batch that brought it here, 0: before this process began. */
    uint8_t database;   /* KEY_DATABASE_ALL: of all. */
    struct dotset gone; /* What a read quorum knew: these dots count as known to be gone. */
};

struct vnode {
    struct dotset clock; /* Dots whose delta was applied here. */
    struct dot
        issued; /* Our last dot when the clock was last dropped; see quorum/transfer/cleanup.c. */
    struct dotlog log;
    struct dotset
        reports[VNODE_REPLICAS_MAX]; /* By owner index: the last durable clock it told us. */
    bool report_valid[VNODE_REPLICAS_MAX];
    uint64_t clock_version;                    /* Counts changes of the clock. */
    uint64_t sent_version[VNODE_REPLICAS_MAX]; /* The clock_version last told to each owner. */
    uint32_t sent_round[VNODE_REPLICAS_MAX];   /* In which exchange that was. */
    struct buf tombstones;                     /* Keys that may hold one: length u32, stored key. */
    uint32_t tombstones_count;
    bool tombstones_due;      /* One was noted, or more has been reported, since the last look. */
    uint32_t reports_changed; /* Bit i: `seen` of owner i, since the last collection of the log. */
    const struct sync_progress *sync; /* Borrowed from the transfer in progress; NULL: none. */
    uint32_t peers_syncing;           /* Bit i: owner i has said that it is SYNCING, */
    uint32_t peers_rebuilding;        /* and that what it holds is not to be believed. */
    bool checkpoint_due;              /* Log entries went since the clock was last put. */
    uint32_t checkpoint_round;        /* In which exchange that was. */
    struct range_tombstone *range_tombstones; /* Owned. */
    uint32_t range_tombstones_held;
    uint64_t range_tombstones_sequence; /* They are durable with it. */
    struct rank gc_watermark;           /* See quorum/vnode/gc_watermark.h. */
    uint64_t gc_watermark_sequence;     /* The batch in which it was last written. */
    uint64_t watermark; /* No rank above it has gone from here: quorum/coordinator/write_at.c. */
};

void vnode_init(struct vnode *partition);
void vnode_release(struct vnode *partition);

/* The next dot of an actor, which is our own: counters have no gaps. */
struct dot vnode_next_dot(const struct vnode *partition, uint64_t actor);

/* Apply a write: insert the version unless covered, drop the replaced dots, add only the write's
 * own dot to the clock. The caller stores the object and logs the dot when true is returned; false
 * means the delta had been applied before and the object is unchanged. */
bool vnode_apply(struct vnode *partition, struct object *object, const struct version *version,
                 const struct dot *replaced, uint32_t replaced_count, struct arena *arena);
/* Read repair: versions of unknown ancestry; no dot enters the clock. Return true when the object
 * changed. */
bool vnode_repair(const struct vnode *partition, struct object *object,
                  const struct version *versions, uint32_t versions_count,
                  const struct dot *obsolete, uint32_t obsolete_count, struct arena *arena);
/* Say that versions of this object were applied here: those that the issuer of `actor` issued under
 * an earlier actor, and that neither our clock nor `theirs` (unless NULL) has. Their dots enter the
 * clock; `adopted` receives their places in object->versions and has room for all of them. Return
 * how many there were. See quorum/repair/orphan.c. */
uint32_t vnode_claim_orphans(struct vnode *partition, const struct object *object, uint64_t actor,
                             const struct dotset *theirs, uint32_t *adopted);
/* Join the state of one key as another owner with clock `theirs` holds it. The clock stays: it is
 * joined (vnode_join_clock) after the last key. */
void vnode_join_key(const struct vnode *partition, struct object *object,
                    const struct dotset *theirs, const struct version *versions,
                    uint32_t versions_count, const struct dot *residual, uint32_t residual_count,
                    struct arena *arena);
void vnode_join_clock(struct vnode *partition, const struct dotset *theirs);

/* Note an owner's durable clock. */
void vnode_set_report(struct vnode *partition, unsigned owner, const struct dotset *clock);
/* An owner may have forgotten what it told us, or is none any more. */
void vnode_discard_report(struct vnode *partition, unsigned owner);
/* Every other owner has said that this dot is durable there, and it is applied here: each holds the
 * version, or what replaced it. */
bool vnode_is_replicated(const struct vnode *partition, struct dot dot, unsigned owners_count,
                         unsigned self);
/* Drop log entries that every other owner has durably, or beyond `bytes_max`. Nothing is dropped
 * for the first reason while an owner has not reported. Return how many went. */
uint32_t vnode_collect_log(struct vnode *partition, struct segments *segments,
                           unsigned owners_count, unsigned self, size_t bytes_max);
/* Tombstones can vanish at all: all other owners have reported, and our clock covers the join of
 * their reports. */
bool vnode_may_collect_tombstones(const struct vnode *partition, unsigned owners_count,
                                  unsigned self);
/* With vnode_may_collect_tombstones: take out of the object the tombstones that every owner covers.
 * Return true when any went. */
bool vnode_collect_tombstones(const struct vnode *partition, struct object *object,
                              unsigned owners_count, unsigned self);
/* Remember that a key holds a tombstone, so that collection finds it. `fresh`: it has not been
 * looked at since the last report. */
void vnode_note_tombstone(struct vnode *partition, struct bytes key, bool fresh);

/* Record that the dot set or the status has changed, so that the other replicas are sent it. */
void vnode_mark_changed(struct vnode *partition);
/* Add `dots` to the dot set, without scheduling a checkpoint or tombstone GC. */
void vnode_claim(struct vnode *partition, const struct dotset *dots);
/* Record that the current dot set was sent to `replica` in anti-entropy round `round`. */
void vnode_note_reported(struct vnode *partition, unsigned replica, uint32_t round);
/* Make the next anti-entropy round send the dot set to `replica` again. */
void vnode_report_again(struct vnode *partition, unsigned replica);
/* Record whether another replica is catching up. Return true if it has just finished. */
bool vnode_set_peer_syncing(struct vnode *partition, unsigned replica, bool syncing);
/* Record whether the replicas in the bit mask `replicas` are being rebuilt. */
void vnode_set_peers_rebuilding(struct vnode *partition, uint32_t replicas, bool rebuilding);
/* Forget which other replicas are catching up or being rebuilt. */
void vnode_reset_peer_status(struct vnode *partition);
/* Discard all reports of other replicas: a report is valid for one replica set only. */
void vnode_on_replicas(struct vnode *partition);
/* Make the next anti-entropy round run tombstone GC on this vnode. */
void vnode_recheck_tombstones(struct vnode *partition);
/* Remove up to `budget` keys from the tombstone queue, and set `count` to their number. Return them
 * in `arena`, each as a u32 length followed by the key. */
struct bytes vnode_take_tombstones(struct vnode *partition, uint32_t budget, struct arena *arena,
                                   uint32_t *count);
/* Empty the tombstone queue, and keep at most `keep_size` bytes of its memory. */
void vnode_clear_tombstones(struct vnode *partition, size_t keep_size);
