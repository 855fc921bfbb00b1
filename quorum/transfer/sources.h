/* quorum/transfer/sources.h - chooses the members from which a transfer copies, and keeps track of
 * their answers.
 *
 * The *sources* of a transfer are the members that may have the partition, and the *sender* is the
 * one that is being copied. The transfer's row (kind.h) lists the sources, rates them, and says
 * when the transfer has enough. This module applies those answers. It skips a source that is down
 * or has just refused, and it remembers which copies are merged.
 *
 * A join or a rebuild needs so many whole copies that every acknowledged write is in one of them
 * (model/partition_model.py). The functions that such rows share are here too.
 *
 * A source with a corrupt file has *unreadable ranges*: ranges of keys that no scan can read. Its
 * copy counts only if those ranges are known to hide nothing (model/set_aside_model.py).
 *
 * The module owns struct transfer_sources. Unless a function says otherwise, its caller stores the
 * transfer after a change. No function fails. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/message.h"
#include "quorum/record/replicas.h"

struct transfer;
struct transfers;

/* The sources of a transfer that have unreadable ranges. The masks and `dots` are indexed like the
 * row's list of sources. In one *pass*, the transfer copies from each source that it needs. */
struct unreadable_sources {
    struct dotset dots[QUORUM_REPLICAS_MAX]; /* What each had applied when it was first copied. */
    uint32_t known;                          /* The sources that have an entry in `dots`. */
    uint32_t uncounted;                      /* Those whose copy has not counted in this pass. */
    unsigned passes;                         /* The passes that have failed, up to a limit. */
    uint64_t retry_ns;                       /* The next pass begins no sooner. */
    bool is_blocked;  /* An alert names the partition. The passes continue. */
    bool is_accepted; /* An operator has accepted the loss of the unreadable records. */
};

/* What a transfer knows of its sources. Only `merged` is stored. `refused` is indexed like the
 * row's list of sources, and the other masks like the partition's list of replicas. */
struct transfer_sources {
    uint16_t merged[QUORUM_REPLICAS_MAX]; /* The members whose whole copy has been merged. */
    uint8_t merged_count;
    uint64_t sender_down_ns; /* When the sender became unavailable; 0: it is available. */
    uint32_t refused;        /* The sources that have refused recently, and are skipped. */
    uint32_t rebuilding;     /* The replicas that have refused because they are being rebuilt. */
    uint32_t waiting;        /* The replicas that this vnode has refused for the same reason. */
    uint32_t repeats;        /* The corrupt replicas that must be merged once more. */
    struct unreadable_sources *unreadable; /* Owned; NULL until a source has had such a range. */
};

/* -- For the rows of transfers that merge whole copies. */

/* Return the replicas that hold all acknowledged writes, borrowed, and set `count`. While the
 * partition moves, these are the old replicas. The list may include this node. */
const uint16_t *sources_authoritative(const struct transfer *transfer, unsigned *count);
/* Return how many copies a vnode that has lost its own must merge, but no more than `available`.
 * That many include a member of every past read and write quorum. They also form a quorum of the
 * voters of a transaction, if so many replicas are left.
 *
 * For example, N = 3 and W = 2, and n3 has lost its disk. One write was acknowledged by n3 and n1,
 * and another by n3 and n2. Neither n1 nor n2 has both, so n3 needs two sources. */
unsigned sources_to_meet_quorums(const struct transfer *transfer, unsigned available);
/* Return sources_to_meet_quorums for the case that all other replicas count as available, even one
 * that has been removed from the cluster. 0 means that there is no other replica. */
unsigned sources_needed_after_loss(const struct transfer *transfer);
/* Rate a source of a whole copy. The result is 0 if it is merged, or not needed now. */
uint64_t sources_score_copy(const struct transfer *transfer, uint16_t member);
/* Rate a source only by its region. The result is at least 2. */
uint64_t sources_score_region(const struct transfer *transfer, uint16_t member);
/* Return true if the transfer has merged as many copies as its row needs, and among them those
 * that regional quorums require. */
bool sources_have_enough_copies(struct transfer *transfer);

