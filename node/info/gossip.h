/* node/info/gossip.h - declarations of gossip.c. */
#pragma once

#include "node/session/env.h"

void info_put_verdict(const struct verdict *verdict, struct buf *out);
void info_put_verdict_json(const struct verdict *verdict, struct buf *out);
/* # Gossip (node/info/gossip.c); and its verdict on one member, for people and as fields of JSON.
 */
void info_put_gossip(struct clients *clients, enum listener_mode listener_mode, struct buf *out);
