/* node/command/admin/config_output.h - declarations of config_output.c. */
#pragma once

#include "node/session/env.h"

/* Redis's client-output-buffer-limit: of our limits of unread replies
 * (node/command/admin/config_output.c). */
const char *output_limits_text(const struct options *options, struct arena *arena);
/* Return words when they cannot be so. */
const char *output_limits_set(struct options *options, struct bytes text, struct arena *arena);
