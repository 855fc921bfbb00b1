/* quorum/vnode/store_discard.h - discards quarantined records, so that their keys can be written
 * again. */
#pragma once

#include "base/bytes.h"

struct store;

/* Return true if `key` is quarantined and not cached, so that its contents are unknown. */
bool store_is_unreadable(struct store *store, struct bytes key);
/* Return true if `key` is unreadable and no other replica exists. A write may then replace it. */
bool store_is_unrecoverable(struct store *store, struct bytes key);
/* Discard the quarantined records of a partition, except those being read, and return their number.
 * The caller has just reset the dot set, or an operator has accepted the loss of the only copy. */
size_t store_discard_partition(struct store *store, uint16_t partition);
/* Rewrite a quarantined record from the cache, or else delete it, in the open batch. */
void store_discard(struct store *store, struct bytes key);
