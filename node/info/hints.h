/* node/info/hints.h - declarations of hints.c. */
#pragma once

#include "node/session/env.h"

/* # Hints (node/info/hints.c) */
void info_put_hints(struct clients *clients, enum listener_mode listener_mode, struct buf *out);
