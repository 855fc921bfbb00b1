/* redis/types/cache_effects.h - the side effects that tell a tracking client's node which keys a
 * transaction has read and written (redis/tracking/tracking.h). Pure. */
#pragma once

#include "quorum/record/key_state.h"
#include "redis/types/data.h"
#include "redis/types/effects.h"

/* The tag of EFFECT_TRACKED. */
enum cache_use {
    CACHE_USE_READ,        /* A read-only command has read the stored value. */
    CACHE_USE_READ_WRITE,  /* It has read a write of the transaction's batch, which has no rank yet.
                            */
    CACHE_USE_CHANGED,     /* The program has written the key, which its batch has read. */
    CACHE_USE_OVERWRITTEN, /* The program has written the key, which its batch has not read. */
};

/* Return true if Redis tracks the keys of this command. */
bool cache_effects_is_read(const struct command *command);
/* Return the Unix ms at which a value or the first of its fields expires, or 0 if none does. Once a
 * field has expired by `now_ms`, its removal changes the value soon, so the fields do not count. */
int64_t cache_effects_expiry_ms(const struct txn_value *value, int64_t now_ms);
/* Report the keys that a command has just read, if it is read-only. */
void cache_effects_report_reads(const struct data_call *call);
/* Report the keys that the program has used and that its batch has written. */
void cache_effects_report_writes(struct data_context *context);
/* Return the stored state of the key of a valid EFFECT_TRACKED. */
struct key_state cache_effects_state(const struct side_effect *effect);
