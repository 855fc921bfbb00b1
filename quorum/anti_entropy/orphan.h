/* quorum/anti_entropy/orphan.h - orphan resolution: adopts stored versions whose dots are in no dot
 * set.
 *
 * Anti-entropy cannot repair such an orphan, because it compares only dot sets. Most orphans are
 * noted when they are stored (vnode/orphan_set.h), and the scrub finds the rest. This module starts
 * the requests that resolve them (adopt in model/partition_model.py). */
#pragma once

struct coordinator;
struct orphan_set;

/* Start requests for a bounded number of the orphans that are due. */
void orphan_resolve_due(struct orphan_set *orphans, struct coordinator *coordinator);
