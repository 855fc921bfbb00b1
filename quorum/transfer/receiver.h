/* quorum/transfer/receiver.h - copies a partition from one sender, and merges it into the vnode.
 *
 *   compare digests -> advance the cursor past the equal slots -> copy the differing ones -> repeat
 *
 *   copy: request the keys after the cursor -> receive a chunk, and request the next one
 *         -> scan the local keys of its range -> merge the keys of both -> advance the cursor
 *
 * Each chunk is merged under its own dot set (model/partition_model.py). Every key of the range is
 * merged, including local keys that the sender does not list. At the end the vnode gains the
 * intersection of all chunks' dot sets. Until then those dots count as known only for keys up to
 * the cursor (vnode_transfer_covers). A copy comes from one sender, because only that one has
 * pinned the residual dots which belong to the first dot set (vnode_pin_residual). The cursor is
 * written with the last batch of a chunk, once the earlier batches are durable. A crash of either
 * side therefore repeats only the chunks that were in flight.
 *
 * The owner (transfer.h) knows why the partition is needed. It chooses the senders, decides when a
 * request may be sent, stores the position, and ends the transfer. */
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
    bool rewrites_all; /* No local record is trusted, so none is skipped or left as it is. */
    bool takes_over; /* The vnode needs the sender's transactions: rule 12 of model/txn_model.py. */
    bool accepts_gaps; /* A sender with a corrupt file should send what it can read. */
    bool is_join;      /* The vnode is a new replica, and the sender an old one. */
    bool is_drain;     /* The sender is a leaving member. */
};

/* What the current sender means to the transfer. It can change at any time. */
struct sender_role {
    bool is_last;            /* No further copy can supply a record that this one lacks. */
    bool follows_all;        /* Each other copy that is needed has been read at least once. */
    bool resolves_orphans;   /* Its dot set decides about the orphans of the merged keys. */
    bool deletes_orphans;    /* If `is_last`, a record with an orphan is deleted instead. */
    bool may_have_lost_data; /* It is asked for what it has left, even while it is being rebuilt. */
};

/* The calls to the owner. Only on_unreadable may free the receiver. */
struct receiver_hooks {
    struct sender_role (*sender_role)(void *context);
    /* Return true if the transfer must wait for a record of `key` that no source can supply. */
    bool (*waits_for_unreadable)(void *context, struct bytes key);
    /* Return true if the next chunk may be requested while the current one is merged. */
    bool (*may_request)(void *context);
    /* A comparison has found slots of this cost (vnode/summary.h) to differ. The receiver still has
     * the result of the previous one. */
    void (*on_compared)(void *context, uint64_t cost);
    /* A chunk of this cost has been merged. */
    void (*on_merged)(void *context, uint64_t cost);
    /* The position has advanced. The owner must write it to the open batch. */
    void (*on_advanced)(void *context);
    /* The whole copy of `sender` is merged, and the receiver is at the start, without a sender. The
     * owner must write that to the open batch. `is_corrupt` means that the sender has withheld its
     * dot set. */
    void (*on_copied)(void *context, uint16_t sender, bool is_corrupt);
    /* Like on_copied, but the sender could not read all records, and the vnode has gained no dots.
     * `dots` is borrowed, and is what the sender had applied when this process began to copy from
     * it. Without `has_readable`, the sender runs version 2.1, and has stopped at the first gap. */
    void (*on_gap)(void *context, uint16_t sender, const struct dotset *dots, bool has_readable);
    /* A drain has reached the end, but a key needs another leaving member first. The owner must
     * change the sender, and return to this one later. */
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
/* Abandon the work in progress, and return to the first key, without a sender. */
void receiver_restart(struct receiver *receiver);

/* Continue with the chunk or response that has arrived. Return true if there is nothing to continue
 * or to wait for. The owner may then change the sender, call receiver_request, or free the
 * receiver. */
bool receiver_step(struct receiver *receiver);
/* Ask the sender for keys if receiver_wants_keys, which the throttle must permit, and otherwise for
 * digests. The receiver must be idle and have a sender. */
void receiver_request(struct receiver *receiver);
/* Note that a record of the partition changes. If the current chunk covers the key, it is merged
 * again. */
void receiver_on_change(struct receiver *receiver, struct bytes key);
/* Stop waiting for a response from a member that is no longer live. */
void receiver_on_member_lost(struct receiver *receiver, uint16_t member);

/* Return the position, which keeps its address and stays current until the receiver is freed. */
const struct transfer_position *receiver_position(const struct receiver *receiver);
/* Return true if the current copy has had a gap. Its position must then not be stored, because a
 * restart would not know of the gap. */
bool receiver_has_gap(const struct receiver *receiver);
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
