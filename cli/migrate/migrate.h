/* cli/migrate/migrate.h - `ringfort migrate`, which loads the data directories of versions before
 * 2.0 into a new cluster.
 *
 * The directories are read as one snapshot (old_cluster.h, old_reader.h), which is then restored
 * like that of a backup (cli/backup/restore.h). */
#pragma once

/* Run the subcommand, and return its exit status. */
int migrate_main(int count, char **arguments);
