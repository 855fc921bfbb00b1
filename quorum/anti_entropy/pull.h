/* quorum/anti_entropy/pull.h - anti-entropy: requests the writes that this node has missed, and
 * merges the responses. */
#pragma once

#include "base/base.h"

struct anti_entropy;
struct message;

/* Merge a MESSAGE_PULL_RESPONSE, which is borrowed, and request its next part. If the sender's log
 * no longer has the missed writes and no other replica can help, begin a partition transfer. */
void pull_on_response(struct anti_entropy *anti_entropy, uint16_t from,
                      const struct message *response);
/* Restart the timeout of the pull of partition `index`, whose response waits for bandwidth. Nothing
 * happens if there is no such partition or pull. */
void pull_on_transit(struct anti_entropy *anti_entropy, uint16_t index);
/* Record, for each replica of a partition, since when it has had dots that this node lacks. Return
 * the most writes that it lacks of any one replica. */
uint64_t pull_update_lag(struct anti_entropy *anti_entropy, uint16_t index);
/* Return true if a partition has lacked one and the same write for several seconds. Under load, it
 * may lack other writes in every round, which are merely in flight. A joining replica and one that
 * is rebuilt are expected to lack writes, and do not count. */
bool pull_is_overdue(const struct anti_entropy *anti_entropy, uint16_t index);
/* Send pulls for the partitions that have lacked dots for the grace period, up to a limit of open
 * pulls, and continue the paused ones, as far as the throttle permits. Nothing is sent while disk
 * space is low or writes are stopped. */
void pull_request(struct anti_entropy *anti_entropy);
