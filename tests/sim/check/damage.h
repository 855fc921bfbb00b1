/* tests/sim/check/damage.h - records which disks the faults have damaged, and where, and checks
 * that nothing else is rebuilt. A needless rebuild would hide a replication bug. */
#pragma once

#include "base/bytes.h"
#include "ring/slot.h"
#include "tests/sim/faults/swarm.h"

struct sim;

struct sim_damage {
    /* By node, bit masks of the partitions with a corrupt record, of those with a lost or outdated
     * one, and of those that the node has decided to rebuild. */
    uint32_t corrupt[SIM_NODES_MAX], lost[SIM_NODES_MAX], rebuilt[SIM_NODES_MAX];
    uint16_t lost_slots[SLOTS_COUNT]; /* Bit i: the lost or outdated record was on node i. */
    uint32_t failing_nodes;           /* Bit i: the reads of node i have been made to fail. */
};

/* Record that the disk of `node` has made the record with storage key `stored` unreadable. */
void damage_on_corruption(struct sim *sim, unsigned node, struct bytes stored);
/* Record that it has silently lost that record, or replaced it by an earlier one. */
void damage_on_loss(struct sim *sim, unsigned node, struct bytes stored);
/* Return whether any record has been damaged, or any disk has failed its reads. */
bool damage_has_occurred(const struct sim *sim);
/* Return whether `node` has decided to rebuild a partition in which a disk has lost a record. */
bool damage_has_rebuilt_loss(const struct sim *sim, unsigned node);
/* Check that a fault explains the damage that `node` has found. Call this after each step. */
void damage_check(struct sim *sim, unsigned node);
