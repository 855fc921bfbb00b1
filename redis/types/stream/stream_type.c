/* redis/types/stream/stream_type.c - the row of streams. */
#include "redis/types/stream/stream_type.h"

#include "redis/types/digest.h"
#include "redis/types/stream/group.h"

#include <inttypes.h>
#include <stdio.h>

static struct rdb_stream_id id_to_rdb(struct stream_id id)
{
    return (struct rdb_stream_id){id.ms, id.sequence};
}

static struct stream_id id_from_rdb(struct rdb_stream_id id)
{
    return (struct stream_id){id.ms, id.sequence};
}

/* ---- serialize ---- */

static void put_entries(struct stream *stream, struct serial_part *part)
{
    struct stream_iterator all =
        stream_iterate(stream, part->rank, stream->length - part->rank, false);
    struct rdb_stream_entry node[RDB_STREAM_NODE_ENTRIES];
    struct stream_entry entry;
    size_t count = 0;

    while (!serial_part_is_full(part) && stream_next(&all, &entry)) {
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

/* The consumer groups are all in the last part. */
static bool serialize(struct data_call *call, const struct data_key *key, struct serial_part *part)
{
    struct stream *stream = stream_of(call, collection_open_found(call, key));

    if (part->rank == 0) {
        rdb_stream_put_nodes_count(part->out, stream->length);
    }
    put_entries(stream, part);
    if (part->rank == stream->length) {
        put_stream_end(stream, part->out);
    }
    return part->rank < stream->length;
}

/* ---- restore ---- */

struct builder {
    struct data_call *call;
    struct rdb_input *input;
    struct stream *stream;
    struct group group;    /* The group that is being read. */
    struct bytes consumer; /* The consumer that is being read. */
};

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

static enum rdb_result restore(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input)
{
    static const struct rdb_sink SINK = {
        .stream = {add_entry, set_summary, add_group, add_consumer, add_pending}};
    struct builder builder = {
        .call = call, .input = input, .stream = stream_of(call, data_type_create(call, key))};
    enum rdb_result result = rdb_object_read(input, type_byte, &SINK, &builder);

    if (result == RDB_OK) {
        stream_save(builder.stream, NULL);
    }
    return result;
}

/* ---- rebuild ---- */

struct rebuilder {
    struct rebuild *rebuild;
    struct buf group; /* The name of the group that is being read. */
};

static struct bytes id_text(struct rebuild *rebuild, struct rdb_stream_id id)
{
    return bytes_of(arena_printf(rebuild->arena, "%" PRIu64 "-%" PRIu64, id.ms, id.sequence));
}

static void rebuild_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct rebuild *rebuild = ((struct rebuilder *)context)->rebuild;
    size_t argc = 3 + 2 * entry->fields_count;
    struct bytes *argv = ARENA_ARRAY(rebuild->arena, struct bytes, argc);

    argv[0] = BYTES_LITERAL("XADD");
    argv[1] = rebuild->record->key;
    argv[2] = id_text(rebuild, entry->id);
    memcpy(argv + 3, entry->strings, (argc - 3) * sizeof(*argv));
    rebuild_add_command(rebuild, argv, argc);
}

/* XSETID refuses a deleted ID above the last ID, but a later one with ENTRIESADDED can lower
 * the last ID. */
static void rebuild_summary(void *context, const struct rdb_stream_summary *summary)
{
    const struct bytes highest = BYTES_LITERAL("18446744073709551615-18446744073709551615");
    const struct bytes xgroup = BYTES_LITERAL("XGROUP"), xsetid = BYTES_LITERAL("XSETID");
    struct rebuild *rebuild = ((struct rebuilder *)context)->rebuild;
    const struct bytes key = rebuild->record->key, zero = BYTES_LITERAL("0");

    if (summary->length == 0) { /* A temporary group creates the empty stream. */
        rebuild_add_command(rebuild,
                            (struct bytes[]){xgroup, BYTES_LITERAL("CREATE"), key, zero, zero,
                                             BYTES_LITERAL("MKSTREAM")},
                            6);
        rebuild_add_command(rebuild, (struct bytes[]){xgroup, BYTES_LITERAL("DESTROY"), key, zero},
                            4);
    }
    rebuild_add_command(rebuild,
                        (struct bytes[]){xsetid, key, highest, BYTES_LITERAL("MAXDELETEDID"),
                                         id_text(rebuild, summary->deleted_id)},
                        5);
    rebuild_add_command(rebuild,
                        (struct bytes[]){xsetid, key, id_text(rebuild, summary->last_id),
                                         BYTES_LITERAL("ENTRIESADDED"),
                                         rebuild_number(rebuild, (int64_t)summary->entries_added)},
                        5);
}

static bool rebuild_group(void *context, const struct rdb_stream_group *group)
{
    struct rebuilder *rebuilder = context;
    struct rebuild *rebuild = rebuilder->rebuild;
    const struct bytes argv[] = {BYTES_LITERAL("XGROUP"),
                                 BYTES_LITERAL("CREATE"),
                                 rebuild->record->key,
                                 group->name,
                                 id_text(rebuild, group->last_id),
                                 BYTES_LITERAL("ENTRIESREAD"),
                                 rebuild_number(rebuild, group->entries_read)};

    buf_clear(&rebuilder->group);
    buf_put_bytes(&rebuilder->group, group->name);
    rebuild_add_command(rebuild, argv, ARRAY_COUNT(argv));
    return true;
}

/* The prefix alone creates the consumer, and its pending entries are further arguments. */
static bool rebuild_consumer(void *context, const struct rdb_stream_consumer *consumer)
{
    struct rebuilder *rebuilder = context;
    struct rebuild *rebuild = rebuilder->rebuild;
    const struct bytes prefix[] = {BYTES_LITERAL("RF.XRESTORE"),
                                   rebuild->record->key,
                                   buf_bytes(&rebuilder->group),
                                   consumer->name,
                                   rebuild_number(rebuild, consumer->seen_ms),
                                   rebuild_number(rebuild, consumer->active_ms)};

    rebuild->set_prefix(rebuild->context, prefix, ARRAY_COUNT(prefix));
    rebuild_add(rebuild, &(struct rebuild_item){.has_prefix = true});
    return true;
}

static void rebuild_pending(void *context, const struct rdb_stream_pending *pending)
{
    struct rebuild *rebuild = ((struct rebuilder *)context)->rebuild;
    const struct bytes argv[] = {id_text(rebuild, pending->id),
                                 rebuild_number(rebuild, pending->delivered_ms),
                                 rebuild_number(rebuild, (int64_t)pending->deliveries)};

    rebuild_add(rebuild, &(struct rebuild_item){argv, ARRAY_COUNT(argv), .has_prefix = true});
}

static enum rdb_result rebuild_value(struct rebuild *rebuild)
{
    static const struct rdb_sink SINK = {.stream = {rebuild_entry, rebuild_summary, rebuild_group,
                                                    rebuild_consumer, rebuild_pending}};
    struct rebuilder rebuilder = {.rebuild = rebuild};

    buf_init(&rebuilder.group, SIZE_MAX);
    enum rdb_result result =
        rdb_object_read(rebuild->input, rebuild->record->type_byte, &SINK, &rebuilder);
    buf_release(&rebuilder.group);
    return result;
}

/* ---- The row ---- */

static void digest_entry(void *digest, const struct rdb_stream_entry *entry)
{
    char id[2 * RDB_INTEGER_TEXT_SIZE];

    (void)snprintf(id, sizeof(id), "%" PRIu64 ".%" PRIu64, entry->id.ms, entry->id.sequence);
    digest_chain(digest, bytes_of(id));
    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        digest_chain(digest, entry->strings[i]);
    }
}

static const struct rdb_sink DIGEST = {.stream.entry = digest_entry};

static const char *encoding(struct data_call *call, const struct data_key *key)
{
    (void)call;
    (void)key;
    return "stream";
}

static void peek_value(struct peek *peek, const struct data_key *key)
{
    stream_peek(stream_of(peek->call, collection_open_found(peek->call, key)), peek);
}

/* clang-format off */
const struct data_type STREAM_TYPE = DATA_TYPE(
    .name = "stream",
    .rdb_type = RDB_TYPE_STREAM_2,
    .serialize = serialize,
    .restore = restore,
    .rebuild = rebuild_value,
    .digest_number = 6,
    .digest = &DIGEST,
    .encoding = encoding,
    .peek = peek_value,
    .wakes_waiters = true,
    .convergent = NULL,
    .feature_level = 0);
/* clang-format on */
