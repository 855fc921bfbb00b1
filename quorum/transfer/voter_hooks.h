/* quorum/transfer/voter_hooks.h - what a transfer needs from the transactions of this node.
 *
 * A replica also votes on the transactions of its partitions, and a transfer must carry the results
 * of those votes along with the keys. Transactions are a higher layer, so transfers reach them
 * through these hooks. txn/commit/voter.h describes the functions that have the same names. */
#pragma once

#include "base/bytes.h"

struct txn_voter;

struct voter_hooks {
    struct txn_voter *voter; /* The first argument of each hook. */
    /* Return the commits and receipts of a partition, in the step's arena. */
    struct bytes (*hand_over)(const struct txn_voter *voter, uint16_t partition);
    /* Add what another member has handed over to the open batch. Return false if it is
     * malformed. */
    bool (*take_over)(struct txn_voter *voter, struct bytes handed);
    /* This node has lost synced data, and takes the store epoch `epoch`. */
    void (*on_log_loss)(struct txn_voter *voter, uint32_t epoch);
};
