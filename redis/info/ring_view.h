/* redis/info/ring_view.h - the output of RF.RING: the replicas of each partition and the load of
 * each member.
 *
 * The data comes from the latest configuration that this node knows. A partition in handoff is
 * shown with its old replicas, which serve it until the new ones have caught up. Pure. */
#pragma once

#include "redis/host/cluster_view.h"

struct ring_load {
    uint32_t partitions; /* Partitions of which the member is a replica. */
    uint32_t primaries;  /* Partitions in whose preference list the member is first. */
};

/* Append a drawing for an 80-column terminal: one letter per member and one circle per replica,
 * with the primary outermost, then a bar chart of the load. */
void ring_view_put_text(const struct cluster_view *view, struct buf *out);
/* Append the members and, for each partition, its slots and preference list as JSON. A partition
 * in handoff also has `new_replicas` or `leaving`. */
void ring_view_put_json(const struct cluster_view *view, struct buf *out);
/* Return the replicas that currently serve a partition. */
const struct configured_set *ring_view_replicas(const struct cluster_view *view,
                                                uint32_t partition);
/* Fill `loads`, which has one element per member of view->agreed. */
void ring_view_loads(const struct cluster_view *view, struct ring_load *loads);
/* Return whether a member is displayed, that is, has not left the cluster. */
bool ring_view_shows(const struct cluster_view *view, unsigned member);
