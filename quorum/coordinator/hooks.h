/* quorum/coordinator/hooks.h - the points at which side cases can interrupt the main path.
 *
 * A hook returns true if the request continues on the main path, as a SET or GET in a healthy
 * cluster does. False means that a side case has restarted, forwarded or ended the request, or is
 * querying again. The caller must then not use the request. */
#pragma once

#include "base/err.h"
#include "quorum/coordinator/operation.h"

/* Run after each load of the local record, which has failed unless `err` is OK. Handles unreadable
 * records and late forwarded writes. If the result is true, `local` is a valid record. */
bool hooks_after_load(struct coordinator *coordinator, struct request *request, enum err err,
                      struct local_record *local);
/* Run before the query phase. May raise R, to confirm a missing key or an expiry. */
void hooks_before_query(struct coordinator *coordinator, struct request *request,
                        const struct object *local);
/* Run after the responses are merged. Handles retired actors, expiry during the query phase, MSET
 * timestamps, and responses that are untrusted or incomplete. */
bool hooks_before_decision(struct coordinator *coordinator, struct request *request,
                           const struct query_result *found);
/* Run before a read repair. Handles replicas that are unreachable or short of disk space. */
bool hooks_before_read_repair(struct coordinator *coordinator, struct request *request,
                              const struct local_record *local);
/* Run before a single-phase write. Handles possibly lost siblings, MSET timestamps and the limit
 * on siblings. */
bool hooks_before_single_phase(struct coordinator *coordinator, struct request *request,
                               const struct local_record *local);
