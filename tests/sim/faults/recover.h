/* tests/sim/faults/recover.h - fault: the cluster permanently loses its majority.
 *
 * One run in six ends with this scenario, after all other checks. An operator forces a
 * reconfiguration (`ringfort recover`). The survivors must serve exactly the keys that still have a
 * replica, restore the missing replicas and accept writes. */
#pragma once

#include "tests/sim/world/client.h"

struct sim;

/* Run the scenario if the seed selects it. Fail the run if the survivors do not recover. */
void recover_run(struct sim *sim);
/* If actor GC waits for a configuration while too many voters have lost their votes, do what the
 * alert changes_blocked asks for, and return true. */
bool recover_lost_votes(struct sim *sim);
/* Record the reply to RF.RECOVER or to the following write. Return false if the reply is
 * invalid. */
bool recover_on_reply(struct sim *sim, const struct resp_value *reply);
