/* node/command/admin/cluster_nodes.h - declarations of cluster_nodes.c. */
#pragma once

#include "node/session/env.h"

enum run run_cluster_count_failure_reports(struct invocation *in);
enum run run_cluster_replicas(struct invocation *in);
enum run run_cluster_links(struct invocation *in);
enum run run_cluster_myshardid(struct invocation *in);
