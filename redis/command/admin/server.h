/* redis/command/admin/server.h - commands for Redis features that Ringfort does not have.
 *
 * Ringfort has no primary-replica replication, snapshots or modules. Queries about them
 * return empty results, so that tools keep working, and requests to use them fail. */
#pragma once

#include "redis/session/env.h"

/* ROLE: report a master without replicas. */
enum run run_role(struct invocation *in);
/* REPLICAOF and SLAVEOF host port: reply with OK to NO ONE. Any other master is an error. */
enum run run_replicaof(struct invocation *in);
/* LASTSAVE: reply with the time of the latest complete backup in Unix seconds, or with 0. */
enum run run_lastsave(struct invocation *in);
/* SAVE (variant 0), BGSAVE (1) and BGREWRITEAOF (2): always reply with an error. */
enum run run_save(struct invocation *in);
/* MODULE LIST: reply with an empty list. */
enum run run_module_list(struct invocation *in);
/* MODULE LOAD, LOADEX and UNLOAD: reply with Redis's error for disabled module commands. */
enum run run_module_refused(struct invocation *in);
/* SCRIPT KILL (variant 0) and FUNCTION KILL (1): abort the busy scripts or functions of this node.
 */
enum run run_script_kill(struct invocation *in);
/* LOLWUT [VERSION n]: reply with the Redis version that the node reports. */
enum run run_lolwut(struct invocation *in);
