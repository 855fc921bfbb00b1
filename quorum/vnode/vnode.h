/* quorum/vnode/vnode.h - one virtual node (vnode): its dot set, its dot log and the reports of the
 * other replicas.
 *
 * The class Replica in model/partition_model.py is the specification, after Goncalves et al.,
 * DottedDB (SRDS 2017). A report is another replica's durable dot set, from anti-entropy. The
 * caller loads and saves objects (store.h). `replica` and `self` are replica indexes. Pure. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/object.h"
#include "quorum/record/rank.h"
#include "quorum/record/transfer_reason.h"
#include "quorum/vnode/dotlog.h"

enum { VNODE_REPLICAS_MAX = 14 }; /* The old and the new replicas of a joint epoch. */

/* A dot set that keeps changing is reported to another region once in this many rounds. */
enum { VNODE_REMOTE_REPORT_ROUNDS = 5 };

/* How much of a sender's copy a partition transfer has merged. */
struct transfer_position {
    struct buf cursor;    /* Keys up to this one are merged; empty: none yet. */
    struct dotset vector; /* The intersection of the dot sets of all chunks so far. */
    /* A fill has made the vnode a whole, if outdated, copy, which pulls what it lacks. */
    bool follows_fill;
};

/* What a partition transfer means for its vnode. The kind of the transfer decides that
 * (transfer/kind.h). */
struct transfer_effects {
    /* If false, the vnode also coordinates nothing and serves no reads. */
    bool counts_toward_quorum;
    bool is_behind;        /* It counts, but may lack many writes: see replica_is_current. */
    bool is_untrusted;     /* It has discarded its dot set, and must not be copied by others. */
    bool refuses_requests; /* It does not even store the writes that it is sent. */
};

/* The part of a partition transfer that reads and writes must take into account. */
struct transfer_progress {
    enum transfer_reason reason;
    struct transfer_effects effects;
    const struct transfer_position *position;
};

/* A decoded range tombstone: range_tombstone.h. */
struct range_tombstone {
    struct dot dot;
    uint64_t timestamp;
    struct dot origin;  /* That of a forwarded flush, and otherwise zero. */
    uint64_t sequence;  /* The batch that stored it; 0: before the start. */
    uint64_t label;     /* One command has one label in all partitions; 0 in release 1.0. */
    uint8_t database;   /* Or KEY_DATABASE_ALL. */
    struct dotset gone; /* The deleted dots: those that a read quorum had applied. */
};

/* This node's state of one partition. */
struct vnode {
    struct dotset vector; /* The version vector: all writes applied here. */
    struct dot issued;    /* Our last dot before `vector` was reset. */
    /* With `vector`, a superset of the dots that stored records name. The journal keeps it. */
    struct dotset stored;
    struct dotset pinned; /* These dots stay residual even when applied: vnode_pin_residual. */
    bool pins_changed;    /* `pinned` differs from its record in the meta family. */
    struct dotlog log;
    bool is_held;              /* Cursors hold the log: holds.h. */
    struct dotset held;        /* The dots that all of them have. */
    struct dotset cursor_dots; /* Some of the dots of the writes of cursors, the latest included. */
    /* `vector` just before it was closed for `closed_generation`, if cursors held the log then. */
    struct dotset before_closing;
    unsigned closed_generation;
    struct dotset reports[VNODE_REPLICAS_MAX]; /* By replica index. */
    bool report_valid[VNODE_REPLICAS_MAX];
    bool lags;           /* At the last anti-entropy round, `vector` lacked dots of some report. */
    bool has_new_report; /* A report has changed since then. */
    uint64_t report_ns[VNODE_REPLICAS_MAX];    /* When each report last arrived. */
    uint64_t vector_version;                   /* Increases with every change of `vector`. */
    uint64_t sent_version[VNODE_REPLICAS_MAX]; /* The vector_version last sent to each replica. */
    uint32_t sent_round[VNODE_REPLICAS_MAX];   /* The anti-entropy round in which it was sent. */
    struct buf tombstones; /* The queue of tombstone GC: see vnode_next_tombstone. */
    uint32_t tombstones_count;
    bool tombstones_due;      /* Tombstone GC may be able to make progress. */
    uint32_t reports_changed; /* Bit i: report i changed since the last log collection. */
    const struct transfer_progress
        *transfer;                 /* Borrowed from the transfer in progress; NULL: none. */
    bool is_filling;               /* It stores nothing, and reads as empty: transfer/fill.h. */
    uint32_t peers_excluded;       /* Bit i: replica i counts toward no quorum. */
    uint32_t peers_behind;         /* Bit i: replica i is behind (struct transfer_effects). */
    uint32_t peers_rebuilding;     /* Bit i: replica i is rebuilding; its data is untrusted. */
    uint32_t peers_awaiting_hints; /* Bit i: replica i waits for hints: hint_wait.h. */
    uint64_t hint_wait_epoch;      /* The value of the wait's meta record; 0: there is none. */
    bool checkpoint_due;           /* `vector` has dots that neither checkpoint nor log has. */
    uint32_t checkpoint_round;     /* The anti-entropy round of the last checkpoint. */
    struct range_tombstone *range_tombstones; /* Owned by the vnode. */
    uint32_t range_tombstones_held;
    uint64_t range_tombstones_sequence; /* The batch that last changed them. */
};

