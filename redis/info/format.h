/* redis/info/format.h - the terms and formats that INFO, RF.STATUS, RF.RING and the metrics
 * share.
 *
 * docs/reference/status.md lists the member states. Pure and stateless. */
#pragma once

#include "redis/host/cluster_view.h"

enum { FORMAT_DURATION_SIZE = 24 };

/* Return a member's state as this node sees it, as one static word such as "live" or "down". */
const char *format_member_state(const struct view_member *member);
/* Return a member's gossip state: "alive", "suspect", "dead", "stopped" or "unknown". */
const char *format_gossip_state(const struct verdict *verdict);
/* Return the number of live members to display. A node that has left is not counted, even if it
 * still responds. */
unsigned format_live_count(const struct cluster_view *view);
/* Write a duration, rounded down to one unit: "12s", "5m", "3h" or "2d". */
void format_duration(uint64_t ms, char text[FORMAT_DURATION_SIZE]);
/* Set `hosts`, which has an entry for each member, to the lowest index on that member's host. */
void format_find_hosts(const struct cluster_view *view, uint16_t *hosts);
