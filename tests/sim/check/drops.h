/* tests/sim/check/drops.h - checks the drops of vnodes (quorum/vnode/drop.h).
 *
 * - A record is dropped only from a vnode that refuses requests, and whose cache has forgotten it.
 * - No record is written to a vnode while its records are being deleted.
 * - A drop that has ended has left no record and no payload. */
#pragma once

#include "storage/storage.h"

struct sim;

/* Check that `node` may drop the entry `key` of STORAGE_DATA, and tell the other checkers. */
void drops_on_deleted(struct sim *sim, unsigned node, struct bytes key);
/* Check that `node` may write the record `key`. */
void drops_on_put(struct sim *sim, unsigned node, struct bytes key);
/* Check the store of `node` after it has handled the result of `drop`. */
void drops_on_delivered(struct sim *sim, unsigned node, const struct storage_drop *drop);
