/* redis/rdb/stream.c - streams in the RDB format, with their consumer groups. */
#include "redis/rdb/stream.h"

#include "redis/rdb/packed.h"

#include <stdlib.h>

enum {
    ID_SIZE = 16,
    TIME_SIZE = 8,
    ENTRY_DELETED = 1,
    ENTRY_SAME_FIELDS = 2, /* The entry has the master fields, and lists only values. */
    ENTRY_HEAD_ITEMS = 3,  /* The flags and the two halves of the ID. */
    ITEM_SIZE_MIN = 2,     /* In a listpack. */
};

/* A pending entry of the current group. */
struct pending {
    struct rdb_stream_pending entry;
    bool has_consumer;
};

struct decoder {
    struct rdb_input *input;
    unsigned format;
    const struct rdb_stream_sink *sink;
    void *context;
    struct rdb_text text;           /* The current node or name. */
    struct rdb_stream_summary seen; /* The number and the first and last ID of the entries. */
    struct rdb_text strings;        /* The struct bytes of the current entry. */
    struct rdb_text digits;         /* The text of its integers. */
    struct pending *pending;        /* Sorted by ID. */
    uint64_t pending_count;
};

/* The start of a node. */
struct master {
    struct rdb_stream_id id;
    int64_t live_count, deleted_count;
    size_t fields_count;
    struct rdb_packed fields; /* An iterator at the first field. */
};

static int id_compare(struct rdb_stream_id a, struct rdb_stream_id b)
{
    if (a.ms != b.ms) {
        return a.ms < b.ms ? -1 : 1;
    }
    return a.sequence < b.sequence ? -1 : a.sequence > b.sequence;
}

static struct rdb_stream_id read_binary_id(struct reader *in)
{
    uint64_t ms = reader_be64(in);

    return (struct rdb_stream_id){ms, reader_be64(in)};
}

static struct rdb_stream_id read_id(struct rdb_input *input)
{
    uint64_t ms = rdb_read_length(input);

    return (struct rdb_stream_id){ms, rdb_read_length(input)};
}

/* ---- Decoding entries ---- */

/* Read a number of fields. It must be positive, and the rest of the node must have space for it. */
static size_t take_fields_count(struct rdb_packed *node)
{
    int64_t count = rdb_packed_take_integer(node);

    node->reader.failed |=
        count < 1 || (uint64_t)count > reader_left(&node->reader) / ITEM_SIZE_MIN;
    return node->reader.failed ? 0 : (size_t)count;
}

/* Read the fields and values of an entry. `fields` is `node`, or an iterator over the master
 * fields. */
static const struct bytes *take_strings(struct decoder *decoder, struct rdb_packed *fields,
                                        struct rdb_packed *node, size_t fields_count)
{
    size_t count = 2 * fields_count;

    if (count > decoder->input->size_max / (sizeof(struct bytes) + RDB_INTEGER_TEXT_SIZE)) {
        rdb_fail(decoder->input, RDB_TOO_LARGE);
        return NULL;
    }
    struct bytes *strings =
        rdb_text_reserve(decoder->input, &decoder->strings, count * sizeof(*strings));
    char *digits =
        rdb_text_reserve(decoder->input, &decoder->digits, count * RDB_INTEGER_TEXT_SIZE);

    for (size_t i = 0; i < count; i++) {
        struct rdb_item item;
        rdb_packed_take(i % 2 == 0 ? fields : node, &item);
        strings[i] = item.is_integer
                         ? rdb_format_integer(item.integer, digits + i * RDB_INTEGER_TEXT_SIZE)
                         : item.string;
    }
    return strings;
}

