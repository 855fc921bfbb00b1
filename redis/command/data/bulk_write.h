/* redis/command/data/bulk_write.h - RF.BULKWRITE, which writes many keys of one partition at once.
 *
 * The command is the fast path of ringfort restore and ringfort import. It takes the keys that fit
 * into one record, and leaves all others to the client, which writes them with SET or RESTORE. */
#pragma once

#include "redis/session/env.h"

/* RF.BULKWRITE batch: replace the keys of a batch (quorum/record/bulk.h), without keyspace events.
 * Reply with the indexes of the entries that were not written. These are the entries that are out
 * of order or in another partition than the first, that need pages, or that SET or
 * RESTORE would refuse; or all, if the partition's records prevent a bulk write. A malformed batch
 * and the cluster-mode port are errors, and the other errors are those of SET. */
enum run run_rf_bulkwrite(struct invocation *in);
