/* txn/commit/voter.h - a replica's part in the commit protocol.
 *
 * Each node has one voter, which keeps an entry (entry.h) for each attempt in which it takes part.
 * An entry that gets a yes has this life:
 *
 *     PREPARE --> vote (vote.c) --> locked --> LEARN --> apply (apply.c) --> DONE --> dropped
 *                                     |  ^
 *                                     v  |
 *                               INQUIRE, ACCEPT
 *
 * INQUIRE and ACCEPT arrive only if the votes have not settled the outcome. They are the two phases
 * of Paxos, in which the voter is an acceptor.
 *
 * The voter never decides an outcome. If an attempt stands still, the voter reports that through
 * the hook `on_stalled`, and decision.c recovers the attempt.
 *
 * A message to this node itself is a function call. A caller that sends one may therefore get the
 * answer before the call returns. The rule numbers are those of model/txn_model.py. */
#pragma once

#include "base/recent_map.h"
#include "txn/commit/absence.h"
#include "txn/commit/entry.h"
#include "txn/commit/receipts.h"
#include "txn/commit/watched_ranges.h"

struct fence;

struct txn_voter_hooks {
    /* The attempt with this header stands still. If `outcome` is TXN_UNDECIDED, someone must find
     * the outcome. Otherwise someone must collect the confirmations of all voters, so that the
     * entry can be dropped. The call repeats for as long as that is so. The hook must not call the
     * voter. It returns false if it had begun that work already. */
    bool (*on_stalled)(void *context, const struct attempt_header *header, struct bytes encoded,
                       enum txn_verdict outcome);
    /* The coordinator has read a later version of `key` through a quorum than this replica holds,
     * so the key should be repaired. The hook must not call the voter. */
    void (*on_outdated)(void *context, struct bytes key, uint16_t coordinator);
    void *context;
};

struct txn_voter {
    struct env *env;
    struct vnode_layer *layer;
    struct fence *fence;
    struct txn_absences *absences;
    struct txn_voter_hooks hooks;
    struct entries entries;
    struct txn_receipts receipts;
    struct watched_ranges ranges;
    /* By the hash of a key: the id of the publication of the last transaction that wrote the key
     * and had one. */
    struct recent_map publications;
    /* The store epoch in which this node last lost its log of votes. If an attempt names an earlier
     * store epoch for this node, the node may have voted on it and forgotten that. It therefore
     * abstains in a recovery of that attempt (rule 14). */
    uint32_t log_epoch;
    /* Goes on voting on an entry, or applying it. waiting.c calls voter.c through this pointer. */
    void (*run)(struct txn_voter *voter, struct entry *entry);
    struct list runnable; /* The entries that `work` will continue. */
    /* `work` gives the runnable entries their turn, and `check` finds those that stand still. */
    struct timer work, check;
    struct buf dots; /* The dots that this node has just issued, and has yet to send. */
    struct buf kept; /* A struct message_kept_value for each of them that keeps a value. */
};

/* Initialize a voter without entries. The arguments must outlive it. */
void txn_voter_init(struct txn_voter *voter, struct fence *fence, struct txn_absences *absences,
                    struct vnode_layer *layer, struct txn_voter_hooks hooks);
/* Forget the publications that were recorded before the previous call of this function. */
void txn_voter_age_publications(struct txn_voter *voter);
/* Free all memory. */
void txn_voter_release(struct txn_voter *voter);

/* Restore the segment `number` of the log. Segments must come in ascending order. Return
 * ERR_MALFORMED if the record is invalid, or if the previous segment is missing. */
MUST_CHECK enum err txn_voter_recover_segment(struct txn_voter *voter, uint64_t number,
                                              struct bytes record);
/* Restore `log_epoch` from the meta record QUORUM_VOTE_EPOCH_RECORD. Return ERR_MALFORMED if it is
 * invalid. */
MUST_CHECK enum err txn_voter_recover_log_epoch(struct txn_voter *voter, struct bytes record);
/* After the last segment has been restored, lock the keys of the entries again. Return
 * ERR_MALFORMED if an item is invalid. */
MUST_CHECK enum err txn_voter_end_recovery(struct txn_voter *voter);
/* Begin to serve after a start. The restored entries that have an outcome are applied, and the
 * others are reported to `on_stalled`. */
void txn_voter_serve(struct txn_voter *voter);
/* Discard all entries, because this node has lost synced data and takes the store epoch `epoch`. */
void txn_voter_on_log_loss(struct txn_voter *voter, uint32_t epoch);

/* Handle a MESSAGE_TXN_PREPARE, MESSAGE_TXN_INQUIRE, MESSAGE_TXN_ACCEPT, MESSAGE_TXN_LEARN or
 * MESSAGE_TXN_DONE. `from` may be this node. A malformed message is dropped. */
void txn_voter_on_message(struct txn_voter *voter, uint16_t from, const struct message *message);
/* Handle a MESSAGE_TXN_LEARN of this node, before it is sent to the other voters. Add to it the
 * dots that the voter could issue without waiting. They are borrowed until the next call. */
void txn_voter_learn_first(struct txn_voter *voter, struct message *learn);
/* Return true if the voter has interrupted its work on attempt `id` only to let other events pass,
 * and goes on in the next turn. */
bool txn_voter_is_working(struct txn_voter *voter, struct attempt_id id);
/* Record that the decision of attempt `id` is under way, so that the requests at its locks keep
 * waiting. Nothing happens if the attempt has no entry, or a partition of it has no quorum. */
void txn_voter_note_deciding(struct txn_voter *voter, struct attempt_id id);

/* Return what a node that copies `partition` from this one must be handed besides the records
 * (rule 12): the headers of the committed attempts that are not yet done, and the receipts. Without
 * the former, it would tell a recovery that these attempts have aborted. The result is in the
 * step's arena. */
struct bytes txn_voter_hand_over(const struct txn_voter *voter, uint16_t partition);
/* Add the result of another member's txn_voter_hand_over to the open batch. Return false, after
 * adding a part of it, if it is malformed. */
MUST_CHECK bool txn_voter_take_over(struct txn_voter *voter, struct bytes handed);
