/* redis/types/generic/serialize.c - converts between collections and RDB objects. */
#include "redis/types/generic/serialize.h"

#include "redis/types/hash/hash.h"
#include "redis/types/set/set.h"
#include "redis/types/stream/group.h"
#include "redis/types/zset/zset.h"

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

/* The output of serialize_part. */
struct part {
    struct buf *out;
    size_t start, size_max;
    uint64_t rank; /* Of the next element. */
    struct rdb_hash_format hash;
};

static bool is_full(const struct part *part)
{
    return part->out->size - part->start >= part->size_max;
}

static void put_element(struct part *part, enum value_type type, struct rdb_element element)
{
    if (type == VALUE_HASH) {
        rdb_hash_put_field(part->out, part->hash, &element);
    } else {
        rdb_object_put_element(part->out, type, &element);
    }
    part->rank++;
}

static void put_list(struct collection *list, uint64_t left, struct part *part)
{
    struct collection_iterator all = collection_iterate(list, part->rank, left, false);
    struct element element;

    while (!is_full(part) && collection_next(&all, &element)) {
        put_element(part, VALUE_LIST, (struct rdb_element){.name = element.value});
    }
}

static void put_members(struct data_call *call, struct collection *collection, uint64_t left,
                        struct part *part)
{
    enum value_type type = type_of(collection);
    struct member_iterator all = {0};
    struct element member;

    if (part->rank == 0) {
        all = member_iterate(call, collection, type == VALUE_HASH ? &HASH_MEMBERS : &SET_MEMBERS);
    } else {
        all.large = collection_iterate(collection, part->rank, left, false);
    }
    /* A small collection is not listed by rank, so it cannot be continued. */
    while ((all.is_small || !is_full(part)) && member_next(&all, &member)) {
        const struct member stored = member_decode(collection, member.value);
        put_element(part, type,
                    (struct rdb_element){member.key, stored.value, .expiry_ms = stored.expiry_ms});
    }
}

static void put_zset(struct collection *zset, uint64_t left, struct part *part)
{
    struct zset_iterator all = zset_iterate(zset, (struct zset_range){part->rank, left}, false);
    struct zset_entry entry;

    while (!is_full(part) && zset_next(&all, &entry)) {
        put_element(part, VALUE_ZSET,
                    (struct rdb_element){.name = entry.member, .score = entry.score});
    }
}

static void put_entries(struct stream *stream, struct part *part)
{
    struct stream_iterator all =
        stream_iterate(stream, part->rank, stream->length - part->rank, false);
    struct rdb_stream_entry node[RDB_STREAM_NODE_ENTRIES];
    struct stream_entry entry;
    size_t count = 0;

    while (!is_full(part) && stream_next(&all, &entry)) {
        node[count++] =
            (struct rdb_stream_entry){id_to_rdb(entry.id), entry.strings, entry.strings_count / 2};
        part->rank++;
        if (count == RDB_STREAM_NODE_ENTRIES || part->rank == stream->length) {
            rdb_stream_put_node(part->out, node, count);
            count = 0;
        }
    }
}

static void put_consumer(const struct group *group, const struct group_consumer *consumer,
                         struct buf *out)
{
    struct group_cursor own = group_pending_from(group, &consumer->name, STREAM_ID_MIN);
    struct group_pending pending;

    rdb_stream_put_consumer(
        out, &(struct rdb_stream_consumer){consumer->name, consumer->seen_ms, consumer->active_ms});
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

static void put_stream_end(struct stream *stream, struct buf *out)
{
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

bool serialize_part(struct data_call *call, struct collection *collection, enum rdb_dialect dialect,
                    uint64_t *rank, size_t size_max, struct buf *out)
{
    enum value_type type = type_of(collection);
    struct stream *stream = type == VALUE_STREAM ? stream_of(call, collection) : NULL;
    uint64_t count = stream != NULL       ? stream->length
                     : type == VALUE_ZSET ? zset_count(collection)
                     : type == VALUE_HASH ? member_count(call, collection, &HASH_MEMBERS)
                                          : collection_count(collection);
    const struct field_ttls *ttls = collection_ttls(collection);
    const struct rdb_hash_format hash = {ttls->count > 0 ? dialect : RDB_COMMON, ttls->first_ms};

    ASSERT(size_max > 0);
    if (*rank == 0 && type == VALUE_HASH) {
        rdb_hash_put_count(out, hash, count);
    } else if (*rank == 0) {
        (stream != NULL ? rdb_stream_put_nodes_count : rdb_put_length)(out, count);
    }
    struct part part = {out, out->size, size_max, *rank, hash};
    if (stream != NULL) {
        put_entries(stream, &part);
    } else if (type == VALUE_LIST) {
        put_list(collection, count - *rank, &part);
    } else if (type == VALUE_ZSET) {
        put_zset(collection, count - *rank, &part);
    } else {
        put_members(call, collection, count - *rank, &part);
    }
    if (stream != NULL && part.rank == count) {
        put_stream_end(stream, out);
    }
    *rank = part.rank;
    return part.rank < count;
}

enum rdb_dialect serialize_collection(struct data_call *call, struct collection *collection,
                                      struct buf *out)
{
    enum rdb_dialect dialect = collection_ttls(collection)->count > 0 ? RDB_VALKEY : RDB_COMMON;
    uint64_t rank = 0;

    if (dialect == RDB_COMMON) {
        rdb_object_put_type(out, type_of(collection));
    } else {
        buf_put_u8(out, rdb_hash_type_byte(dialect));
    }
    (void)serialize_part(call, collection, dialect, &rank, SIZE_MAX, out);
    return dialect;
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
        /* An expired field is stored too. Active expiry removes it, once all clocks agree. */
        return member_store(builder->call, collection, element->name,
                            (struct member){element->value, element->expiry_ms});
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
    return group_consumer_put(
        &builder->group,
        &(struct group_consumer){builder->consumer, consumer->seen_ms, consumer->active_ms});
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
