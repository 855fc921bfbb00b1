/* tests/sim/scale/churn.h - a small cluster through any number of joins and removals.
 *
 * In each round a member leaves or dies, and an empty node joins, often under a name and at an
 * address that were used before. Around that, members restart, lose their disks, and miss the
 * change, and the directories of former members come back. The run fails if:
 *
 *   - a string, a transactional counter or a replicated counter loses or repeats a write;
 *   - a member stops, or rebuilds without having lost its disk;
 *   - a former member does not stop, or stops without an explanation;
 *   - the member table grows beyond the largest cluster plus CONFIGURATION_FORMER_MAX;
 *   - a change does not finish within a virtual minute. */
#pragma once

#include "base/base.h"

struct churn_options {
    unsigned joins;
    uint64_t seed;
    uint64_t deadline_ns; /* The run ends early at this CLOCK_MONOTONIC time. */
    bool verbose;
};

/* Run the rounds and print the result. Return whether all checks passed. */
bool churn_run(const struct churn_options *options);
