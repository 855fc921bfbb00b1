/* node/types/generic/serialize.c - converts between collections and RDB objects. */
#include "node/types/generic/serialize.h"

#include "node/types/hash.h"
#include "node/types/set.h"
#include "node/types/stream/group.h"
#include "node/types/zset/zset.h"

static enum value_type type_of(const struct collection *collection)
{
    return collection_key(collection)->value.type;
}

static struct rdb_stream_id id_to_rdb(struct stream_id id)
{
    return (struct rdb_stream_id){id.ms, id.sequence};
}

static struct stream_id id_from_rdb(struct rdb_stream_id id)
{
    return (struct stream_id){id.ms, id.sequence};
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

static void put_entries(struct stream *stream, struct buf *out)
{
    struct stream_iterator all = stream_iterate(stream, 0, stream->length, false);
    struct rdb_stream_entry node[RDB_STREAM_NODE_ENTRIES];
    struct stream_entry entry;
    size_t count = 0;

    rdb_stream_put_nodes_count(out, stream->length);
    while (stream_next(&all, &entry)) {
        node[count++] =
            (struct rdb_stream_entry){id_to_rdb(entry.id), entry.strings, entry.strings_count / 2};
        if (count == RDB_STREAM_NODE_ENTRIES) {
            rdb_stream_put_node(out, node, count);
            count = 0;
        }
    }
    if (count > 0) {
        rdb_stream_put_node(out, node, count);
    }
}

static void put_consumer(const struct group *group, const struct group_consumer *consumer,
                         struct buf *out)
{
    struct group_cursor own = group_pending_from(group, &consumer->name, STREAM_ID_MIN);
    struct group_pending pending;

    rdb_stream_put_consumer(out, &(struct rdb_stream_consumer){consumer->name, consumer->seen_ms});
    rdb_put_length(out, group_pending_count(group, &consumer->name));
    while (group_pending_next(&own, &pending)) {
        rdb_stream_put_id(out, id_to_rdb(pending.id));
    }
}

static void put_group(const struct group *group, struct buf *out)
{
    struct group_cursor all = group_pending_from(group, NULL, STREAM_ID_MIN);
    uint64_t consumers_count = group_consumers_count(group);
    struct group_pending pending;

    rdb_stream_put_group(out, &(struct rdb_stream_group){.name = group->name,
                                                         .last_id = id_to_rdb(group->last_id),
                                                         .entries_read = group->entries_read});
    rdb_put_length(out, group_pending_count(group, NULL));
    while (group_pending_next(&all, &pending)) {
        rdb_stream_put_pending(out, &(struct rdb_stream_pending){id_to_rdb(pending.id),
                                                                 pending.delivered_ms,
                                                                 pending.deliveries_count});
    }
    rdb_put_length(out, consumers_count);
    for (uint64_t i = 0; i < consumers_count; i++) {
        const struct group_consumer consumer = group_consumer_at(group, i);
        put_consumer(group, &consumer, out);
    }
}

static void put_stream(struct stream *stream, struct buf *out)
{
    put_entries(stream, out);
    rdb_stream_put_summary(out, &(struct rdb_stream_summary){
                                    .length = stream->length,
                                    .last_id = id_to_rdb(stream->last_id),
                                    .first_id = id_to_rdb(stream->first_id),
                                    .deleted_id = id_to_rdb(stream->max_deleted_id),
                                    .entries_added = stream->entries_added,
                                });
    rdb_put_length(out, stream->groups_count);
    for (uint64_t i = 0; i < stream->groups_count; i++) {
        const struct group group = group_at(stream, i);
        put_group(&group, out);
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
    } else if (type == VALUE_STREAM) {
        put_stream(stream_of(call, collection), out);
    } else {
        put_members(call, collection, type == VALUE_HASH ? &HASH_MEMBERS : &SET_MEMBERS, out);
    }
}

/* ---- Into a collection ---- */

struct builder {
    struct data_call *call;
    struct collection *collection;
    struct rdb_input *input;
    struct stream *stream; /* NULL for other types. */
    struct group group;    /* The group that is being read. */
    struct bytes consumer; /* The consumer that is being read. */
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

static void add_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct builder *builder = context;
    uint64_t size = 0;

    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        size += entry->strings[i].size;
    }
    if (size > builder->input->size_max) {
        rdb_fail(builder->input, RDB_TOO_LARGE);
        return;
    }
    bool is_appended = stream_append(builder->stream,
                                     &(struct stream_entry){id_from_rdb(entry->id), entry->strings,
                                                            (uint32_t)(2 * entry->fields_count)});
    ASSERT(is_appended); /* The decoder has checked the order. */
}

static void set_summary(void *context, const struct rdb_stream_summary *summary)
{
    struct builder *builder = context;

    (void)rdb_require(builder->input,
                      stream_set_history(builder->stream, id_from_rdb(summary->last_id),
                                         summary->entries_added, id_from_rdb(summary->deleted_id)));
}

static bool add_group(void *context, const struct rdb_stream_group *group)
{
    struct builder *builder = context;

    builder->group = (struct group){
        .stream = builder->stream,
        .name = arena_copy_bytes(data_arena(builder->call), group->name),
        .last_id = id_from_rdb(group->last_id),
        .entries_read = group->entries_read,
    };
    if (group->is_legacy) {
        group_advance(&builder->group, builder->group.last_id); /* Estimates entries_read. */
    }
    return group_create(&builder->group);
}

static bool add_consumer(void *context, const struct rdb_stream_consumer *consumer)
{
    struct builder *builder = context;

    builder->consumer = arena_copy_bytes(data_arena(builder->call), consumer->name);
    return group_consumer_put(&builder->group,
                              &(struct group_consumer){builder->consumer, consumer->seen_ms});
}

static void add_pending(void *context, const struct rdb_stream_pending *pending)
{
    struct builder *builder = context;

    (void)group_pending_put(&builder->group,
                            &(struct group_pending){.id = id_from_rdb(pending->id),
                                                    .consumer = builder->consumer,
                                                    .delivered_ms = pending->delivered_ms,
                                                    .deliveries_count = pending->deliveries});
}

enum rdb_result serialize_restore(struct data_call *call, struct collection *collection,
                                  uint8_t type_byte, struct rdb_input *input)
{
    static const struct rdb_sink SINK = {
        .element = add_element,
        .stream = {add_entry, set_summary, add_group, add_consumer, add_pending},
    };
    struct builder builder = {
        .call = call,
        .collection = collection,
        .input = input,
        .stream = type_of(collection) == VALUE_STREAM ? stream_of(call, collection) : NULL,
    };

    ASSERT(collection_count(collection) == 0);
    enum rdb_result result = rdb_object_read(input, type_byte, &SINK, &builder);
    if (result == RDB_OK && builder.stream != NULL) {
        stream_save(builder.stream, NULL);
    } else if (result == RDB_OK) {
        collection_save(collection, NOTIFY_GENERIC, NULL);
    }
    return result;
}
