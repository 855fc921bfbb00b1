/* redis/info/prometheus.h - writes the metrics of metric_table.h, and their reference page.
 *
 * The format is Prometheus's text exposition format 0.0.4. Pure. */
#pragma once

#include "redis/session/env.h"

/* Append every metric with its help, its type and its current samples. A figure that is unknown has
 * no sample, and nor has a metric with the names of users unless `shows_users`. Scratch memory
 * comes from the arena of `clients`. */
void prometheus_put(struct clients *clients, bool shows_users, struct buf *out);
/* Append a description of every metric, as Markdown or as plain text. */
void prometheus_put_reference(struct buf *out, bool markdown);
