/* redis/command/swapdb.h - SWAPDB, as a transaction that moves every key of two databases.
 *
 * The database is part of a stored key, so the cost grows with the number of keys, and the limits
 * of transactions apply. A key that is created during the scan stays in its database. Pure. */
#pragma once

#include "redis/types/data.h"

/* SWAPDB index1 index2: exchange the keys of two databases. Cluster mode, an invalid index and a
 * database without transactions are errors. */
void apply_swapdb(struct data_call *call);
