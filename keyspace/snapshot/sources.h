/* keyspace/snapshot/sources.h - the members whose snapshots form a cluster snapshot, and the merge
 * of their records.
 *
 * A *source* is one member's snapshot; the caller numbers the sources from 0. A *copy* is what one
 * source has of a partition. A *snapshot quorum* is enough copies to meet every write quorum, so it
 * has every acknowledged write. All usable copies are read, so that writes with a lower W are found
 * too. These are the rules for the snapshot quorum and for merging its copies (rules 2 and 5 of
 * model/snapshot_model.py). Pure. */
#pragma once

#include "keyspace/snapshot/description.h"
#include "keyspace/snapshot/request.h"
#include "quorum/record/object.h"

/* Pipelined access to the sources. */
struct snapshot_io {
    void *context;
    /* Queue a request, which is borrowed for the call. */
    void (*send)(void *context, unsigned source, const struct snapshot_request *request);
    /* Set `*body` to the reply to the source's oldest unanswered request, allocated from `arena`.
     * Return false if the source has failed, now or earlier. */
    bool (*receive)(void *context, unsigned source, struct arena *arena, struct bytes *body);
};

struct snapshot_sources {
    struct snapshot_description *descriptions; /* By source; empty if the source is not used. */
    uint64_t *round_trips_us;                  /* By source; 0 unless the caller sets them. */
    unsigned count;
    uint32_t partitions_count;
    uint8_t cluster_id[SNAPSHOT_CLUSTER_ID_SIZE];
    uint8_t feature_level; /* The highest of any source. */
    int64_t wall_ms; /* The earliest time of any source, so that a fast clock expires nothing. */
};

/* One source's copy of a partition, and its record of the key that is being read. */
struct snapshot_copy {
    unsigned source;
    bool is_failed;      /* The source has not answered. */
    struct bytes record; /* Empty if the source has none. */
    /* A committed write of the key that the source still has locked, or NULL. */
    const struct attempt_item *locked;
};

/* The usable copies of one partition. */
struct snapshot_copies {
    uint16_t partition;
    unsigned count;
    struct snapshot_copy items[QUORUM_REPLICAS_MAX];
};

/* Which of the copies that have not failed the result of a merge reflects. */
enum snapshot_merge {
    SNAPSHOT_MERGED_ALL,
    /* A record was unreadable, or a copy has applied a version of the result and no longer holds
     * it. */
    SNAPSHOT_MERGED_SOME,
    SNAPSHOT_MERGED_TOO_FEW, /* They include no snapshot quorum, so there is no result. */
};

/* Initialize `count` sources, none of which is used yet. */
void snapshot_sources_init(struct snapshot_sources *sources, unsigned count);
/* Free all descriptions. */
void snapshot_sources_release(struct snapshot_sources *sources);
/* Use a source with the encoded `description`. Return NULL, or why that is impossible: the
 * description is malformed, is from another cluster, or repeats a member. */
const char *snapshot_sources_add(struct snapshot_sources *sources, unsigned source,
                                 struct bytes description);
/* Return when the snapshot was taken, in Unix ms: the lower median of the times of the sources in
 * use, which one wrong clock among three does not move. */
int64_t snapshot_sources_time_ms(const struct snapshot_sources *sources);
/* Make all copies of a source unusable. The source may be the only one that knows a partition's
 * latest epoch, so its epochs still keep the copies of earlier ones from being used. */
void snapshot_sources_exclude(struct snapshot_sources *sources, unsigned source);
/* Return the usable copies of a partition: those of its replicas in the latest epoch. */
struct snapshot_copies snapshot_sources_copies(const struct snapshot_sources *sources,
                                               uint16_t partition);
/* Return what the source of copy `index` has described about the partition. */
const struct snapshot_partition *snapshot_sources_state(const struct snapshot_sources *sources,
                                                        const struct snapshot_copies *copies,
                                                        unsigned index);
/* Return true if the partition is moving, and copy `index` is not one of its old replicas. */
bool snapshot_sources_is_joining(const struct snapshot_sources *sources,
                                 const struct snapshot_copies *copies, unsigned index);
/* Return the index of a near copy that has not failed, or -1. Copies at about the same distance
 * take turns, by partition. */
int snapshot_sources_nearest(const struct snapshot_sources *sources,
                             const struct snapshot_copies *copies);
/* Return true if the copies that have not failed include a snapshot quorum. */
bool snapshot_sources_have_quorum(const struct snapshot_sources *sources,
                                  const struct snapshot_copies *copies);
/* Return true if the usable copies include a snapshot quorum of every partition. */
bool snapshot_sources_are_complete(const struct snapshot_sources *sources);
/* Merge the records of `key` into the versions that count, after applying each locked write to its
 * own copy. `out` points into `arena`, the records and those writes. */
MUST_CHECK enum snapshot_merge snapshot_sources_merge(const struct snapshot_sources *sources,
                                                      const struct snapshot_copies *copies,
                                                      struct bytes key, struct arena *arena,
                                                      struct object *out);
/* Apply the range tombstones of all copies to the merged record of `key`. */
void snapshot_sources_apply_range_tombstones(const struct snapshot_sources *sources,
                                             const struct snapshot_copies *copies, struct bytes key,
                                             struct arena *arena, struct object *object);
