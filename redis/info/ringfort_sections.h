/* redis/info/ringfort_sections.h - the sections that Ringfort adds to INFO.
 *
 * Each function appends the `name:value` lines of one section, without its heading.
 * docs/reference/info.md describes the fields. Pure. */
#pragma once

#include "redis/session/env.h"

/* Append the section "ringfort": identity, members, requests and storage. */
void ringfort_sections_put_node(struct clients *clients, struct buf *out);
/* Append the section "repair": anti-entropy, partition transfer and scrub. */
void ringfort_sections_put_repair(struct clients *clients, struct buf *out);
/* Append the section "hints": sloppy quorums and hinted handoff. */
void ringfort_sections_put_hints(struct clients *clients, struct buf *out);
/* Append the section "transactions": results, batches, retries and intents. */
void ringfort_sections_put_transactions(struct clients *clients, struct buf *out);
/* Append the section "gossip": the failure detector's counters and its state for each member. */
void ringfort_sections_put_gossip(struct clients *clients, struct buf *out);
