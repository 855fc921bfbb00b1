/* redis/command/admin/debug_dump.h - reads a whole collection for DEBUG.
 *
 * A quorum read returns only the head of a collection. The contents come from a transaction that
 * runs OBJECT ENCODING and DUMP. Pure. */
#pragma once

#include "redis/session/env.h"

#define ERROR_DEBUG_DUMP "ERR cannot read a collection as a whole; DUMP of the key shows the cause"

/* Both slices are borrowed from the result of the transaction. */
struct debug_dump {
    bool found;
    struct bytes encoding, payload;
};

/* Start to read key `name` of `database`, as operation_transact does. */
void debug_dump_start(struct call *call, uint8_t database, struct bytes name,
                      void (*on_result)(struct call *, const void *txn_result));
/* Decode the result. Return false if the transaction or one of its commands has failed. */
MUST_CHECK bool debug_dump_parse(const struct txn_result *result, struct debug_dump *dump);
