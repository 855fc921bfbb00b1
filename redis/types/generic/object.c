/* redis/types/generic/object.c - OBJECT and MEMORY USAGE, which describe how a value is stored. */
#include "redis/types/generic/object.h"

#include "quorum/record/key.h"
#include "redis/types/generic/type_table.h"

enum {
    SHARED_INTEGERS = 10000, /* As in Redis. */
    RECORD_OVERHEAD = 96,    /* Bytes for a record, its version, its cache entry and their index. */
    ELEMENT_OVERHEAD = 2,    /* Bytes for the sizes of an element's key and value. */
};

/* ---- OBJECT ---- */

int64_t object_string_references(struct bytes value)
{
    int64_t number;
    bool shared = bytes_to_i64(value, &number) && number >= 0 && number < SHARED_INTEGERS;

    return shared ? INT32_MAX : 1;
}

static int64_t idle_s(struct data_call *call, const struct data_key *key)
{
    const struct data_host *host = &call->context->host;
    struct bytes encoded = key_encode(data_arena(call), key->database, key->name);

    return host->idle_s(host->context, encoded,
                        txn_view_written_ms(data_view(call->context), encoded));
}

void apply_object(struct data_call *call)
{
    const struct data_key key = data_get(call, call->argv[2], 0);
    bool is_small_string = key.value.type == VALUE_STRING;

    if (!key.found) {
        reply_null(call->reply);
    } else if (call->command->variant == OBJECT_ENCODING) {
        reply_bulk_text(call->reply, data_type_of(key.value.type)->encoding(call, &key));
    } else if (call->command->variant == OBJECT_IDLETIME) {
        reply_integer(call->reply, idle_s(call, &key));
    } else if (call->command->variant == OBJECT_REFCOUNT) {
        reply_integer(call->reply, is_small_string ? object_string_references(key.value.bytes) : 1);
    } else {
        reply_error(call->reply,
                    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. "
                    "Please note that when switching between policies at runtime LRU and LFU data "
                    "will take some time to adjust.");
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

static uint64_t value_usage(struct data_call *call, const struct data_key *key)
{
    if (key->value.type == VALUE_STRING) {
        return key->value.bytes.size;
    }
    struct collection *collection = collection_open_found(call, key);
    if (!collection_has_pages(collection)) {
        return key->value.bytes.size;
    }
    uint64_t size = collection_size(collection) + collection_count(collection) * ELEMENT_OVERHEAD;
    return key->value.bytes.size + size + size / TREE_PAGE_SIZE * RECORD_OVERHEAD;
}

void apply_memory_usage(struct data_call *call)
{
    if (!parse_samples(call)) {
        return;
    }
    const struct data_key key = data_get(call, call->argv[2], 0);
    if (!key.found) {
        reply_null(call->reply);
        return;
    }
    size_t key_size = key_encode(data_arena(call), key.database, key.name).size;
    reply_integer(call->reply, (int64_t)(RECORD_OVERHEAD + key_size + value_usage(call, &key)));
}
