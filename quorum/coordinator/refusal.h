/* quorum/coordinator/refusal.h - handles a member's refusal of a request. */
#pragma once

#include "base/base.h"

struct coordinator;
struct message;

void request_on_refuse(struct coordinator *coordinator, uint16_t from,
                       const struct message *message);
