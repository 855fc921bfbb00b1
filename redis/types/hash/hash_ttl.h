/* redis/types/hash/hash_ttl.h - the commands on the TTLs of hash fields (data.h). Pure.
 *
 * member.h stores the TTLs and hides the expired fields. Errors are those of Redis 8.4, and
 * keyspace events are those of Valkey 9.1. Each command has FIELDS, the number of fields, and the
 * fields. Options may follow those too. It is an error if that number is
 * wrong, if a time is negative or overflows, or if the key is no hash. */
#pragma once

#include "redis/types/data.h"

/* HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT key time [NX|XX|GT|LT]: reply for each field with 1
 * if its TTL was set, 2 if it was deleted because the time has passed, 0 if the condition failed,
 * and -2 if it does not exist. The variant is that of apply_expire. */
void apply_hexpire(struct data_call *call);
/* HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME key: reply for each field like apply_ttl. */
void apply_httl(struct data_call *call);
/* HPERSIST key: reply for each field with 1 if its TTL was removed, -1 if it has none, and -2 if it
 * does not exist. */
void apply_hpersist(struct data_call *call);
/* HGETEX key [EX|PX|EXAT|PXAT time | PERSIST]: reply like HMGET, and change the TTLs. */
void apply_hgetex(struct data_call *call);
/* HSETEX key [NX|XX] [FNX|FXX] [EX|PX|EXAT|PXAT time | KEEPTTL], with a value after each field:
 * write all fields and reply with 1, or reply with 0 if a condition on the key or on any field
 * fails. */
void apply_hsetex(struct data_call *call);
/* HGETDEL key: reply like HMGET, and delete the fields. */
void apply_hgetdel(struct data_call *call);
/* RF.HPURGE key time size: one step of active expiry (keyspace/gc/field_expiry.h). Remove fields
 * that have expired both by now and by `time`, in Unix ms, with about `size` bytes of memory. Reply
 * with 1 if such fields remain, else 0. */
void apply_rf_hpurge(struct data_call *call);
