/* node/cluster/last_backup.h - the time of the cluster's latest backup, which every node keeps.
 *
 * `ringfort backup` tells one node. Each node stores the latest time that it has heard of and
 * repeats it in its PINGs, so a node that was down or has lost its disk learns it from any peer. A
 * time in the future comes from a wrong clock, and is ignored so that it hides no later backup. */
#pragma once

#include "node/env/env.h"

/* The name of the meta record that holds the time. */
#define LAST_BACKUP_RECORD "backup"

/* The caller sets `env` and zeroes the rest. */
struct last_backup {
    struct node_env *env;
    uint64_t wall_ms;
};

/* Take the time from its meta record. A damaged record counts as no backup. */
void last_backup_load(struct last_backup *backup, struct bytes record);
/* Learn of a backup whose snapshot was taken at `wall_ms`, in Unix ms. A time that is the latest is
 * stored with the next commit. Return false if it is in the future or the node is not serving. */
bool last_backup_learn(struct last_backup *backup, uint64_t wall_ms);
/* Return the time of the latest backup in Unix ms, or 0 if none is known. */
uint64_t last_backup_wall_ms(const struct last_backup *backup);
