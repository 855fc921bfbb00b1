/* quorum/scrub/rebuild_turn.h - ensures that only one replica of a partition is rebuilt at a time.
 */
#pragma once

#include "base/base.h"

struct message;
struct scrub;

/* An operator wants this node's copy of a partition rejoined from its other owners, whatever it
 * says. Return false where this node is no owner, or the only one. */
bool rebuild_request(struct scrub *scrub, uint16_t partition);
/* Ask the other owners of a damaged partition whether it may be healed now: one at a time. When all
 * say yes it tells them what it has. */
void rebuild_turn_next(struct scrub *scrub);
void rebuild_turn_on_request(struct scrub *scrub, uint16_t from, const struct message *request);
/* Return false when it answers something else. */
bool rebuild_turn_on_response(struct scrub *scrub, uint16_t from, const struct message *response);
