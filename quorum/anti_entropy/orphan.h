/* quorum/anti_entropy/orphan.h - orphan resolution: adopts stored versions whose dots are in no dot
 * set.
 *
 * Anti-entropy cannot repair such an orphan, because it compares only dot sets. Most orphans are
 * noted when they are stored (vnode/orphan_set.h), and the scrub finds the rest. This module starts
 * the requests that resolve them (adopt in model/partition_model.py). */
#pragma once

#include "base/timers.h"

struct coordinator;
struct orphan_set;

/* The requests in flight. They start in batches of a bounded size. */
struct orphan_resolution {
    struct orphan_set *orphans;
    struct coordinator *coordinator;
    unsigned open_count;
    bool has_more;      /* The last batch was full, so the next one follows when it has ended. */
    struct timer timer; /* Starts that batch. */
};

/* Initialize the module. The arguments must outlive it. */
void orphan_resolution_init(struct orphan_resolution *resolution, struct orphan_set *orphans,
                            struct coordinator *coordinator);
/* Start requests for a batch of the orphans that are due. Further batches follow by themselves, one
 * at a time, until no orphan is due. A node that loses its disk after a large transaction can leave
 * thousands. */
void orphan_resolve_due(struct orphan_resolution *resolution);
