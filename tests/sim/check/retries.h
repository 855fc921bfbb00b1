/* tests/sim/check/retries.h - checks the commands that a tool repeats until they succeed.
 *
 * One call of RF.CHANGES, or one attempt at a snapshot, may fail at any time. But while clients
 * must be served (refusals.h), the repeated calls must make progress within ten seconds. */
#pragma once

#include "base/base.h"

struct sim;

enum { RETRIES_MAX_MS = 10000 };

/* The calls of one tool since its last progress. A zeroed struct has none. */
struct retries {
    uint64_t since_ns; /* When the first of them was made. */
};

/* Record a call that was made at `sent_ns` and has made no progress. `must_serve` says whether
 * clients have had their quorums meanwhile. Return true if the tool has waited for too long. */
bool retries_on_failure(struct sim *sim, struct retries *retries, uint64_t sent_ns,
                        bool must_serve);
/* Record a call that has made progress. */
void retries_on_progress(struct retries *retries);
/* Return true if the tool is waiting for progress to which it is entitled. */
bool retries_are_running(const struct retries *retries);
