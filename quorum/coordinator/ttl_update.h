/* quorum/coordinator/ttl_update.h - EXPIRE, PERSIST and GETEX: changes the TTL of a stored value.
 *
 * A TTL update writes the value again under a new dot, but keeps the value's timestamp. It
 * therefore never overwrites a concurrent SET (record/object.h). A time in the past deletes the
 * key. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step. The request continues as a read if the key is missing or a condition (NX, XX,
 * GT, LT) is false. It ends with OUTCOME_SIBLINGS if the key has concurrent values. */
enum decision ttl_update_decide(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found);
/* The `build` step: the current value with the new TTL, or a tombstone. */
struct new_version ttl_update_build(struct coordinator *coordinator, struct request *request,
                                    const struct query_result *found);
/* The `amend` step: attach the key's counters, and omit the value where replicas likely have it. */
void ttl_update_amend(struct coordinator *coordinator, struct request *request,
                      const struct query_result *found, struct object *updated);
