/* txn/commit/voter.h - a replica's part in the commit protocol.
 *
 *     PREPARE --> vote (vote.c) --> locked --> LEARN --> apply (apply.c) --> DONE --> dropped
 *                                     |  ^
 *                                     v  |
 *                               INQUIRE, ACCEPT
 *
 * The voter only answers. If an attempt stands still, it asks its owner to have it decided
 * (decision.h). Messages to this node itself are passed on at once, so a caller that has sent one
 * may be called back before the send returns. The rule numbers are those of model/txn_model.py. */
#pragma once

#include "base/recent_map.h"
#include "txn/commit/absence.h"
#include "txn/commit/entry.h"
#include "txn/commit/receipts.h"

struct fence;

struct txn_voter_hooks {
    /* The attempt with this header needs a decision, or a proof that it is done if `outcome` is
     * known. The call repeats while that is so. It must not call the voter. Return false if that
     * work has already begun. */
    bool (*on_stalled)(void *context, const struct attempt_header *header, struct bytes encoded,
                       enum txn_verdict outcome);
    /* A quorum has a later version of `key` than this replica. It must not call the voter. */
    void (*on_outdated)(void *context, struct bytes key);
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
    struct recent_map publications; /* By the hash of a key: the last one of its writes. */
    /* The store epoch in which this node last lost its log. It has not voted for an attempt that
     * names an earlier one (rule 14). */
    uint32_t log_epoch;
    void (*run)(struct txn_voter *voter, struct entry *entry); /* Continues with an entry. */
    struct list runnable; /* The entries that `work` will continue. */
    struct timer work, check;
    struct buf dots; /* Those that the current run has issued. */
};

/* Initialize a voter without entries. The arguments must outlive it. */
void txn_voter_init(struct txn_voter *voter, struct fence *fence, struct txn_absences *absences,
                    struct vnode_layer *layer, struct txn_voter_hooks hooks);
/* Forget the publications that were applied before the previous call. */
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
/* After the last segment, take the locks again. Return ERR_MALFORMED if an item is invalid. */
MUST_CHECK enum err txn_voter_end_recovery(struct txn_voter *voter);
/* Begin to vote, and to look after the recovered entries. */
void txn_voter_serve(struct txn_voter *voter);
/* Discard all entries, because this node has lost synced data and takes the store epoch `epoch`. */
void txn_voter_on_log_loss(struct txn_voter *voter, uint32_t epoch);

/* Handle a MESSAGE_TXN_PREPARE, MESSAGE_TXN_INQUIRE, MESSAGE_TXN_ACCEPT, MESSAGE_TXN_LEARN or
 * MESSAGE_TXN_DONE. `from` may be this node. A malformed message is dropped. */
void txn_voter_on_message(struct txn_voter *voter, uint16_t from, const struct message *message);
/* Handle this node's own MESSAGE_TXN_LEARN. Return the dots that it has issued at once, which are
 * borrowed until the next call, for the caller's messages to the other voters. */
struct bytes txn_voter_learn_first(struct txn_voter *voter, const struct message *learn);
/* Record that the decision of attempt `id` is under way, so that the requests at its locks keep
 * waiting. Nothing happens if the attempt has no entry, or a partition of it has no quorum. */
void txn_voter_note_deciding(struct txn_voter *voter, struct attempt_id id);

/* Rule 12. Return the commits and receipts of a partition, in the step's arena. */
struct bytes txn_voter_hand_over(const struct txn_voter *voter, uint16_t partition);
/* Add the result of another member's txn_voter_hand_over to the open batch. Return false, after
 * adding a part of it, if it is malformed. */
MUST_CHECK bool txn_voter_take_over(struct txn_voter *voter, struct bytes handed);
