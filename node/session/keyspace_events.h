/* node/session/keyspace_events.h - keyspace notifications: what has happened to keys, as messages.
 *
 * With notify-keyspace-events set on any live node, the node that a client gave a command to
 * publishes what the command has done, to the subscribers of all nodes. An operation is noted when
 * it starts and told when it is done; one that was refused or whose outcome is unknown tells
 * nothing. Pure. */
#pragma once

#include "node/session/session.h"

/* What is told of one operation: its kind, key and expiry. */
struct notice;

/* Of enum notify_class: what this node and the others have been asked for. */
uint32_t notice_events(const struct clients *clients);
/* NULL: nothing is to be told, the usual case. */
struct notice *notice_new(const struct call *call, const struct op *op);
/* Publish what the result says, before its reply; then free. `notice` may be NULL. */
void notice_end(struct notice *notice, struct call *call, const struct op_result *result);
/* A write whose old value must be known, to tell whether its key is new. */
bool notice_wants_old(const struct clients *clients, const struct op *op);
/* Every owner of a key notices that it has expired; the slot's primary, as this node sees it,
 * tells. So it is told once as long as the nodes agree who that is. */
void keyspace_events_on_expired(struct clients *clients, struct bytes key);
