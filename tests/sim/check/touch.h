/* tests/sim/check/touch.h - EXPIRE, PERSIST, GETEX, PTTL and SET ... KEEPTTL.
 *
 * Keys that are written once keep their value, whatever touches them, also by way of fallbacks. Of
 * plain keys two registers are checked. To its values a touch changes nothing: EXPIRE is an
 * EXISTS, GETEX a GET, an EXPIRE into the past a DEL; so a touch that brought an old value back
 * would show. Its expiry is a register of its own (`expiries`): whoever writes one uses a length
 * that is used once, so PTTL names the write. All expiries lie years ahead of every clock. Keys
 * with KEEPTTL have the first register only: what that keeps is what there was when it began. */
#pragma once

#include "tests/sim/workload.h"

/* The key's expiry is followed. */
bool touch_follows(const struct sim *sim, const struct sim_key *key);
/* A time to live, in ms, that names the write `value`. */
uint64_t touch_length_ms(uint64_t value);
void touch_send(struct sim *sim, struct sim_client *client, unsigned key);
/* COMMAND_TOUCH, COMMAND_TTL. Return false when this cannot be the reply. */
bool touch_on_reply(struct sim *sim, const struct command *command, const struct resp_value *reply);
/* An operation on the key's values has begun, with the same index here; it is done, or refused. */
void touch_begun(struct sim *sim, struct sim_key *key, const struct history_op *op);
void touch_done(struct sim *sim, struct sim_key *key, size_t op, uint64_t result);
void touch_refused(struct sim *sim, struct sim_key *key, size_t op);
