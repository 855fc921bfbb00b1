#include "quorum/transfer/kinds.h"

#include "quorum/transfer/catch_up.h"
#include "quorum/transfer/cleanup.h"
#include "quorum/transfer/data_loss.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/rebuild.h"

/* The push phase of a rebuild is never stored, so its row is not listed. */
const struct transfer_kind *const TRANSFER_KINDS[TRANSFER_REASONS] = {
    [TRANSFER_JOINING] = &KIND_JOIN,
    [TRANSFER_DRAINING] = &KIND_DRAIN,
    [TRANSFER_DROPPING] = &KIND_CLEANUP,
    [TRANSFER_TRUNCATED] = &KIND_CATCH_UP,
    [TRANSFER_SUSPECT] = &KIND_SUSPECT_CATCH_UP,
    [TRANSFER_CORRUPT] = &KIND_CORRUPTION,
    [TRANSFER_DATA_LOSS] = &KIND_DATA_LOSS,
};
