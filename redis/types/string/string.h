/* redis/types/string/string.h - the commands on string values, as pure functions (data.h).
 *
 * The replies and keyspace events are those of Redis 7.2. SET IFEQ, DELIFEQ and MSETEX follow
 * Valkey 9.1, and the other comparisons Redis 8.4. The events of MSETEX, and of SET with a time in
 * the past, are those of Redis 8. */
#pragma once

#include "redis/types/data.h"
#include "redis/types/expire.h"

/* The conditions from SET_IFEQ on compare the old value, or its digest, with an argument. */
enum set_condition { SET_ALWAYS, SET_NX, SET_XX, SET_IFEQ, SET_IFNE, SET_IFDEQ, SET_IFDNE };

/* The arguments of SET, SETEX, PSETEX, SETNX or GETSET. */
struct set_request {
    enum set_condition condition;
    struct bytes expected; /* The argument of the condition. */
    bool get, keep_expiry;
    uint32_t value_index;
    enum expiry_unit unit;
    struct bytes expiry; /* The time in `unit`, unparsed. */
};

/* The variants of apply_set, of apply_mset and apply_msetex, and of apply_incr. */
enum { SET_PLAIN, SET_SETEX, SET_PSETEX, SET_SETNX, SET_GETSET };
enum { MSET_PLAIN, MSET_NX, MSET_EX };
enum { COUNT_INCR, COUNT_DECR, COUNT_INCRBY, COUNT_DECRBY, COUNT_INCRBYFLOAT };

/* Parse a request of a command whose function is apply_set. As in Redis, an option may repeat.
 * Return false for a syntax error. */
bool string_parse_set(const struct command *command, const struct bytes *argv, uint32_t argc,
                      struct set_request *request);
/* Set `*amount` to the signed increment of a request of apply_incr, as text in `arena`. Return
 * false after replying with an error. */
bool string_parse_increment(const struct command *command, const struct bytes *argv,
                            struct arena *arena, struct reply *reply, struct bytes *amount);

/* SET key value [condition] [GET] [expiry | KEEPTTL], SETEX, PSETEX, SETNX and GETSET. */
void apply_set(struct data_call *call);
/* MSET and MSETNX key value ...: write all keys, or with MSETNX none if one of them exists. */
void apply_mset(struct data_call *call);
/* MSETEX count key value ... [NX | XX] [expiry | KEEPTTL]: write all keys and reply with 1, or with
 * 0 if one of them fails the condition. */
void apply_msetex(struct data_call *call);
/* GET key: reply with the value or null. */
void apply_get(struct data_call *call);
/* MGET key ...: reply with each value or null. */
void apply_mget(struct data_call *call);
/* GETDEL key: reply with the value or null, and delete the key. */
void apply_getdel(struct data_call *call);
/* DELIFEQ key value: delete the key if it has this value. Reply with 1 or 0. */
void apply_delifeq(struct data_call *call);
/* DELEX key [IFEQ | IFNE | IFDEQ | IFDNE argument]: delete the key if the condition holds, and
 * reply with 1 or 0. With a condition, a key that is no string is an error. */
void apply_delex(struct data_call *call);
/* STRLEN key: reply with the size of the value, or 0. */
void apply_strlen(struct data_call *call);
/* GETRANGE key start end: reply with the bytes of an inclusive range. */
void apply_getrange(struct data_call *call);
/* APPEND key value: extend or create the value, and reply with its size. It is an error to
 * lengthen a string beyond STRING_SIZE_MAX, or its stored bytes beyond max-value-bytes. */
void apply_append(struct data_call *call);
/* SETRANGE key offset value: overwrite bytes, padding with zeros, and reply with the size. The
 * errors are those of APPEND. */
void apply_setrange(struct data_call *call);
/* INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT: add to a number and reply with the result. A
 * non-numeric argument or value, or an overflow, is an error. */
void apply_incr(struct data_call *call);
/* DIGEST key (Redis 8.4): reply with the value's XXH3 hash in hexadecimal, or with null. */
void apply_digest(struct data_call *call);
