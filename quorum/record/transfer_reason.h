/* quorum/record/transfer_reason.h - the numbers of the reasons for a partition transfer. */
#pragma once

#include "base/base.h"

/* Why a vnode has a partition transfer. The numbers are stored, and must not change. What each
 * reason means for the transfer and the vnode is described by a row: see transfer/kind.h. */
enum transfer_reason {
    TRANSFER_NONE = 0,      /* The vnode has no transfer. */
    TRANSFER_SUSPECT = 1,   /* A replica has no trace of a write that its dot log lists. */
    TRANSFER_DATA_LOSS = 2, /* The node has failed the durability check. */
    TRANSFER_CORRUPT = 3,   /* A record is unreadable or differs from the majority. */
    TRANSFER_DROPPING = 4,  /* The node is no longer a replica and is deleting the data. */
    TRANSFER_JOINING = 5,   /* A new replica merges the data of the old ones. */
    TRANSFER_DRAINING = 6,  /* A replica merges the data of a former one. */
    TRANSFER_TRUNCATED = 7, /* No live replica's dot log still has the missed writes. */
    TRANSFER_REASONS,
};
