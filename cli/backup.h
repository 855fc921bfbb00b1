/* cli/backup.h - the subcommands `backup`, `restore` and `export`.
 *
 * Each function takes the arguments after the subcommand's name, and returns the exit status. */
#pragma once

/* Back up a running cluster, or with --verify check a backup. */
int backup_main(int count, char **arguments);
/* Load a backup into an empty cluster. */
int restore_main(int count, char **arguments);
/* Write the data of a running cluster to an RDB file. */
int export_main(int count, char **arguments);
