/* quorum/transfer/cleanup.h - deletes a partition of which this node is no longer a replica.
 *
 * The cleanup is the last step of a handoff (handoff.h). It copies nothing, but it is a kind of
 * transfer because it occupies the vnode in the same way: it is stored, continues after a restart,
 * and runs in the background.
 *
 * If the keys were deleted first, a crash could leave a dot set that lists writes whose keys are
 * gone. The dot set and the dot log are therefore discarded first, in one batch, and vnode/drop.h
 * then deletes the keys. Only the counter of this node's own dots is kept, because the node may
 * become a replica again and must not issue a dot twice. The vnode refuses all requests until the
 * cleanup ends, even if it has become a replica again, because a new write would be deleted too. */
#pragma once

#include "base/base.h"

struct transfer_kind;
struct transfers;

extern const struct transfer_kind KIND_CLEANUP;

/* Begin to delete a partition. The replicas must hold all writes that were applied here, or have
 * stopped waiting for them. */
void cleanup_begin(struct transfers *transfers, uint16_t partition);
