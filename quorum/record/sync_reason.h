/* quorum/record/sync_reason.h - the reasons why a vnode is catching up with other replicas. */
#pragma once

#include "base/base.h"

/* Why a vnode is in a partition transfer or cleanup. For the reasons before SYNC_JOINING, the vnode
 * counts toward no quorum, coordinates nothing and serves no reads. */
enum sync_reason {
    SYNC_NONE,      /* The vnode is ready. */
    SYNC_SUSPECT,   /* Anti-entropy has found no trace of a write, which suggests a silent loss. */
    SYNC_DATA_LOSS, /* The node has failed the durability check. */
    SYNC_CORRUPT,   /* A record is unreadable or differs from the majority. */
    SYNC_DROPPING,  /* The node is no longer a replica and is deleting the data. */
    /* For these reasons the vnode still counts toward quorums: model/catch_up_model.py. */
    SYNC_JOINING,   /* A new replica merges the data of the old ones. */
    SYNC_DRAINING,  /* A replica merges the data of a former one. */
    SYNC_TRUNCATED, /* No live replica's dot log still has the missed writes. */
    SYNC_REASONS,
};

/* Return true if a vnode with this reason counts toward no quorum. */
static inline bool sync_excludes_from_quorum(enum sync_reason reason)
{
    return reason != SYNC_NONE && reason < SYNC_JOINING;
}

/* Return true if the transfer supplies missed writes that anti-entropy could not. It ends when
 * their dots have arrived. */
static inline bool sync_fetches_missed_writes(enum sync_reason reason)
{
    return reason == SYNC_TRUNCATED || reason == SYNC_SUSPECT;
}
