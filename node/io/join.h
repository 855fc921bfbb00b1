/* node/io/join.h - asks a running cluster to admit this node.
 *
 * The node connects to the client port of a member and repeats RF.JOIN until the members have
 * agreed. If that member fails, the node continues with another one. The calls block, so they run
 * before the event loop starts. options->join must not be empty. The node's own password and TLS
 * files complete `client`. */
#pragma once

#include "config/options.h"
#include "node/io/log.h"

struct commit_marker;
struct redis_client_options;

/* Return whether a node serves at one of the addresses in options->join. A cluster that still
 * has its first configuration, with this node in it, does not count: it restores an initial member
 * without the majority that a join needs (node/cluster/bootstrap.h). */
bool join_finds_cluster(const struct options *options, const struct redis_client_options *client);

enum join_result {
    JOIN_ADMITTED,
    JOIN_REFUSED,
    JOIN_FORMER_MEMBER, /* Refused, because the data directory is that of a node that has left. */
};

/* Retry until the cluster admits this node, and append its encoded configuration to
 * `configuration`. `marker` is the data directory's commit marker, or NULL. A refusal is logged
 * as an error. With options->is_rejoining, a cluster that does not list this node counts as one. */
MUST_CHECK enum join_result join_cluster(struct log *log, const struct options *options,
                                         const struct redis_client_options *client,
                                         const struct commit_marker *marker,
                                         struct buf *configuration);
/* Ask what joining would copy, without changing anything. Return true and append the plan to
 * `text`, or return false and append an error message. */
MUST_CHECK bool join_plan(const struct options *options, const struct redis_client_options *client,
                          struct buf *text);