/* Initialize an empty vnode. */
void vnode_init(struct vnode *vnode);
/* Free all memory. */
void vnode_release(struct vnode *vnode);

/* Return the next dot of `actor`, which must be this node's. The dot is not reserved. */
struct dot vnode_next_dot(const struct vnode *vnode, uint64_t actor);

/* Apply a write: insert the version, drop the replaced dots, and add the write's own dot to the dot
 * set. The caller then saves the object and logs the dot. Return false, and change nothing, if the
 * write was applied before. */
bool vnode_apply(struct vnode *vnode, struct object *object, const struct version *version,
                 const struct dot *replaced, uint32_t replaced_count, struct arena *arena);
/* Apply read repair: drop the obsolete versions and insert the unknown ones. No dot enters the dot
 * set, because a repair does not say what each write replaced. Return true if the object
 * changed. */
bool vnode_repair(const struct vnode *vnode, struct object *object, const struct version *versions,
                  uint32_t versions_count, const struct dot *obsolete, uint32_t obsolete_count,
                  struct arena *arena);
/* Add to the dot set the dots of `object` that this node issued before it lost data and that
 * `theirs`, which may be NULL, lacks (anti_entropy/orphan.c). `claimed` gets their indexes in
 * `object->versions` and must have space for all versions. Return their number. */
uint32_t vnode_claim_orphans(struct vnode *vnode, const struct object *object, uint64_t actor,
                             const struct dotset *theirs, uint32_t *claimed);
/* Merge another replica's state of one key into `object`; `theirs` is that replica's dot set. The
 * local dot set does not change: the caller uses vnode_join_vector after the last key. */
void vnode_join_key(const struct vnode *vnode, struct object *object, const struct dotset *theirs,
                    const struct version *versions, uint32_t versions_count,
                    const struct dot *residual, uint32_t residual_count, struct arena *arena);
/* Add all dots of `theirs` to the dot set, and schedule a checkpoint and tombstone GC. */
void vnode_join_vector(struct vnode *vnode, const struct dotset *theirs);

/* Remove the residual dots of `object` that are applied and not pinned, and the marks of values
 * that were replaced. */
void vnode_prune_residual(const struct vnode *vnode, struct object *object);
/* Pin the dots that are residual in any record, because a transfer begins with the current dot set.
 *
 * The receiver gains only that dot set, but it gets each record later. A record that had meanwhile
 * lost a residual dot would give it a write without the dot that this write has replaced. It would
 * then accept the replaced sibling from a late message or a stale replica. A replica must cover
 * every version that an applied write has replaced (rule 5 of model/catch_up_model.py). Only dots
 * that are unapplied now are pinned, so no record grows. */
void vnode_pin_residual(struct vnode *vnode);
/* Unpin the dots that all replicas have applied. Nothing changes while a report is missing. */
void vnode_unpin_replicated(struct vnode *vnode, unsigned replicas_count, unsigned self);
/* Unpin all dots, because this node gives up the partition. */
void vnode_unpin_all(struct vnode *vnode);

/* Store a copy of a replica's report, which has arrived at `now_ns`. Return false if it lacks a dot
 * of the previous report, which means that the replica has discarded its dot set. */
bool vnode_set_report(struct vnode *vnode, unsigned replica, const struct dotset *vector,
                      uint64_t now_ns);
/* Record whether this anti-entropy round has found dots in a report that the dot set lacks. */
void vnode_set_lags(struct vnode *vnode, bool lags);
/* Discard a replica's report, because the replica has lost data or was replaced. */
void vnode_discard_report(struct vnode *vnode, unsigned replica);
/* Return true if `dot` is applied here and every other replica has reported it as durable. */
bool vnode_is_replicated(const struct vnode *vnode, struct dot dot, unsigned replicas_count,
                         unsigned self);
