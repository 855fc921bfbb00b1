/* quorum/transaction.h - the entry point for transactions. */
#pragma once

#include "quorum/env/io.h"

struct quorum;

/* Start a transaction. It ends in exactly one io.txn_done with `id`, possibly before this function
 * returns. io.txn_execute may be called before that, on this node or on another one. */
void quorum_txn_start(struct quorum *quorum, struct now now, const struct txn_request *request,
                      uint64_t id);
