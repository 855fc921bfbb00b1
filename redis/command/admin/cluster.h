/* redis/command/admin/cluster.h - the CLUSTER command, which presents the ring as a Redis Cluster.
 *
 * Every node is shown as a master, and every slot at exactly one node. Preference lists overlap, so
 * they cannot be shown as Redis replicas. Any node coordinates any key, so an outdated map costs a
 * client only one extra hop. On the standalone listener, every handler replies with an error. */
#pragma once

#include "redis/session/env.h"

/* Reject a subcommand that would change slots or members, and name the RF.* command to use. */
enum run run_cluster_refused(struct invocation *in);
/* READONLY, READWRITE and ASKING: reply with OK. READONLY only sets a flag for CLIENT LIST. */
enum run run_cluster_connection_mode(struct invocation *in);
/* CLUSTER MYID: reply with this node's id, 40 hexadecimal digits. */
enum run run_cluster_myid(struct invocation *in);
/* CLUSTER KEYSLOT key: reply with the key's hash slot. */
enum run run_cluster_keyslot(struct invocation *in);
/* CLUSTER INFO: report the cluster's state, which is "ok" while this node can serve any slot. */
enum run run_cluster_info(struct invocation *in);
/* CLUSTER SLOTS: list each slot range with its node. Reply with -CLUSTERDOWN if this node has no
 * quorum and has not learned any peer's address since it started. */
enum run run_cluster_slots(struct invocation *in);
/* CLUSTER SHARDS: list each node as a shard with its slot ranges. Errors are as for CLUSTER
 * SLOTS. */
enum run run_cluster_shards(struct invocation *in);
/* CLUSTER NODES: describe each member and its slots on one line. */
enum run run_cluster_nodes(struct invocation *in);

/* CLUSTER COUNT-FAILURE-REPORTS id: reply with 0, or with an error for an unknown node. RF.STATUS
 * shows the failure detector's state. */
enum run run_cluster_count_failure_reports(struct invocation *in);
/* CLUSTER REPLICAS id and CLUSTER SLAVES id: reply with an empty list, or with an error for an
 * unknown node. */
enum run run_cluster_replicas(struct invocation *in);
/* CLUSTER LINKS: list the peer connections. One connection carries both directions. */
enum run run_cluster_links(struct invocation *in);
/* CLUSTER MYSHARDID: reply with the node id, because each node is its own shard. */
enum run run_cluster_myshardid(struct invocation *in);
