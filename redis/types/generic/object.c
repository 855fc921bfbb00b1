/* redis/types/generic/object.c - OBJECT and MEMORY USAGE, which describe how a value is stored. */
#include "redis/types/generic/object.h"

#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/key_uses.h"

enum { SHARED_INTEGERS = 10000 }; /* As in Redis. */

/* ---- OBJECT ---- */

int64_t object_string_references(struct bytes value)
{
    int64_t number;
    bool shared = bytes_to_i64(value, &number) && number >= 0 && number < SHARED_INTEGERS;

    return shared ? INT32_MAX : 1;
}

int64_t object_idle_s(struct key_access access, int64_t now_ms)
{
    return (now_ms - MIN(MAX(access.used_ms, (int64_t)0), now_ms)) / 1000;
}

void object_reply_access(struct reply *reply, const struct command *command,
                         enum eviction_policy policy, struct key_access access, int64_t now_ms)
{
    bool is_lfu = policy_is_lfu(policy);

    if (is_lfu == (command->variant == OBJECT_FREQ)) {
        reply_integer(reply, is_lfu ? access.frequency : object_idle_s(access, now_ms));
        return;
    }
    reply_error_printf(reply,
                       "ERR An LFU maxmemory policy is %s not tracked. Please note that when "
                       "switching between policies at runtime LRU and LFU data will take some time "
                       "to adjust.",
                       is_lfu ? "selected, idle time" : "not selected, access frequency");
}

static void reply_access(struct data_call *call, const struct data_key *key)
{
    const struct data_host *host = &call->context->host;
    struct bytes encoded = key_encode(data_arena(call), key->database, key->name);
    int64_t written_ms = txn_view_written_ms(data_view(call->context), encoded);
    const struct key_access access =
        key_uses_foresee(call, encoded, host->access(host->context, encoded, written_ms));

    object_reply_access(call->reply, call->command, options_policy(host->options, key->database),
                        access, call->context->now_ms);
}

void apply_object(struct data_call *call)
{
    const struct data_key key = data_get(call, call->argv[2], 0);
    bool is_small_string = key.value.type == VALUE_STRING;

    /* Redis counts this lookup, but sends no "keymiss" event for it. */
    call->context->hits += key.found;
    call->context->misses += !key.found;
    if (!key.found) {
        reply_null(call->reply);
    } else if (call->command->variant == OBJECT_ENCODING) {
        reply_bulk_text(call->reply, data_type_of(key.value.type)->encoding(call, &key));
    } else if (call->command->variant == OBJECT_REFCOUNT) {
        reply_integer(call->reply, is_small_string ? object_string_references(key.value.bytes) : 1);
    } else {
        reply_access(call, &key);
    }
}

/* ---- MEMORY USAGE ---- */

/* The number of samples is checked and ignored, because every collection knows its size. */
static bool parse_samples(struct data_call *call)
{
    for (uint32_t i = 3; i < call->argc; i += 2) {
        int64_t samples = -1;
        if (bytes_match_option(call->argv[i], "SAMPLES") && i + 1 < call->argc &&
            !data_parse_i64(call->reply, call->argv[i + 1], &samples)) {
            return false;
        }
        if (samples < 0) {
            reply_error(call->reply, ERROR_SYNTAX);
            return false;
        }
    }
    return true;
}

void apply_memory_usage(struct data_call *call)
{
    if (!parse_samples(call)) {
        return;
    }
    const struct data_key key = data_get(call, call->argv[2], DATA_METADATA);
    if (!key.found) {
        reply_null(call->reply);
        return;
    }
    struct bytes encoded = key_encode(data_arena(call), key.database, key.name);
    reply_integer(call->reply,
                  (int64_t)value_logical_size(encoded, key.value.type, key.value.bytes) +
                      key.value.omitted_size);
}
