/* keyspace/backlog.h - how far the members are behind with their writes. */
#pragma once

#include "keyspace/keyspace.h"
#include "quorum/anti_entropy/backlog.h"

/* Ask a member for its backlog, and return its last answer; see backlog_ask. The answer is zero for
 * a member that the keyspace does not have yet. */
struct backlog_answer keyspace_ask_backlog(struct keyspace *keyspace, struct now now,
                                           uint16_t member);
/* Record whether the local store is running a compaction. */
void keyspace_set_compacting(struct keyspace *keyspace, bool is_compacting);
/* Return how many writes this node lacks in the partitions that have lacked some for seconds. */
uint64_t keyspace_overdue_writes(const struct keyspace *keyspace);
