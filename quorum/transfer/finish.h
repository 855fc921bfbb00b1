/* quorum/transfer/finish.h - ends a transfer that has done its work, and returns the vnode to
 * service. */
#pragma once

struct transfer;

/* End a transfer that has merged enough sources: record what it has achieved for the handoff of the
 * partition, and call transfer_end. If the merged keys are not durable yet, or earlier transactions
 * still hold locks, do nothing; the caller then tries again in a later step. The transfer may have
 * been freed when the function returns. */
void transfer_finish(struct transfer *transfer);
/* Free a transfer, delete its stored record in the open batch, and tell the other modules that the
 * vnode is ready. Then begin the next step of the partition's handoff, if there is one. */
void transfer_end(struct transfer *transfer);
