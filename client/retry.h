/* client/retry.h - the loop in which the subcommands repeat a request or poll for a state.
 *
 *     for (struct retry retry = retry_begin(PAUSE_MS, limit_ms); retry_next(&retry);) {
 *         if (attempt()) return true;
 *     }
 *
 * The last attempt is the first one that begins at the limit or later. A loop therefore never gives
 * up on the strength of an older failure, not even if the process was suspended meanwhile. */
#pragma once

#include "base/base.h"

#define RETRY_FOREVER UINT64_MAX

struct retry {
    uint64_t pause_ms; /* Before the next attempt. The caller may change it. */
    uint64_t limit_ms, began_ms;
    unsigned attempts; /* Those that have begun. */
    bool is_last;      /* No attempt follows the current one. */
};

/* Start the time of a loop. A limit of 0 allows one attempt. */
struct retry retry_begin(uint64_t pause_ms, uint64_t limit_ms);
/* Begin an attempt, after the pause unless it is the first. A caught signal ends the pause. Return
 * false if the last attempt has been made. */
MUST_CHECK bool retry_next(struct retry *retry);
/* Return for how long RF.CHANGES and RF.SNAPSHOT are repeated: RINGFORT_RETRY_S, or by default six
 * times the ten seconds within which a cluster with its quorums makes progress. */
uint64_t retry_limit_ms(void);
/* Read RINGFORT_RETRY_S, which is `text` or else NULL. Return false if it is no number. */
MUST_CHECK bool retry_set_limit(const char *text);