/* Keep the entries that `dots`, which is copied, lacks in the log. NULL ends the hold. */
void vnode_set_hold(struct vnode *vnode, const struct dotset *dots);
/* Record that `dot` is the write of a cursor. */
void vnode_note_cursor_write(struct vnode *vnode, struct dot dot);
/* Drop the entries of the log's tail that all other replicas have reported, and that no cursor
 * holds. Return their number. */
uint32_t vnode_collect_log(struct vnode *vnode, struct segments *segments, unsigned replicas_count,
                           unsigned self);
/* Drop the oldest entries of the tail beyond `bytes_max`. Return their number. */
uint32_t vnode_truncate_log(struct vnode *vnode, struct segments *segments, size_t bytes_max);
/* Return true if all other replicas have reported and the dot set covers all reports. No write that
 * a tombstone must outrank can then still be missing here. */
bool vnode_may_collect_tombstones(const struct vnode *vnode, unsigned replicas_count,
                                  unsigned self);
/* Return true if every other replica has reported all of `dots` as durable. */
bool vnode_reports_cover(const struct vnode *vnode, const struct dotset *dots,
                         unsigned replicas_count, unsigned self);
/* Remove the tombstones of `object` that every replica has applied. vnode_may_collect_tombstones
 * must be true. Return true if any was removed. */
bool vnode_collect_tombstones(const struct vnode *vnode, struct object *object,
                              unsigned replicas_count, unsigned self);
/* Queue a key for tombstone GC. `fresh` means that GC has not examined it since the last report. */
void vnode_note_tombstone(struct vnode *vnode, struct bytes key, const struct object *object,
                          bool fresh);

/* Record that a stored record names `dot`, which the dot set lacks. Return false if that was
 * already known. */
bool vnode_note_stored(struct vnode *vnode, struct dot dot);
/* Record that the dot set or the status has changed, so that the other replicas are sent it. */
void vnode_mark_changed(struct vnode *vnode);
/* Record whether the vnode has a fill. */
void vnode_set_filling(struct vnode *vnode, bool is_filling);
/* Add `dots` to the dot set, without scheduling a checkpoint or tombstone GC. */
void vnode_claim(struct vnode *vnode, const struct dotset *dots);
/* Record that the current dot set was sent to `replica` in anti-entropy round `round`. */
void vnode_note_reported(struct vnode *vnode, unsigned replica, uint32_t round);
/* Make the next anti-entropy round send the dot set to `replica` again. */
void vnode_report_again(struct vnode *vnode, unsigned replica);
/* Record whether another replica is behind. Return true if it has just caught up. */
bool vnode_set_peer_behind(struct vnode *vnode, unsigned replica, bool behind);
/* Record whether another replica counts toward no quorum. Return true if it has just finished. */
bool vnode_set_peer_excluded(struct vnode *vnode, unsigned replica, bool excluded);
/* Record whether the replicas in the bit mask `replicas` are being rebuilt. */
void vnode_set_peers_rebuilding(struct vnode *vnode, uint32_t replicas, bool rebuilding);
/* Record whether the last report of another replica says that it waits for hints. */
void vnode_set_peer_awaits_hints(struct vnode *vnode, unsigned replica, bool awaits);
/* Set `hint_wait_epoch`, and schedule new reports and tombstone GC. */
void vnode_set_hint_wait_epoch(struct vnode *vnode, uint64_t epoch);
/* Forget which other replicas are catching up or being rebuilt. */
void vnode_reset_peer_status(struct vnode *vnode);
/* Discard all reports of other replicas: a report is valid for one replica set only. */
void vnode_on_replicas(struct vnode *vnode);
/* Make the next anti-entropy round run tombstone GC on this vnode. */
void vnode_recheck_tombstones(struct vnode *vnode);
/* Remove up to `budget` keys from the front of the queue of tombstone GC, as long as their
 * tombstones have timestamps below `collectable`. Return them in `arena`, and set `count`. */
struct bytes vnode_take_tombstones(struct vnode *vnode, uint32_t budget, uint64_t collectable,
                                   struct arena *arena, uint32_t *count);
/* Read the next key of that queue, or of such a part of it. */
struct bytes vnode_next_tombstone(struct reader *in);
/* Empty the tombstone queue, and keep at most `keep_size` bytes of its memory. */
void vnode_clear_tombstones(struct vnode *vnode, size_t keep_size);
