/* quorum/record/meta.h - names in the meta family that both the quorum and the node use. */
#pragma once

#include "base/base.h"

/* In the meta family while an owner may lack a fold of this node's counters
 * (coordinator/counter_compact.c): the next process must not issue under the same actor. */
#define QUORUM_COMPACTION_RECORD "folding"
