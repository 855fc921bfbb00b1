/* txn/commit/read_ahead.h - prepares the reads of many keys, so that txn_read answers them at once.
 *
 * A key that is not cached costs txn_read a request with a timeout, which can pass to another
 * replica. That is several times the work of looking the key up in the store's memory, which is all
 * that an absent key needs. The caller therefore has such keys looked up together, and calls
 * txn_read in a later step. Only a key that needs the disk is then still missing. */
#pragma once

#include "quorum/vnode/prefetch.h"

struct txn_protocol;

/* Prefetch the memory that txn_read touches for up to PREFETCH_KEYS_MAX keys. */
void txn_prefetch(const struct txn_protocol *protocol, const struct bytes *keys, uint32_t count);
/* Start to read this node's copy of `key` into the cache. Return false if there is nothing to
 * start, or if txn_read would not use that copy. */
bool txn_read_ahead(struct txn_protocol *protocol, struct bytes key);
