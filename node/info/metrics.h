/* node/info/metrics.h - declarations of metrics.c. */
#pragma once

#include "node/session/env.h"

/* Append the HTTP page at `path` to `out`, and return its status: 200, 404 or 503. */
unsigned metrics_page(struct clients *clients, struct bytes path, struct buf *out);
