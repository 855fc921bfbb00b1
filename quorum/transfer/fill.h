/* quorum/transfer/fill.h - copies a partition into an empty vnode, without merging it.
 *
 * A merge (receiver.h) decodes and writes each key on the event loop. An empty vnode has nothing to
 * merge with, so its transfer begins with a *fill*: one source sends its records as they are stored
 * (fill_send.h), and a worker checks them (fill_piece.h) and loads them into the store as sorted
 * files. The vnode is then what that source was at one instant, like a replica that has been down
 * since. It pulls the writes that it has missed, and its transfer runs as usual, but finds that
 * nothing is left to copy. model/fill_model.py is the specification.
 *
 *     ASKING --> QUEUED --> COPYING --> end: one commit adds the dot set, checksums and counts
 *       ^  |                   |
 *       |  |                STOPPING    a doubt, a restart, or the end of the transfer
 *       |  |                   |
 *       +--|--------------- DROPPING    only if the store has been given records
 *          |
 *          +--> end: the partition is small, or no source has succeeded, so the transfer merges
 *
 * Until its fill ends, a vnode stores no write, and every key reads as absent. A rebuilding vnode
 * counts toward no quorum in any case. A joining one keeps counting, so that a move costs no
 * availability. That is safe because every request of a joint epoch also needs a quorum of the old
 * replicas, and the join reads such a quorum only after the fill. The vnode's answer therefore has
 * to prove one thing only: the old replicas had the write before the fill ended.
 *
 *   - It refuses a plain write with REFUSE_FILLING. If the coordinator needs the vnode, it asks
 *     again once the old replicas have acknowledged, and counts the second refusal (round/round.c).
 *   - It votes on a transaction without checking records, and takes the locks. The join begins only
 *     when those attempts have ended.
 *
 * A meta record says that the store may have records of an unfinished fill. A start that finds it
 * drops them. A fill can thus outlive its transfer. The vnode's next transfer waits for it. */
#pragma once

#include "base/err.h"
#include "quorum/transfer/fill_piece.h"

struct transfer;
struct transfers;

/* The fills into this node's vnodes. Only fill.c writes this struct. */
struct fills {
    struct fill **by_partition;        /* Owned; NULL: the vnode has no fill. */
    struct fill *by_number[FILLS_MAX]; /* Those that use a load of the store. */
    uint32_t count;
};

/* Initialize `transfers->fills` without any fill. */
void fills_init(struct transfers *transfers);
/* Free all fills, without a write. */
void fills_release(struct transfers *transfers);
/* Restore the fill whose meta record a start has found. Return ERR_MALFORMED for an unknown
 * partition. */
MUST_CHECK enum err fill_recover(struct transfers *transfers, uint16_t partition);

/* Begin a fill for the vnode's transfer, if it has one whose row allows that, has merged nothing,
 * and finds the vnode empty. The call must precede any write that the vnode would store. */
void fill_begin_if_empty(struct transfers *transfers, uint16_t partition);
/* Stop the fill of a vnode, if it has one, because its transfer is being freed. */
void fill_on_transfer_end(struct transfers *transfers, uint16_t partition);
/* Take the next step of the vnode's fill, which must exist, and may end in the call. Unless
 * `may_request`, no request is sent. A request for digests is counted in `comparisons`, and is sent
 * only while that is below `comparisons_max`. */
void fill_step(struct transfers *transfers, uint16_t partition, bool may_request,
               unsigned *comparisons, unsigned comparisons_max);
/* Return true if a fill is copying into the load `number`, and set `partition` to its vnode's. */
bool fill_is_copying(const struct transfers *transfers, uint32_t number, uint16_t *partition);
/* Return true if the vnode has a fill that waits for the digests of a source. */
bool fill_is_comparing(const struct transfers *transfers, uint16_t partition);
/* Handle the result of io.load, which is borrowed. */
void fill_on_report(struct transfers *transfers, const struct fill_report *report);
/* Return true if a joining vnode holds a lock that it may have taken during a fill. Its transfer
 * must then not ask a source yet. */
bool fill_has_left_locks(struct transfer *transfer);
