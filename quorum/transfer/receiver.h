/* quorum/transfer/receiver.h - copies a partition from one sender, and merges it into the vnode.
 *
 * The receiver moves a *cursor* through the keys of the partition. It alternates between two
 * activities:
 *
 *   compare: request the sender's digests -> move the cursor past the slots that are equal
 *
 *   copy:    request the keys after the cursor -> receive a chunk, and request the next one
 *            -> scan the local keys of its range -> merge the keys of both -> move the cursor
 *
 * A chunk lists all keys that the sender has in a range, and carries the sender's dot set. Every
 * key of the range is merged, including local keys that the chunk does not list. For example, the
 * vnode holds `x` with the dot (n1,7), and the chunk lacks `x`. If the chunk's dot set has (n1,7),
 * the sender has seen that version and deleted it, so the vnode deletes it too. Otherwise the
 * sender has missed the write, and the vnode keeps it (model/partition_model.py).
 *
 * The sender accepts writes meanwhile, so a later chunk has more dots. The vnode may claim a dot
 * only if it has merged that write whatever its key is. After the last chunk, it therefore gains
 * the dots that all chunks have had. Until then, those dots count as applied only for the keys up
 * to the cursor (vnode_transfer_covers).
 *
 * The vnode thus gets the dot set of the first chunk, but records from later times. A dot that is
 * residual in a record at first can move to the sender's dot set meanwhile, and would then be in
 * neither. The sender therefore *pins* such dots in their records (vnode_pin_residual). Another
 * sender has no such pins, so a change of the sender begins again at the first key.
 *
 * The cursor is stored with the last batch of a chunk, once the earlier batches are durable. A
 * crash of either side therefore repeats only the chunks that were in flight.
 *
 * The receiver does not know why the partition is needed. Its owner (transfers.c) chooses the
 * senders, decides when a request may be sent, stores the position, and ends the transfer. */
#pragma once

#include "quorum/record/message.h"
#include "quorum/transfer/voter_hooks.h"
#include "quorum/vnode/vnode.h"

struct receiver;
struct throttle_stream;
struct transfer_schedule;
struct vnode_layer;

/* How the keys are merged. The rules are fixed for the life of a receiver. */
struct receiver_rules {
    /* No local record is trusted, so every slot is copied and every record is written again. */
    bool rewrites_all;
    /* The vnode will vote in place of a replica whose state it lacks. It asks the sender for the
     * commits and receipts of the partition's transactions. That is the hand-over of transactions
     * (rule 12 of model/txn_model.py). */
    bool takes_over;
    /* A sender with a corrupt file should send what it can read, instead of refusing. */
    bool accepts_unreadable_ranges;
    bool sender_is_old_replica; /* The partition moves from the sender to this vnode. */
    bool sender_is_leaving;     /* The sender is a former replica, and will delete its copy. */
};

/* What the current sender means to the transfer. It can change at any time. An *orphan* is a stored
 * version whose dot is in no dot set. */
struct sender_role {
    bool is_last;     /* No further copy can supply a record that this one lacks. */
    bool follows_all; /* Each other copy that is needed has been read at least once. */
    /* A version that this node wrote before it lost data, and whose dot this sender lacks too,
     * would stay an orphan. The vnode adds its dot to its own dot set and log, so that it spreads.
     */
    bool resolves_orphans;
    /* The store is stale (data_loss.h). If `is_last`, a record with an orphan is deleted. */
    bool deletes_orphans;
    /* The sender is asked for what it has left, even while it is being rebuilt itself. */
    bool may_have_lost_data;
};

