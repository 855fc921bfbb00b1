/* redis/info/metrics.h - the HTTP endpoints for health checks and Prometheus metrics.
 *
 * Their data comes from the same functions as INFO and RF.STATUS. Pure. */
#pragma once

#include "redis/session/env.h"

/* The page that replaces /metrics for a client that may see the names of users. The caller must
 * not pass on a request for this path. */
#define METRICS_WITH_USERS "/metrics with users"
/* The format of the page that has the check of /readyz for one database. */
#define METRICS_READY_IN "/readyz?db=%u"

/* Append the response body for `path` to `out`. Return the HTTP status: 200, 404 for an unknown
 * path, or 503 if the check of /readyz or /restartz fails. */
unsigned metrics_http_get(struct clients *clients, struct bytes path, struct buf *out);
