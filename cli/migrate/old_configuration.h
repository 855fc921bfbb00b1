/* cli/migrate/old_configuration.h - the members and replicas of an old cluster.
 *
 * An old node has stored its configuration only once the membership had changed. Before that, each
 * start computed it from the options. old_configuration_infer does without those: it finds the
 * partitions and their replicas in the data, and assumes the worst about whatever that leaves open.
 */
#pragma once

#include "cli/migrate/old_vnodes.h"

struct old_configuration {
    uint64_t number;
    uint8_t (*member_ids)[OLD_ID_SIZE]; /* By member number. */
    uint16_t members_count;
    struct old_replicas {
        struct replica_set old, new; /* As in struct replica_sets. */
    } *partitions;
    uint32_t partitions_count;
};

/* One data directory. */
struct old_node {
    struct old_store *store;
    struct old_vnodes vnodes;
};

/* The options of the old cluster that its data does not show. 0 stands for the default. */
struct old_quorum {
    uint64_t n, w;
};

/* Decode a stored configuration, with memory from `arena`. Return false if it is malformed. */
MUST_CHECK bool old_configuration_decode(struct bytes record, struct arena *arena,
                                         struct old_configuration *out);
/* Set `*out` to the first configuration of the cluster of `count` nodes, with memory from `arena`.
 * Return false after printing an error. */
MUST_CHECK bool old_configuration_infer(const struct old_node *nodes, unsigned count,
                                        struct old_quorum quorum, struct arena *arena,
                                        struct old_configuration *out);
/* Return the number of the member with the id of a store, or QUORUM_MEMBER_NONE. */
uint16_t old_configuration_member(const struct old_configuration *configuration,
                                  const struct old_store *store);
