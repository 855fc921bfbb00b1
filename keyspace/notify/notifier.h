/* keyspace/notify/notifier.h - the replica's side of key notifications.
 *
 * A member subscribes to a key (subscriber.h), and this replica notifies it whenever the key's
 * committed value changes here. Each subscription counts the changes, and its creation is the first
 * one. NOTIFY is repeated until a SUBSCRIBE acknowledges the current count. At most one is in
 * flight, so a hot key costs one message per round trip, and an unchanged key costs nothing.
 *
 * Subscriptions are in memory only, and end with the member's connection. The rule numbers are
 * those of model/notify_model.py. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "keyspace/notify/feeds.h"
#include "quorum/record/message.h"
#include "ring/membership/configuration.h"

struct env;
struct vnodes;

enum {
    /* The most that one member may subscribe to, counting each key with NOTIFY_KEY_OVERHEAD. */
    NOTIFY_MEMBER_BYTES_MAX = 64 * 1024 * 1024,
    NOTIFY_KEY_OVERHEAD = 256,
};

struct notifier {
    struct env *env;
    struct map by_key; /* Chains of subscriptions, by the hash of the key. */
    struct list all;   /* Oldest first. */
    uint32_t member_bytes[CONFIGURATION_MEMBERS_MAX];
    struct feeds feeds; /* The subscriptions to many keys at once, for client-side caching. */
};

/* Initialize a notifier without subscriptions, which observes `vnodes` from now on. */
void notifier_init(struct notifier *notifier, struct vnodes *vnodes);
/* Free all subscriptions. */
void notifier_release(struct notifier *notifier);
/* Handle MESSAGE_SUBSCRIBE or MESSAGE_UNSUBSCRIBE. A subscription beyond NOTIFY_MEMBER_BYTES_MAX is
 * ignored, so its sender repeats it. */
void notifier_on_message(struct notifier *notifier, uint16_t from, const struct message *message);
/* Send the notifications that waited for `member` to become live. */
void notifier_on_member_live(struct notifier *notifier, uint16_t member);
/* Drop the subscriptions of a member whose connection has closed. */
void notifier_on_member_down(struct notifier *notifier, uint16_t member);
/* Return the time to wait for an answer before a message is repeated. `last_ns` is the previous
 * such time, or 0. It grows, so that repetitions do not overload a member that is merely behind. */
uint32_t notifier_retry_ns(uint32_t last_ns);
/* Send a message about a subscription. If `member` is this node, handle it before returning. */
void notifier_send(struct env *env, uint16_t member, struct message *message);
