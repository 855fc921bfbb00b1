/* quorum/replica/ack.h - acknowledges a write to its coordinator once the write is durable. */
#pragma once

#include "base/base.h"

struct message;
struct vnodes;

/* Acknowledge the message's request once `sequence` is durable. */
void replica_ack(struct vnodes *vnodes, uint16_t to, const struct message *acked,
                 uint64_t sequence);
