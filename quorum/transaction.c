/* quorum/transaction.c - passes transactions to the scheduler. */
#include "quorum/transaction.h"

#include "quorum/modules.h"

void quorum_txn_start(struct quorum *quorum, struct now now, const struct txn_request *request,
                      uint64_t id)
{
    env_enter(&quorum->env, now);
    txn_scheduler_start(&quorum->scheduler, request, id);
    env_leave(&quorum->env);
}
