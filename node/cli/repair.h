/* node/cli/repair.h - the verb `ringfort repair`: has a running node read what it stores, and heal
 * it.
 *
 * Shell. Speaks RF.SCRUB, RF.REPAIR and RF.VERIFY; the node does the work, and goes on when this
 * program is interrupted. */
#pragma once

/* Return the exit status: 0 when all owners hold the same in the end. */
int repair_main(int count, char **arguments);
