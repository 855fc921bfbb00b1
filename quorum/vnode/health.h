/* quorum/vnode/health.h - which local partitions are corrupt or may have lost records.
 *
 * Any layer can report a finding here. The scrub acts on the findings, and reads and transfers
 * consult them before they trust the absence of a record. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct group_commit;
struct env;
struct object;
struct orphan_set;
struct quarantine;
struct summary;
struct vnodes;

/* Whether a partition has silently lost a record since it was last verified. A certain loss
 * concerns one key that a request has met. After a mismatch, any record may be missing. */
enum loss { LOSS_NONE, LOSS_SUSPECTED, LOSS_CERTAIN, LOSS_MISMATCH };

/* The integrity of one local partition. */
struct partition_health {
    uint64_t since_ns; /* Since when the copy has differed from the majority; 0: it does not. */
    uint64_t not_before_ns;    /* No further rebuild starts before this time. */
    uint8_t tries;             /* The exponent of the rebuild backoff. */
    bool corrupt;              /* Marked for rebuild, which starts once all replicas permit it. */
    bool discarded;            /* New replicas may have records that were discarded here. */
    bool has_unreadable_range; /* A corrupt file fails the scans of some keys. */
    uint32_t peers_unreadable; /* Bit i: replica i has reported the same. */
    enum loss loss;            /* Stored durably: coordinator/query.c explains why. */
};

/* What is known or suspected about the integrity of each local partition. */
struct health {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct quarantine *quarantine;
    struct orphan_set *orphans;

    struct partition_health *partitions; /* By partition. */
    uint32_t corrupt_count;
    /* A table or blob file is corrupt, whoever has found it. This lasts until the process ends. */
    bool file_corrupt;
    /* By slot: that file hides records from a scan. NULL until there is such a slot. */
    bool *unreadable_slots;
};

/* Initialize all partitions as healthy. */
void health_init(struct health *health, struct quarantine *quarantine, struct orphan_set *orphans);
/* Free the state of all partitions. */
void health_release(struct health *health);
/* Record durably that the partition may have lost a record; `sure` means that it has. A suspicion
 * makes the scrub read the partition, and a certainty marks it for rebuild. */
void health_suspect_loss(struct health *health, uint16_t partition, bool sure);
/* Record durably that the records of a partition differ from its checksums, and mark it for
 * rebuild. It is unverified until then. The call has no effect during a rebuild, or unless this
 * node is one of several replicas. */
void health_on_mismatch(struct health *health, uint16_t partition);
/* Restore the loss state of a partition from its meta record. Return ERR_MALFORMED for an unknown
 * partition or an invalid value. */
MUST_CHECK enum err health_recover(struct health *health, uint16_t partition, struct bytes value);
/* Record whether `member` counts toward no quorum. The call has no effect unless both `member` and
 * this node are replicas of the partition. */
void health_note_peer_excluded(struct health *health, uint16_t partition, uint16_t member, bool on);
/* Record whether `member` is catching up after log truncation, under the same condition. */
void health_note_peer_behind(struct health *health, uint16_t partition, uint16_t member, bool on);
/* Record that `member` is rebuilding the partition, or is about to. The call has no effect unless
 * both `member` and this node are replicas. */
void health_note_peer_rebuilding(struct health *health, uint16_t partition, uint16_t member);
/* Update the findings after the replicas of a partition have changed. */
void health_on_replicas(struct health *health, uint16_t partition);
/* Mark a partition for rebuild and log `what` as the reason. The call has no effect if this node is
 * not a replica or the only one, or if a rebuild is already pending or running. */
void health_mark_corrupt(struct health *health, uint16_t partition, const char *what);
/* Record that a rebuild begins: clear the findings, and extend the backoff. */
void health_on_rebuild(struct health *health, uint16_t partition);
/* Wake the scrub if a partition waits for a comparison or a rebuild. */
void health_recheck(struct health *health);
/* Return false if the local copy of a partition is known or suspected to lack records. */
bool health_is_intact(const struct health *health, uint16_t partition);
/* Record that the scrub has read all records of the partition and their checksums match. */
void health_on_intact(struct health *health, uint16_t partition);
/* Quarantine a record that a scan could not decode, and mark its partition for rebuild. */
void health_on_unreadable(struct health *health, struct bytes key);
/* Return true if any record of the partition may be missing or outdated. */
bool health_is_unverified(const struct health *health, uint16_t partition);
/* Return true if a record of the partition may lack a sibling that was silently lost. */
bool health_may_lack_siblings(const struct health *health, uint16_t partition);
/* Return true if no corruption or loss is known or suspected in the partition. */
bool health_is_sound(const struct health *health, uint16_t partition);
/* Return true if `object`, a local record, may lack versions that were silently lost. */
bool health_may_lack(const struct health *health, uint16_t partition, const struct object *object);
/* Act on a loss or an unreliable checksum that the previous process had recorded. */
void health_on_start(struct health *health, uint16_t partition);
/* Record since when our copy has differed from the majority; 0: it does not. */
void health_set_outlier(struct health *health, uint16_t partition, uint64_t since_ns);
/* Record that the only replica discarded records which its new replicas may still have. */
void health_note_discarded(struct health *health, uint16_t partition);
/* End the current wait between two rebuilds of a partition. */
void health_allow_rebuild(struct health *health, uint16_t partition);
/* Make the next wait between two rebuilds of a partition the shortest one. */
void health_reset_backoff(struct health *health, uint16_t partition);
/* Record that a table or blob file is corrupt, log it, and wake the scrub. */
void health_on_corrupt_file(struct health *health);
/* Record that a corrupt file hides records of a partition, in the slots from `first` to before
 * `end`. */
void health_on_unreadable_range(struct health *health, uint16_t partition, uint32_t first,
                                uint32_t end);
/* Return true if that is known of the slot. */
bool health_slot_is_unreadable(const struct health *health, uint32_t slot);
/* Return true if that is known of the local copy of the partition. */
bool health_has_unreadable_range(const struct health *health, uint16_t partition);
/* Record whether `member` has reported an unreadable range in its copy. The call has no effect
 * unless both `member` and this node are replicas. */
void health_note_peer_unreadable_range(struct health *health, uint16_t partition, uint16_t member,
                                       bool on);
/* Return true if this or any other replica of the partition is known to have an unreadable range.
 */
bool health_any_has_unreadable_range(const struct health *health, uint16_t partition);
