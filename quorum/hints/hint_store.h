/* quorum/hints/hint_store.h - hinted handoff: the hints that a fallback stores for other replicas.
 *
 * DeCandia et al., Dynamo (SOSP 2007), section 4.6; model/hint_model.py is the specification. A
 * fallback keeps a write until its target holds it durably. A hint is delivered as an ordinary
 * replicated write, so it never overwrites newer data.
 *
 * If a write replaces the write of an earlier hint for the same target, the two hints are merged
 * (delta groups: Almeida, Shoker, Baquero, 2018). The result has the later version, the dots that
 * both replaced, and the earlier dot in `joined`, so the target's dot set gets no gap. Hints are
 * merged only while their target is down, so a hint in flight never changes.
 *
 * A hint is *spare* if its write expects to have a quorum without it. Anti-entropy delivers such a
 * write anyway, so spare hints may fill only a quarter of hint-bytes-max. The rest is kept for the
 * hints that a quorum needs. A stored hint is never dropped to make room, because even a spare one
 * may have been counted in place of a slow replica.
 *
 * The hints of a stale store (transfer/data_loss.h) are *void*, and are dropped instead of being
 * delivered. The node has run with another store in between, and may have answered that it has no
 * hints (hint_query.h). The meta record QUORUM_VOID_HINTS_RECORD has the first valid sequence u64.
 *
 *     key:   target u16 | sequence u64
 *     value: format u8 = 1 | checksum u64 | time stored, Unix ms i64 | key length varint | key
 *            | version (record/object.h) | replaced dots | joined dots | beside dots, if any
 *     dots:  count varint | (actor u64 | counter varint)...
 *
 * The checksum is XXH3-64 over the key and the rest of the value. A hint is pending until it is
 * delivered, merged or found corrupt. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "quorum/env/pending.h"
#include "quorum/record/dotset.h"
#include "quorum/record/object.h"

struct group_commit;
struct env;
struct message;
struct vnode_layer;
struct vnodes;

enum { HINT_KEY_SIZE = 10, HINT_JOINED_MAX = 64 };

/* A decoded hint. */
struct hint {
    uint16_t target;
    uint64_t sequence;
    int64_t stored_ms; /* Unix ms. */
    struct bytes key;
    struct version version;
    const struct dot *replaced;
    uint32_t replaced_count;
    const struct dot *joined; /* The writes of earlier hints that were merged into this one. */
    uint32_t joined_count;
    const struct dot *beside; /* As in struct message_write. */
    uint32_t beside_count;
};

/* What is needed to delete a stored hint. */
struct hint_place {
    uint16_t target, partition; /* The partition of a corrupt hint is unknown. */
    uint64_t sequence;
    uint64_t size; /* Of its key and value. */
};

/* Why a hint is deleted. */
enum hint_end { HINT_DELIVERED, HINT_JOINED, HINT_CORRUPT, HINT_VOID };

enum { HINT_WINDOW = 64, HINT_NOTES_MAX = 16384 };

/* The pending hints for one member. */
struct hint_target {
    uint64_t count, bytes;
    int64_t oldest_ms; /* No pending hint is older. */
    struct list notes; /* The hints that can be merged; empty while the target is live. */
    uint64_t scan_id;  /* The scan in flight; 0: none. */
    uint64_t cursor;   /* Hints below this sequence have been sent. */
    uint64_t retry_at_ns;
    uint64_t window_end_ns; /* When the hints in flight time out. */
    uint64_t checked_at;    /* env->replica_changes when `is_replica` was computed. */
    bool is_replica;        /* The member replicates at least one partition. */
    struct hint_sent *window[HINT_WINDOW]; /* Owned by hint_replay.c. */
    unsigned sent_count;                   /* The first entries of `window` are in flight. */
    unsigned stale_count; /* Or they were abandoned, and keep their ids for the next window. */
};