/* Decode one entry, and subtract it from the counts of `master`. */
static void read_entry(struct decoder *decoder, struct rdb_packed *node, struct master *master)
{
    struct rdb_stream_summary *seen = &decoder->seen;
    struct rdb_stream_entry entry = {.id = master->id};
    struct rdb_packed fields = master->fields;
    int64_t flags = rdb_packed_take_integer(node);
    bool same_fields = (flags & ENTRY_SAME_FIELDS) != 0;

    entry.id.ms += (uint64_t)rdb_packed_take_integer(node);
    entry.id.sequence += (uint64_t)rdb_packed_take_integer(node);
    entry.fields_count = same_fields ? master->fields_count : take_fields_count(node);
    entry.strings = take_strings(decoder, same_fields ? &fields : node, node, entry.fields_count);
    size_t items =
        ENTRY_HEAD_ITEMS + (same_fields ? entry.fields_count : 1 + 2 * entry.fields_count);
    bool is_valid = rdb_packed_take_integer(node) == (int64_t)items &&
                    (flags & ~(ENTRY_DELETED | ENTRY_SAME_FIELDS)) == 0;
    if (!rdb_require(decoder->input, is_valid && !node->reader.failed)) {
        return;
    }
    if ((flags & ENTRY_DELETED) != 0) {
        master->deleted_count--;
    } else if (rdb_require(decoder->input, id_compare(entry.id, seen->last_id) > 0)) {
        master->live_count--;
        if (seen->length == 0) {
            seen->first_id = entry.id;
        }
        seen->length++;
        seen->last_id = entry.id;
        decoder->sink->entry(decoder->context, &entry);
    }
}

static void read_node(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;
    struct reader key = reader_of(rdb_read_string(input, &decoder->text));
    struct master master = {.id = read_binary_id(&key)};
    struct rdb_packed node = rdb_packed_open(RDB_LISTPACK, rdb_read_string(input, &decoder->text));
    struct rdb_item item;

    master.live_count = rdb_packed_take_integer(&node);
    master.deleted_count = rdb_packed_take_integer(&node);
    master.fields_count = take_fields_count(&node);
    master.fields = node;
    for (size_t i = 0; i < master.fields_count; i++) {
        rdb_packed_take(&node, &item);
    }
    bool is_valid = rdb_packed_take_integer(&node) == 0 && reader_done(&key) &&
                    master.live_count >= 0 && master.deleted_count >= 0;
    while (rdb_require(input, is_valid) && reader_left(&node.reader) > 0) {
        read_entry(decoder, &node, &master);
    }
    (void)rdb_require(input, !rdb_packed_next(&node, &item) && !node.reader.failed &&
                                 master.live_count == 0 && master.deleted_count == 0);
}

static void read_summary(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;
    struct rdb_stream_summary summary = decoder->seen;

    summary.length = summary.entries_added = rdb_read_length(input);
    summary.last_id = read_id(input);
    if (decoder->format >= 2) {
        (void)read_id(input); /* The first ID is known from the entries. */
        summary.deleted_id = read_id(input);
        summary.entries_added = rdb_read_length(input);
    }
    if (rdb_require(input, summary.length == decoder->seen.length &&
                               summary.entries_added >= summary.length &&
                               summary.entries_added <= INT64_MAX &&
                               id_compare(summary.last_id, decoder->seen.last_id) >= 0)) {
        decoder->sink->summary(decoder->context, &summary);
    }
}

/* ---- Decoding groups ---- */

static void read_pending_entries(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;

    decoder->pending_count = rdb_read_count(input, ID_SIZE + TIME_SIZE + 1);
    decoder->pending = ARENA_ARRAY(input->arena, struct pending, decoder->pending_count);
    for (uint64_t i = 0; i < decoder->pending_count; i++) {
        struct pending *pending = &decoder->pending[i];
        *pending = (struct pending){.entry.id = read_binary_id(&input->reader)};
        pending->entry.delivered_ms = rdb_read_signed(&input->reader, TIME_SIZE);
        pending->entry.deliveries = rdb_read_length(input);
        (void)rdb_require(input, i == 0 || id_compare(pending[-1].entry.id, pending->entry.id) < 0);
    }
}

static int pending_compare(const void *id, const void *pending)
{
    return id_compare(*(const struct rdb_stream_id *)id,
                      ((const struct pending *)pending)->entry.id);
}

