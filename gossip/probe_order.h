/* gossip/probe_order.h - the order in which members are probed.
 *
 * The order is round-robin over a list that is shuffled after each round (SWIM, section 4.3), so
 * every member is probed within two rounds. Pure. */
#pragma once

#include "base/prng.h"

struct probe_order {
    uint16_t *members; /* Every member except this node. */
    uint16_t count, capacity;
    uint16_t next; /* Members before this index have had their turn in this round. */
};

/* Initialise an empty list for up to `capacity` members. */
void probe_order_init(struct probe_order *order, uint16_t capacity);
/* Free the list. */
void probe_order_release(struct probe_order *order);
/* Insert `member` at a random position in the rest of the current round. */
void probe_order_add(struct probe_order *order, struct prng *prng, uint16_t member);
/* Remove `member` if it is present. No other member gains or loses a turn. */
void probe_order_remove(struct probe_order *order, uint16_t member);
/* Return the next member, starting a new round if needed. The list must not be empty. */
uint16_t probe_order_next(struct probe_order *order, struct prng *prng);
