/* cli/recover.h - the subcommand `ringfort recover`, by which an operator accepts data loss.
 *
 * With -h and -p it sends RF.RECOVER, which forces a reconfiguration without the lost members. With
 * --data-dir it sets the `recovered` flag in the commit marker of a stopped node, so that the next
 * start passes the durability check (node/identity/durability_check.c). */
#pragma once

/* Run `ringfort recover` and return its exit status: 0 on success, 1 on failure or if a data
 * directory was only inspected, 2 for bad usage. */
int recover_main(int count, char **arguments);