/* Read the IDs of `count` pending entries, which belong to the last consumer. */
static void assign_pending(struct decoder *decoder, uint64_t count)
{
    struct rdb_input *input = decoder->input;

    for (uint64_t i = 0; i < count; i++) {
        const struct rdb_stream_id id = read_binary_id(&input->reader);
        struct pending *pending = bsearch(&id, decoder->pending, decoder->pending_count,
                                          sizeof(*pending), pending_compare);
        if (!rdb_require(input, pending != NULL && !pending->has_consumer)) {
            break;
        }
        pending->has_consumer = true;
        if (decoder->sink->pending != NULL) {
            decoder->sink->pending(decoder->context, &pending->entry);
        }
    }
}

/* Return the number of the consumer's pending entries. */
static uint64_t read_consumer(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;
    struct rdb_stream_consumer consumer = {.name = rdb_read_string(input, &decoder->text)};

    consumer.seen_ms = rdb_read_signed(&input->reader, TIME_SIZE);
    consumer.active_ms =
        decoder->format >= 3 ? rdb_read_signed(&input->reader, TIME_SIZE) : consumer.seen_ms;
    uint64_t count = rdb_read_count(input, ID_SIZE);
    (void)rdb_require(input, !input->reader.failed &&
                                 (decoder->sink->consumer == NULL ||
                                  decoder->sink->consumer(decoder->context, &consumer)));
    assign_pending(decoder, count);
    return count;
}

/* Return the number of the group's pending entries that have no consumer. */
static uint64_t read_released(struct decoder *decoder)
{
    uint64_t count = rdb_read_count(decoder->input, ID_SIZE);

    if (count > 0 && decoder->sink->consumer != NULL) { /* The group may have that name already. */
        (void)decoder->sink->consumer(
            decoder->context,
            &(struct rdb_stream_consumer){.name = BYTES_LITERAL(""), .active_ms = -1});
    }
    assign_pending(decoder, count);
    return count;
}

static void read_group(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;
    struct rdb_stream_group group = {.name = rdb_read_string(input, &decoder->text),
                                     .is_legacy = decoder->format < 2};
    uint64_t assigned = 0;

    group.last_id = read_id(input);
    group.entries_read = group.is_legacy ? -1 : (int64_t)rdb_read_length(input);
    (void)rdb_require(input, !input->reader.failed && group.entries_read >= -1 &&
                                 (decoder->sink->group == NULL ||
                                  decoder->sink->group(decoder->context, &group)));
    read_pending_entries(decoder);
    for (uint64_t left = rdb_read_count(input, 1); left > 0 && !input->reader.failed; left--) {
        assigned += read_consumer(decoder);
    }
    assigned += decoder->format >= 5 ? read_released(decoder) : 0;
    (void)rdb_require(input, assigned == decoder->pending_count);
}

static void skip_producers(struct decoder *decoder)
{
    struct rdb_input *input = decoder->input;

    (void)read_id(input); /* Any two numbers. */
    for (uint64_t left = rdb_read_count(input, 2); left > 0 && !input->reader.failed; left--) {
        (void)rdb_read_string(input, &decoder->text);
        for (uint64_t ids = rdb_read_count(input, 3); ids > 0 && !input->reader.failed; ids--) {
            (void)rdb_read_string(input, &decoder->text);
            (void)read_id(input);
        }
    }
    (void)read_id(input);
}

void rdb_stream_read(struct rdb_input *input, unsigned format, const struct rdb_stream_sink *sink,
                     void *context)
{
    struct decoder decoder = {.input = input, .format = format, .sink = sink, .context = context};

    ASSERT(format >= 1 && format <= 5);
    for (uint64_t left = rdb_read_count(input, 1); left > 0 && !input->reader.failed; left--) {
        read_node(&decoder);
    }
    if (sink->summary == NULL) {
        return;
    }
    read_summary(&decoder);
    for (uint64_t left = rdb_read_count(input, 1); left > 0 && !input->reader.failed; left--) {
        read_group(&decoder);
    }
    if (format >= 4) {
        skip_producers(&decoder);
    }
}

