/* quorum/coordinator/increment.h - INCR and related commands, and the active expiry of counters.
 *
 * Each node keeps its own running sum as a version of the key, and the value is the total.
 * record/counter.h has the rules. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step of an increment: compute this node's new sum and the new total. Nothing is
 * written, and the outcome gives the reason, if the value is not a number or would overflow. */
enum decision increment_decide(struct coordinator *coordinator, struct request *request,
                               const struct query_result *found);
/* The `build` step of an increment: a counter that replaces this node's earlier ones. */
struct new_version increment_build(struct coordinator *coordinator, struct request *request,
                                   const struct query_result *found);
/* The `amend` step of an increment. The reply includes the sums of other nodes, so W replicas must
 * hold those too. Unless they already do, the other versions are added as a read repair. */
void increment_amend(struct coordinator *coordinator, struct request *request,
                     const struct query_result *found, struct object *updated);
/* The `decide` step of active expiry. Nothing is written unless the key has expired versions. */
enum decision increment_decide_expiry(struct coordinator *coordinator, struct request *request,
                                      const struct query_result *found);
/* The `build` step of active expiry: a tombstone that replaces the expired versions. */
struct new_version increment_build_expiry(struct coordinator *coordinator, struct request *request,
                                          const struct query_result *found);
