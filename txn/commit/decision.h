/* txn/commit/decision.h - finds the outcome of an attempt, and tells its voters.
 *
 * Rules 6 to 11, 13 and 14 of model/txn_model.py. INQUIRING and ACCEPTING are the phases of Paxos
 * (Lamport, The Part-Time Parliament, TOCS 1998), with the quorums of Howard, Malkhi and
 * Spiegelman, Flexible Paxos (OPODIS 2016). A decision goes on until the attempt is done, however
 * long that takes. decision.c has a drawing of the phases. */
#pragma once

#include "base/map.h"
#include "base/timers.h"
#include "quorum/record/attempt.h"

struct message;
struct txn_decision;
struct txn_voter;

/* `on_decided` is called at most once. The decision must not be used afterwards. */
struct txn_decision_waiter {
    void (*on_decided)(void *context, enum txn_verdict outcome);
    void *context;
};

/* What this node's decisions share about one member. */
struct txn_peer {
    struct buf done; /* The ids that it has yet to be told are done. */
    /* The memory that a voter needs for the attempts whose outcome the member has not confirmed. */
    uint64_t unconfirmed_size;
};

struct txn_decisions {
    struct env *env;
    struct txn_voter *voter;
    struct map by_id;
    struct txn_peer *peers; /* By member. */
    struct timer timer;     /* Sends the ids that are done. */
};

/* Initialize an empty set. `voter` must outlive it. */
void txn_decisions_init(struct txn_decisions *decisions, struct env *env, struct txn_voter *voter);
/* Free all decisions without a callback. */
void txn_decisions_release(struct txn_decisions *decisions);

/* -- The coordinator. */

/* Begin the decision of an attempt of this node, before its first PREPARE. Its header and the
 * encoding of that are copied. */
struct txn_decision *txn_decision_new(struct txn_decisions *decisions,
                                      const struct attempt_header *header, struct bytes encoded,
                                      struct txn_decision_waiter waiter);
/* Offer the voter with this index as an issuer (rule 10). It has said yes to all parts. */
void txn_decision_add_issuer(struct txn_decision *decision, unsigned voter);
/* Tell the voters that the attempt is making progress, unless they have just been told or the
 * second round has begun. No waiter is called. */
void txn_decision_report_progress(struct txn_decision *decision);
/* Begin the second round, with ballot 0. The waiter may be called before this returns. */
void txn_decision_propose(struct txn_decision *decision, enum txn_verdict proposal);
/* Tell the voters an outcome that is certain without a further round. The waiter is not called, and
 * the decision must not be used afterwards. This node's own copies are normally updated at once. */
void txn_decision_conclude(struct txn_decision *decision, enum txn_verdict outcome);
/* Call `waiter` once the committed attempt `id` has been applied by this node, and by the live
 * voters whose yes has decided it. Return its decision, for txn_decision_detach. If there is
 * nothing to wait for, return NULL and do not call the waiter. */
struct txn_decision *txn_decisions_await_applied(struct txn_decisions *decisions,
                                                 struct attempt_id id,
                                                 struct txn_decision_waiter waiter);
/* Let a decision that has been proposed go on without its waiter. */
void txn_decision_detach(struct txn_decision *decision);
/* Free the decision of an attempt that no voter has locked a key for, or ever will. */
void txn_decision_cancel(struct txn_decision *decision);
/* Soon tell `member`, which may be this node, to drop its entry of the attempt `id`. */
void txn_decisions_note_done(struct txn_decisions *decisions, uint16_t member,
                             struct attempt_id id);
/* Return true if `member` must not be asked to vote. The other voters keep their entries until it
 * confirms the outcomes, and these have reached this node's share of the memory for that. */
bool txn_decisions_are_piling_up(const struct txn_decisions *decisions, uint16_t member);

/* -- The other voters. */

/* The hook `on_stalled` of struct txn_voter_hooks. The work begins from a timer. */
bool txn_decisions_on_stalled(struct txn_decisions *decisions, const struct attempt_header *header,
                              struct bytes encoded, enum txn_verdict outcome);
/* Take note of a MESSAGE_TXN_INQUIRE, MESSAGE_TXN_LEARN or MESSAGE_TXN_DONE, before the voter
 * does. Return false if the message has been answered, and is not for the voter. */
bool txn_decisions_on_message(struct txn_decisions *decisions, uint16_t from,
                              const struct message *message);
