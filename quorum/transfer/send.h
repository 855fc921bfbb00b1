/* quorum/transfer/send.h - the sending side of partition transfers. */
#pragma once

#include "base/base.h"

struct message;
struct transfers;

void transfer_send_on_request(struct transfers *transfers, uint16_t from,
                              const struct message *request_id);
void transfer_send_on_batch_closed(struct transfers *transfers);
void transfer_send_step(struct transfers *transfers);
/* Who asked over a connection that stands waits for the answer, though the queue to it was full for
 * a moment. Over another connection it asks anew. */
void transfer_send_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
void transfer_send_release(struct transfers *transfers);
/* When the next question may be served, UINT64_MAX: there is none. */
uint64_t transfer_send_at_ns(const struct transfers *transfers);