/* The calls to the owner. Only on_unreadable may free the receiver. */
struct receiver_hooks {
    struct sender_role (*sender_role)(void *context);
    /* Return true if the transfer must wait for a record of `key` that no source can supply. */
    bool (*waits_for_unreadable)(void *context, struct bytes key);
    /* Return true if the next chunk may be requested while the current one is merged. */
    bool (*may_request)(void *context);
    /* A comparison has found slots to differ. Their `cost` is about the number of bytes to copy
     * (vnode/summary.h). During the call, the receiver still has the result of the previous
     * comparison. */
    void (*on_compared)(void *context, uint64_t cost);
    /* A chunk of this cost has been merged. */
    void (*on_merged)(void *context, uint64_t cost);
    /* The position has advanced. The owner must write it to the open batch. */
    void (*on_advanced)(void *context);
    /* The whole copy of `sender` is merged, and the receiver is back at the first key, without a
     * sender. The owner must write that to the open batch. `is_corrupt` means that the sender has
     * found its own copy damaged, so that the vnode has gained none of its dots. */
    void (*on_copied)(void *context, uint16_t sender, bool is_corrupt);
    /* Like on_copied, but the sender had an unreadable range, and the vnode has gained no dots.
     * `dots` is borrowed, and is what the sender had applied when this process began to copy from
     * it. */
    void (*on_partly_copied)(void *context, uint16_t sender, const struct dotset *dots);
    /* The copy of a leaving member has been read to its end, but an unreadable local record can be
     * restored only after another leaving member has been read too. The owner must change the
     * sender, and return to this one later. */
    void (*on_postponed)(void *context);
    /* The sender has refused the request. The receiver is idle. */
    void (*on_refused)(void *context, enum refuse_reason reason);
    /* A vnode that is being rebuilt has an unreadable record. The owner must free the receiver. */
    void (*on_unreadable)(void *context);
};

/* The pointers are borrowed, and must outlive the receiver. */
struct receiver_options {
    struct vnode_layer *layer;
    const struct voter_hooks *votes;
    struct transfer_schedule *schedule;
    struct throttle_stream *throttle; /* Of all receivers of the node. */
    uint64_t *bytes_received;         /* A further counter for the size of the responses. */
    const struct receiver_hooks *hooks;
    void *context;
    uint16_t partition;
    struct receiver_rules rules;
};

enum receiver_activity { RECEIVER_IDLE, RECEIVER_COMPARING, RECEIVER_COPYING };

/* Return an idle receiver at the first key, without a sender. */
struct receiver *receiver_new(const struct receiver_options *options);
/* Free a receiver. Responses, scans and reads that are in flight are ignored. */
void receiver_free(struct receiver *receiver);
/* Give a new receiver a copy of the sender and position that were stored before a restart. */
void receiver_recover(struct receiver *receiver, uint16_t sender, struct bytes cursor,
                      const struct dotset *vector);
/* Change the sender, possibly to QUORUM_MEMBER_NONE, and return to the first key. No chunk may be
 * in the middle of its merge. */
void receiver_set_sender(struct receiver *receiver, uint16_t sender);
/* Record that a fill has given the vnode the copy and the dots of one source. A sender then counts
 * without a merge once pulls have supplied the dots that it lists. */
void receiver_on_filled(struct receiver *receiver);
/* Abandon the work in progress, and return to the first key, without a sender. */
void receiver_restart(struct receiver *receiver);

/* Continue with the chunk or response that has arrived. Return true if there is nothing to continue
 * or to wait for. The owner may then change the sender, call receiver_request, or free the
 * receiver. */
bool receiver_step(struct receiver *receiver);
/* Send the next request. It asks for keys if receiver_wants_keys, and the throttle must then permit
 * it. Otherwise it asks for digests. The receiver must be idle and have a sender. */
void receiver_request(struct receiver *receiver);
/* Note that a record of the partition changes. If the current chunk covers the key, it is merged
 * again. */
void receiver_on_change(struct receiver *receiver, struct bytes key);
/* Stop waiting for a response from a member that is no longer live. */
void receiver_on_member_lost(struct receiver *receiver, uint16_t member);

/* Return the position, which keeps its address and stays current until the receiver is freed. */
const struct transfer_position *receiver_position(const struct receiver *receiver);
/* Return true if the sender could not read a range before the cursor. The position must then not be
 * stored, because a restart would not know that keys are missing. */
bool receiver_has_unreadable_range(const struct receiver *receiver);
/* Return the sender, or QUORUM_MEMBER_NONE. */
uint16_t receiver_sender(const struct receiver *receiver);
/* Return the monotonic time from which the latest request's timeout runs, or 0 if there was none.
 */
uint64_t receiver_requested_ns(const struct receiver *receiver);
/* Return what the receiver is working on or waiting for. */
enum receiver_activity receiver_activity(const struct receiver *receiver);
/* Return true if the last comparison has found differing keys after the cursor. */
bool receiver_wants_keys(const struct receiver *receiver);
/* Return true if the vnode has been compared with the current sender. */
bool receiver_has_compared(const struct receiver *receiver);
/* Return the cost of the differing slots that have yet to be merged. */
uint64_t receiver_cost_left(const struct receiver *receiver);
/* Return true if a closed batch with merged keys is not durable. The transfer must then wait, so
 * that it cannot run ahead of the disk. */
bool receiver_has_unsynced_keys(const struct receiver *receiver);
