/* redis/types/generic/keyspace.h - the commands for keys of any type (data.h). Pure. */
#pragma once

#include "redis/types/data.h"

/* DEL and UNLINK key ...: delete keys and reply with the number that existed. */
void apply_del(struct data_call *call);
/* RF.EVICT key: delete a key and publish "evicted" (keyspace/eviction/eviction.h). Reply with OK,
 * or with null if the key does not exist or its database has the policy noeviction. */
void apply_rf_evict(struct data_call *call);
/* EXISTS and TOUCH key ...: count the keys that exist, including repetitions. */
void apply_exists(struct data_call *call);
/* TYPE key: reply with the name of the type, or "none". */
void apply_type(struct data_call *call);
/* RENAME key newkey, and with the variant 1 RENAMENX. A missing key is an error. */
void apply_rename(struct data_call *call);
/* COPY source destination [DB index] [REPLACE]: reply with 1 if the value was copied, else 0. */
void apply_copy(struct data_call *call);
/* MOVE key index: reply with 1 if the key was moved to that database, else 0. */
void apply_move(struct data_call *call);
