/* redis/command/data/purge.h - the background transactions: they remove expired hash fields
 * (keyspace/gc/field_expiry.h), or evict a key (keyspace/eviction/eviction.h). */
#pragma once

#include "quorum/env/io.h"

struct clients;

/* Append a program with one RF.HPURGE or RF.EVICT, as quorum_io.purge_program requires. */
void purge_put_program(const struct clients *clients, const struct purge *purge,
                       struct buf *program);
/* Publish the events of such a program, which has committed, and return what it has done. A
 * malformed output counts as nothing. */
struct purge_result purge_on_result(struct clients *clients, const struct txn_result *outcome);
