/* node/identity/identity.h - the identifiers of this node and of its cluster.
 *
 * node/cluster/bootstrap.h decides the cluster's identifiers, and this module stores them in the
 * meta record "cluster":
 *
 *     cluster id (16) | bootstrap hash (16) | phase (1) | token key (16) | node ids (16 each)
 *
 * The token key signs contexts and session tokens. It does not depend on the cluster's secret, so
 * tokens survive a rotation of the secret. */
#pragma once

#include "node/env/env.h"
#include "node/env/member_table.h"

/* The caller sets the first two fields and zeroes the rest. */
struct identity {
    struct node_env *env;
    struct member_table *members;

    uint8_t node_id[NODE_ID_SIZE];
    bool has_node_id;
    uint64_t boot;   /* The number of starts of this node. */
    uint64_t run_id; /* A random number that identifies this process; never 0. */

    uint8_t cluster_id[16];
    uint8_t bootstrap_hash[16]; /* A hash of the options that all initial members must share. */
    uint8_t token_key[16];
    bool token_key_unsaved;     /* The record was written by a version without token keys. */
    enum bootstrap_phase phase; /* The durable phase. */
    enum bootstrap_phase pending_phase;
    uint64_t pending_sequence; /* The commit that makes pending_phase durable; 0 if none. */
};

/* Compute the bootstrap hash, and draw a run id and a provisional token key. */
void identity_start(struct identity *identity);
/* Set this node's id, here and in the member table. */
void identity_set_node_id(struct identity *identity, const uint8_t id[NODE_ID_SIZE]);
/* Add the node id to the open batch. */
void identity_store_node_id(struct identity *identity);
/* Raise the boot count to at least `boot`. */
void identity_raise_boot(struct identity *identity, uint64_t boot);
/* Take the bootstrap hash from a stored configuration, which overrides the options. */
void identity_set_bootstrap_hash(struct identity *identity, const uint8_t bootstrap_hash[16]);
/* Draw the id of a new cluster. The provisional token key becomes the cluster's key. */
void identity_create_cluster(struct identity *identity);
/* Adopt the id and the token key of an existing cluster. */
void identity_adopt_cluster(struct identity *identity, const uint8_t cluster_id[16],
                            const uint8_t token_key[16]);

/* Load the record "cluster". Its node ids are ignored if a stored configuration has supplied them
 * (`has_configuration`). Return false if the record is malformed or belongs to other options. */
MUST_CHECK bool identity_load_cluster(struct identity *identity, struct bytes record,
                                      bool has_configuration);
/* Return the number of node ids in a record "cluster", or 0 if it is malformed. */
unsigned identity_count_members(struct bytes record);
/* Return the number of partitions with which this node's other options and its members give
 * `bootstrap_hash`, or 0 if something else differs. */
uint32_t identity_find_partitions(const struct identity *identity, struct bytes bootstrap_hash);
/* Return the number of partitions of the cluster in a record "cluster". Return 0 if the record is
 * malformed, or if another of the `options` differs from those that created the cluster. */
uint32_t identity_stored_partitions(const struct options *options, struct bytes record);
/* Return whether the option `partitions` has its default, which yields to an existing cluster. */
bool identity_has_default_partitions(const struct options *options);
/* Rewrite a record "cluster" that lacks the token key. */
void identity_upgrade_record(struct identity *identity);
/* Add the record "cluster" with a higher phase to the open batch. The phase takes effect when the
 * batch is durable. All node ids must be known, and no other phase may be pending. */
void identity_store_cluster(struct identity *identity, enum bootstrap_phase phase);
/* Handle EVENT_DURABLE. Return whether the pending phase has taken effect. */
bool identity_on_durable(struct identity *identity, uint64_t sequence);
/* Return whether the cluster id is stored, either durably or in the open batch. */
bool identity_has_cluster(const struct identity *identity);
