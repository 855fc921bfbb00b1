/* gossip/broadcast.h - the queue of rumors to piggyback, least transmitted first.
 *
 * Rumors travel in the failure detector's datagrams, and each is transmitted lambda * log n times
 * (SWIM, section 4.1). A newer rumor about a member replaces the older one, so the queue has at
 * most one entry per member. Pure. */
#pragma once

#include "gossip/roster.h"

enum { BROADCAST_TRANSMITS_MAX = 63 };

struct broadcast_item {
    uint16_t next, prev;
    uint8_t transmits; /* Times transmitted, or BROADCAST_IDLE if not queued. */
};

struct broadcast {
    struct broadcast_item *items; /* Indexed by member. */
    uint16_t first[BROADCAST_TRANSMITS_MAX],
        last[BROADCAST_TRANSMITS_MAX]; /* One list per transmit count. */
    uint16_t count, capacity;
};

/* Initialise an empty queue for members 0 to capacity - 1. */
void broadcast_init(struct broadcast *broadcast, uint16_t capacity);
/* Free the queue's array. */
void broadcast_release(struct broadcast *broadcast);
/* Queue `member`, or reset its transmit count to 0 if it is already queued. */
void broadcast_add(struct broadcast *broadcast, uint16_t member);
/* Remove `member` if it is queued. */
void broadcast_remove(struct broadcast *broadcast, uint16_t member);
/* Write up to `max` queued members to `out`, least transmitted first. Return their count. */
unsigned broadcast_list(const struct broadcast *broadcast, uint16_t *out, unsigned max);
/* Count one transmission for the queued `member`, and remove it after `transmits_max`. */
void broadcast_mark_sent(struct broadcast *broadcast, uint16_t member, unsigned transmits_max);
