/* node/cli/recover.h - `ringfort recover`: an operator accepts what a data directory holds.
 *
 * Shell. Marks the file `anchor`, and makes one from the store where it is missing; the next start
 * begins a new store epoch with what is there (node/identity/durability_check.c, MEMORY_ACCEPTED).
 */
#pragma once

/* The verb. Return the exit status: 0 marked, 1 refused or only explained, 2 bad usage. */
int recover_main(int count, char **arguments);
