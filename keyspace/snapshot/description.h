/* keyspace/snapshot/description.h - the state that a member keeps in memory, and that is needed to
 * interpret the records in its snapshot.
 *
 *     description   format u8 = 3 | feature level u8 | cluster id 16 | member u16 | admitted varint
 *                   | log epoch u32 | Unix ms u64 | count varint | partitions | count varint
 *                   | entries | count varint | orphans
 *     partition     epoch varint | copied epoch varint | old set | new set | trust u8
 *                   | unless the trust is 0: vector | stored | count varint | range tombstones
 *     set           count u8 | r u8 | w u8 | members, u16 each
 *     range tombstone   see range_tombstone_put
 *     orphan        dot (u64, varint) | size varint | key
 *     entry         attempt id | has yes u8 | outcome u8 | accepted u8 | its ballot varint
 *                   | count varint | segments, u64 each
 *                   | unless the count is 0: size varint | header
 *
 * A description is made while writes wait, so it has no values, and only the few keys of orphans.
 * An entry only names the segments of the voter's log (txn/commit/log.h) that have its locked
 * parts. They are in the snapshot of the store, and SNAPSHOT_GET returns them by their names.
 *
 * Pure. */
#pragma once

#include "quorum/record/attempt.h"
#include "quorum/record/replicas.h"
#include "quorum/vnode/vnode.h"

struct txn_voter;

enum { SNAPSHOT_CLUSTER_ID_SIZE = 16 };

/* How far a member's copy of a partition can be relied on. The numbers are on the wire. */
enum snapshot_trust {
    SNAPSHOT_UNUSABLE,   /* The member is no replica, or is being rebuilt. */
    SNAPSHOT_UNVERIFIED, /* Records may be missing, so the copy counts toward no quorum. */
    SNAPSHOT_SUSPECT,    /* Siblings may be missing. */
    SNAPSHOT_INTACT,
};

struct snapshot_partition {
    uint64_t epoch;
    uint64_t copied_epoch;       /* As in struct handoff_state. */
    struct replica_set old, new; /* As in struct replica_sets. */
    enum snapshot_trust trust;
    struct dotset vector;
    struct dotset stored; /* As in struct vnode, or empty if `vector` covers that. */
    struct range_tombstone *range_tombstones;
    uint32_t range_tombstones_count;
};

/* What a member has logged about an attempt, as in struct entry. */
struct snapshot_entry {
    struct attempt_id id;
    bool has_yes;
    enum txn_verdict outcome, accepted;
    uint64_t accepted_ballot;
    struct bytes segments;               /* A big-endian u64 for each part that is still locked. */
    const struct attempt_header *header; /* NULL if no part is. */
};

/* A dot of a stored record that the member's vector lacks (vnode/orphan_set.h). */
struct snapshot_orphan {
    struct dot dot;
    struct bytes key;
};

struct snapshot_description {
    uint8_t feature_level; /* The one that the member requires; the records may need it. */
    uint8_t cluster_id[SNAPSHOT_CLUSTER_ID_SIZE];
    uint16_t member;
    uint64_t admitted;  /* As in struct member. */
    uint32_t log_epoch; /* As in struct txn_voter. */
    int64_t wall_ms;    /* When the snapshot was taken. */
    uint32_t partitions_count;
    struct snapshot_partition *partitions;
    struct snapshot_entry *entries;
    size_t entries_count;
    struct snapshot_orphan *orphans;
    size_t orphans_count;
    struct arena arena; /* The memory of the entries and orphans. */
};

/* Append the description of this node. The open batch must be empty, so that the description
 * matches the store. */
void snapshot_description_encode(const struct txn_voter *voter,
                                 const uint8_t cluster_id[SNAPSHOT_CLUSTER_ID_SIZE],
                                 uint8_t feature_level, struct buf *out);
/* Decode a description, which the caller releases. Return false, with `*out` empty, if it is
 * malformed, or has another format or a feature level that this program does not support. */
MUST_CHECK bool snapshot_description_decode(struct bytes bytes, struct snapshot_description *out);
/* Free a description, which may be empty, and leave it empty. */
void snapshot_description_release(struct snapshot_description *description);
