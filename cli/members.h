/* cli/members.h - the subcommands that change the membership or the replication factor.
 *
 * Each one sends an RF.* command to any member and polls it, printing the progress, until the
 * change is complete. The change continues if the subcommand is interrupted. Every function returns
 * the exit status: 0 on success, 1 on failure, 2 for bad usage. */
#pragma once

/* Run `ringfort leave`, which makes a live node hand off its partitions and leave. */
int leave_main(int count, char **arguments);
/* Run `ringfort remove`, which removes a dead node. */
int remove_main(int count, char **arguments);
/* Run `ringfort rebalance`, which changes the weights of nodes. */
int rebalance_main(int count, char **arguments);
/* Run `ringfort set-n`, which changes the replication factor. */
int set_n_main(int count, char **arguments);
/* Run `ringfort pause`, which pauses partition transfers. */
int pause_main(int count, char **arguments);
/* Run `ringfort resume`, which resumes partition transfers. */
int resume_main(int count, char **arguments);
/* Run `ringfort finalize-upgrade`, which adopts the members' feature level. */
int finalize_upgrade_main(int count, char **arguments);
/* Run `ringfort cancel`, which reverts the change in progress. */
int cancel_main(int count, char **arguments);
