/* quorum/vnode/handoff_state.h - the durable record of what this node has done for a partition
 * whose replicas changed. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/replicas.h"

struct vnodes;

/* What this node has done for a partition whose owners changed. Durable: see handoff_state_save. */
struct handoff_state {
    uint64_t joined_epoch; /* The joint epoch whose old owners have been joined here. */
    uint64_t joined_sequence;
    uint16_t drained[REPLICAS_LEAVING_MAX]; /* In this epoch: leavers whose full state is here. */
    uint8_t drained_count;
    bool keeps; /* We own it no more and have all that we had. */
    uint64_t dropped_sequence;
    uint64_t log_floor; /* Segments up to this one say nothing of the partition. */
    /* Not durable. */
    uint16_t holders; /* Bit i: owner i holds durably what we keep. */
};

/* Return true if this node has yet to merge the old replicas' data in the current epoch. */
bool handoff_must_join(const struct vnodes *vnodes, uint16_t partition);
/* Return true if this node has yet to merge the data of a former replica. */
bool handoff_must_drain(const struct vnodes *vnodes, uint16_t partition);
/* The same under "o" and a partition: before any segment of the log. */
MUST_CHECK enum err handoff_state_recover(struct vnodes *vnodes, uint16_t index,
                                          struct bytes value);
/* In a joint epoch, at one of its new owners: what it had to join is durable here. */
bool handoff_is_joined(const struct vnodes *vnodes, uint16_t partition);
/* At a member in `leaving`: all owners hold durably what it has applied. It drops its data then. */
bool handoff_is_released(const struct vnodes *vnodes, uint16_t partition);
/* Put what must survive a crash into the open batch. */
void handoff_state_save(struct vnodes *vnodes, uint16_t partition);
/* A new owner that was none before and has not joined the old ones yet: it coordinates nothing. */
bool handoff_is_joining(const struct vnodes *vnodes, uint16_t partition);
/* How many others a new owner has to join, in a joint epoch. */
unsigned handoff_joins_needed(const struct vnodes *vnodes, uint16_t partition);
bool handoff_has_drained(const struct vnodes *vnodes, uint16_t partition, uint16_t leaver);
/* A tombstone must stay: somebody may still bring what it dominates. */
bool handoff_keeps_tombstones(const struct vnodes *vnodes, uint16_t partition);
/* Begin a new epoch. `had_data` means that this node held the partition in the previous one. */
void handoff_state_reset(struct vnodes *vnodes, uint16_t partition, bool had_data);
/* Record in the open batch that the old replicas' data has been merged in the current epoch. */
void handoff_state_set_joined(struct vnodes *vnodes, uint16_t partition);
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
