/* redis/types/hash/hash_type.c - the row of hashes. */
#include "redis/types/hash/hash_type.h"

#include "redis/types/digest.h"
#include "redis/types/hash/hash.h"

enum { LISTPACK_COUNT_MAX = 512 }; /* Redis's default. */

static bool serialize(struct data_call *call, const struct data_key *key, struct serial_part *part)
{
    struct collection *hash = collection_open_found(call, key);
    uint64_t count = member_count(call, hash, &HASH_MEMBERS);
    const struct field_ttls *ttls = collection_ttls(hash);
    const struct rdb_hash_format format = {ttls->count > 0 ? part->dialect : RDB_COMMON,
                                           ttls->first_ms};

    if (part->rank == 0) {
        rdb_hash_put_count(part->out, format, count);
    }
    struct member_iterator all = data_type_iterate_part(call, hash, &HASH_MEMBERS, count, part);
    for (struct rdb_element field; data_type_next_member(&all, hash, part, &field);) {
        rdb_hash_put_field(part->out, format, &field);
    }
    return part->rank < count;
}

/* An expired field is stored too. Active expiry removes it, once all clocks agree. */
static bool restore_field(struct data_call *call, struct collection *collection,
                          const struct rdb_element *field)
{
    return member_store(call, collection, field->name,
                        (struct member){field->value, field->expiry_ms});
}

static enum rdb_result restore(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input)
{
    return data_type_restore_elements(call, key, type_byte, input, restore_field);
}

static void rebuild_field_with_ttl(struct rebuild *rebuild, const struct rdb_element *field)
{
    const struct bytes argv[] = {BYTES_LITERAL("HSETEX"),
                                 rebuild->record->key,
                                 BYTES_LITERAL("PXAT"),
                                 rebuild_number(rebuild, field->expiry_ms),
                                 BYTES_LITERAL("FIELDS"),
                                 BYTES_LITERAL("1"),
                                 field->name,
                                 field->value};

    rebuild_add(rebuild, &(struct rebuild_item){argv, ARRAY_COUNT(argv), .member = &field->name});
}

static bool rebuild_field(void *context, const struct rdb_element *field)
{
    const struct bytes argv[] = {field->name, field->value};

    if (field->expiry_ms != 0) {
        rebuild_field_with_ttl(context, field);
    } else {
        rebuild_add(context, &(struct rebuild_item){argv, ARRAY_COUNT(argv), .has_prefix = true,
                                                    .member = &field->name});
    }
    return true;
}

static enum rdb_result rebuild_value(struct rebuild *rebuild)
{
    return rebuild_elements(rebuild, "HSET", rebuild_field);
}

static bool digest_field(void *digest, const struct rdb_element *field)
{
    digest_add_pair(digest, field->name, field->value);
    return true;
}

static const struct rdb_sink DIGEST = {.element = digest_field};

static bool is_short(struct collection *hash, struct element field)
{
    return field.key.size <= LISTPACK_ITEM_SIZE_MAX &&
           member_value(hash, field.value).size <= LISTPACK_ITEM_SIZE_MAX;
}

static const char *encoding(struct data_call *call, const struct data_key *key)
{
    struct collection *hash = collection_open_found(call, key);
    bool is_compact =
        data_type_is_compact(hash, collection_count(hash), LISTPACK_COUNT_MAX, is_short);

    return is_compact ? "listpack" : "hashtable";
}

static void peek_value(struct peek *peek, const struct data_key *key)
{
    struct collection *hash = collection_open_found(peek->call, key);

    peek_select(peek, hash, 0, collection_count(hash) - collection_ttls(hash)->count);
    peek->length = member_count(peek->call, hash, &HASH_MEMBERS);
    for (struct element_start element; peek_next(peek, &element);) {
        const struct member field = member_decode(hash, element.value);
        if (data_has_expired(peek->call, key, field.expiry_ms)) {
            continue;
        }
        peek_begin_element(peek, field.expiry_ms == 0 ? 2 : 3);
        peek_put_text(peek, member_name(hash, element.key), element.key_omitted);
        peek_put_text(peek, field.value, element.value_omitted);
        if (field.expiry_ms != 0) {
            reply_integer(peek->call->reply, field.expiry_ms - peek->call->context->now_ms);
        }
    }
}

static struct member_iterator iterate(struct data_call *call, struct collection *collection)
{
    return member_iterate(call, collection, &HASH_MEMBERS);
}

/* clang-format off */
static const struct convergent_type CONVERGENT = CONVERGENT_TYPE(
    .count = collection_count,
    .iterate = iterate,
    .value_size = data_type_member_size,
    .get = data_type_get_member,
    .put = data_type_put_member);

const struct data_type HASH_TYPE = DATA_TYPE(
    .name = "hash",
    .rdb_type = RDB_TYPE_HASH,
    .serialize = serialize,
    .restore = restore,
    .rebuild = rebuild_value,
    .digest_number = 4,
    .digest = &DIGEST,
    .encoding = encoding,
    .peek = peek_value,
    .wakes_waiters = false,
    .convergent = &CONVERGENT,
    .feature_level = 0);
/* clang-format on */
