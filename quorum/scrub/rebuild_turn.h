/* quorum/scrub/rebuild_turn.h - ensures that only one replica of a partition is rebuilt at a time.
 */
#pragma once

#include "base/base.h"

struct message;
struct scrub;

/* Mark a vnode for rebuild on an operator's order, and return true. Return false if this node is
 * not a replica. On the only replica, discard the unreadable records instead, unless a leaving
 * member may still have them, and return whether any were discarded. */
bool rebuild_request(struct scrub *scrub, uint16_t partition);
/* Ask the other replicas of one corrupt partition for permission to rebuild it, unless this node is
 * already rebuilding one. */
void rebuild_turn_next(struct scrub *scrub);
/* Grant or refuse another replica's request to rebuild. A grant carries this vnode's dot set. */
void rebuild_turn_on_request(struct scrub *scrub, uint16_t from, const struct message *request);
