/* redis/info/status.h - the output of RF.STATUS: the cluster as this node sees it.
 *
 * Both functions work while the node is not serving, and use the arena of `clients` for scratch
 * memory. Pure. */
#pragma once

#include "redis/session/env.h"

/* Append one `label:value` line per fact or alert, then tables of regions and members. The
 * subcommands in cli/ match some of the labels. */
void status_put_text(struct clients *clients, struct buf *out);
/* Append the status as one JSON object, followed by a newline. */
void status_put_json(struct clients *clients, struct buf *out);
