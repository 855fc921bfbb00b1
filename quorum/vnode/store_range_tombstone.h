/* quorum/vnode/store_range_tombstone.h - writes range tombstones to the store, and restores them.
 */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct object;
struct store;

/* The key of a clear has changed; `record` is what is stored of it, empty: nothing. */
void store_save_range_tombstone(struct store *store, struct bytes key, const struct object *object,
                                struct bytes record);
/* No key of the partition is here any more: nothing is left to be looked through a clear, also
 * where its own record was lost. */
void store_drop_range_tombstones(struct store *store, uint16_t index);
/* The record of a clear is damaged, or gone: store what it said once more, which is known. Else the
 * clear would stay for good, as nothing could end it. Return false where the key is no clear's, or
 * none is held. */
bool store_restore_range_tombstone(struct store *store, struct bytes key);
/* What the meta family holds under "f", a partition (be16) and a database. */
MUST_CHECK enum err store_recover_range_tombstone(struct store *store, uint16_t partition,
                                                  uint8_t database, struct bytes record);
