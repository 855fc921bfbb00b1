/* node/info/ring.h - a picture of the ring: who owns which part of it, and how much each member
 * has.
 *
 * From the configuration that is known here, as RF.STATUS is. While a partition moves it is shown
 * with its old owners, who serve it until the new ones have joined. Pure. */
#pragma once

#include "node/env/view.h"

struct ring_load {
    uint32_t owned, first; /* Partitions; of those, where it is the first owner. */
};

/* For a terminal of 80 columns: one letter per member, one circle per owner, the first outermost;
 * then a bar for each member. */
void info_put_ring(const struct view *view, struct buf *out);
/* All of it, for tools: members, and of each partition its slots and owners in order of preference;
 * `next` while they change, `leaving` while some still hand over. */
void info_put_ring_json(const struct view *view, struct buf *out);
/* As drawn: the owners of a partition, the load of each configured member, who is still there. */
const struct configured_set *info_ring_owners(const struct view *view, uint32_t partition);
void info_ring_loads(const struct view *view, struct ring_load *loads);
bool info_ring_shows(const struct view *view, unsigned member);
