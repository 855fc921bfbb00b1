/* redis/command/data/field_purge.h - the transactions of active expiry that remove hash fields.
 *
 * quorum/gc/field_expiry.h decides when they run. They have no session and no call. Pure. */
#pragma once

#include "quorum/env/io.h"
#include "redis/session/env.h"

/* Append a program with one RF.HPURGE for the encoded key `key`, as quorum_io.purge_program
 * requires. */
void field_purge_put_program(const struct clients *clients, struct bytes key, int64_t until_ms,
                             uint64_t size, struct buf *program);
/* Publish the keyspace events in the output of such a program, and count the fields. An output that
 * is malformed or has an error gives an empty result. */
struct purge_result field_purge_on_result(struct clients *clients,
                                          const struct txn_result *outcome);
