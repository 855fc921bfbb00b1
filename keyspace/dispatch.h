/* keyspace/dispatch.h - routes each incoming message to its module. */
#pragma once

#include "quorum/env/io.h"

struct message;
struct message_in_transit;
struct keyspace;

/* Handle a message from member `from`. The message is borrowed; an invalid one is ignored. */
void keyspace_on_message(struct keyspace *keyspace, struct now now, uint16_t from,
                         const struct message *message);
/* Return true if `notice` names a request of this node that is not background work. */
bool keyspace_transit_concerns_clients(const struct keyspace *keyspace,
                                       const struct message_in_transit *notice);
/* Pass a valid message through the fences to its module. This is the struct dispatcher of the
 * environment; `context` is the struct keyspace. */
void message_dispatch(void *context, uint16_t from, const struct message *message);
