/* node/cluster/actor_gc.h - this node's part in removing dead actors from version vectors.
 *
 * ring/membership/generation.h describes the protocol. Once all dots of the old actor generation
 * have reached every replica, each member promises to accept no more of them. The promise names its
 * configuration and is durable before a PING reports it, so it survives a restart. A promise binds
 * until the configuration changes, so a member makes it only after all members have reported being
 * ready. */
#pragma once

#include "node/cluster/topology.h"
#include "node/identity/actor.h"
#include "ring/membership/generation.h"

/* The name of the meta record that holds the promise. */
#define ACTOR_GC_RECORD "promise"

/* The caller sets the first five fields and zeroes the rest. */
struct actor_gc {
    struct node_env *env;
    const struct member_table *members;
    const struct topology *topology;
    const struct durability *durability;
    struct actor *actor;

    uint64_t promise;          /* The configuration number of this node's last promise. */
    uint64_t promise_sequence; /* The commit that makes the promise durable; 0 once it is. */
    bool is_ready;             /* This node could promise at the last check. */
    bool has_conflict;         /* A dot has arrived that the promise forbids. */
    uint64_t first_promise_ns; /* When any member's promise was first seen; 0 if none was. */
    uint64_t check_at_ns;
    uint32_t long_checks;                       /* Consecutive checks that found too many actors. */
    uint64_t states[CONFIGURATION_MEMBERS_MAX]; /* Each peer's last actor_gc_state. */
};

/* Restore the promise from its record. */
void actor_gc_load(struct actor_gc *gc, struct bytes record);
/* Start over, because the latest configuration has been replaced. */
void actor_gc_on_configuration(struct actor_gc *gc);
/* Apply the generations of the latest configuration: switch to a new actor, and close the old
 * generations. Call this function before the configuration's replica sets are applied. */
void actor_gc_apply(struct actor_gc *gc);
/* Return this node's state for a PING: 0, 1 (ready), the number of the configuration that it has
 * promised for, or UINT64_MAX (promised, but in conflict). */
uint64_t actor_gc_state(const struct actor_gc *gc);
/* Record the state in a member's PING. */
void actor_gc_on_state(struct actor_gc *gc, uint16_t member, uint64_t state);
/* Summarize the members' states for the proposer of the next configuration. */
void actor_gc_facts(const struct actor_gc *gc, struct generation_facts *out);
/* Return whether this node should propose a new generation even if it is not the usual proposer,
 * which may hold none of the affected partitions. Members take turns by index. */
bool actor_gc_wants_proposal(const struct actor_gc *gc);
/* Handle EVENT_DURABLE. */
void actor_gc_on_durable(struct actor_gc *gc, uint64_t sequence);
/* Count actors or make the promise, if a check is due. */
void actor_gc_on_tick(struct actor_gc *gc);
