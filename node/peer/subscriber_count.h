/* node/peer/subscriber_count.h - how many clients listen to a channel, whichever node they are
 * connected to: PUBSUB NUMSUB of the plain face.
 *
 * Socket.IO's servers ask for it to know how many of them there are, and so how many answers each
 * has to wait for. All members that are live are asked; who does not answer in time has no
 * listeners. */
#pragma once

#include "node/env/state.h"

/* As clients_io.listeners. */
void listeners_ask(struct node *node, const struct subscribers_query *query, uint64_t token);
/* False: malformed. */
MUST_CHECK bool listeners_on_frame(struct node *node, struct connection *connection,
                                   const struct frame *frame);
/* A member of an older version does not know message `number`. False: that was no question of ours.
 */
MUST_CHECK bool listeners_on_unsupported(struct node *node, const struct connection *connection,
                                         uint64_t number);
void listeners_on_closed(struct node *node, const struct connection *connection);
void listeners_on_timer(struct node *node);
void listeners_release(struct node *node);
