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
