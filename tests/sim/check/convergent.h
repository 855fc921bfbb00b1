/* tests/sim/check/convergent.h - the clients of a quorum database with convergent collections.
 *
 * With regions, the database has the scope `region`, and each client stays in one region. The
 * clients use a few keys at a time: sets, hashes, sorted sets, strings and counters. Some keys are
 * also deleted, some expire, and one is a session, whose TTL one region keeps extending.
 * tests/sim/check/convergent_history.h judges the replies. After the recovery, every node must
 * return the same values, KEYS must list them, and the records of all other keys must disappear. */
#pragma once

#include "tests/sim/check/convergent_history.h"
#include "tests/sim/world/client.h"

struct sim_convergent;

/* Create the keys, if the run has these clients. */
void convergent_init(struct sim *sim);
/* Free the keys and their histories. */
void convergent_release(struct sim *sim);
/* Return the name of the key with this index. The checker owns it. */
const char *convergent_key_name(const struct sim *sim, unsigned index);
/* Return whether `command` is such a flush. */
bool convergent_is_flush(const struct command *command);
/* Send the next command of a connected client, or move it to another node. */
void convergent_on_wake(struct sim *sim, struct sim_client *client);
/* Record a reply that is no failure of the cluster. Return false if it is invalid. */
bool convergent_on_reply(struct sim *sim, const struct command *command,
                         const struct resp_value *reply);
/* Record that a command has surely had no effect. */
void convergent_on_refused(struct sim *sim, const struct command *command);
/* Audit the converged cluster, check the histories, and wait for the garbage collection. */
void convergent_check(struct sim *sim);
