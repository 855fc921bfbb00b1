/* quorum/coordinator/sloppy.h - sloppy quorum: stores hints on fallbacks in place of unreachable
 * replicas.
 *
 * Dynamo, section 4.6: the fallbacks are the next live nodes on the ring. A replica counts towards
 * W once, by its own acknowledgement or by that of its fallback. Only writes that are not
 * linearizable use a sloppy quorum. */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* A hint carries the id of its request with this bit set. After a placement change, one member may
 * receive both the hint and the write, and the two acknowledgements must be distinct. */
static const uint64_t HINT_ID = 1ULL << 61;

/* Return true if hints may count towards the request's write quorum. */
bool sloppy_allowed(const struct request *request);
/* Return the number of live fallbacks with disk space, or 0 if the request may not use any. */
unsigned sloppy_usable_fallbacks(const struct coordinator *coordinator,
                                 const struct request *request);
/* Choose a fallback for every replica that is not ready and has none, and send it a hint once the
 * write is durable locally. */
void sloppy_send(struct coordinator *coordinator, struct request *request);
/* Count the hint on member `from` as durable. The request may have ended on return. */
void sloppy_on_ack(struct coordinator *coordinator, struct request *request, uint16_t from);
/* Try another fallback, because member `from` has refused the hint. */
void sloppy_on_refuse(struct coordinator *coordinator, struct request *request, uint16_t from);
/* Choose fallbacks again after a change of `member`. Its hint is sent again if it has
 * `reconnected`, and its acknowledgement is discarded if it has `lost_data`. */
void sloppy_on_member(struct coordinator *coordinator, struct request *request, uint16_t member,
                      bool reconnected, bool lost_data);
