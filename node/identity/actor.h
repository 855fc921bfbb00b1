/* node/identity/actor.h - the actor id under which this node issues dots, and its clock bound.
 *
 * A dot must never be issued twice. A node therefore draws a new actor at every start, unless it
 * can prove that it remembers every dot of the old one. A store that ends with the last commit of a
 * killed process is such a proof, and so is a graceful shutdown if the peers confirm that the
 * directory is no older copy. An actor id has this layout:
 *
 *     member index + 1 (20 bits) | generation (ACTOR_GENERATION_BITS) | random bits
 *
 * The module also stores an upper bound of the hybrid logical clock (HLC), so that timestamps do
 * not go backward across a restart. */
#pragma once

#include "node/identity/durability_check.h"

/* The caller sets the first four fields and zeroes the rest. */
struct actor {
    struct node_env *env;
    const struct member_table *members;
    const struct identity *identity;
    struct durability *durability;

    uint64_t id;
    uint64_t generation; /* The actor generation of the latest configuration. */
    uint64_t hlc_bound;  /* The stored bound, which the HLC has not passed in any commit. */
    bool stopped_cleanly;
    bool was_compacting; /* The previous process stopped during a counter compaction. */
    bool is_reused;      /* This process continues the previous process's actor. */
};

/* Load a meta record if it belongs to this module: "actor", "hlc", "clean", or the mark of a
 * counter compaction. A clock bound that is implausibly far ahead is a fatal error. */
void actor_load(struct actor *actor, struct bytes name, struct bytes value);
/* Record the actor generation of a new configuration. */
void actor_set_generation(struct actor *actor, uint64_t generation);
/* Decide whether the stored actor is reused. Call this function after durability_check. */
void actor_choose(struct actor *actor);
/* Pass the chosen actor to the keyspace, drawing a new one if necessary. */
void actor_activate(struct actor *actor);
/* Delete the records that describe how the previous process stopped. */
void actor_clear_stop_marks(struct actor *actor);
/* Switch to a new actor, and add it and the boot count to the open batch. */
void actor_replace(struct actor *actor);
/* Raise the stored HLC bound in the open batch, if there is one and the HLC has reached the bound.
 * Call this function before each batch is committed. Return whether the bound was raised. */
bool actor_extend_hlc(struct actor *actor);
/* Add the mark of a graceful shutdown to the open batch. Nothing may be written afterward. */
void actor_mark_clean_stop(struct actor *actor);
