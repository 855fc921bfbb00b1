/* tests/sim/check/hints.h - checks the invariants of hinted handoff.
 *
 * - A hint is stored only for a write that is durable on its coordinator.
 * - Every fallback that a reply counts has the hint on disk.
 * - A hint is deleted only if its target has the write or a later hint carries its dot.
 * - Every hint is pending, delivered, merged or corrupt, and none is pending after convergence.
 * - A key ends with the value of a write that no acknowledged one has replaced. */
#pragma once

#include "base/arena.h"
#include "base/map.h"
#include "keyspace/keyspace.h"
#include "node/node.h"

struct sim;
struct sim_hint;
struct sim_key;

struct sim_hints {
    struct map by_name;    /* Hash of node, target and sequence -> newest such hint. */
    struct sim_hint *last; /* List of all hints, newest first. */
};

/* Initialise the checker. */
void hints_sim_init(struct sim *sim);

/* Free the checker's index. The hints are freed with the arena of sim->invariants. */
void hints_sim_release(struct sim *sim);

/* Record and check a hint that `node` writes to its disk. */
void hints_on_put(struct sim *sim, unsigned node, const struct effect_disk_put *effect);

/* Check that `node` may delete this hint. */
void hints_on_delete(struct sim *sim, unsigned node, const struct effect_disk_delete *effect);
/* Record which hints survived on the disk of a node that is starting. */
void hints_on_start(struct sim *sim, unsigned node);
/* Check that the hint counters of an exiting node balance, and add them to the coverage marks. */
void hints_on_stats(struct sim *sim, unsigned node, const struct quorum_stats *stats);
/* Check that `fallbacks` nodes have a durable hint for a write to the client key `key`. `value` is
 * the value id, or 0 for a delete that began at logical time `stamp`. */
void hints_on_reply(struct sim *sim, const char *key, uint64_t value, uint64_t stamp,
                    unsigned fallbacks);
/* Return whether the disk of `node` has a hint. */
bool hints_are_stored(struct sim *sim, unsigned node);
/* Check the final value of a key with a sloppy quorum: no acknowledged write may be lost, and no
 * value may return that a later write or delete has replaced. */
void hints_check_key(struct sim *sim, const struct sim_key *key);
/* Return whether no node stores a hint. Otherwise describe the problem in `detail`. */
bool hints_are_gone(struct sim *sim, char *detail, size_t detail_size);
