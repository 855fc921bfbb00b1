/* cli/migrate/old_collection.c - converts a collection of format 2 into an item of an RDB file. */
#include "cli/migrate/old_collection.h"

#include "cli/migrate/old_tree.h"
#include "redis/rdb/file.h"
#include "redis/rdb/stream.h"
#include "redis/types/generic/type_table.h"

#include <stdlib.h>

enum {
    PART_SIZE = 1 << 20,
    NAME_PREFIX_SIZE = 5,
    /* Clients may see a hash or set up to this size in the order of insertion. */
    ORDERED_COUNT_MAX = 512,
    ORDERED_SIZE_MAX = 256 * 1024,
    TAG_GROUP_CONTENTS = 1,
};

enum section { SECTION_CONSUMERS, SECTION_PENDING, SECTION_PENDING_BY_CONSUMER };

struct conversion {
    struct old_tree tree;
    enum value_type type;
    struct export_sink sink;
    struct buf out;     /* What has not been passed to the sink. */
    struct arena arena; /* Copies of elements. */
};

/* Pass the output to the sink if it has `size_min` bytes. Return false after any failure. */
static bool flush(struct conversion *conversion, size_t size_min)
{
    if (conversion->out.size >= size_min && !conversion->tree.has_failed) {
        conversion->tree.has_failed =
            !conversion->sink.append(conversion->sink.context, buf_bytes(&conversion->out));
        buf_clear(&conversion->out);
    }
    return !conversion->tree.has_failed;
}

static bool goes_on(struct conversion *conversion)
{
    return flush(conversion, PART_SIZE);
}

static void require(struct conversion *conversion, bool condition)
{
    conversion->tree.has_failed = conversion->tree.has_failed || !condition;
}

/* Return the rest of an input, which must not have failed. */
static struct bytes read_rest(struct conversion *conversion, struct reader *in)
{
    require(conversion, !in->failed);
    return reader_bytes(in, reader_left(in));
}

/* -- Lists, sets, hashes and sorted sets. */

static void put_list(struct conversion *conversion)
{
    rdb_put_length(&conversion->out, conversion->tree.count);
    for (uint64_t i = 0; i < conversion->tree.count && goes_on(conversion); i++) {
        const struct rdb_element item = {.name = old_tree_at(&conversion->tree, i).value};
        rdb_object_put_element(&conversion->out, VALUE_LIST, &item);
    }
}

struct numbered_member {
    uint64_t sequence;
    struct rdb_element element;
};

static struct numbered_member member_at(struct conversion *conversion, uint64_t index)
{
    const struct element stored = old_tree_at(&conversion->tree, index);
    struct reader key = reader_of(stored.key), value = reader_of(stored.value);
    struct numbered_member member = {.sequence = reader_varint(&value)};

    (void)reader_bytes(&key, NAME_PREFIX_SIZE);
    member.element.name = read_rest(conversion, &key);
    member.element.value = read_rest(conversion, &value);
    return member;
}

static int compare_members(const void *left, const void *right)
{
    const struct numbered_member *a = left, *b = right;

    return (a->sequence > b->sequence) - (a->sequence < b->sequence);
}

/* Append the first members in the order of their insertion, and return how many. These are all
 * members of a small collection. */
static size_t put_first_members(struct conversion *conversion)
{
    struct numbered_member *members =
        ARENA_ARRAY(&conversion->arena, struct numbered_member, ORDERED_COUNT_MAX);
    size_t count = 0, size = 0;

    while (count < MIN(conversion->tree.count, (uint64_t)ORDERED_COUNT_MAX) &&
           size <= ORDERED_SIZE_MAX) {
        struct numbered_member member = member_at(conversion, count);
        member.element.name = arena_copy_bytes(&conversion->arena, member.element.name);
        member.element.value = arena_copy_bytes(&conversion->arena, member.element.value);
        size += member.element.name.size + member.element.value.size;
        members[count++] = member;
    }
    qsort(members, count, sizeof(*members), compare_members);
    for (size_t i = 0; i < count; i++) {
        rdb_object_put_element(&conversion->out, conversion->type, &members[i].element);
    }
    return count;
}

static void put_members(struct conversion *conversion)
{
    rdb_put_length(&conversion->out, conversion->tree.count);
    for (uint64_t i = put_first_members(conversion);
         i < conversion->tree.count && goes_on(conversion); i++) {
        const struct numbered_member member = member_at(conversion, i);
        rdb_object_put_element(&conversion->out, conversion->type, &member.element);
    }
}

