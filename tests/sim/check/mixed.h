/* tests/sim/check/mixed.h - mixes causal and ordinary commands on the same keys, and checks that no
 * value is lost or revived (quorum/record/sibling.h).
 *
 * In the profile `mixed`, this module takes the place of causal.h. The causal keys alternate
 * between the `linearizable` and the `quorum` database. They get RF.GET, RF.SET, RF.DEL, SET, DEL,
 * GETEX, RENAME and FLUSHDB, and some writes are sloppy or have W = 1. A write is *settled* for a
 * read if a majority has acknowledged it before, or if it was acknowledged and the replicas have
 * converged.
 *
 *   lost      A settled value is missing, although no context has seen it, no plain write can be
 *             newer, and its TTL has not ended.
 *   revived   A value is returned although a settled write has seen it, or is plain and newer.
 *   dropped   A RENAME succeeds while its source has two values that cannot be missing.
 *
 * TTLs are changed with GETEX, whose reply tells which value has got the TTL. */
#pragma once

#include "tests/sim/check/causal.h"

struct mixed_op;

struct sim_mixed {
    struct mixed_op *ops;
    size_t count, capacity;
};

/* Free the history. */
void mixed_release(struct sim *sim);
/* Send a random command for key index `key`. */
void mixed_send(struct sim *sim, struct sim_client *client, unsigned key);
/* Send RF.GET. `audit` marks a read by an audit client. */
void mixed_send_get(struct sim *sim, struct sim_client *client, unsigned key, bool audit);
/* Return true for an error that a healthy cluster gives because of what the key holds. */
bool mixed_is_result(const struct sim *sim, const struct resp_value *reply);
/* Record a successful reply, or one for which mixed_is_result holds. */
void mixed_on_reply(struct sim *sim, const struct command *command, const struct resp_value *reply);
/* Record an error reply. `refused` means that nothing was applied. */
void mixed_on_error(struct sim *sim, const struct command *command, bool refused);
/* Return the number of values that the read `command` has returned. */
uint32_t mixed_shown_count(const struct sim *sim, const struct command *command);
/* Check every read and RENAME of `key`, and fail the run at the first violation. */
void mixed_check(struct sim *sim, unsigned key);
