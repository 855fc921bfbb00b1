/* tests/sim/faults/recover.h - half of the members or more are lost for good, and an operator has
 * the others go on (`ringfort recover`).
 *
 * The last thing that happens in a share of all runs, once replicas are alike and histories have
 * been judged. What had a copy left is then served by whoever is left, and nothing else is; they
 * make the missing copies anew, and take writes. */
#pragma once

#include "tests/sim/world/client.h"

struct sim;

void recover_run(struct sim *sim);
/* The reply to RF.RECOVER, or to the write that follows. Return false when it cannot be one. */
bool recover_on_reply(struct sim *sim, const struct resp_value *reply);
