/* quorum/transaction.c - passes transactions to the scheduler. */
#include "quorum/transaction.h"

#include "quorum/modules.h"

void quorum_txn_start(struct quorum *quorum, struct now now, const struct txn_request *request,
                      uint64_t id)
{
    const struct quorum_io *io = &quorum->env.options.io;

    (void)request;
    env_enter(&quorum->env, now);
    io->txn_done(io->context, id, &(struct txn_result){.status = TXN_STATUS_BUSY});
    env_leave(&quorum->env);
}
