/* quorum/coordinator/sloppy.h - sloppy quorum: chooses fallbacks for unreachable replicas, and
 * sends them hints. */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* A hint has its request's number and this bit: when owners change, who keeps it may have been sent
 * the write itself as well, and an ack of the one says nothing of the other. */
static const uint64_t HINT_ID = 1ULL << 61;

/* The request's write may count fallbacks. */
bool sloppy_allowed(const struct request *request);
/* How many fallbacks could acknowledge it now in the place of owners that are not ready. */
unsigned sloppy_usable_fallbacks(const struct coordinator *coordinator,
                                 const struct request *request);
/* Find a fallback for every owner that is not ready and has none yet. The hint leaves once our own
 * copy is durable. */
void sloppy_send(struct coordinator *coordinator, struct request *request);
/* A fallback has made it durable, or will not. */
void sloppy_on_ack(struct coordinator *coordinator, struct request *request, uint16_t from);
void sloppy_on_refuse(struct coordinator *coordinator, struct request *request, uint16_t from);
/* A member went or came, over another connection (`fresh`) or not, or what it acknowledged may be
 * gone (`forgot`). For every request. */
void sloppy_on_member(struct coordinator *coordinator, struct request *request, uint16_t member,
                      bool reconnected, bool lost_data);
