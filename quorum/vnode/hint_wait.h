/* quorum/vnode/hint_wait.h - keeps tombstones for the hints that no dot set may know of.
 *
 * A hint is normally harmless, because its dot is in the dot set of its coordinator, and tombstone
 * GC waits for every dot that a replica has reported. That protection ends when the coordinator
 * discards its dot set, or ceases to be a replica. Suppose that n1 has written k, that only n4 has
 * a hint for it, and that n1 loses its disk. If k is deleted and the tombstone collected, the hint
 * brings k back.
 *
 * A vnode therefore *waits for hints* after it has discarded its dot set, and in each new epoch.
 * The wait ends when every member has answered that it stores no hint for the partition
 * (hints/hint_query.h). The vnode's reports name the wait, because the other replicas may not know
 * of a rebuild. model/hint_model.py is the specification. From feature level 4.
 *
 *     meta record "w" + partition:  the epoch in which the last wait ended u64, or 2^64 - 1
 *
 * A partition without that record waits unless it is in its first epoch, on a node that has never
 * lost data. So a new cluster does not wait, and one that is upgraded does wherever it must. */
#pragma once

#include "base/bytes.h"

struct vnodes;

/* Return true if this node is a replica of the partition, and its vnode waits for hints. */
bool hint_wait_is_running(const struct vnodes *vnodes, uint16_t partition);
/* Return true if this vnode waits for hints, or another replica has reported that it does. */
bool hint_wait_keeps_tombstones(const struct vnodes *vnodes, uint16_t partition);
/* Begin a wait in the open batch, because the vnode has discarded its dot set. */
void hint_wait_begin(struct vnodes *vnodes, uint16_t partition);
/* End the wait in the open batch. */
void hint_wait_end(struct vnodes *vnodes, uint16_t partition);
/* Restore a partition's meta record. A malformed one begins a wait. */
void hint_wait_recover(struct vnodes *vnodes, uint16_t partition, struct bytes value);
