/* tests/sim/check/ttl.h - workload and checker for EXPIRE, PERSIST, GETEX, PTTL and KEEPTTL.
 *
 * A TTL update must never change a value. In the value history, EXPIRE therefore counts as EXISTS,
 * GETEX as GET, and an EXPIRE into the past as DEL.
 *
 * The TTL of some plain keys is checked as a second register (`expiries`). Every TTL is unique and
 * years long, so PTTL identifies the write that set it. Keys that use KEEPTTL have no TTL register,
 * because KEEPTTL keeps the TTL that it read in its query phase.
 *
 * Many writes leave no TTL, but the checker of registers needs unique values. The register is
 * therefore checked twice: once with nil for an absent key, and once with nil for "no TTL". */
#pragma once

#include "tests/sim/workload.h"

/* Return whether the key has a TTL register. */
bool ttl_is_tracked(const struct sim *sim, const struct sim_key *key);
/* Return the unique TTL, in milliseconds, that identifies value id `value`. */
uint64_t ttl_for_value_ms(uint64_t value);

/* Send a random PTTL, PEXPIRE, PERSIST or GETEX for key index `key`. */
void ttl_send(struct sim *sim, struct sim_client *client, unsigned key);
/* Record the reply to a command from ttl_send. Return false if the reply is invalid for it. */
bool ttl_on_reply(struct sim *sim, const struct command *command, const struct resp_value *reply);
/* Add an operation of the value history to the TTL register, at the same index. A write is
 * taken to clear the TTL. */
void ttl_op_begun(struct sim *sim, struct sim_key *key, const struct history_op *op);
/* Record that the write `op` sets the TTL of its value instead. */
void ttl_op_sets_ttl(struct sim *sim, struct sim_key *key, size_t op);

/* Mark operation `op` as successful in the TTL register. `result` is its result on the value. */
void ttl_op_done(struct sim *sim, struct sim_key *key, size_t op, uint64_t result);

/* Mark operation `op` as not applied in the TTL register. */
void ttl_op_refused(struct sim *sim, struct sim_key *key, size_t op);

/* What nil stands for in the TTL register. */
enum ttl_nil {
    TTL_NIL_IS_ABSENCE, /* The result "no TTL" is not checked. */
    TTL_NIL_IS_NO_TTL,  /* A write that leaves no TTL counts as a DEL. */
};

/* Return the history of the key's TTL register for history_check, allocated from `arena`. */
struct history ttl_history(const struct sim_key *key, enum ttl_nil nil, struct arena *arena);
