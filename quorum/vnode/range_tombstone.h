/* quorum/vnode/range_tombstone.h - FLUSHDB and FLUSHALL: one write for each partition, which hides
 * all its keys at once (vnode/range_tombstone.c).
 *
 * Whoever decodes a record looks at it with range_tombstone_apply before believing it;
 * quorum/vnode/store.c does so for what comes from the cache. */
#pragma once

#include "base/bytes.h"

struct arena;
struct range_tombstone;
struct dotset;
struct object;
struct version;
struct vnodes;

/* Return the payload of a range tombstone that deletes the dots `gone`, allocated from `arena`. */
struct bytes range_tombstone_encode(const struct dotset *gone, struct arena *arena);
/* Decode a range tombstone. Return false if `version` is not a valid one; otherwise the caller
 * releases `out->gone`. */
bool range_tombstone_decode(const struct version *version, uint8_t database,
                            struct range_tombstone *out);
/* Replace the range tombstones of the key's database with those in `object`, written in batch
 * `sequence` (0: before the start). Return true if one of them is new. */
bool range_tombstones_replace(struct vnodes *vnodes, struct bytes key, const struct object *object,
                              uint64_t sequence);
/* Change an object to what the clears that are held here leave of it. `implied`: with the
 * tombstones that they stand for; without, as it is to be stored. */
void range_tombstone_apply(struct vnodes *vnodes, struct bytes key, struct object *object,
                           bool implied);
/* The clock that says what is known to be gone of a key: the partition's, with the dots of clears.
 * `room` is initialised in any case; the caller releases it. */
const struct dotset *range_tombstone_dots(const struct vnodes *vnodes, struct bytes key,
                                          struct dotset *room);
/* What must be durable before a key may be shown as clears leave it. */
uint64_t range_tombstone_sequence(const struct vnodes *vnodes, struct bytes key);
/* Since that batch a clear of the key's partition has come or gone. What a scan that began with it
 * shows may have been deleted by one that is not there any more. */
bool range_tombstone_changed(const struct vnodes *vnodes, struct bytes key, uint64_t sequence);
/* A clear deletes the key. `came`: the batch in which the last one came, 0: none since the start.
 */
bool range_tombstone_covers(const struct vnodes *vnodes, struct bytes key, uint64_t *came);
