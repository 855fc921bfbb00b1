/* quorum/vnode/handoff_state.h - the durable record of what this node has done for a partition
 * whose replicas changed.
 *
 * record/replicas.h describes the two epochs of a handoff, and transfer/handoff.h drives it. A new
 * replica joins (merges) the data of the old ones, and every replica drains (merges) the data of
 * leaving members. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/replicas.h"

struct vnodes;

/* This node's progress in the handoff of one partition. */
struct handoff_state {
    uint64_t joined_epoch;    /* The last joint epoch in which the old replicas were joined. */
    uint64_t joined_sequence; /* The batch that makes `joined_epoch` durable. */
    /* The epoch in which this node has last filled an empty or lost copy from other replicas, or 0.
     * It then answers for the voters of earlier attempts, as their successor (rule 13 of
     * model/txn_model.py). */
    uint64_t copied_epoch;
    uint16_t drained[REPLICAS_LEAVING_MAX]; /* The leaving members drained in this epoch. */
    uint8_t drained_count;
    bool keeps;                /* This node is a former replica and still has the data. */
    uint64_t dropped_sequence; /* The batch that makes `keeps = false` durable. */
    uint64_t log_floor;        /* Recovery ignores the partition's entries up to this segment. */
    uint16_t holders;          /* Bit i: replica i durably holds our data. Not stored. */
};

/* Return true if this node has yet to merge the old replicas' data in the current epoch. */
bool handoff_must_join(const struct vnodes *vnodes, uint16_t partition);
/* Return true if this node has yet to merge the data of a former replica. */
bool handoff_must_drain(const struct vnodes *vnodes, uint16_t partition);
/* Restore a partition's handoff state and replicas from its meta record, before any log segment.
 * Return ERR_UNSUPPORTED for an unknown format, or ERR_MALFORMED. */
MUST_CHECK enum err handoff_state_recover(struct vnodes *vnodes, uint16_t index,
                                          struct bytes value);
/* Return true if this node is a new replica and durably holds all data that it had to join. */
bool handoff_is_joined(const struct vnodes *vnodes, uint16_t partition);
/* Return true if this node is not a replica and has durably given up the data, which it does once
 * all replicas hold its writes. */
bool handoff_is_released(const struct vnodes *vnodes, uint16_t partition);
/* Write the partition's handoff state and replicas into the open batch. */
void handoff_state_save(struct vnodes *vnodes, uint16_t partition);
/* Return true if this node is only a new replica and has not joined yet. It must not coordinate. */
bool handoff_is_joining(const struct vnodes *vnodes, uint16_t partition);
/* Return the number of other old replicas whose data this node must join in the current epoch. */
unsigned handoff_joins_needed(const struct vnodes *vnodes, uint16_t partition);
/* Return true if the data of the leaving member `leaver` has been merged in the current epoch. */
bool handoff_has_drained(const struct vnodes *vnodes, uint16_t partition, uint16_t leaver);
/* Return true if tombstone GC must wait, because a leaving member or a fallback (hint_wait.h) may
 * still send deleted versions. */
bool handoff_keeps_tombstones(const struct vnodes *vnodes, uint16_t partition);
/* Begin a new epoch. `had_data` means that this node held the partition in the previous one. */
void handoff_state_reset(struct vnodes *vnodes, uint16_t partition, bool had_data);
/* Record in the open batch that the old replicas' data has been merged in the current epoch. */
void handoff_state_set_joined(struct vnodes *vnodes, uint16_t partition);
/* Set `copied_epoch`, in the open batch. */
void handoff_state_set_copied(struct vnodes *vnodes, uint16_t partition, uint64_t epoch);
/* Forget that the old replicas' data was merged, because this node has lost data. */
void handoff_state_clear_joined(struct vnodes *vnodes, uint16_t partition);
/* Record in the open batch that all data of the former replica `leaver` has been merged. */
void handoff_state_add_drained(struct vnodes *vnodes, uint16_t partition, uint16_t leaver);
/* Record that `replica` durably holds what this node still keeps. Return true once all do. */
bool handoff_state_confirm(struct vnodes *vnodes, uint16_t partition, unsigned replica);
/* Record that the data of a former replica is deleted, beginning with the open batch. */
void handoff_state_set_dropped(struct vnodes *vnodes, uint16_t partition);
/* Remember our last dot before the dot set is reset, so that no dot is issued twice. */
void handoff_state_keep_last_dot(struct vnodes *vnodes, uint16_t index);
/* Record in the open batch that recovery must ignore the partition's log entries so far. */
void handoff_state_void_log(struct vnodes *vnodes, uint16_t partition);
