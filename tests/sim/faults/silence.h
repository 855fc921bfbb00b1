/* tests/sim/faults/silence.h - a vnode that is SYNCING answers no question and acknowledges no
 * write.
 *
 * Such an answer is wrong even where this run's histories happen to survive it, so the frames
 * themselves are watched: what was asked of a vnode that was SYNCING then, and has been ever since,
 * must not be answered (quorum/transfer/catchup.c). */
#pragma once

#include "node/node.h"

struct sim;

/* Node `from` sends these bytes: whole frames, over the connection `id`. */
void silence_on_send(struct sim *sim, unsigned from, uint64_t id, struct bytes bytes);
