/* redis/host/master.h - chooses the member that Sentinel clients are sent to.
 *
 * Every node serves every key, so the *master* is only a choice of address, and a disagreement does
 * no harm. Each change interrupts the clients, however. The nodes therefore report their choices in
 * heartbeats, and each chooses the ready member that most of the live members have chosen, or the
 * first of several. A master thus stays until it fails, and a node that returns follows the others.
 * Pure. */
#pragma once

#include "redis/host/cluster_view.h"

/* Return true if `member` may be named to clients. */
bool master_is_eligible(const struct cluster_view *view, const struct view_member *member);
/* Return the master. Return NULL if no member is ready, if this node is cut off from most
 * partitions, or if it has yet to reach the choice of the others. A client then asks another node.
 */
const struct view_member *master_choose(const struct cluster_view *view);