/* ---- Encoding ---- */

void rdb_stream_put_nodes_count(struct buf *out, uint64_t length)
{
    rdb_put_length(out, (length + RDB_STREAM_NODE_ENTRIES - 1) / RDB_STREAM_NODE_ENTRIES);
}

static bool has_same_fields(const struct rdb_stream_entry *a, const struct rdb_stream_entry *b)
{
    bool same = a->fields_count == b->fields_count;

    for (size_t i = 0; same && i < a->fields_count; i++) {
        same = bytes_equal(a->strings[2 * i], b->strings[2 * i]);
    }
    return same;
}

static void put_entry(struct rdb_listpack *node, const struct rdb_stream_entry *master,
                      const struct rdb_stream_entry *entry)
{
    bool same_fields = has_same_fields(master, entry);
    uint64_t count_before = node->count;

    rdb_listpack_put_integer(node, same_fields ? ENTRY_SAME_FIELDS : 0);
    rdb_listpack_put_integer(node, (int64_t)(entry->id.ms - master->id.ms));
    rdb_listpack_put_integer(node, (int64_t)(entry->id.sequence - master->id.sequence));
    if (!same_fields) {
        rdb_listpack_put_integer(node, (int64_t)entry->fields_count);
    }
    for (size_t i = same_fields; i < 2 * entry->fields_count; i += same_fields ? 2 : 1) {
        rdb_listpack_put(node, entry->strings[i]);
    }
    rdb_listpack_put_integer(node, (int64_t)(node->count - count_before));
}

void rdb_stream_put_node(struct buf *out, const struct rdb_stream_entry *entries, size_t count)
{
    const struct rdb_stream_entry *master = &entries[0];

    ASSERT(count >= 1 && count <= RDB_STREAM_NODE_ENTRIES);
    rdb_put_length(out, ID_SIZE);
    rdb_stream_put_id(out, master->id);
    struct rdb_listpack node = rdb_listpack_begin(out);
    rdb_listpack_put_integer(&node, (int64_t)count);
    rdb_listpack_put_integer(&node, 0); /* No entry is deleted. */
    rdb_listpack_put_integer(&node, (int64_t)master->fields_count);
    for (size_t i = 0; i < master->fields_count; i++) {
        rdb_listpack_put(&node, master->strings[2 * i]);
    }
    rdb_listpack_put_integer(&node, 0);
    for (size_t i = 0; i < count; i++) {
        put_entry(&node, master, &entries[i]);
    }
    rdb_listpack_end(&node);
}

static void put_id(struct buf *out, struct rdb_stream_id id)
{
    rdb_put_length(out, id.ms);
    rdb_put_length(out, id.sequence);
}

void rdb_stream_put_summary(struct buf *out, const struct rdb_stream_summary *summary)
{
    rdb_put_length(out, summary->length);
    put_id(out, summary->last_id);
    put_id(out, summary->first_id);
    put_id(out, summary->deleted_id);
    rdb_put_length(out, summary->entries_added);
}

void rdb_stream_put_group(struct buf *out, const struct rdb_stream_group *group)
{
    rdb_put_string(out, group->name);
    put_id(out, group->last_id);
    rdb_put_length(out, (uint64_t)group->entries_read);
}

void rdb_stream_put_pending(struct buf *out, const struct rdb_stream_pending *pending)
{
    rdb_stream_put_id(out, pending->id);
    rdb_put_le(out, (uint64_t)pending->delivered_ms, TIME_SIZE);
    rdb_put_length(out, pending->deliveries);
}

void rdb_stream_put_consumer(struct buf *out, const struct rdb_stream_consumer *consumer)
{
    rdb_put_string(out, consumer->name);
    rdb_put_le(out, (uint64_t)consumer->seen_ms, TIME_SIZE);
}

void rdb_stream_put_id(struct buf *out, struct rdb_stream_id id)
{
    buf_put_be64(out, id.ms);
    buf_put_be64(out, id.sequence);
}
