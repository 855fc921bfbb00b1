/* quorum/replica/hint_store.h - deltas kept for owners that are down, and their delivery (sloppy
 * quorum).
 *
 * DeCandia et al., Dynamo (SOSP 2007), section 4.6, hinted handoff; model/hint_model.py is the
 * specification. A node that is no owner keeps the delta until the owner that it is meant for (its
 * target) has it durably. A hint is delivered as a delta: dots decide, nothing is overwritten.
 *
 * Where a later hint for the same target replaces the write of an earlier one, the two are joined:
 * one record with the later version, what both replaced, and the earlier write's dot as one that
 * the later write stands for (delta groups: Almeida, Shoker, Baquero, 2018). No dot is lost for the
 * target's clock. Hints are joined only while their target is down, so a record on its way never
 * changes.
 *
 * Stored under target u16, sequence u64 (big-endian): format u8 = 1, checksum u64 (XXH3-64 over
 * storage key and all that follows), unix ms i64 when it was first stored, key length varint, key,
 * actor u64, counter varint, timestamp u64, expiry i64, kind u8, flags u8, origin and touches as in
 * a record (record/object.h), payload length varint, payload, varint count of replaced dots: actor
 * u64, counter varint; the same for the dots that the write stands for, and for those beside it, if
 * any.
 *
 * Every stored hint is pending until it is delivered or joined to a later one; one whose record is
 * damaged is dropped with words. So recovered + stored = delivered + joined + damaged + pending. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "quorum/record/dotset.h"
#include "quorum/record/object.h"

struct commit;
struct env;
struct message;
struct quorum_stats;
struct vnode_layer;
struct vnodes;

enum { HINT_KEY_SIZE = 10, HINT_JOINED_MAX = 64 };

struct hint {
    uint16_t target;
    uint64_t sequence;
    int64_t stored_ms; /* Unix ms. */
    struct bytes key;
    struct version version;
    const struct dot *replaced;
    uint32_t replaced_count;
    const struct dot *joined; /* Earlier writes that this one replaced and stands for. */
    uint32_t joined_count;
    const struct dot *beside; /* As in its message. */
    uint32_t beside_count;
};

enum hint_end { HINT_DELIVERED, HINT_JOINED, HINT_CORRUPT };

enum { HINT_WINDOW = 64, HINT_NOTES_MAX = 16384 };

/* A hint on its way to its target. */
struct hint_sent {
    uint64_t id;
    uint16_t to;
    uint64_t sequence, size;
};

struct hint_target {
    uint64_t count, bytes;
    int64_t oldest_ms; /* No pending hint is older. */
    struct list notes; /* Those that a later hint may be joined to; empty while it is live. */
    uint64_t scan_id;  /* Of the scan under way; 0: none. */
    uint64_t cursor;   /* Sequences below have been sent, or refused. */
    uint64_t retry_at_ns;
    uint64_t window_end_ns; /* When what is on its way counts as lost. */
    uint64_t looked_at;     /* quorum->owners_changes, when `owns` was found. */
    bool owns;              /* Some partition is its. */
    struct hint_sent window[HINT_WINDOW];
    unsigned sent_count;
};

/* The hints that this node stores for other members. */
struct hints {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;

    uint64_t next; /* Sequence. */
    uint64_t bytes, count;
    struct hint_target *targets; /* By member. */
    struct map notes;            /* By hash of target, partition and dot. */
    unsigned notes_count;
    int64_t tokens; /* Bytes that may be sent now; below 0: owed. */
    uint64_t tokens_at_ns;
    uint64_t ids;       /* Of deliveries: top bit, 31 random bits, those of a sequence. */
    bool full;          /* The log has said so. */
    struct buf damaged; /* Keys met while loading: length u32, key. */
    uint64_t scan_next;
};

void hints_init(struct hints *hints, struct vnode_layer *layer);
void hints_release(struct hints *hints);
/* Fill in the storage key. */
void hint_key(uint16_t target, uint64_t sequence, uint8_t out[HINT_KEY_SIZE]);
/* Append the stored value. */
void hint_encode(const struct hint *hint, struct buf *out);
/* Arrays from `arena`; key and payload point into `value`. Return ERR_CORRUPT where the checksum
 * does not match, ERR_UNSUPPORTED for another format, else ERR_MALFORMED. */
MUST_CHECK enum err hint_decode(struct bytes key, struct bytes value, struct arena *arena,
                                struct hint *out);
/* There are `count` members now, more than before. */
void hints_set_members(struct hints *hints, uint16_t count);
/* MESSAGE_HINT: keep it, and acknowledge it when it is durable; or refuse it. */
void hint_on_message(struct hints *hints, uint16_t from, const struct message *message);
/* Delete one hint of `size` bytes, key and value. */
void hint_drop(struct hints *hints, uint16_t index, uint64_t sequence, uint64_t size,
               enum hint_end end);
/* Recovery is over: delete what could not be read. */
void hints_drop_corrupt(struct hints *hints);
void hints_stats(const struct hints *hints, struct quorum_stats *out);
/* The target is back: records may be on their way from now on and stay as they are. */
void hint_forget_notes(struct hints *hints, uint16_t target);
/* One entry of the hint family. What is damaged is dropped with words: repair takes over. */
void hint_recover(struct hints *hints, struct bytes key, struct bytes value);
