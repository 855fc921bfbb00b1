/* quorum/vnode/store_discard.h - gives up quarantined records, so that they can be written again.
 */
#pragma once

#include "base/bytes.h"

struct store;

/* Nor is it in the cache: nobody can be told what it holds. */
bool store_is_unreadable(struct store *store, struct bytes key);
/* And nobody else can have it: who writes or deletes the key replaces what nobody can read. */
bool store_is_unrecoverable(struct store *store, struct bytes key);
/* Make those of the partition absent; its clock has just been laid aside, or there is no other copy
 * and an operator wants it so. Return how many they were. */
size_t store_discard_partition(struct store *store, uint16_t partition);
/* The same of one key, which is unreadable: what is stored of it is absent from now on. */
void store_discard(struct store *store, struct bytes key);