/* -- What is known of the sources. */

/* Return true if the whole copy of `member` has been merged. */
bool sources_has_merged(const struct transfer *transfer, uint16_t member);
/* Return true if `member` is corrupt, and must be merged a second time: see sources_on_copied. */
bool sources_must_repeat(const struct transfer *transfer, uint16_t member);
/* Return true unless `member` is this node, or has been removed from the cluster. */
bool sources_is_other_copy(const struct transfer *transfer, uint16_t member);
/* Return true if all sources that are still members of the cluster are live. */
bool sources_are_live(const struct transfer *transfer);
/* Return true if the copy of the current sender is the last that the transfer needs. */
bool sources_sender_is_last(const struct transfer *transfer);

/* Record that the transfer needs nothing more from `member`. */
void sources_add_merged(struct transfer *transfer, uint16_t member);
/* Restore one entry of `merged` from the stored record, which has at most QUORUM_REPLICAS_MAX. */
void sources_recover_merged(struct transfer *transfer, uint16_t member);
/* Forget what the sources have sent or refused, because the replicas have changed. */
void sources_reset(struct transfers *transfers, struct transfer *transfer);
/* Forget which sources have unreadable ranges, and free the memory for that. */
void sources_forget_unreadable(struct transfers *transfers, struct transfer *transfer);
/* Let the sources that have refused be asked again at once. */
void sources_forget_refusals(struct transfer *transfer);
/* Do the same, but only if the last request was sent long enough ago. */
void sources_expire_refusals(struct transfer *transfer);

/* -- The choice of a sender, and its answers. */

/* Give the receiver a sender. A change of the sender begins the copy again, so the current one is
 * kept if possible, and is awaited for a few seconds if it is unavailable. Return false if no
 * source can be asked now. */
bool sources_choose_sender(struct transfers *transfers, struct transfer *transfer);
/* Handle a transfer that has no source left to ask. If that is because of unreadable ranges, it
 * begins another pass after a pause. If an operator has accepted the loss, it counts those sources
 * instead, and calls the receiver's hook on_copied for each, which stores the transfer. */
void sources_end_pass(struct transfers *transfers, struct transfer *transfer);
/* Record that the whole copy of `sender` has been merged. `is_corrupt` means that the vnode has
 * gained no dots from it. */
void sources_on_copied(struct transfer *transfer, uint16_t sender, bool is_corrupt);
/* Record that `sender`, which has applied `dots`, has sent all but an unreadable part of its copy.
 * Return true if the copy counts all the same. */
bool sources_on_partly_copied(struct transfer *transfer, uint16_t sender,
                              const struct dotset *dots);
/* Skip the current sender for a while, and try another. */
void sources_on_postponed(struct transfer *transfer);
/* Record that the current sender has refused. Nothing needs to be stored for that. */
void sources_on_refused(struct transfer *transfer, enum refuse_reason reason);

/* -- Transfers that need an operator. */

/* A vnode that is being rebuilt refuses to be a source. If n1 and n2 have both lost their disks,
 * each therefore waits for the other. Return true if the transfer has too few sources without the
 * replicas that it waits for in this way: those that have refused this vnode, have been refused by
 * it, and still report their rebuild. */
bool sources_are_deadlocked(const struct transfers *transfers, const struct transfer *transfer);
/* Record whether this vnode has refused the latest request of a replica because it is being
 * rebuilt itself. `replica` is an index into the partition's replica list. */
void transfer_note_waiting(struct transfers *transfers, uint16_t partition, unsigned replica,
                           bool is_waiting);

/* Return true if the partition's transfer cannot end without a possible loss of acknowledged
 * writes, because a source cannot read records that no other source is known to have. */
bool transfer_is_blocked(const struct transfers *transfers, uint16_t partition);
/* Return true if that holds for any partition. */
bool transfers_have_blocked(const struct transfers *transfers);
/* On an operator's order, let a blocked transfer end without those records. Return false, and do
 * nothing, unless the transfer is blocked. The order is not stored. */
bool transfer_accept_loss(struct transfers *transfers, uint16_t partition);
