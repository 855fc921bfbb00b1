/* redis/command/admin/scrub.h - the commands that verify and repair the replicas of a slot range.
 *
 * Each command replies at once, and the work continues in the background. An invalid range gives
 * -ERR, and a node that is not serving gives -LOADING. */
#pragma once

#include "redis/session/env.h"

/* RF.VERIFY [first [last]]: report the results of the latest replica comparisons. */
enum run run_rf_verify(struct invocation *in);
/* RF.SCRUB [first [last]]: scrub this node's partitions in the range, and reply with their
 * number. */
enum run run_rf_scrub(struct invocation *in);
/* RF.REPAIR first [last]: rebuild this node's partitions in the range from the other replicas, and
 * reply with their number. */
enum run run_rf_repair(struct invocation *in);
