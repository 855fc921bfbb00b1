/* redis/types/hash/hash.h - the commands on hashes, as pure functions (data.h).
 *
 * A hash is a collection with one member per field (member.h). Other modules build a hash with
 * member_put, and read one with member_get, or with member_iterate and member_value. A hash of up
 * to 512 fields is listed in insertion order, like a listpack in Redis. Replies, errors and
 * keyspace events are those of Redis 7.0; every command answers WRONGTYPE for another type.
 * hash_ttl.h has the commands for the TTLs of fields. */
#pragma once

#include "redis/types/member.h"

extern const struct member_type HASH_MEMBERS;

/* The variants of apply_hset and apply_hgetall. */
enum { HASH_HSET, HASH_HMSET };
enum { HASH_FIELDS = 1, HASH_VALUES = 2 };

/* HSET and HMSET key field value ...: reply with the number of new fields, or with OK. */
void apply_hset(struct data_call *call);
/* HSETNX key field value: set a field unless it exists, and reply with 1 or 0. */
void apply_hsetnx(struct data_call *call);
/* HDEL key field ...: reply with the number of removed fields. */
void apply_hdel(struct data_call *call);
/* HINCRBY key field increment: reply with the sum. A non-integer or an overflow is an error. */
void apply_hincrby(struct data_call *call);
/* HINCRBYFLOAT key field increment: reply with the sum. Anything but a finite number is an error.
 */
void apply_hincrbyfloat(struct data_call *call);
/* HGET key field: reply with the value or null. */
void apply_hget(struct data_call *call);
/* HMGET key field ...: reply with each value or null. */
void apply_hmget(struct data_call *call);
/* HEXISTS key field: reply with 1 or 0. */
void apply_hexists(struct data_call *call);
/* HSTRLEN key field: reply with the size of the value, or 0. */
void apply_hstrlen(struct data_call *call);
/* HLEN key: reply with the number of fields. */
void apply_hlen(struct data_call *call);
/* HGETALL, HKEYS and HVALS key: reply with the fields, the values, or both. */
void apply_hgetall(struct data_call *call);
/* HRANDFIELD key [count [WITHVALUES]]: see member_random. */
void apply_hrandfield(struct data_call *call);
/* HSCAN key cursor [MATCH pattern] [COUNT count]: see member_scan. */
void apply_hscan(struct data_call *call);
