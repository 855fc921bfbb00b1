/* cli/changes.h - the subcommand `ringfort changes`, which prints the change stream as JSON lines.
 *
 * A batch is acknowledged only after its lines have been written, and synced if the output is a
 * file. A named consumer therefore misses nothing when the process is killed. */
#pragma once

/* Run `ringfort changes` and return its exit status: 0 after SIGINT or SIGTERM, or when it has done
 * what its flags ask; 1 after an error; and 2 for bad usage. */
int changes_main(int count, char **arguments);
