/* redis/types/generic/object.h - OBJECT and MEMORY USAGE, which describe how a value is stored.
 *
 * Ringfort has none of Redis's encodings. It reports the one that Redis 7.0 would use with its
 * default thresholds, if the value had just been loaded. Pure. */
#pragma once

#include "redis/types/data.h"

/* The variants of apply_object. */
enum object_subcommand { OBJECT_ENCODING, OBJECT_FREQ, OBJECT_IDLETIME, OBJECT_REFCOUNT };

/* Return the reference count that Redis would report for a string. */
int64_t object_string_references(struct bytes value);

/* OBJECT ENCODING, FREQ, IDLETIME and REFCOUNT key: reply with the property, or with null. FREQ is
 * an error for an existing key. IDLETIME needs a transaction. */
void apply_object(struct data_call *call);
/* MEMORY USAGE key [SAMPLES count]: reply with an estimate of the bytes that the key takes when all
 * of it is cached, or with null. No page is read. An invalid option is an error. */
void apply_memory_usage(struct data_call *call);
/* Return the seconds from the last use in `access` to `now_ms`, and at least 0. */
int64_t object_idle_s(struct key_access access, int64_t now_ms);
/* Reply to `command`, which is OBJECT IDLETIME or OBJECT FREQ, for a key that exists. As in Redis,
 * the first is an error with an LFU policy, and the second with any other. */
void object_reply_access(struct reply *reply, const struct command *command,
                         enum eviction_policy policy, struct key_access access, int64_t now_ms);
