/* quorum/stats.h - collects the statistics of all modules. */
#pragma once

#include "quorum/env/counters.h"

struct quorum;

/* Fill in `out` with the current statistics. */
void quorum_stats(const struct quorum *quorum, struct quorum_stats *out);
