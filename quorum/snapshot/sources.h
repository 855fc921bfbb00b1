/* quorum/snapshot/sources.h - the members whose snapshots form a cluster snapshot, and the merge of
 * their records.
 *
 * Rules 2 and 3 of model/snapshot_model.py. A source is one member's snapshot; the caller numbers
 * the sources from 0. All usable copies are read, not only a quorum, so that writes with a lower W
 * are found too. Pure. */
#pragma once

#include "quorum/record/object.h"
#include "quorum/snapshot/description.h"

struct snapshot_sources {
    struct snapshot_description *descriptions; /* By source; empty if the source is not used. */
    unsigned count;
    uint32_t partitions_count;
    uint8_t cluster_id[SNAPSHOT_CLUSTER_ID_SIZE];
    int64_t wall_ms; /* The earliest time of any source, so that a fast clock expires nothing. */
};

/* One source's copy of a partition, and its record of the key that is being read. */
struct snapshot_copy {
    unsigned source;
    bool is_failed;      /* The source has not answered. */
    struct bytes record; /* Empty if the source has none. */
};

/* The usable copies of one partition. */
struct snapshot_copies {
    uint16_t partition;
    unsigned count;
    struct snapshot_copy items[QUORUM_REPLICAS_MAX];
};

/* Initialize `count` sources, none of which is used yet. */
void snapshot_sources_init(struct snapshot_sources *sources, unsigned count);
/* Free all descriptions. */
void snapshot_sources_release(struct snapshot_sources *sources);
/* Use a source with the encoded `description`. Return NULL, or why that is impossible: the
 * description is malformed, is from another cluster, or repeats a member. */
const char *snapshot_sources_add(struct snapshot_sources *sources, unsigned source,
                                 struct bytes description);
/* Return the usable copies of a partition: those of its replicas in the latest epoch. */
struct snapshot_copies snapshot_sources_copies(const struct snapshot_sources *sources,
                                               uint16_t partition);
/* Return true if the copies that have not failed include a snapshot quorum. */
bool snapshot_sources_have_quorum(const struct snapshot_sources *sources,
                                  const struct snapshot_copies *copies);
/* Merge the records of `key` into the versions that count, intents included. `out` points into
 * `arena` and into the records. Return false if the readable records include no snapshot quorum. */
MUST_CHECK bool snapshot_sources_merge(const struct snapshot_sources *sources,
                                       const struct snapshot_copies *copies, struct bytes key,
                                       struct arena *arena, struct object *out);
/* Apply the range tombstones of all copies to the merged record of `key`. */
void snapshot_sources_apply_range_tombstones(const struct snapshot_sources *sources,
                                             const struct snapshot_copies *copies, struct bytes key,
                                             struct arena *arena, struct object *object);
