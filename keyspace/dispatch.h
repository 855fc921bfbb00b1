/* keyspace/dispatch.h - routes each incoming message to its module. */
#pragma once

#include "quorum/env/io.h"

struct message;
struct message_in_transit;
struct quorum;

/* Handle a message from member `from`. The message is borrowed; an invalid one is ignored. */
void quorum_on_message(struct quorum *quorum, struct now now, uint16_t from,
                       const struct message *message);
/* Return true if `notice` names a request of this node that is not background work. */
bool quorum_transit_concerns_clients(const struct quorum *quorum,
                                     const struct message_in_transit *notice);
/* Pass a valid message through the fences to its module. This is the struct dispatcher of the
 * environment; `context` is the struct quorum. */
void message_dispatch(void *context, uint16_t from, const struct message *message);
