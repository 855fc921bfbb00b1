/* keyspace/notify/subscriber.h - subscribes to a key at its replicas, and reports its changes.
 *
 *     subscriber                               each replica (notifier.h)
 *         | -- SUBSCRIBE id, 0 --------------------> |
 *         | <------------------ NOTIFY id, changes - |   now, and after each change
 *         | -- SUBSCRIBE id, changes --------------> |
 *         | -- UNSUBSCRIBE ------------------------> |
 *
 * The guarantee: if a transaction that starts after the last quorum_io.key_changed misses a write
 * of the key, another call follows, provided that one replica becomes reachable. A call does not
 * prove a change: the replicas' first NOTIFY messages cause at least one. The rule numbers are
 * those of model/notify_model.py. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "quorum/record/message.h"

struct env;
struct vnodes;

struct subscriber {
    struct env *env;
    struct map by_key; /* Chains of subscriptions, by the hash of the key. */
    struct list all;   /* Oldest first. */
    size_t bytes;      /* As NOTIFY_MEMBER_BYTES_MAX counts them. */
};

/* Initialize a subscriber without subscriptions, which observes `vnodes` from now on. */
void subscriber_init(struct subscriber *subscriber, struct vnodes *vnodes);
/* Free all subscriptions, without sending anything. */
void subscriber_release(struct subscriber *subscriber);
/* Subscribe to the encoded key `key`, which is copied and must have no subscription yet. Return
 * false if the subscriptions would exceed NOTIFY_MEMBER_BYTES_MAX. */
MUST_CHECK bool subscriber_add(struct subscriber *subscriber, struct bytes key);
/* End the subscription to `key`, which must exist. */
void subscriber_remove(struct subscriber *subscriber, struct bytes key);
/* Handle MESSAGE_NOTIFY. */
void subscriber_on_message(struct subscriber *subscriber, uint16_t from,
                           const struct message *message);
/* Send the subscriptions that waited for `member` to become live. If it is `reconnected`, it has
 * lost the others, and they are sent too. Repeating them on the same connection could fill a queue
 * again as soon as it has drained. */
void subscriber_on_member_live(struct subscriber *subscriber, uint16_t member, bool reconnected);
