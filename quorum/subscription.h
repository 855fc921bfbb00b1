/* quorum/subscription.h - the entry point for notifications about changed keys. */
#pragma once

#include "quorum/env/io.h"

struct quorum;

/* Subscribe to the encoded key `key`, which must have no subscription yet. io.key_changed is called
 * soon, and after each later change, but never before this function returns (notify/subscriber.h).
 * Return false if this node has too many subscriptions. */
MUST_CHECK bool quorum_subscribe(struct quorum *quorum, struct now now, struct bytes key);
/* End the subscription to `key`, which must exist. */
void quorum_unsubscribe(struct quorum *quorum, struct now now, struct bytes key);
