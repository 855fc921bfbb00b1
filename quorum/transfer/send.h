/* quorum/transfer/send.h - the sending side of partition transfers. */
#pragma once

#include "base/base.h"

struct message;
struct transfers;

/* Handle a MESSAGE_CHUNK_REQUEST: queue it, or refuse it with REFUSE_NOT_REPLICA,
 * REFUSE_CATCHING_UP or REFUSE_BUSY. The message may instead confirm a drain
 * (handoff_on_confirmation). */
void transfer_send_on_request(struct transfers *transfers, uint16_t from,
                              const struct message *request_id);
/* Snapshot the dot set for each queued request, now that no batch is open. */
void transfer_send_on_batch_closed(struct transfers *transfers);
/* Start the scans of queued requests, as far as the rate limit and the throttle allow. */
void transfer_send_step(struct transfers *transfers);
/* Suspend the requests of a suspect member, and resume them when it is live. They are dropped if
 * the member is down or has a `fresh` connection, over which it repeats them. */
void transfer_send_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* Free all queued requests. */
void transfer_send_release(struct transfers *transfers);
/* Return when transfer_send_step must run next, or UINT64_MAX if no request is waiting. */
uint64_t transfer_send_at_ns(const struct transfers *transfers);
