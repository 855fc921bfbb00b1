/* node/cluster/topology.h - the cluster configuration that this node knows and applies.
 *
 * A configuration (ring/membership/configuration.h) passes through these stages on each node. The
 * model in model/topology_model.py checks them.
 *
 *     latest      Paxos has chosen it, here or elsewhere.
 *     stored      It is durable on this node, and every PING reports its number.
 *     effective   A majority of its own voters has stored it. Only then may its successor be
 *                 chosen, and only then may a member that it removes stop.
 *     applied     The keyspace uses its replica sets. That happens when it is effective here,
 *                 or when another member is seen to use it.
 *
 * Configuration 1 is derived from `initial-members` and is never stored. A node that learns a
 * configuration sends it to a few members, and a node that sees a higher number in a PING requests
 * that configuration. */
#pragma once

#include "node/cluster/feature_levels.h"
#include "node/identity/identity.h"
#include "node/peer/link.h"
#include "ring/placement/place.h"

/* The name of the meta record that holds the feature level of configuration 1, unless that is 0.
 * The level decides the table, so the name sorts before the records of the partitions. */
#define TOPOLOGY_FIRST_LEVEL_RECORD "FIRST-LEVEL"

struct topology_events {
    void *context;
    /* `latest` has been replaced. `previous` is NULL if the new value was loaded at startup. */
    void (*replaced)(void *context, const struct configuration *previous);
    /* The index `member` passes to a new member. The member table still describes the old one. */
    void (*member_replaced)(void *context, uint16_t member);
    /* A configuration has given this node's index to a new member, and was not adopted. */
    void (*self_replaced)(void *context);
    /* A forced configuration from `connection` was not adopted, because it declares this node lost
     * (`is_lost`), or else a majority of the voters that this node reaches. */
    void (*rejected)(void *context, struct connection *connection, bool is_lost);
    /* The replica sets of `latest` are about to be passed to the keyspace. */
    void (*applying)(void *context);
};

struct topology {
    struct node_env *env;
    struct member_table *members;
    struct links *links;
    struct identity *identity;
    struct feature_levels *levels;
    struct topology_events events;

    struct configuration latest;
    uint16_t voters[CONFIGURATION_VOTERS_MAX]; /* Those of `latest`. */
    unsigned voters_count;
    struct buf encoded;                  /* `latest`, encoded; empty for configuration 1. */
    uint64_t stored, effective, applied; /* Configuration numbers. */
    uint64_t storing;                    /* The number that is being written. */
    uint64_t storing_sequence;           /* The commit that makes it durable; 0 if none. */
    struct place place;                  /* The replicas of each partition, as shown to clients. */

    uint64_t newer_epoch; /* A partition epoch that a peer uses and this node does not; or 0. */
    uint16_t newer_member;
    uint64_t requested_ns; /* When this node last requested a newer configuration. */
};

/* Build configuration 1 from the member table. The caller has set the first six fields and zeroed
 * the rest. */
void topology_init(struct topology *topology);
/* Free the configuration and the placement table. */
void topology_release(struct topology *topology);
/* At startup, replace configuration 1 with `configuration`, in which this node has index `self`.
 * The module takes ownership of the configuration; `encoded` is its encoding. */
void topology_restore(struct topology *topology, const struct configuration *configuration,
                      struct bytes encoded, uint16_t self);
/* Make the node use the cluster's consistency levels, where bit i means that database i has
 * consistency = quorum. Other options are overridden with a warning. The error is fatal if a
 * database that becomes linearizable has quorums that do not overlap. */
void topology_adopt_consistency(struct topology *topology, uint16_t quorum_databases);
/* Give configuration 1 the feature level at which the cluster was created and the table of that
 * level, and store the level. A later configuration has its own. */
void topology_set_first_level(struct topology *topology, uint8_t level);
/* Load TOPOLOGY_FIRST_LEVEL_RECORD. */
void topology_load_first_level(struct topology *topology, struct bytes record);
/* Note that the restored configuration came from `ringfort join` and is not on disk yet. */
void topology_mark_unstored(struct topology *topology);
/* Give a new keyspace the members, and the replica sets of the partitions that have never
 * moved. */
void topology_seed_quorum(struct topology *topology);
/* Tell the keyspace the racks of the members. A new keyspace needs this even in configuration 1. */
void topology_apply_racks(struct topology *topology);
/* Add the cluster id and the node ids, which bootstrap has decided, to configuration 1. */
void topology_complete(struct topology *topology);

/* Adopt, store and broadcast a chosen configuration, unless it is not newer than `latest` or is
 * rejected (see the events). Return false if it is malformed or belongs to another cluster. The
 * error is fatal if it requires a feature level that this node does not support. */
MUST_CHECK bool topology_learn(struct topology *topology, struct bytes encoded);
/* Add `latest` to the open batch, unless it is configuration 1. */
void topology_store(struct topology *topology);
/* Handle EVENT_DURABLE. */
void topology_on_durable(struct topology *topology, uint64_t sequence);
/* Send `latest` to a peer, unless it is configuration 1. */
void topology_send(struct topology *topology, struct connection *connection);
/* Handle WIRE_CONFIGURATION. The connection is closed if topology_learn fails. */
void topology_on_frame(struct topology *topology, struct connection *connection,
                       const struct control *control);
/* Pass the replica sets of `latest` to the keyspace. */
void topology_apply(struct topology *topology);
/* Pass the configuration to a keyspace that has loaded its store. The store has no fallbacks,
 * so configuration 1 needs this too. */
void topology_on_loaded(struct topology *topology);
/* Record that a majority of its voters has stored `latest`, and apply it if necessary. */
void topology_make_effective(struct topology *topology);
/* Return whether the votes of `voter` on the successor of `latest` count, as far as this node
 * knows. A member that has lost data may have forgotten its promises, so they count again only once
 * a configuration has recorded its new store epoch. One of two voters is an exception while the
 * other is up and intact, because that one takes part in every decision (model/topology_model.py).
 */
bool topology_trusts_voter(const struct topology *topology, uint16_t voter);
/* Return whether `latest` is effective. */
bool topology_is_effective(const struct topology *topology);

/* Note that a member uses a newer partition epoch. The keyspace calls this function in the
 * middle of an operation, so the reaction waits until topology_catch_up. */
void topology_on_newer_epoch(struct topology *topology, uint16_t member, uint64_t epoch);
/* Ask a member for its configuration, which is newer than `latest`. Requests are rate-limited. */
void topology_request(struct topology *topology, uint16_t member);
/* At the end of a step, apply or request the configuration of such an epoch. */
void topology_catch_up(struct topology *topology);

/* Return the replicas that hold all data of a partition: the old set during a handoff, and
 * otherwise the only set. */
const struct configured_set *topology_complete_replicas(const struct topology *topology,
                                                        uint32_t partition);
