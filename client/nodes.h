/* client/nodes.h - the nodes of the cluster that a loader writes to, and their health.
 *
 * The list comes from RF.STATUS of the first node. An advertised address can lead elsewhere from
 * the client's network, so each new connection checks that it has reached the same cluster. A node
 * that has failed is avoided for a time that doubles with each failure.
 *
 * A Redis server counts as a cluster of one node, which ends when the server restarts. */
#pragma once

#include "client/redis_client.h"

enum { NODES_COUNT_MAX = 16, NODES_ERROR_SIZE = 512, NODES_HOST_SIZE = 256, NODES_ID_SIZE = 33 };

struct nodes_entry {
    char host[NODES_HOST_SIZE];
    int port;
    uint64_t failed_ms; /* The monotonic time of the last failure. */
    uint64_t avoid_ms;  /* The time for which the node is avoided after that failure. */
};

struct nodes {
    const struct redis_client_options *options;
    struct nodes_entry entries[NODES_COUNT_MAX];
    unsigned count;
    /* The id of the cluster, or the run_id of Redis; empty if the user may not read it. */
    char data_id[NODES_ID_SIZE];
    bool is_redis;
    unsigned replicas_count;      /* The cluster's N; 0 if that is unknown. */
    uint64_t txn_time_max_ms;     /* 0 if the user may not read it. */
    unsigned feature_level;       /* The cluster's; UINT_MAX if that is unknown. */
    size_t value_size_max;        /* The cluster's max-value-bytes. */
    size_t argument_size_max;     /* The longest argument that the nodes accept. */
    size_t partition_slots;       /* The slots of one partition; 1 if that is unknown. */
    uint16_t quorum_databases;    /* Bit i is set if database i has consistency = quorum. */
    size_t collection_size_max;   /* The cluster's quorum-collection-max-bytes. */
    char error[NODES_ERROR_SIZE]; /* The cause of the last failure. */
};

/* Ask the node at `host` and `port` for the members. `options` is borrowed. Return false with
 * `nodes->error` set if it does not answer or refuses the client. */
MUST_CHECK bool nodes_init(struct nodes *nodes, const char *host, int port,
                           const struct redis_client_options *options);
/* Replace the list by the present members, as the node at `index` names them through `client`, and
 * return the new index of that node. The first entry stays. If the node does not answer, nothing
 * changes, and the next use of `client` reports that. */
unsigned nodes_refresh(struct nodes *nodes, unsigned index, struct redis_client *client);
/* Return false with `nodes->error` set if the server is not a Ringfort node. */
MUST_CHECK bool nodes_require_ringfort(struct nodes *nodes);
/* Return the first node from index `preferred` on that is not avoided. If all are, return one that
 * has not failed in the last half second, or -1. */
int nodes_choose(const struct nodes *nodes, unsigned preferred, uint64_t now_ms);
/* Return a connection that has selected `database` and, if the user may, has run RF.BULKLOAD. The
 * caller frees it. On failure, record it and return NULL. `*is_denied` is then true if the node has
 * refused the database for good, or is a Redis server that has restarted. */
struct redis_client *nodes_connect(struct nodes *nodes, unsigned index, unsigned database,
                                   bool *is_denied);
/* Record that a node has failed, and why. */
void nodes_fail(struct nodes *nodes, unsigned index, const char *reason);
