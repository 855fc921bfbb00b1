/* quorum/coordinator/counter_compact.h - counter compaction: merges the counters that this node
 * wrote under earlier actors. */
#pragma once

#include "quorum/record/dotset.h"

struct coordinator;
struct merged;
struct request;

/* The counters of this node may be folded: from now on the request is an increment by nothing. */
bool counter_compact_prepare(struct coordinator *coordinator, struct request *request,
                             const struct merged *merged);
/* It is written, as `dot`: keep what it replaces until all owners have it. */
void counter_compact_record(struct coordinator *coordinator, const struct request *request,
                            struct dot dot);
/* What an increment replaces: counters of its own node, and those of folds that it goes on from. */
const struct dot *counter_compact_replaced(struct coordinator *coordinator, struct request *request,
                                           uint32_t *count);
void counter_compact_release(struct coordinator *coordinator);
/* Those that every owner has by now. */
void counter_compact_prune(struct coordinator *coordinator);
