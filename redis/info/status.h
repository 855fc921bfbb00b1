/* redis/info/status.h - the output of RF.STATUS: the cluster as this node sees it.
 *
 * Both functions work while the node is not serving, and use the arena of `clients` for scratch
 * memory. Pure. */
#pragma once

#include "redis/session/env.h"

/* Append the verdict and the alerts as `label: text`, then one `label:value` line per fact, then
 * tables of regions and members. */
void status_put_text(struct clients *clients, struct buf *out);
/* Append the status as one JSON object, followed by a newline. */
void status_put_json(struct clients *clients, struct buf *out);
/* Return the highest feature level that the cluster requires or a connected member supports. */
uint8_t status_highest_feature_level(const struct cluster_view *view);
/* Append a sentence on the adoption of that level. Return true if it cannot begin, because the
 * members that the sentence names are down or lack the level. */
bool status_put_upgrade(const struct cluster_view *view, struct buf *out);
