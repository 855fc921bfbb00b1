/* keyspace/snapshot/fetch.h - reads one batch of keys from all copies of a partition, and merges
 * it.
 *
 *     the nearest copy   SCAN -> records
 *     each other copy    SCAN -> digests    if some match none of those records:  SCAN -> these
 *
 * Equal replicas thus cost one round trip, and each record is transferred once. The batch ends at
 * the first key that one copy has not reached. The rest of a longer reply is discarded, so that no
 * state outlives a failed source. Pure. */
#pragma once

#include "base/prefix_filter.h"
#include "keyspace/snapshot/calls.h"
#include "keyspace/snapshot/commits.h"

/* Why reading has stopped. */
enum snapshot_failure {
    SNAPSHOT_FAILURE_NONE,
    SNAPSHOT_FAILURE_QUORUM,  /* Too many sources have failed. */
    SNAPSHOT_FAILURE_CORRUPT, /* Too few replicas have a readable copy of some record. */
};

/* What a fetch reads, and from where. Everything is borrowed until the fetch ends. */
struct snapshot_fetch_options {
    const struct snapshot_sources *sources;
    const struct snapshot_commits *commits;
    struct snapshot_calls *calls;
    struct snapshot_copies *copies; /* The fetch marks those that fail. */
    struct arena *arena;            /* For all memory of the fetch. */
    struct bytes from, end;
    struct snapshot_selection selection; /* Without digests or `wanted`. */
};

/* The records of one copy. */
struct snapshot_fetched {
    struct snapshot_call call;
    struct bytes digests;
    const struct snapshot_record **records; /* In order; NULL where one is still missing. */
    size_t count, index;
    bool is_complete;
};

/* All zero: a fetch that was never started. */
struct snapshot_fetch {
    struct snapshot_fetch_options options;
    struct bytes end;              /* Once the fetch is complete: the batch ends before this key. */
    enum snapshot_failure failure; /* Why snapshot_fetch_next has returned false. */
    bool is_partial; /* The merge of the last key has returned SNAPSHOT_MERGED_SOME. */
    int nearest;     /* The copy that sends records; -1 if all have failed. */
    struct snapshot_fetched copies[QUORUM_REPLICAS_MAX];
    /* The keys of committed writes that are still locked. If such a write creates its key, no copy
     * has a record yet, and the scans alone would miss it. */
    struct snapshot_commits_cursor locked;
    struct prefix_filter locked_filter;
};

/* Send the first requests. `fetch` must not move until it is complete or cancelled. */
void snapshot_fetch_start(struct snapshot_fetch *fetch,
                          const struct snapshot_fetch_options *options);
/* Wait for the replies. Return true if the fetch is complete, and false if it has sent further
 * requests, for which the caller calls this function again. */
MUST_CHECK bool snapshot_fetch_wait(struct snapshot_fetch *fetch);
/* Discard the replies that are outstanding, if there are any. */
void snapshot_fetch_cancel(struct snapshot_fetch *fetch);
/* Set `*key` to the next key of a complete fetch, and `*object` to its committed versions. Range
 * tombstones are applied and not returned. Return false at the end, or with fetch->failure set. */
MUST_CHECK bool snapshot_fetch_next(struct snapshot_fetch *fetch, struct bytes *key,
                                    struct object *object);
