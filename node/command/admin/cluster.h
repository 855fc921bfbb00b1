/* node/command/admin/cluster.h - declarations of cluster.c. */
#pragma once

#include "node/session/env.h"

enum run run_cluster_refused(struct invocation *in);
enum run run_cluster_ok(struct invocation *in);
enum run run_cluster_myid(struct invocation *in);
enum run run_cluster_keyslot(struct invocation *in);
enum run run_cluster_info(struct invocation *in);
enum run run_cluster_slots(struct invocation *in);
enum run run_cluster_shards(struct invocation *in);
enum run run_cluster_nodes(struct invocation *in);