/* The second half of the elements is the index by score. */
static void put_sorted_set(struct conversion *conversion)
{
    const uint64_t sign = UINT64_C(1) << 63, count = conversion->tree.count;

    rdb_put_length(&conversion->out, count / 2);
    for (uint64_t i = count / 2; i < count && goes_on(conversion); i++) {
        struct reader key = reader_of(old_tree_at(&conversion->tree, i).key);
        require(conversion, reader_u8(&key) == 1);
        uint64_t ordered = reader_be64(&key);
        uint64_t bits = (ordered & sign) != 0 ? ordered & ~sign : ~ordered;
        struct rdb_element item = {.name = read_rest(conversion, &key)};
        memcpy(&item.score, &bits, sizeof(item.score));
        rdb_object_put_element(&conversion->out, VALUE_ZSET, &item);
    }
}

/* -- Streams. */

/* The elements from `first` to before `end`, whose keys share a prefix. */
struct range {
    uint64_t first, end;
    size_t prefix_size;
};

static struct rdb_stream_id read_id(struct reader *in)
{
    struct rdb_stream_id id = {.ms = reader_be64(in)};

    id.sequence = reader_be64(in);
    return id;
}

/* Return a reader of the key of an element, after the prefix. */
static struct reader key_after(struct element element, size_t prefix_size)
{
    struct reader key = reader_of(element.key);

    (void)reader_bytes(&key, prefix_size);
    return key;
}

/* Return a section of the group with this number, or the part of it that belongs to `consumer`. */
static struct range find_section(struct conversion *conversion, uint64_t group,
                                 enum section section, const struct bytes *consumer)
{
    struct buf prefix;

    buf_init(&prefix, SIZE_MAX);
    buf_put_u8(&prefix, TAG_GROUP_CONTENTS);
    buf_put_varint(&prefix, group);
    buf_put_u8(&prefix, (uint8_t)section);
    if (consumer != NULL) { /* The name has 0xff after each zero, and ends with two zeros. */
        for (size_t i = 0; i < consumer->size; i++) {
            buf_put_u8(&prefix, consumer->data[i]);
            if (consumer->data[i] == 0) {
                buf_put_u8(&prefix, 0xff);
            }
        }
        buf_put_be16(&prefix, 0);
    }
    struct range range = {.first = old_tree_rank(&conversion->tree, buf_bytes(&prefix)),
                          .prefix_size = prefix.size};
    prefix.data[prefix.size - 1]++;
    range.end = old_tree_rank(&conversion->tree, buf_bytes(&prefix));
    buf_release(&prefix);
    return range;
}

static struct rdb_stream_entry copy_entry(struct conversion *conversion, uint64_t index)
{
    const struct element stored = old_tree_at(&conversion->tree, index);
    struct reader key = key_after(stored, 1);
    struct reader value = reader_of(arena_copy_bytes(&conversion->arena, stored.value));
    uint64_t count = reader_varint(&value);

    if (count == 0 || count % 2 != 0 || count > reader_left(&value)) {
        require(conversion, false);
        return (struct rdb_stream_entry){0};
    }
    struct bytes *strings = ARENA_ARRAY(&conversion->arena, struct bytes, count);
    for (uint64_t i = 0; i < count; i++) {
        strings[i] = reader_bytes(&value, (size_t)reader_varint(&value));
    }
    const struct rdb_stream_entry entry = {read_id(&key), strings, (size_t)count / 2};
    require(conversion, reader_done(&key) && reader_done(&value));
    return entry;
}

/* The entries are the last elements. */
static void put_entries(struct conversion *conversion, uint64_t length)
{
    struct rdb_stream_entry node[RDB_STREAM_NODE_ENTRIES];
    const uint64_t end = conversion->tree.count;
    size_t count = 0;

    rdb_stream_put_nodes_count(&conversion->out, length);
    for (uint64_t i = end - length; i < end; i++) {
        node[count++] = copy_entry(conversion, i);
        if (!goes_on(conversion)) {
            return;
        }
        if (count == RDB_STREAM_NODE_ENTRIES || i + 1 == end) {
            rdb_stream_put_node(&conversion->out, node, count);
            arena_reset(&conversion->arena);
            count = 0;
        }
    }
}

static void put_pending_entries(struct conversion *conversion, uint64_t group)
{
    const struct range range = find_section(conversion, group, SECTION_PENDING, NULL);

    rdb_put_length(&conversion->out, range.end - range.first);
    for (uint64_t i = range.first; i < range.end && goes_on(conversion); i++) {
        const struct element stored = old_tree_at(&conversion->tree, i);
        struct reader key = key_after(stored, range.prefix_size), value = reader_of(stored.value);
        struct rdb_stream_pending pending = {.id = read_id(&key)};
        pending.delivered_ms = (int64_t)reader_varint(&value);
        pending.deliveries = reader_varint(&value);
        require(conversion, reader_done(&key) && !value.failed);
        rdb_stream_put_pending(&conversion->out, &pending);
    }
}

