/* quorum/transfer/sources.h - chooses the replicas from which a transfer copies, and decides when
 * it has enough.
 *
 * The *sources* of a transfer are the members that may have the partition, and the *sender* is the
 * one that is being copied. A catch-up needs particular writes, and takes the source that has most
 * of them. A rebuild or a join needs so many whole copies that every acknowledged write is in one
 * of them (model/partition_model.py). A source with a corrupt file has *gaps*, and counts only if
 * they are known to hide nothing (model/set_aside_model.py).
 *
 * The module owns struct transfer_sources. Unless a function says otherwise, its caller stores the
 * transfer after a change. No function fails. */
#pragma once

#include "quorum/record/dotset.h"
#include "quorum/record/message.h"
#include "quorum/record/replicas.h"

struct transfer;
struct transfers;

/* The sources of a transfer that cannot read their whole copy. Bit i of a mask is source i. */
struct source_gaps {
    struct dotset dots[QUORUM_REPLICAS_MAX]; /* What each had applied when it was first copied. */
    uint32_t known;                          /* The sources that have an entry in `dots`. */
    uint32_t uncounted; /* In this pass over the sources, their copy did not count. */
    uint32_t unread;    /* They run version 2.1, and have not sent their readable records either. */
    unsigned passes;    /* The passes that have failed, up to a limit. */
    uint64_t retry_ns;  /* The next pass begins no sooner. */
    bool is_blocked;    /* An alert names the partition. The passes continue. */
    bool is_accepted;   /* An operator has accepted the loss of the unreadable records. */
};

/* What a transfer knows of its sources. Only `merged` is durable. */
struct transfer_sources {
    uint16_t merged[QUORUM_REPLICAS_MAX]; /* The members whose whole copy has been merged. */
    uint8_t merged_count;
    uint64_t absent_at_ns;    /* If is_accepted: from then on, a source that is down is left out. */
    uint64_t sender_down_ns;  /* When the sender became unavailable; 0: it is available. */
    uint32_t refused;         /* Bit i: source i has refused recently. */
    uint32_t rebuilding;      /* Bit i: replica i has refused, because it has lost data too. */
    uint32_t waiting;         /* Bit i: this vnode has refused replica i for the same reason. */
    uint32_t repeats;         /* Bit i: replica i is corrupt, and must be merged once more. */
    struct source_gaps *gaps; /* Owned; NULL: no source has had a gap. */
};

/* Return the candidate sources, borrowed, and set `count`. The list may include this node. */
const uint16_t *sources_list(const struct transfers *transfers, const struct transfer *transfer,
                             unsigned *count);
/* Restore one entry of `merged` from the durable record, which has at most QUORUM_REPLICAS_MAX. */
void sources_recover_merged(struct transfer *transfer, uint16_t member);
/* Forget what the sources have sent or refused, because the replicas have changed. */
void sources_reset(struct transfers *transfers, struct transfer *transfer);
/* Forget the gaps of the sources, and free their memory. */
void sources_forget_gaps(struct transfers *transfers, struct transfer *transfer);

/* Return true if the transfer has obtained all that it needs. */
bool sources_have_enough(const struct transfers *transfers, struct transfer *transfer);
/* Return true if the vnode takes its earlier dot set back when the transfer ends. */
bool transfer_restores_dots(const struct transfer *transfer);
/* Return true if the copy of the current sender is the last that the transfer needs. */
bool sources_sender_is_last(const struct transfer *transfer);
/* Return true if the sender's corrupt copy is being merged for the second time. */
bool sources_sender_repeats(const struct transfer *transfer);
/* Let the sources that have refused be asked again, if the last request was long enough ago. */
void sources_expire_refusals(struct transfer *transfer);
/* Give the receiver a sender. The current sender is kept if possible, and is awaited for a few
 * seconds if it is unavailable. Return false if no source can be asked now. */
bool sources_choose_sender(struct transfers *transfers, struct transfer *transfer);
/* Handle a transfer that has no source left to ask. If that is because of gaps, it passes over its
 * sources again after a pause, or counts them if an operator has accepted the loss. In that last
 * case, the function calls the receiver's hook on_copied, which stores the transfer. */
void sources_end_pass(struct transfers *transfers, struct transfer *transfer);

/* Record that the whole copy of `sender` has been merged. */
void sources_on_copied(struct transfer *transfer, uint16_t sender, bool is_corrupt);
/* Record that `sender`, which has applied `dots`, cannot read a part of its copy. `has_readable`
 * states that it has sent the rest. Return true if the copy counts all the same. */
bool sources_on_gap(struct transfer *transfer, uint16_t sender, const struct dotset *dots,
                    bool has_readable);
/* Pass over the current sender for a while, and try another. */
void sources_on_postponed(struct transfer *transfer);
/* Record that the current sender has refused. Return true if the transfer has therefore set
 * `merges_all`, and must be stored. */
bool sources_on_refused(struct transfer *transfer, enum refuse_reason reason);

/* Return true if the transfer lacks sources without the replicas that it is deadlocked with. Such a
 * replica has refused this vnode and been refused by it, and still reports its rebuild. */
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
