/* tests/sim/check/fills.h - checks the fills of vnodes (quorum/transfer/fill.h).
 *
 * - Records are loaded only into a vnode that reads as empty, and whose store says so durably.
 * - A vnode that begins a fill has no record.
 * - A store that is behind gets only the pieces that were already requested.
 * - When a fill succeeds, the vnode's checksum is that of the
 *   stored records. The other checkers then see those records as written. */
#pragma once

struct fill_piece;
struct fill_report;
struct sim;

/* Check that `node` may load `piece` now. */
void fills_on_load(struct sim *sim, unsigned node, const struct fill_piece *piece);
/* Deliver the report of `piece` to `node`, and check the fill if that ends it. */
void fills_deliver(struct sim *sim, unsigned node, const struct fill_piece *piece,
                   const struct fill_report *report);
