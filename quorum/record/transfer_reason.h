/* quorum/record/transfer_reason.h - the reasons why a vnode is catching up with other replicas. */
#pragma once

#include "base/base.h"

/* Why a vnode is in a partition transfer or cleanup. For the reasons before TRANSFER_JOINING, the
 * vnode counts toward no quorum, coordinates nothing and serves no reads. */
enum transfer_reason {
    TRANSFER_NONE,      /* The vnode is ready. */
    TRANSFER_SUSPECT,   /* Anti-entropy has found no trace of a write, which suggests a silent loss.
                         */
    TRANSFER_DATA_LOSS, /* The node has failed the durability check. */
    TRANSFER_CORRUPT,   /* A record is unreadable or differs from the majority. */
    TRANSFER_DROPPING,  /* The node is no longer a replica and is deleting the data. */
    /* For these reasons the vnode still counts toward quorums: model/catch_up_model.py. */
    TRANSFER_JOINING,   /* A new replica merges the data of the old ones. */
    TRANSFER_DRAINING,  /* A replica merges the data of a former one. */
    TRANSFER_TRUNCATED, /* No live replica's dot log still has the missed writes. */
    TRANSFER_REASONS,
};

/* Return true if a vnode with this reason counts toward no quorum. */
static inline bool transfer_excludes_from_quorum(enum transfer_reason reason)
{
    return reason != TRANSFER_NONE && reason < TRANSFER_JOINING;
}

/* Return true if the transfer supplies missed writes that anti-entropy could not. It ends when
 * their dots have arrived. */
static inline bool transfer_fetches_missed_writes(enum transfer_reason reason)
{
    return reason == TRANSFER_TRUNCATED || reason == TRANSFER_SUSPECT;
}
