/* redis/types/generic/object.c - OBJECT and MEMORY USAGE, which describe how a value is stored. */
#include "redis/types/generic/object.h"

#include "quorum/record/key.h"
#include "redis/types/member.h"
#include "redis/types/zset/zset.h"

enum {
    /* Redis's default thresholds. */
    EMBEDDED_SIZE_MAX = 44,
    SHARED_INTEGERS = 10000,
    INTSET_COUNT_MAX = 512,
    HASH_LISTPACK_COUNT_MAX = 512,
    SET_LISTPACK_COUNT_MAX = 128,
    ZSET_LISTPACK_COUNT_MAX = 128,
    LIST_LISTPACK_SIZE_MAX = 8192,
    LISTPACK_ITEM_SIZE_MAX = 64,

    RECORD_OVERHEAD = 96, /* Bytes for a record, its version, its cache entry and their index. */
    ELEMENT_OVERHEAD = 2, /* Bytes for the sizes of an element's key and value. */
};

/* ---- OBJECT ---- */

const char *object_string_encoding(struct bytes value)
{
    int64_t number;

    return bytes_to_i64(value, &number)      ? "int"
           : value.size <= EMBEDDED_SIZE_MAX ? "embstr"
                                             : "raw";
}

int64_t object_string_references(struct bytes value)
{
    int64_t number;
    bool shared = bytes_to_i64(value, &number) && number >= 0 && number < SHARED_INTEGERS;

    return shared ? INT32_MAX : 1;
}

static bool member_is_compact(struct collection *collection, enum value_type type, bool as_integer,
                              struct element member)
{
    struct bytes name = member_name(collection, member.key);
    int64_t number;

    if (as_integer) {
        return bytes_to_i64(name, &number);
    }
    return name.size <= LISTPACK_ITEM_SIZE_MAX &&
           (type != VALUE_HASH ||
            member_value(collection, member.value).size <= LISTPACK_ITEM_SIZE_MAX);
}

/* Return true if Redis would keep a hash, set or sorted set in a listpack, or with `as_integers` in
 * an intset. */
static bool is_compact(struct data_call *call, const struct data_key *key, uint64_t count_max,
                       bool as_integers)
{
    struct collection *collection = collection_open_found(call, key);
    enum value_type type = key->value.type;
    uint64_t count = type == VALUE_ZSET ? zset_count(collection) : collection_count(collection);
    struct collection_iterator members = collection_iterate(collection, 0, count, false);
    struct element member;
    bool compact = count <= count_max && collection_ttls(collection)->count == 0;

    while (compact && collection_next(&members, &member)) {
        compact = member_is_compact(collection, type, as_integers, member);
    }
    return compact;
}

static bool is_short_list(const struct collection *list)
{
    return collection_size(list) + ELEMENT_OVERHEAD * collection_count(list) <=
           LIST_LISTPACK_SIZE_MAX;
}

static const char *encoding_of(struct data_call *call, const struct data_key *key)
{
    switch (key->value.type) {
    case VALUE_LIST:
        return is_short_list(collection_open_found(call, key)) ? "listpack" : "quicklist";
    case VALUE_SET:
        return is_compact(call, key, INTSET_COUNT_MAX, true)          ? "intset"
               : is_compact(call, key, SET_LISTPACK_COUNT_MAX, false) ? "listpack"
                                                                      : "hashtable";
    case VALUE_ZSET:
        return is_compact(call, key, ZSET_LISTPACK_COUNT_MAX, false) ? "listpack" : "skiplist";
    case VALUE_HASH:
        return is_compact(call, key, HASH_LISTPACK_COUNT_MAX, false) ? "listpack" : "hashtable";
    case VALUE_STREAM:
        return "stream";
    case VALUE_PAGED_STRING:
        return "raw";
    default:
        return object_string_encoding(key->value.bytes);
    }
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
        reply_bulk_text(call->reply, encoding_of(call, &key));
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