/* The hints of one partition. */
struct hint_partition {
    uint64_t count;      /* After a hint was found corrupt, it is too high until none is pending. */
    uint64_t settled_ns; /* By then, the replicas have told each other of the last delivered one. */
};

/* The hints that this node stores for other members. */
struct hints {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;

    uint64_t next;       /* The sequence of the next hint. */
    uint64_t valid_from; /* Hints with lower sequences are void. */
    uint64_t bytes, count;
    struct hint_partition *partitions; /* By partition. */
    struct hint_target *targets;       /* By member. */
    struct map notes; /* The hints that can be merged, by target, partition and dot. */
    unsigned notes_count;
    int64_t tokens; /* The bytes that may be sent now; negative after a burst. */
    uint64_t tokens_at_ns;
    struct timer timer;  /* Runs the delivery: hint_replay.h. */
    bool full;           /* The size limit has been logged. */
    bool has_miscounted; /* The count of some partition is too high. */
    struct buf corrupt;  /* Corrupt hints found in recovery: length u32 and key each. */
    uint64_t scan_next;
};

/* Initialize without hints. */
void hints_init(struct hints *hints, struct vnode_layer *layer);
/* Free the memory. Stored hints stay on the disk. */
void hints_release(struct hints *hints);
/* Encode the storage key of a hint. */
void hint_key(uint16_t target, uint64_t sequence, uint8_t out[HINT_KEY_SIZE]);
/* Append the stored value of a hint. */
void hint_encode(const struct hint *hint, struct buf *out);
/* Decode a hint. Arrays are allocated from `arena`; the key and payload point into `value`. Return
 * ERR_CORRUPT for a wrong checksum, ERR_UNSUPPORTED for an unknown format, or ERR_MALFORMED. */
MUST_CHECK enum err hint_decode(struct bytes key, struct bytes value, struct arena *arena,
                                struct hint *out);
/* Grow the table of targets to `count` members. The call must precede members_grow. */
void hints_set_members(struct hints *hints, uint16_t count);
/* Store the write of a MESSAGE_HINT, and acknowledge it once it is durable. Refuse it if this node
 * is a replica or is leaving, or if the target or the sender is no replica (REFUSE_NOT_REPLICA), if
 * the disk is full (REFUSE_DISK_FULL), if it exceeds hint-bytes-max (REFUSE_BUSY), or if it is
 * spare and exceeds a quarter of that (REFUSE_SPARE). */
void hint_on_message(struct hints *hints, uint16_t from, const struct message *message);
/* Delete a hint in the open batch. */
void hint_drop(struct hints *hints, struct hint_place place, enum hint_end end);
/* Return true if a hint for the partition is pending, or was delivered so recently that only one
 * replica may know of its write. A DEL at the others would then find nothing to delete. */
bool hints_concern(const struct hints *hints, uint16_t partition);
/* Return true if the hints take at least HINT_WARNING_PERCENT of hint-bytes-max. */
bool hints_are_nearly_full(const struct hints *hints);
/* Make the stored hints void if the store is stale. The node is about to take the store epoch
 * `epoch`, because it has lost data. */
void hints_on_data_loss(struct hints *hints, uint32_t epoch);
/* Restore the meta record QUORUM_VOID_HINTS_RECORD. A malformed one is ignored. */
void hints_recover_void(struct hints *hints, struct bytes value);
/* Delete the corrupt hints that recovery has found. */
void hints_drop_corrupt(struct hints *hints);
/* Return the Unix time at which the oldest pending hint was stored, or 0 if there is none. */
int64_t hints_oldest_ms(const struct hints *hints);
/* Stop merging the hints for `target`, because they may be in flight from now on. */
void hint_forget_notes(struct hints *hints, uint16_t target);
/* Count one stored hint during recovery. A corrupt hint is logged and kept for
 * hints_drop_corrupt. */
void hint_recover(struct hints *hints, struct bytes key, struct bytes value);
