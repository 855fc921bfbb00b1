/* quorum/subscription.c - passes subscriptions to the subscriber. */
#include "quorum/subscription.h"

#include "quorum/modules.h"

bool quorum_subscribe(struct quorum *quorum, struct now now, struct bytes key)
{
    env_set_now(&quorum->env, now);
    return subscriber_add(&quorum->subscriber, key);
}

void quorum_unsubscribe(struct quorum *quorum, struct now now, struct bytes key)
{
    env_enter(&quorum->env, now);
    subscriber_remove(&quorum->subscriber, key);
    env_leave(&quorum->env);
}