static void put_consumer(struct conversion *conversion, uint64_t group,
                         const struct rdb_stream_consumer *consumer)
{
    const struct range range =
        find_section(conversion, group, SECTION_PENDING_BY_CONSUMER, &consumer->name);

    rdb_stream_put_consumer(&conversion->out, consumer);
    rdb_put_length(&conversion->out, range.end - range.first);
    for (uint64_t i = range.first; i < range.end && goes_on(conversion); i++) {
        struct reader key = key_after(old_tree_at(&conversion->tree, i), range.prefix_size);
        rdb_stream_put_id(&conversion->out, read_id(&key));
        require(conversion, reader_done(&key));
    }
}

static void put_consumers(struct conversion *conversion, uint64_t group)
{
    const struct range range = find_section(conversion, group, SECTION_CONSUMERS, NULL);

    rdb_put_length(&conversion->out, range.end - range.first);
    for (uint64_t i = range.first; i < range.end && goes_on(conversion); i++) {
        const struct element stored = old_tree_at(&conversion->tree, i);
        struct reader key = key_after(stored, range.prefix_size), value = reader_of(stored.value);
        struct rdb_stream_consumer consumer = {.seen_ms = (int64_t)reader_varint(&value)};
        arena_reset(&conversion->arena);
        consumer.name = arena_copy_bytes(&conversion->arena, read_rest(conversion, &key));
        consumer.active_ms = consumer.seen_ms;
        put_consumer(conversion, group, &consumer);
    }
}

/* The groups are the first elements. */
static void put_group(struct conversion *conversion, uint64_t index)
{
    const struct element stored = old_tree_at(&conversion->tree, index);
    struct reader key = key_after(stored, 1), value = reader_of(stored.value);
    struct rdb_stream_group group = {.name = read_rest(conversion, &key)};
    uint64_t number = reader_varint(&value);

    group.last_id = read_id(&value);
    group.entries_read = (int64_t)(reader_varint(&value) - 1);
    require(conversion, reader_done(&value));
    rdb_stream_put_group(&conversion->out, &group);
    put_pending_entries(conversion, number);
    put_consumers(conversion, number);
}

static void put_stream(struct conversion *conversion)
{
    struct reader header = reader_of(conversion->tree.header);
    struct rdb_stream_summary summary = {.last_id = read_id(&header)};

    summary.first_id = read_id(&header);
    summary.deleted_id = read_id(&header);
    summary.length = reader_varint(&header);
    summary.entries_added = reader_varint(&header);
    (void)reader_varint(&header); /* The entries that were trimmed from the first node. */
    uint64_t groups_count = reader_varint(&header);
    require(conversion, !header.failed && summary.length <= conversion->tree.count);
    if (conversion->tree.has_failed) {
        return;
    }
    put_entries(conversion, summary.length);
    rdb_stream_put_summary(&conversion->out, &summary);
    rdb_put_length(&conversion->out, groups_count);
    for (uint64_t i = 0; i < groups_count && goes_on(conversion); i++) {
        put_group(conversion, i);
    }
}

bool old_collection_put_key(struct export_pages pages, struct bytes name,
                            const struct version *head, struct export_sink sink)
{
    static void (*const PUT_BODY[])(struct conversion *) = {[VALUE_LIST] = put_list,
                                                            [VALUE_SET] = put_members,
                                                            [VALUE_ZSET] = put_sorted_set,
                                                            [VALUE_HASH] = put_members,
                                                            [VALUE_STREAM] = put_stream};
    struct conversion conversion = {.type = head->type, .sink = sink};

    if (head->type >= ARRAY_COUNT(PUT_BODY) || PUT_BODY[head->type] == NULL) {
        return false;
    }
    old_tree_init(&conversion.tree, head->payload, pages);
    buf_init(&conversion.out, SIZE_MAX);
    arena_init(&conversion.arena, 4096);
    rdb_file_put_key(&conversion.out, name, head->expiry_ms,
                     (uint8_t)data_type_of(conversion.type)->rdb_type);
    PUT_BODY[head->type](&conversion);
    bool is_done = flush(&conversion, 0);
    arena_release(&conversion.arena);
    buf_release(&conversion.out);
    old_tree_release(&conversion.tree);
    return is_done;
}
