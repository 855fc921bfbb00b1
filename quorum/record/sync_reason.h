/* quorum/record/sync_reason.h - the reasons why a vnode is catching up with other replicas. */
#pragma once

#include "base/base.h"

/* Why a vnode is SYNCING: it counts in no quorum, coordinates nothing and serves no read. */
enum sync_reason {
    SYNC_NONE,      /* READY. */
    SYNC_TRUNCATED, /* What it lacks is in no live owner's log any more. */
    SYNC_DATA_LOSS, /* The node cannot prove that it remembers what it acknowledged. */
    SYNC_CORRUPT,   /* A record is unreadable, or not what the other owners agree on. */
    SYNC_DROPPING,  /* No owner any more, and drained: its data is being deleted. */
    /* These answer, acknowledge and count; see quorum/transfer/handoff.c. */
    SYNC_JOINING,  /* A new owner, while the old ones still count as well. */
    SYNC_DRAINING, /* An owner, which joins the state of one that has left. */
    SYNC_REASONS,
};

/* A vnode that is SYNCING for this reason counts in no quorum. */
static inline bool sync_excludes_from_quorum(enum sync_reason reason)
{
    return reason != SYNC_NONE && reason < SYNC_JOINING;
}
