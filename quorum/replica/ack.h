/* quorum/replica/ack.h - acknowledges a write to its coordinator once the write is durable. */
#pragma once

#include "quorum/record/message.h"

#include "base/base.h"

struct message;
struct vnodes;

/* Acknowledge the request of `acked` to member `to` once batch `sequence` is durable. A vnode that
 * is catching up sends REFUSE_CATCHING_UP instead. Request id 0 gets no reply. */
void replica_ack(struct vnodes *vnodes, uint16_t to, const struct message *acked,
                 uint64_t sequence);
/* Like replica_ack, but send REFUSE_LATE in place of the acknowledgement. */
void replica_refuse_late(struct vnodes *vnodes, uint16_t to, const struct message *refused,
                         uint64_t sequence);
/* Return why the vnode can store no write now, or 0 if it can. */
enum refuse_reason replica_write_refusal(const struct vnodes *vnodes, uint16_t partition);
