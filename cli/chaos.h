/* cli/chaos.h - `ringfort chaos`, which starts the Python program of the chaos tests. */
#pragma once

/* Replace this process with the chaos tests, which get the arguments after the subcommand's name
 * and test this executable. They are looked for in the executable's installation, or in the source
 * tree if it lies in build/PRESET. They must belong to root, the caller or the executable's owner.
 * If they cannot be started, print the reason and return the exit status 4. */
int chaos_main(int count, char **arguments);
