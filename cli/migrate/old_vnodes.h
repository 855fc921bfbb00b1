/* cli/migrate/old_vnodes.h - what an old node would recover about its partitions at a start.
 *
 * The result is the description that a running node gives with its snapshot
 * (keyspace/snapshot/description.h), apart from the replica sets. */
#pragma once

#include "cli/migrate/old_store.h"
#include "keyspace/snapshot/description.h"

struct old_vnode {
    struct dotset vector;      /* The checkpoint and the log. */
    enum snapshot_trust trust; /* As if the node were a replica. */
    bool is_dropping;          /* The node is deleting its records of the partition. */
    uint64_t log_floor;        /* The segments of the log up to this one do not apply. */
};

/* A store does not say how many partitions there are, so this has room for the most. */
struct old_vnodes {
    struct old_vnode *items; /* By partition; SLOTS_COUNT of them. */
    uint32_t used_count;     /* No partition from this number on has left a trace. */
};

/* Read the metadata and the log of a store. Return false after printing an error. In either case,
 * old_vnodes_release must follow. */
MUST_CHECK bool old_vnodes_init(struct old_vnodes *vnodes, const struct old_store *store);
/* Free the memory. A zeroed struct is allowed. */
void old_vnodes_release(struct old_vnodes *vnodes);
/* Give `description`, which must be empty, `partitions_count` partitions with the vectors, the
 * trust and the range tombstones of the store. Return false after printing an error. */
MUST_CHECK bool old_vnodes_describe(const struct old_vnodes *vnodes, const struct old_store *store,
                                    uint32_t partitions_count,
                                    struct snapshot_description *description);
