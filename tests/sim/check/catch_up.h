/* tests/sim/check/catch_up.h - checks that a vnode answers no request while it may have lost data.
 *
 * Such a response is a bug even if the client histories stay correct, so the checker inspects the
 * frames. A vnode must not answer a read or acknowledge a write that was sent to it during its
 * current catch-up. */
#pragma once

#include "node/node.h"

struct sim;

/* Inspect the complete frames that node `from` sends on connection `id`. */
void catch_up_on_send(struct sim *sim, unsigned from, uint64_t id, struct bytes bytes);
