/* redis/types/expire.h - the commands that read or change a TTL, and the parsers of expiry options.
 * Pure. */
#pragma once

#include "redis/types/data.h"

/* Flags in the variant of apply_expire and apply_ttl: the time is in milliseconds, and is a Unix
 * time. */
enum { EXPIRE_IN_MS = 1, EXPIRE_AT = 2 };

enum expiry_unit { EXPIRY_NONE, EXPIRY_EX, EXPIRY_PX, EXPIRY_EXAT, EXPIRY_PXAT };

/* The options of GETEX. */
struct getex_request {
    bool persist;
    enum expiry_unit unit;
    struct bytes expiry; /* The time in `unit`, unparsed. */
};

/* Return the unit that `word` names, in any case, or EXPIRY_NONE. */
enum expiry_unit expiry_unit_of(struct bytes word);
/* Convert `number` in `unit` to Unix ms; with EXPIRY_NONE, leave `*out` unchanged. Return false if
 * it is not a positive integer or overflows, after writing the error to `reply` unless that is
 * NULL. */
bool expiry_parse(struct reply *reply, const struct command *command, enum expiry_unit unit,
                  struct bytes number, int64_t now_ms, int64_t *out);
/* Parse the request of EXPIRE or its kin into bits of enum ttl_flag and a time in Unix ms, which
 * may be negative. Only the command, arguments and reply of `call` are used. Return false after
 * replying with an error. */
bool expire_parse(const struct data_call *call, int64_t now_ms, uint8_t *ttl_flags,
                  int64_t *expiry_ms);
/* Parse the options of GETEX, of which the last counts. Return false for a syntax error. */
bool expire_parse_getex(const struct bytes *argv, uint32_t argc, struct getex_request *request);
/* Return the flags EXPIRE_IN_MS and EXPIRE_AT of a unit. */
unsigned expiry_unit_variant(enum expiry_unit unit);
/* Convert the time of a hash field, with those flags, to Unix ms. Return false after replying with
 * an error if it is negative or no integer, or overflows. */
bool expire_parse_field_time(const struct data_call *call, struct bytes number, unsigned variant,
                             int64_t *expiry_ms);
/* Return the bit of enum ttl_flag for NX, XX, GT or LT, or 0 for any other word. */
uint8_t expire_condition_of(struct bytes word);
/* Return true if such bits allow a change of the expiry time. An old time of 0, which is no TTL,
 * counts as later than any other. */
bool expire_conditions_hold(uint8_t ttl_flags, int64_t old_ms, int64_t new_ms);
/* Reply with the expiry time `ms` as the command's variant asks. If it is 0, reply with -1, or with
 * -2 unless the key or field `exists`. */
void expire_reply_ttl(struct data_call *call, bool exists, int64_t ms);

/* EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT key time [NX|XX|GT|LT]: reply with 1 if the TTL was set,
 * else 0. A time in the past deletes the key. */
void apply_expire(struct data_call *call);
/* PERSIST key: remove the TTL. Reply with 1 if the key had one, else 0. */
void apply_persist(struct data_call *call);
/* GETEX key [EX|PX|EXAT|PXAT time | PERSIST]: reply with the value or null, and change the TTL. */
void apply_getex(struct data_call *call);
/* TTL, PTTL, EXPIRETIME and PEXPIRETIME key: reply with the time, -1 without a TTL, or -2 without a
 * key. */
void apply_ttl(struct data_call *call);
