/* quorum/coordinator/counter_compact.h - merges the counters that this node wrote under earlier
 * actors.
 *
 * After an unclean stop a node counts under a new actor, because only other replicas may know the
 * last sum of the old one. Without compaction, a counter key would grow with every such restart.
 * model/partition_model.py is the specification. */
#pragma once

#include "quorum/record/dotset.h"

struct coordinator;
struct merged;
struct request;

/* Return true if this node's counters in `merged` can be compacted now. The request, which has
 * queried all replicas, then becomes an increment by zero. */
bool counter_compact_prepare(struct coordinator *coordinator, struct request *request,
                             const struct merged *merged);
/* Remember the dots that the compaction `dot` replaces, until every replica has applied it. */
void counter_compact_record(struct coordinator *coordinator, const struct request *request,
                            struct dot dot);
/* Return the dots that an increment replaces, and set `count`: this node's counters, and those of
 * any compaction that a replica may still lack. The array is in the request's arena. */
const struct dot *counter_compact_replaced(struct coordinator *coordinator, struct request *request,
                                           uint32_t *count);
/* Free all remembered compactions. */
void counter_compact_release(struct coordinator *coordinator);
/* Forget the compactions that every replica has applied. */
void counter_compact_prune(struct coordinator *coordinator);
