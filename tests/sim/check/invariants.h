/* tests/sim/check/invariants.h - invariants that need a global view of all nodes and disks.
 *
 * - A dot identifies one write: its key, timestamp, flags and payload are the same everywhere.
 * - A node gives each write a timestamp above all that it has stored, whatever its wall clock says.
 * - A tombstone is collected only when no older write can still arrive.
 * - After the faults end, all replicas converge and no deleted data remains. */
#pragma once

#include "base/arena.h"
#include "base/map.h"
#include "node/node.h"
#include "quorum/record/rank.h"

struct place;
struct sim;

/* A dot as it was first stored. */
struct sim_dot {
    struct dot dot;
    uint64_t key_hash, timestamp, payload_hash;
    struct rank rank;
    struct sim_dot *next_of_key;
    unsigned node;  /* The node that stored the dot first: its coordinator. */
    uint64_t boots; /* That node's start count at the time. */
    /* That node's previous commit. The dot is durable once a later commit is. */
    uint64_t committed;
    uint32_t known; /* Bit i: node i had the dot when a newer tombstone arrived. */
    uint8_t flags;
    bool is_tombstone, expires;
    bool of_duplicate; /* Stored by a clone or by its original. */
};

struct sim_invariants {
    struct map dots;       /* Hash of (partition, dot) -> struct sim_dot. */
    struct map keys;       /* Hash of a key -> newest struct sim_dot of the key. */
    struct map issued;     /* Hash of (partition, actor) -> highest stored counter. */
    struct map tombstones; /* See tests/sim/check/tombstones.c. */
    struct map flushes;    /* Likewise. */
    struct map asked;      /* See tests/sim/check/catch_up.c. */
    struct place *place;
    const struct sim_dot **causal_dots; /* Indexed by value id. */
    uint64_t causal_dots_count;
    uint32_t checkpointed;     /* Bit i: the open batch of node i has a version vector. */
    uint64_t timestamp_max;    /* The highest that any node has stored. */
    bool verified_by_transfer; /* A replica has found no trace of a write that it had missed. */
    struct arena arena;
    struct arena scratch;
};

/* Initialise the checker state in `sim`. */
void invariants_init(struct sim *sim);

/* Free the checker state. */
void invariants_release(struct sim *sim);
/* Check a record, hint or log segment that `node` writes to its disk. */
void invariants_on_put(struct sim *sim, unsigned node, const struct effect_disk_put *effect);

/* Check the deletion of a record or hint from the disk of `node`. */
void invariants_on_delete(struct sim *sim, unsigned node, const struct effect_disk_delete *effect);
/* Return the first stored form of `dot`, or NULL if it was never stored. The checker owns the
 * result. */
const struct sim_dot *invariants_dot(const struct sim *sim, unsigned partition, struct dot dot);
/* Return whether every dot in `vector` has been issued. */
bool invariants_vector_is_true(const struct sim *sim, unsigned partition,
                               const struct dotset *vector);

/* Return the partition of a storage key. */
unsigned invariants_partition(const struct sim *sim, struct bytes key);
/* Return the first stored form of the causal value `value`, or NULL if it was never stored. */
const struct sim_dot *invariants_causal_dot(const struct sim *sim, uint64_t value);
/* Check the version vectors that `node` has just committed. */
void invariants_on_commit(struct sim *sim, unsigned node);
/* Check that the running process of `node`, if any, has begun no needless partition transfer. */
void invariants_check_transfers(struct sim *sim, unsigned node);
/* Check the statistics of an exiting node, and add them to the coverage marks. */
void invariants_on_end(struct sim *sim, unsigned node);
/* Return whether a disk fault justifies a fatal error on `node`. */
bool invariants_may_be_fatal(const struct sim *sim, unsigned node);
/* Return whether all replicas have the same version vectors, and no hint or handoff is left. */
bool invariants_writes_have_arrived(struct sim *sim);
/* Return whether all replicas have the same version vectors and records, and no tombstones, hints
 * or log entries. Otherwise describe the first difference in `detail`. */
bool invariants_converged(struct sim *sim, char *detail, size_t detail_size);
/* Print the records of every node if tracing is on. */
void invariants_explain(struct sim *sim);
