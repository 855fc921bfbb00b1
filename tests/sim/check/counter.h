/* tests/sim/check/counter.h - keys that are counted: INCRBY, GET, and DEL or SET 0 on some of them.
 *
 * Amounts are positive. Whatever a key shows is at least what was acknowledged since the last DEL
 * or SET, and at most that and what may have been counted beside it; and where nobody deletes, no
 * later answer is lower than an earlier one. In the end every node shows the same. */
#pragma once

#include "tests/sim/world/client.h"

struct sim;
struct sim_key;

void counter_send(struct sim *sim, struct sim_client *client, unsigned key);
/* Return false when this cannot be the reply. */
bool counter_on_reply(struct sim *sim, const struct command *command,
                      const struct resp_value *reply);
void counter_check(struct sim *sim, unsigned key);
/* Something ended what was counted, or may have. */
bool counter_is_reset(const struct sim_key *key);
