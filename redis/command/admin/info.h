/* redis/command/admin/info.h - INFO, RF.STATUS, RF.RING and RF.ACTIVITY. Lower modules write their
 * text. */
#pragma once

#include "redis/session/env.h"

/* INFO [section ...]: report this node's state. The keyspace section first asks the other nodes for
 * their key counts, for up to request-timeout-ms. */
enum run run_info(struct invocation *in);
/* RF.STATUS [JSON]: report the cluster's state as this node sees it. */
enum run run_rf_status(struct invocation *in);
/* RF.RING [JSON|SVG]: show the hash ring and the partitions of each node. */
enum run run_rf_ring(struct invocation *in);
/* RF.ACTIVITY [seconds]: gather the reports of all nodes, and reply with their summary. */
enum run run_rf_activity(struct invocation *in);
