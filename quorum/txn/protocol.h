/* quorum/txn/protocol.h - constructs the modules of the commit protocol, and passes events to them.
 *
 *     commit.h        the coordinator of a transaction      recovery.h   abandoned transactions
 *     call.h          steps at replicas, local or remote    decision.h   the coordinator's records
 *     participant.h   those steps                           paxos.h      agreement on a decision
 *     op.h            loads, writes and rounds              watch.h      changes between two reads
 *     absence.h       collected tombstones, for WATCH
 */
#pragma once

#include "quorum/txn/absence.h"
#include "quorum/txn/call.h"
#include "quorum/txn/decision.h"
#include "quorum/txn/op.h"
#include "quorum/txn/participant.h"
#include "quorum/txn/recovery.h"
#include "quorum/txn/watch.h"

/* The modules point to each other, so the struct must not move after txn_protocol_init. */
struct txn_protocol {
    struct env *env;
    struct txn_watches watches;
    struct txn_absences absences;
    struct txn_ops ops;
    struct txn_calls calls;
    struct txn_decisions decisions;
    struct txn_participant participant;
    struct txn_recovery recovery;
    size_t attempts_count; /* The calls of txn_commit and txn_read that have not ended. */
    uint32_t large_count;  /* The commits that share a limit on their calls. */
    uint32_t bulk_count;   /* The commits that share a limit on their bytes in flight. */
    uint64_t failed_id;    /* The highest id of a commit that was prepared and may have failed. */
};

/* Initialize all modules. The arguments must outlive the protocol. */
void txn_protocol_init(struct txn_protocol *protocol, struct rounds *rounds);
/* Free all memory, after txn_commit_release. Steps in flight are dropped without a callback. */
void txn_protocol_release(struct txn_protocol *protocol);
/* Return true if no transaction and no step of one is in flight on this node. */
bool txn_protocol_is_idle(const struct txn_protocol *protocol);
