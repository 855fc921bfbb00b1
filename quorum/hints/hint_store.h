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

/* Why a hint is deleted. */
enum hint_end { HINT_DELIVERED, HINT_JOINED, HINT_CORRUPT };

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

/* The hints that this node stores for other members. */
struct hints {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;

    uint64_t next; /* The sequence of the next hint. */
    uint64_t bytes, count;
    struct hint_target *targets; /* By member. */
    struct map notes;            /* The hints that can be merged, by target, partition and dot. */
    unsigned notes_count;
    int64_t tokens; /* The bytes that may be sent now; negative after a burst. */
    uint64_t tokens_at_ns;
    struct timer timer; /* Runs the delivery: hint_replay.h. */
    bool full;          /* The size limit has been logged. */
    struct buf corrupt; /* Corrupt hints found in recovery: length u32 and key each. */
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
 * is a replica or the target is not (REFUSE_NOT_REPLICA), the disk is full (REFUSE_DISK_FULL), or
 * the value is large or exceeds hint-bytes-max (REFUSE_BUSY). */
void hint_on_message(struct hints *hints, uint16_t from, const struct message *message);
/* Delete a hint for member `index` in the open batch. `size` is that of its key and value. */
void hint_drop(struct hints *hints, uint16_t index, uint64_t sequence, uint64_t size,
               enum hint_end end);
/* Delete the corrupt hints that recovery has found. */
void hints_drop_corrupt(struct hints *hints);
/* Return the Unix time at which the oldest pending hint was stored, or 0 if there is none. */
int64_t hints_oldest_ms(const struct hints *hints);
/* Stop merging the hints for `target`, because they may be in flight from now on. */
void hint_forget_notes(struct hints *hints, uint16_t target);
/* Count one stored hint during recovery. A corrupt hint is logged and kept for
 * hints_drop_corrupt. */
void hint_recover(struct hints *hints, struct bytes key, struct bytes value);
