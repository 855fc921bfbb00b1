/* quorum/record/meta.h - keys in the meta family that both the quorum and the node use. */
#pragma once

#include "base/base.h"

/* This record exists while a replica may lack a compaction of this node's counters
 * (coordinator/quorum_database.c). The next process must then take a new actor. */
#define QUORUM_COMPACTION_RECORD "folding"

/* The name of the meta record with the store epoch in which the log of votes has begun. */
#define QUORUM_VOTE_EPOCH_RECORD "vote-epoch"

/* The name of the meta record with the first store epoch in which the store was not complete,
 * before its last rebuild. */
#define QUORUM_REBUILD_EPOCH_RECORD "rebuild-epoch"
/* The name of the meta record with the first sequence of the hints that are not void. */
#define QUORUM_VOID_HINTS_RECORD "void-hints"
