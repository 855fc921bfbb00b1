/* txn/commit/decision.h - finds the outcome of an attempt, and tells its voters.
 *
 * A *decision* is the work of one node on the outcome of one attempt. The coordinator has one for
 * each of its attempts that write, and uses it for the second round and to announce the outcome.
 * Another node creates one when its voter has waited too long, and then recovers the attempt. A
 * decision needs no client, and goes on until the attempt is *done*: every voter that was asked has
 * applied the outcome durably, so that all may forget it.
 *
 * model/txn_model.py specifies the second round (rule 8), recovery (rule 9), announcing and
 * forgetting the outcome (rules 10 and 11), successors (rule 13) and voters that have lost their
 * log (rule 14). The rounds are those of Paxos (Lamport, The Part-Time Parliament, TOCS 1998), with
 * the quorums of Howard, Malkhi and Spiegelman, Flexible Paxos (OPODIS 2016). decision.c has a
 * drawing of the phases. */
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
    struct buf done; /* The ids of finished attempts for the next DONE message to the member. */
    /* The bytes that one voter needs to remember the attempts whose outcome this member has not
     * confirmed. See txn_decisions_are_piling_up. */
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
/* Record that the voter with this index has said yes to all parts. After a commit it can therefore
 * be chosen to issue the dots of the new versions (rule 10). */
void txn_decision_add_issuer(struct txn_decision *decision, unsigned voter);
/* Record that a part of a large attempt is about to be sent. For request-timeout-ms, late
 * probes then do not show that this node is cut off. */
void txn_decision_note_bulk(struct txn_decision *decision);
/* Tell the voters that the attempt is making progress, unless they have just been told or the
 * second round has begun. No waiter is called. */
void txn_decision_report_progress(struct txn_decision *decision);
/* Begin the second round, with ballot 0, which belongs to the coordinator. The waiter may be called
 * before this returns. */
void txn_decision_propose(struct txn_decision *decision, enum txn_verdict proposal);
/* Tell the voters an outcome that is certain without a further round. The waiter is not called, and
 * the decision must not be used afterwards. This node's own copies are normally updated at once. */
void txn_decision_conclude(struct txn_decision *decision, enum txn_verdict outcome);
/* Call `waiter` once the committed attempt `id` has been applied by this node, and by the live
 * voters that were passed to txn_decision_add_issuer. Return its decision, for txn_decision_detach.
 * If there is nothing to wait for, return NULL and do not call the waiter. */
struct txn_decision *txn_decisions_await_applied(struct txn_decisions *decisions,
                                                 struct attempt_id id,
                                                 struct txn_decision_waiter waiter);
/* Let a decision that has been proposed go on without its waiter. */
void txn_decision_detach(struct txn_decision *decision);
/* Free the decision of an attempt that no voter has locked a key for, or ever will. */
void txn_decision_cancel(struct txn_decision *decision);
/* Tell `member`, which may be this node, to drop its entry of the attempt `id`. The ids are
 * collected for a short time, and sent in one DONE message. Nothing is sent to a member that is
 * down. */
void txn_decisions_note_done(struct txn_decisions *decisions, uint16_t member,
                             struct attempt_id id);
/* Return true if `member` must not be asked to vote on further attempts that write.
 *
 * Suppose that the disk of n3 hangs while n3 still counts as live. Attempts commit without it, but
 * the other voters must keep each entry until n3 confirms the outcome, and would run out of memory.
 * Each coordinator may use a share of that memory, and stops asking n3 when its share is used
 * up. */
bool txn_decisions_are_piling_up(const struct txn_decisions *decisions, uint16_t member);

/* -- The other voters. */

/* Handle the hook `on_stalled` of struct txn_voter_hooks: create a decision for an attempt that
 * stands still, which begins its work after a short random pause. Return false if this node has one
 * already. */
bool txn_decisions_on_stalled(struct txn_decisions *decisions, const struct attempt_header *header,
                              struct bytes encoded, enum txn_verdict outcome);
/* Let this node's decisions see a MESSAGE_TXN_INQUIRE, MESSAGE_TXN_LEARN or MESSAGE_TXN_DONE before
 * the voter does. Return false if the message has been answered and is not for the voter. That is
 * so for an INQUIRE with ballot 0, which only asks whether the coordinator is still working. */
bool txn_decisions_on_message(struct txn_decisions *decisions, uint16_t from,
                              const struct message *message);
