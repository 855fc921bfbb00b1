/* tests/sim/check/tombstones.h - checks every tombstone collection against the global state.
 *
 * A replica collects tombstone d when every replica has reported a durable version vector that
 * covers d, and its own vector covers all those reports. The checker verifies the consequences:
 *
 * - Every running replica covers d.
 * - An older plain write of the key was issued before its coordinator covered d. Unless that
 *   coordinator has restarted, its report included the write, so the collecting replica covers it.
 * - The collecting replica never again stores a version older than d. */
#pragma once

#include "base/bytes.h"

struct object;
struct sim;
struct version;

/* Initialise the checker and the initial partition placement. */
void tombstones_init(struct sim *sim);

/* Free the checker's state. */
void tombstones_release(struct sim *sim);
/* Check a change of the record `key` on `node`. An empty `object` is a deletion. */
void tombstones_on_change(struct sim *sim, unsigned node, struct bytes key,
                          const struct object *object);
/* Record that `node` lost its changes after commit `committed`, so collected tombstones may return
 * and stored versions may be gone. */
void tombstones_on_loss(struct sim *sim, unsigned node, uint64_t committed);
/* Record that a fault has removed the record `key` from the disk of `node`. */
void tombstones_on_silent_loss(struct sim *sim, unsigned node, struct bytes key);
