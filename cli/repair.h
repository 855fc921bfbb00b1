/* cli/repair.h - the subcommand `ringfort repair`, which scrubs or rebuilds a node's data.
 *
 * It sends RF.SCRUB or RF.REPAIR and then polls RF.VERIFY. The node does the work and continues if
 * the subcommand is interrupted. */
#pragma once

/* Run `ringfort repair` and return its exit status: 0 if all replicas are identical in the end, 1
 * if not or on failure, 2 for bad usage. */
int repair_main(int count, char **arguments);
