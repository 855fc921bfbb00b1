/* tests/sim/check/restart.h - checks what a node recovers from its checkpoints and its journal. */
#pragma once

struct sim;

/* Call after each step of `node`, before its effects. In the step that ends the recovery, fail the
 * run unless the slot checksums and the key counts equal those
 * that the stored records give, and the vnodes know the dots of all stored versions. */
void restart_check(struct sim *sim, unsigned node);
