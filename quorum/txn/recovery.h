/* quorum/txn/recovery.h - finishes transactions whose coordinators have not (rules 15 and 16).
 *
 * Every replica looks at the intents and decisions that it has held for too long, whether or not a
 * request waits for them. It first asks the coordinator, which may only be slow. A replica of the
 * decision runs Paxos only if the coordinator is suspect or down, or no longer works on the
 * transaction. The time that a live coordinator takes is never a reason. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"

struct intent_index;
struct txn_calls;
struct txn_ops;

struct txn_recovery {
    struct env *env;
    struct intent_index *index;
    struct txn_ops *ops;
    struct txn_calls *calls;

    struct map inquiries; /* By the hash of the decision's name. */
    struct list all;      /* All inquiries, oldest first. */
    size_t resolving;     /* The intents that are being resolved. */
    uint64_t next_ns;     /* The index is not looked at before then. */
    struct timer timer;   /* Not set while there is no intent, decision or inquiry. */
};

/* Initialize recovery. The arguments must outlive it. */
void txn_recovery_init(struct txn_recovery *recovery, struct txn_ops *ops, struct txn_calls *calls);
/* Free all memory. */
void txn_recovery_release(struct txn_recovery *recovery);
