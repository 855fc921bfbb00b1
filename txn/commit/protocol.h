/* txn/commit/protocol.h - constructs the modules of the commit protocol, and passes events to them.
 *
 *     commit.h     the coordinator of an attempt       voter.h      a replica's part
 *     plan.h       its voters and items                vote.h       checks and locks
 *     read.h       records, local or remote            apply.h      the versions of a commit
 *     decision.h   the second round, and recovery      entry.h      its state of each attempt
 *     absence.h    collected tombstones, for WATCH     receipts.h   replies of forwarded jobs
 *     uploads.h    values that are sent ahead          log.h        both on the disk
 */
#pragma once

#include "txn/commit/absence.h"
#include "txn/commit/commit.h"
#include "txn/commit/decision.h"
#include "txn/commit/read.h"
#include "txn/commit/voter.h"

struct coordinator;
struct rounds;

/* The modules point to each other, so the struct must not move after txn_protocol_init. */
struct txn_protocol {
    struct env *env;
    struct vnodes *vnodes;
    struct rounds *rounds;
    struct coordinator *coordinator;
    struct txn_absences absences;
    struct txn_voter voter;
    struct txn_decisions decisions;

    struct list commits; /* The calls of txn_commit that have not ended. */
    uint32_t bulk_count; /* Those of them that share a limit on their cost in flight. */
    size_t reads_count, services_count; /* See read.c. */
    uint64_t repairing;                 /* A bit, chosen by its key, for each txn_read_repair. */
    uint16_t *voter_positions, *group_positions; /* See plan.c. */
    struct buf scratch;
};

/* Initialize all modules. The arguments must outlive the protocol. */
void txn_protocol_init(struct txn_protocol *protocol, struct rounds *rounds,
                       struct coordinator *coordinator);
/* Free all memory. Commits and reads in flight are dropped without a callback. */
void txn_protocol_release(struct txn_protocol *protocol);
/* Record that the node begins to serve. */
void txn_protocol_serve(struct txn_protocol *protocol);
/* Handle a message for the voter (txn_voter_on_message), which a decision may be waiting for. */
void txn_protocol_on_message(struct txn_protocol *protocol, uint16_t from,
                             const struct message *message);
/* Handle a MESSAGE_TXN_VOTE. Its time is recorded even if the attempt has gone on without it. */
void txn_protocol_on_vote(struct txn_protocol *protocol, uint16_t from,
                          const struct message *message);
/* Return true if no caller waits for a commit or a read on this node. */
bool txn_protocol_is_idle(const struct txn_protocol *protocol);
