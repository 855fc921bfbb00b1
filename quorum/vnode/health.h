/* quorum/vnode/health.h - which local partitions are corrupt or may have lost records.
 *
 * Any layer can report a finding here. The scrub acts on the findings, and reads and transfers
 * consult them before they trust the absence of a record. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct commit;
struct env;
struct object;
struct orphan_set;
struct quarantine;
struct summary;
struct vnodes;

enum loss { LOSS_NONE, LOSS_SUSPECTED, LOSS_CERTAIN };

/* What is thought of a partition's records here. */
struct partition_health {
    uint64_t since_ns;      /* It is the odd one out since then; 0: it is not. */
    uint64_t not_before_ns; /* Not healed again before. */
    uint8_t tries;
    bool corrupt;    /* To be healed when all owners are there and say yes. */
    bool unverified; /* What it lacks may have vanished: see quorum/scrub/startup_check.c. */
    bool discarded;  /* Of what could not be read here its new owners may have something. */
    enum loss loss;  /* The same of siblings: see quorum/coordinator/notfound.c. */
};

/* What is known or suspected about the integrity of each local partition. */
struct health {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct quarantine *quarantine;
    struct orphan_set *orphans;

    struct partition_health *partitions; /* By partition. */
    uint32_t corrupt_count, unverified_count;
    uint32_t
        mismatch; /* The partition in which the running scrub found a mismatch; UINT32_MAX: none. */
    bool file_corrupt; /* A table file cannot be read. */
};

void health_init(struct health *health, struct quarantine *quarantine, struct orphan_set *orphans);
void health_release(struct health *health);
/* Record durably that the partition may have lost a record; `sure` means that it has. A suspicion
 * makes the scrub read the partition, and a certainty marks it for rebuild. */
void health_suspect_loss(struct health *health, uint16_t partition, bool sure);
/* Return false while a record is quarantined or a rebuild may have distorted the checksums. */
bool health_checksums_reliable(const struct health *health);
/* The same under "l" and a partition. */
MUST_CHECK enum err health_recover(struct health *health, uint16_t partition, struct bytes value);
/* Record whether `member` is catching up. The call has no effect unless both `member` and this node
 * are replicas of the partition. */
void health_note_peer_syncing(struct health *health, uint16_t partition, uint16_t member, bool on);
/* And that it is, or will be, filled anew from others. */
void health_note_peer_rebuilding(struct health *health, uint16_t partition, uint16_t member);
/* The owners of a partition have changed. */
void health_on_replicas(struct health *health, uint16_t partition);
/* A partition holds something here that is not what it was. */
void health_mark_corrupt(struct health *health, uint16_t partition, const char *what);
/* What was damaged is being given up, and fetched from others. */
void health_on_rebuild(struct health *health, uint16_t partition);
/* Wake the scrub if a partition waits for a comparison or a rebuild. */
void health_recheck(struct health *health);
/* All records of the partition can be read, and are what was written. */
void health_on_intact(struct health *health, uint16_t partition);
/* A pass over the disk found a damaged record, which no count or sum has in it. */
void health_on_unreadable(struct health *health, struct bytes key);
void health_on_emptied(struct health *health, uint16_t partition);
/* Absence here proves nothing. */
bool health_is_unverified(const struct health *health, uint16_t partition);
/* The same of siblings. */
bool health_may_lack_siblings(const struct health *health, uint16_t partition);
/* Nor does what this record does not hold. */
bool health_may_lack(const struct health *health, uint16_t partition, const struct object *object);
/* The partition is what the other owners have, or is made so. */
void health_set_verified(struct health *health, uint16_t partition);
/* Where nothing is known to be wrong the sums are what is stored. */
void health_update_total(struct health *health);
/* The process before knew that something had vanished. */
void health_on_start(struct health *health, uint16_t partition);
/* Mark a partition as possibly lacking records, until it has been compared with another replica. */
void health_set_unverified(struct health *health, uint16_t partition);
/* Record since when our copy has differed from the majority; 0: it does not. */
void health_set_outlier(struct health *health, uint16_t partition, uint64_t since_ns);
/* Record that the only replica discarded records which its new replicas may still have. */
void health_note_discarded(struct health *health, uint16_t partition);
/* End the current wait between two rebuilds of a partition. */
void health_allow_rebuild(struct health *health, uint16_t partition);
/* Make the next wait between two rebuilds of a partition the shortest one. */
void health_reset_backoff(struct health *health, uint16_t partition);
/* Publish the partition in which the running scrub has found a mismatch; UINT32_MAX: none. */
void health_set_mismatch(struct health *health, uint32_t partition);
/* Record whether a table file is corrupt. */
void health_set_file_corrupt(struct health *health, bool corrupt);
