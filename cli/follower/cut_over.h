/* cli/follower/cut_over.h - finds out whether a target has been written to since its cut-over.
 *
 * A follower that stops with a lag of 0 leaves a consumer in the target cluster. Whatever that
 * consumer gets later was written by others, and a resumed follower could overwrite it. The
 * consumer costs the cluster nothing from then on (keyspace/changes/cut_over.h), so nobody needs to
 * delete it. A Redis server has no consumers, and nothing is known of it. */
#pragma once

#include "cli/changes/consumer.h"

enum cut_over_state {
    CUT_OVER_UNKNOWN, /* There is no such consumer. */
    CUT_OVER_UNCHANGED,
    CUT_OVER_WRITTEN,
};

/* Each function takes the options of that consumer, and returns false after printing an error. */

/* Create the consumer, and move it past the follower's own writes. */
MUST_CHECK bool cut_over_mark(const struct consumer_options *options);
/* Set `*state` to what the consumer shows. Expiry does not count if `source` shows it too. */
MUST_CHECK bool cut_over_check(const struct consumer_options *options, struct consumer *source,
                               enum cut_over_state *state);
/* Delete the consumer, if it exists. */
MUST_CHECK bool cut_over_unmark(const struct consumer_options *options);
