/* redis/types/data_type.c - the functions that the rows of several data types share. */
#include "redis/types/data_type.h"

/* The context of add_element. */
struct builder {
    struct data_call *call;
    struct collection *collection;
    bool (*add)(struct data_call *call, struct collection *collection,
                const struct rdb_element *element);
};

struct collection *data_type_create(struct data_call *call, const struct data_key *key)
{
    struct collection *collection = collection_create(call, key->name, key->value.type);

    collection_set_expiry(collection, key->value.expiry_ms);
    return collection;
}

static bool add_element(void *context, const struct rdb_element *element)
{
    struct builder *builder = context;

    return builder->add(builder->call, builder->collection, element);
}

enum rdb_result data_type_restore_elements(struct data_call *call, const struct data_key *key,
                                           uint8_t type_byte, struct rdb_input *input,
                                           bool (*add)(struct data_call *call,
                                                       struct collection *collection,
                                                       const struct rdb_element *element))
{
    static const struct rdb_sink SINK = {.element = add_element};
    struct builder builder = {call, data_type_create(call, key), add};
    enum rdb_result result = rdb_object_read(input, type_byte, &SINK, &builder);

    if (result == RDB_OK) {
        collection_save(builder.collection, NOTIFY_GENERIC, NULL);
    }
    return result;
}

/* ---- Hashes, sets and sorted sets ---- */

struct member_iterator data_type_iterate_part(struct data_call *call, struct collection *collection,
                                              const struct member_type *type, uint64_t count,
                                              const struct serial_part *part)
{
    if (part->rank == 0) {
        return member_iterate(call, collection, type);
    }
    return (struct member_iterator){
        .large = collection_iterate(collection, part->rank, count - part->rank, false)};
}

bool data_type_next_member(struct member_iterator *members, struct collection *collection,
                           struct serial_part *part, struct rdb_element *element)
{
    struct element member;

    /* A small collection is not listed by rank, so it cannot be continued. */
    if ((!members->is_small && serial_part_is_full(part)) || !member_next(members, &member)) {
        return false;
    }
    const struct member stored = member_decode(collection, member.value);
    *element = (struct rdb_element){member.key, stored.value, .expiry_ms = stored.expiry_ms};
    part->rank++;
    return true;
}

bool data_type_is_compact(struct collection *collection, uint64_t count, uint64_t count_max,
                          bool (*fits)(struct collection *collection, struct element member))
{
    struct collection_iterator members = collection_iterate(collection, 0, count, false);
    struct element member;
    bool compact = count <= count_max && collection_ttls(collection)->count == 0;

    while (compact && collection_next(&members, &member)) {
        compact =
            fits(collection, (struct element){member_name(collection, member.key), member.value});
    }
    return compact;
}

bool data_type_name_is_short(struct collection *collection, struct element member)
{
    (void)collection;
    return member.key.size <= LISTPACK_ITEM_SIZE_MAX;
}

size_t data_type_member_size(struct collection *collection, struct bytes stored)
{
    return member_value(collection, stored).size;
}

bool data_type_get_member(struct data_call *call, struct collection *collection,
                          struct elements_item *item)
{
    return member_get(call, collection, item->name, &item->value);
}

void data_type_put_member(struct data_call *call, struct collection *collection,
                          struct elements_item item)
{
    (void)member_put(call, collection, item.name, item.value);
}
