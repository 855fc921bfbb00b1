/* redis/command/admin/output_limits.h - maps Redis's client-output-buffer-limit to the node's
 * options.
 *
 * The setting has a hard limit, a soft limit and a period in seconds for each class of clients:
 *
 *     normal 256mb 0 0 pubsub 32mb 8mb 60
 *
 * Output is always bounded, so 0 selects OPTIONS_OUTPUT_MAX. The replica class is ignored. */
#pragma once

#include "redis/session/env.h"

/* The options that a value of the setting names. */
struct output_limits_keys {
    const char *keys[4];
    unsigned count;
};

/* Return the setting's current value, allocated in `arena`. */
const char *output_limits_text(const struct options *options, struct arena *arena);
/* Parse `text` into `options`, add their names to `named`, and return NULL. For malformed text, a
 * value out of range or a soft limit for normal clients, return an error text, which may be
 * allocated in `arena`; `options` may then be partly changed. */
const char *output_limits_set(struct options *options, struct bytes text, struct arena *arena,
                              struct output_limits_keys *named);
