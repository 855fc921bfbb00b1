/* gossip/broadcast.h - the queue of rumors to piggyback, least transmitted first.
 *
 * Rumors travel in the failure detector's datagrams, and each is transmitted lambda * log n times
 * (SWIM, section 4.1). A newer rumor about a member replaces the older one, so the queue has at
 * most one entry per member. Pure. */
#pragma once

#include "gossip/roster.h"

enum { NEWS_TELLS_MAX = 63 };

struct news_item {
    uint16_t next, prev;
    uint8_t told; /* Times transmitted, or BROADCAST_IDLE if not queued. */
};

struct news {
    struct news_item *items;                              /* Indexed by member. */
    uint16_t first[NEWS_TELLS_MAX], last[NEWS_TELLS_MAX]; /* One list per transmit count. */
    uint16_t count, capacity;
};

/* Initialise an empty queue for members 0 to capacity - 1. */
void news_init(struct news *news, uint16_t capacity);
/* Free the queue's array. */
void news_release(struct news *news);
/* Queue `member`, or reset its transmit count to 0 if it is already queued. */
void news_add(struct news *news, uint16_t member);
/* Remove `member` if it is queued. */
void news_remove(struct news *news, uint16_t member);
/* Write up to `max` queued members to `out`, least transmitted first. Return their count. */
unsigned news_list(const struct news *news, uint16_t *out, unsigned max);
/* Count one transmission for the queued `member`, and remove it after `transmits_max`. */
void news_told(struct news *news, uint16_t member, unsigned tells_max);
