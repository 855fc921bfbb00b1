/* quorum/vnode/dataset.h - the keys and the logical size of each database, over the whole cluster.
 *
 * Every node has a table with the figures of every partition. It takes those of its own replicas
 * from the summary (summary.h), as they change. The others come in MESSAGE_DATASET from the replica
 * that runs the partition's deletes. A report replaces a row, so no partition counts twice while
 * nodes disagree about that replica, and a partition without one keeps its last figures.
 *
 * The cost follows the number of partitions and members, and not that of keys. Pure. */
#pragma once

#include "base/timers.h"
#include "quorum/record/key.h"

struct env;
struct message;
struct summary;
struct vnodes;

/* The size of a cluster without keys. Tools expect that used_memory is never 0. */
enum { DATASET_EMPTY_BYTES = 1024 };

/* The figures of one database, in a partition or in the cluster. */
struct database_size {
    uint64_t keys;
    uint64_t expires; /* The keys with a TTL. */
    uint64_t bytes;   /* The sum of object_logical_size. */
};

/* The figures of the cluster. */
struct dataset_totals {
    struct database_size databases[QUORUM_DATABASES];
    uint64_t bytes;      /* Of all databases, plus DATASET_EMPTY_BYTES. */
    uint64_t peak_bytes; /* The highest value of `bytes` that this node has seen. */
};

struct dataset_row {
    struct database_size databases[QUORUM_DATABASES];
    bool is_local; /* The figures come from this node's replica. */
};

/* The struct must not move after dataset_init. */
struct dataset {
    struct env *env;
    struct vnodes *vnodes;
    struct summary *summary;

    struct dataset_row *rows; /* By partition. */
    struct dataset_totals totals;

    struct timer timer;     /* Sends the reports. */
    bool has_receivers;     /* Some member lacks a partition on which this node reports. */
    uint64_t *sent_digests; /* By member: of the last report. */
};

/* Initialize for an empty cluster. `summary` must outlive the struct. */
void dataset_init(struct dataset *dataset, struct summary *summary);
/* Free all memory. */
void dataset_release(struct dataset *dataset);
/* Return the current figures, borrowed until the next call of the module. */
const struct dataset_totals *dataset_totals(struct dataset *dataset);
/* Handle a MESSAGE_DATASET. Entries for unknown partitions are ignored. */
void dataset_on_message(struct dataset *dataset, uint16_t from, const struct message *message);
