/* node/types/generic/serialize.c - converts between collections and RDB objects. */
#include "node/types/generic/serialize.h"

#include "node/types/hash.h"
#include "node/types/set.h"
#include "node/types/zset/zset.h"

static enum value_type type_of(const struct collection *collection)
{
    return collection_key(collection)->value.type;
}

/* ---- From a collection ---- */

static void put_list(struct collection *list, struct buf *out)
{
    struct collection_iterator all = collection_iterate(list, 0, collection_count(list), false);
    struct element element;

    rdb_put_length(out, collection_count(list));
    while (collection_next(&all, &element)) {
        rdb_object_put_element(out, VALUE_LIST, &(struct rdb_element){.name = element.value});
    }
}

static void put_members(struct data_call *call, struct collection *collection,
                        const struct member_type *type, struct buf *out)
{
    struct member_iterator all = member_iterate(call, collection, type);
    struct element member;

    rdb_put_length(out, collection_count(collection));
    while (member_next(&all, &member)) {
        const struct rdb_element element = {.name = member.key,
                                            .value = member_value(collection, member.value)};
        rdb_object_put_element(out, type->type, &element);
    }
}

static void put_zset(struct collection *zset, struct buf *out)
{
    struct zset_iterator all = zset_iterate(zset, (struct zset_range){0, zset_count(zset)}, false);
    struct zset_entry entry;

    rdb_put_length(out, zset_count(zset));
    while (zset_next(&all, &entry)) {
        const struct rdb_element element = {.name = entry.member, .score = entry.score};
        rdb_object_put_element(out, VALUE_ZSET, &element);
    }
}

void serialize_collection(struct data_call *call, struct collection *collection, struct buf *out)
{
    enum value_type type = type_of(collection);

    rdb_object_put_type(out, type);
    if (type == VALUE_LIST) {
        put_list(collection, out);
    } else if (type == VALUE_ZSET) {
        put_zset(collection, out);
    } else {
        put_members(call, collection, type == VALUE_HASH ? &HASH_MEMBERS : &SET_MEMBERS, out);
    }
}

/* ---- Into a collection ---- */

struct builder {
    struct data_call *call;
    struct collection *collection;
};

static bool add_element(void *context, const struct rdb_element *element)
{
    struct builder *builder = context;
    struct collection *collection = builder->collection;

    switch (type_of(collection)) {
    case VALUE_LIST:
        collection_insert_at(collection, collection_count(collection), element->name);
        return true;
    case VALUE_SET:
        return set_add(builder->call, collection, element->name);
    case VALUE_ZSET:
        return zset_put(builder->call, collection,
                        (struct zset_entry){element->name, element->score});
    default:
        ASSERT(type_of(collection) == VALUE_HASH);
        return member_put(builder->call, collection, element->name, element->value);
    }
}

enum rdb_result serialize_restore(struct data_call *call, struct collection *collection,
                                  uint8_t type_byte, struct rdb_input *input)
{
    static const struct rdb_sink SINK = {.element = add_element};
    struct builder builder = {.call = call, .collection = collection};

    if (type_of(collection) == VALUE_STREAM) {
        return RDB_UNSUPPORTED_TYPE;
    }
    enum rdb_result result = rdb_object_read(input, type_byte, &SINK, &builder);
    if (result == RDB_OK) {
        collection_save(collection, NOTIFY_GENERIC, NULL);
    }
    return result;
}
