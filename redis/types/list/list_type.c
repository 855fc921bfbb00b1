/* redis/types/list/list_type.c - the row of lists. */
#include "redis/types/list/list_type.h"

#include "redis/types/digest.h"

enum {
    LISTPACK_SIZE_MAX = 8192, /* Redis's default. */
    LISTPACK_ITEM_OVERHEAD = 2,
};

static bool serialize(struct data_call *call, const struct data_key *key, struct serial_part *part)
{
    struct collection *list = collection_open_found(call, key);
    uint64_t count = collection_count(list);

    if (part->rank == 0) {
        rdb_put_length(part->out, count);
    }
    struct collection_iterator all =
        collection_iterate(list, part->rank, count - part->rank, false);
    for (struct element element; !serial_part_is_full(part) && collection_next(&all, &element);
         part->rank++) {
        rdb_put_string(part->out, element.value);
    }
    return part->rank < count;
}

static bool restore_element(struct data_call *call, struct collection *collection,
                            const struct rdb_element *element)
{
    (void)call;
    collection_insert_at(collection, collection_count(collection), element->name);
    return true;
}

static enum rdb_result restore(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input)
{
    return data_type_restore_elements(call, key, type_byte, input, restore_element);
}

static bool rebuild_element(void *context, const struct rdb_element *element)
{
    rebuild_add(context, &(struct rebuild_item){&element->name, 1, .has_prefix = true});
    return true;
}

static enum rdb_result rebuild_value(struct rebuild *rebuild)
{
    return rebuild_elements(rebuild, "RPUSH", rebuild_element);
}

static bool digest_element(void *digest, const struct rdb_element *element)
{
    digest_chain(digest, element->name);
    return true;
}

static const struct rdb_sink DIGEST = {.element = digest_element};

static const char *encoding(struct data_call *call, const struct data_key *key)
{
    const struct collection *list = collection_open_found(call, key);
    uint64_t size = collection_size(list) + LISTPACK_ITEM_OVERHEAD * collection_count(list);

    return size <= LISTPACK_SIZE_MAX ? "listpack" : "quicklist";
}

static void peek_value(struct peek *peek, const struct data_key *key)
{
    struct collection *list = collection_open_found(peek->call, key);

    peek_select(peek, list, 0, collection_count(list));
    for (struct element_start element; peek_next(peek, &element);) {
        peek_begin_element(peek, 1);
        peek_put_text(peek, element.value, element.value_omitted);
    }
}

/* clang-format off */
const struct data_type LIST_TYPE = DATA_TYPE(
    .name = "list",
    .rdb_type = RDB_TYPE_LIST,
    .serialize = serialize,
    .restore = restore,
    .rebuild = rebuild_value,
    .digest_number = 1,
    .digest = &DIGEST,
    .encoding = encoding,
    .peek = peek_value,
    .wakes_waiters = true,
    .convergent = NULL,
    .feature_level = 0);
/* clang-format on */
