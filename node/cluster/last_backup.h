/* node/cluster/last_backup.h - the time of the cluster's latest backup, which every node keeps.
 *
 * `ringfort backup` tells one node. Each node stores the latest time that it has heard of and
 * repeats it in its PINGs, so a node that was down or has lost its disk learns it from any peer. A
 * time in the future comes from a wrong clock, and is ignored so that it hides no later backup.
 *
 * The *damage count* spreads in the same way, and the highest value counts. A subcommand that finds
 * a backup damaged raises it to an odd number. A backup that has read an odd count, and has then
 * stored a full snapshot or read its chain back, adds one. A later report therefore prevails. */
#pragma once

#include "node/env/env.h"

/* The names of the meta records that hold the time and the damage count. */
#define LAST_BACKUP_RECORD "backup"
#define LAST_BACKUP_DAMAGE_RECORD "backup-damage"

/* The caller sets `env` and zeroes the rest. */
struct last_backup {
    struct node_env *env;
    uint64_t wall_ms;
    uint64_t damage_count;
};

/* Take the time from its meta record. A damaged record counts as no backup. */
void last_backup_load(struct last_backup *backup, struct bytes record);
/* Learn of a backup whose snapshot was taken at `wall_ms`, in Unix ms. A time that is the latest is
 * stored with the next commit. Return false if it is in the future or the node is not serving. */
bool last_backup_learn(struct last_backup *backup, uint64_t wall_ms);
/* Take the damage count from its meta record. A damaged record counts as 0. */
void last_backup_load_damage(struct last_backup *backup, struct bytes record);
/* Raise the damage count to at least `count`, unless the node is not serving. It is stored with the
 * next commit. */
void last_backup_learn_damage(struct last_backup *backup, uint64_t count);
/* Return the damage count. */
uint64_t last_backup_damage_count(const struct last_backup *backup);
/* Return the time of the latest backup in Unix ms, or 0 if none is known. */
uint64_t last_backup_wall_ms(const struct last_backup *backup);
