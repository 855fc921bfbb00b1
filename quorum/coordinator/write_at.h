/* quorum/coordinator/write_at.h - writes whose timestamp was chosen in advance, as for MSET.
 *
 * Tombstone GC relies on every new write having a higher timestamp than the tombstones that its
 * coordinator has applied. An earlier timestamp is therefore used only if no newer version exists
 * or can have been collected. */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* Record the GC watermark and the newest local timestamp at the start of the query phase. */
void write_at_before_query(const struct coordinator *coordinator, struct request *request,
                           const struct object *object);
/* Return true if the request may write with its own timestamp. Otherwise it continues as a read
 * because a newer write exists, queries all replicas, or is handed to another replica. It may then
 * have ended. */
bool write_at_allows(struct coordinator *coordinator, struct request *request,
                     const struct object *object);
/* Return true if a single-phase write may use its own timestamp, which may be below a value without
 * a TTL. Otherwise the request restarts with a query phase or is handed to another replica, and may
 * have ended. */
bool write_at_allows_single_phase(struct coordinator *coordinator, struct request *request,
                                  const struct object *object);
/* Handle a missing response. If the request needs all replicas, it is handed to another replica and
 * true is returned. It may then have ended. */
bool write_at_refuses(struct coordinator *coordinator, struct request *request);
