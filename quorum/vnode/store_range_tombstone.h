/* quorum/vnode/store_range_tombstone.h - writes range tombstones to the store, and restores them.
 */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct object;
struct store;

/* Update the vnode and the meta family after the key of a range tombstone has changed to `object`.
 * `record` is its encoding, or empty if it was deleted. Called by store_save. */
void store_save_range_tombstone(struct store *store, struct bytes key, const struct object *object,
                                struct bytes record);
/* Delete the range tombstones of a partition that has no keys left, even if their records are
 * lost. */
void store_drop_range_tombstones(struct store *store, uint16_t index);
/* Rewrite the corrupt or missing record of a range tombstone from memory; without a record it could
 * never be collected. Return false if the vnode holds no range tombstone under `key`. */
bool store_restore_range_tombstone(struct store *store, struct bytes key);
/* Restore range tombstones from their meta record, whose key is "f", the partition (be16) and the
 * database. Return ERR_MALFORMED for an invalid key, or an error of object_decode. */
MUST_CHECK enum err store_recover_range_tombstone(struct store *store, uint16_t partition,
                                                  uint8_t database, struct bytes record);
