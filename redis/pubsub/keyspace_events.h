/* redis/pubsub/keyspace_events.h - keyspace notifications: changes to keys as pub/sub messages.
 *
 * With notify-keyspace-events, the node that received a command publishes its
 * effects to the subscribers of all nodes. An operation that failed, or whose outcome is unknown,
 * publishes nothing. Pure. */
#pragma once

#include "redis/pubsub/pubsub.h"
#include "redis/session/env.h"

/* Return the enum notify_class bits that are enabled, or 0 if no event is published. */
uint32_t keyspace_events_enabled(const struct clients *clients);
/* Return true if a plain SET would publish an event that somebody may receive. It must then be a
 * transaction, because only those have an order. */
bool keyspace_events_need_order(const struct clients *clients);
/* Prepare an operation before it starts, setting op->want_old if its events need that. Return
 * the state for keyspace_events_end, or NULL if there is nothing to publish. An operation that is
 * abandoned frees the state with mem_free. */
struct keyspace_event *keyspace_events_begin(const struct call *call, struct op *op);
/* Publish the events of an operation that has ended, and free `event`, which may be NULL. No reply
 * may be half written. */
void keyspace_events_end(struct keyspace_event *event, struct call *call,
                         const struct op_result *result);
/* Publish "expired" or "evicted" for the encoded key. Every replica reports an expiry, so only the
 * primary of the key's slot publishes that. */
void keyspace_events_on_removed(struct clients *clients, struct bytes key, enum purge_kind kind);
