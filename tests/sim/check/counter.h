/* tests/sim/check/counter.h - workload and checker for counter keys: INCRBY, GET, DEL and SET 0.
 *
 * All increments are positive. A result must be at least the sum acknowledged since the last DEL or
 * SET, and at most that sum plus the increments that may have applied. On a key without deletes,
 * results never decrease. */
#pragma once

#include "tests/sim/world/client.h"

struct sim;
struct sim_key;

/* Send a random command for the counter with key index `key`. */
void counter_send(struct sim *sim, struct sim_client *client, unsigned key);
/* Record the reply to a counter command. Return false if the reply is invalid for the command. */
bool counter_on_reply(struct sim *sim, const struct command *command,
                      const struct resp_value *reply);

/* Check the history of a counter, and fail the run at the first violation. */
void counter_check(struct sim *sim, unsigned key);
/* Return whether a DEL or SET may have reset the counter. */
bool counter_is_reset(const struct sim_key *key);
