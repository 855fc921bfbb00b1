/* cli/migrate/old_catalog.h - the users and settings that an old cluster has stored.
 *
 * They are the results of ACL SETUSER and CONFIG SET. What the nodes' configuration files define is
 * not in the data directories. */
#pragma once

#include "cli/backup/manifest.h"
#include "cli/migrate/old_cluster.h"

/* Give `manifest` the users and settings of the latest catalog that any node has, with memory from
 * `arena`. Print the settings that this version does not have. Return false after printing an
 * error. */
MUST_CHECK bool old_catalog_read(const struct old_cluster *cluster, struct arena *arena,
                                 struct manifest *manifest);
