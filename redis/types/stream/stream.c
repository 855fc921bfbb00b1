#include "redis/types/stream/stream.h"

enum {
    VARINT_SIZE_MAX = 10,
    HEADER_SIZE_MAX = 3 * STREAM_ID_SIZE + 5 * VARINT_SIZE_MAX,
    ENTRY_KEY_SIZE = 1 + STREAM_ID_SIZE,
    NODE_ENTRY_OVERHEAD = 8, /* What a node of Redis needs for the ID and flags of an entry. */
    PEEK_TEXTS = 4,          /* An entry of RF.PEEK has the room of this many texts. */
    PEEK_TEXT_COST = 16,     /* What a text takes of that room besides its bytes. */
};

/* ---- The stream as a whole ---- */

struct stream *stream_open(struct data_call *call, struct bytes name, unsigned access)
{
    struct collection *collection = collection_open(call, name, VALUE_STREAM, access);

    return collection == NULL ? NULL : stream_of(call, collection);
}

struct stream *stream_open_existing(struct data_call *call, struct bytes name, unsigned access)
{
    struct stream *stream = stream_open(call, name, access);

    if (stream != NULL && !stream_exists(stream)) {
        reply_error(call->reply, "ERR no such key");
        return NULL;
    }
    return stream;
}

struct stream *stream_of(struct data_call *call, struct collection *collection)
{
    struct stream *stream = ARENA_ARRAY(data_arena(call), struct stream, 1);
    struct bytes header = collection_header(collection);
    uint64_t elements_count = collection_count(collection);

    *stream = (struct stream){.call = call, .collection = collection};
    if (header.size == 0 && elements_count == 0) {
        return stream;
    }
    struct reader in = reader_of(header);
    stream->last_id = stream_id_read(&in);
    stream->first_id = stream_id_read(&in);
    stream->max_deleted_id = stream_id_read(&in);
    stream->length = reader_varint(&in);
    stream->entries_added = reader_varint(&in);
    stream->node_offset = reader_varint(&in);
    stream->groups_count = reader_varint(&in);
    stream->groups_created = reader_varint(&in);
    if (!reader_done(&in) || stream->length > elements_count ||
        stream->groups_count > elements_count - stream->length) {
        collection_fail_corrupt(collection);
    }
    return stream;
}

struct bytes stream_name(const struct stream *stream)
{
    return collection_key(stream->collection)->name;
}

bool stream_exists(const struct stream *stream)
{
    return collection_key(stream->collection)->found;
}

void stream_save(struct stream *stream, const char *event)
{
    struct buf header = stream_buffer(stream, HEADER_SIZE_MAX);

    stream_id_put(&header, stream->last_id);
    stream_id_put(&header, stream->first_id);
    stream_id_put(&header, stream->max_deleted_id);
    buf_put_varint(&header, stream->length);
    buf_put_varint(&header, stream->entries_added);
    buf_put_varint(&header, stream->node_offset);
    buf_put_varint(&header, stream->groups_count);
    buf_put_varint(&header, stream->groups_created);
    collection_set_header(stream->collection, buf_bytes(&header));
    collection_save(stream->collection, NOTIFY_STREAM, event);
}

void stream_notify(struct stream *stream, const char *event)
{
    data_notify(stream->call, NOTIFY_STREAM, event, collection_key(stream->collection));
}

bool stream_set_history(struct stream *stream, struct stream_id last_id, uint64_t entries_added,
                        struct stream_id max_deleted_id)
{
    if (stream_count_through(stream, last_id) < stream->length || entries_added < stream->length ||
        entries_added > INT64_MAX) {
        return false;
    }
    stream->last_id = last_id;
    stream->entries_added = entries_added;
    stream->max_deleted_id = max_deleted_id;
    return true;
}

struct buf stream_buffer(const struct stream *stream, size_t size)
{
    return arena_buf(data_temporary_arena(stream->call), size);
}

/* ---- Reading entries ---- */

static struct bytes entry_key(const struct stream *stream, struct stream_id id)
{
    struct buf key = stream_buffer(stream, ENTRY_KEY_SIZE);

    buf_put_u8(&key, STREAM_TAG_ENTRY);
    stream_id_put(&key, id);
    return buf_bytes(&key);
}

static struct stream_id decode_key(struct stream *stream, struct bytes key)
{
    struct reader in = reader_of(key);
    uint8_t tag = reader_u8(&in);
    struct stream_id id = stream_id_read(&in);

    if (tag != STREAM_TAG_ENTRY || !reader_done(&in)) {
        collection_fail_corrupt(stream->collection);
    }
    return id;
}

static struct stream_entry decode_entry(struct stream *stream, struct stream_id id,
                                        struct bytes value)
{
    struct reader in = reader_of(value);
    uint64_t count = reader_varint(&in);

    if (count == 0 || count % 2 != 0 || count > reader_left(&in) || count > UINT32_MAX) {
        collection_fail_corrupt(stream->collection);
    }
    struct bytes *strings = ARENA_ARRAY(data_temporary_arena(stream->call), struct bytes, count);
    for (uint64_t i = 0; i < count; i++) {
        strings[i] = reader_sized(&in);
    }
    if (!reader_done(&in)) {
        collection_fail_corrupt(stream->collection);
    }
    return (struct stream_entry){id, strings, (uint32_t)count};
}

/* Return the rank in the collection of the entry at `index`. */
static uint64_t tree_rank_of(const struct stream *stream, uint64_t index)
{
    uint64_t elements_count = collection_count(stream->collection);

    if (stream->length > elements_count) {
        collection_fail_corrupt(stream->collection);
    }
    return elements_count - stream->length + index;
}

bool stream_get(struct stream *stream, struct stream_id id, struct stream_entry *entry)
{
    struct bytes value;

    if (!collection_get(stream->collection, entry_key(stream, id), &value)) {
        return false;
    }
    *entry = decode_entry(stream, id, value);
    return true;
}

struct stream_id stream_id_at(struct stream *stream, uint64_t index)
{
    ASSERT(index < stream->length);
    return decode_key(stream, collection_at(stream->collection, tree_rank_of(stream, index)).key);
}

uint64_t stream_count_before(struct stream *stream, struct stream_id id)
{
    /* The header answers for both ends, so a reader that is up to date loads no page. */
    if (stream_id_compare(id, stream->first_id) <= 0) {
        return 0;
    }
    if (stream_id_compare(id, stream->last_id) > 0) {
        return stream->length;
    }
    uint64_t rank = collection_rank(stream->collection, entry_key(stream, id));
    if (rank < tree_rank_of(stream, 0)) {
        collection_fail_corrupt(stream->collection);
    }
    return rank - tree_rank_of(stream, 0);
}

uint64_t stream_count_through(struct stream *stream, struct stream_id id)
{
    return stream_id_increment(&id) ? stream_count_before(stream, id) : stream->length;
}

struct stream_iterator stream_iterate(struct stream *stream, uint64_t first, uint64_t count,
                                      bool backward)
{
    ASSERT(first <= stream->length);
    ASSERT(count <= stream->length - first);
    return (struct stream_iterator){
        stream,
        collection_iterate(stream->collection, tree_rank_of(stream, first), count, backward)};
}

bool stream_next(struct stream_iterator *iterator, struct stream_entry *entry)
{
    struct stream *stream = iterator->stream;
    struct element element;

    if (!collection_next(&iterator->elements, &element)) {
        return false;
    }
    *entry = decode_entry(stream, decode_key(stream, element.key), element.value);
    return true;
}

void stream_reply_contents(struct reply *reply, const struct stream_entry *entry)
{
    stream_id_reply(reply, entry->id);
    reply_array(reply, entry->strings_count);
    for (uint32_t i = 0; i < entry->strings_count; i++) {
        reply_bulk(reply, entry->strings[i]);
    }
}

void stream_reply_entry(struct reply *reply, const struct stream_entry *entry)
{
    reply_array(reply, 2);
    stream_reply_contents(reply, entry);
}

void stream_reply_entries(struct stream *stream, uint64_t first, uint64_t count, bool backward)
{
    struct stream_iterator iterator = stream_iterate(stream, first, count, backward);
    struct stream_entry entry;

    reply_array(stream->call->reply, count);
    while (stream_next(&iterator, &entry)) {
        stream_reply_entry(stream->call->reply, &entry);
    }
}

/* ---- Adding and removing entries ---- */

bool stream_append(struct stream *stream, const struct stream_entry *entry)
{
    size_t size = VARINT_SIZE_MAX;

    if (stream_id_compare(entry->id, stream->last_id) <= 0 || entry->strings_count == 0 ||
        entry->strings_count % 2 != 0) {
        return false;
    }
    for (uint32_t i = 0; i < entry->strings_count; i++) {
        size += VARINT_SIZE_MAX + entry->strings[i].size;
    }
    struct buf value = stream_buffer(stream, size);
    buf_put_varint(&value, entry->strings_count);
    for (uint32_t i = 0; i < entry->strings_count; i++) {
        buf_put_varint(&value, entry->strings[i].size);
        data_append(stream->call, &value, entry->strings[i]);
    }
    if (!collection_put(stream->collection, entry_key(stream, entry->id), buf_bytes(&value))) {
        collection_fail_corrupt(stream->collection);
    }
    if (stream->length == 0) {
        stream->first_id = entry->id;
    }
    stream->last_id = entry->id;
    stream->length++;
    stream->entries_added += stream->entries_added < INT64_MAX;
    return true;
}

/* Return the number of entries of average size that a node holds. The bytes of the groups count as
 * if they belonged to the entries, which only makes the trimming more exact. */
static uint64_t node_capacity(const struct stream *stream)
{
    const struct options *options = stream->call->context->host.options;

    if (options->stream_node_max_bytes == 0 || stream->length == 0) {
        return options->stream_node_max_entries;
    }
    uint64_t stored_size = collection_size(stream->collection) / stream->length;
    uint64_t size = stored_size - MIN(stored_size, (uint64_t)ENTRY_KEY_SIZE) + NODE_ENTRY_OVERHEAD;
    uint64_t capacity = MAX(options->stream_node_max_bytes / size, (uint64_t)1);
    return MIN(capacity, (uint64_t)options->stream_node_max_entries);
}

/* Return the number of entries in the first node once the stream has filled it. */
static uint64_t first_node_capacity(const struct stream *stream)
{
    return node_capacity(stream) - stream->node_offset % node_capacity(stream);
}

uint64_t stream_nodes_count(const struct stream *stream)
{
    uint64_t others = stream->length - MIN(stream->length, first_node_capacity(stream));

    return (stream->length > 0) + (others + node_capacity(stream) - 1) / node_capacity(stream);
}

void stream_remove(struct stream *stream, uint64_t first, uint64_t count)
{
    ASSERT(count > 0);
    ASSERT(first + count <= stream->length);
    collection_remove_range(stream->collection, tree_rank_of(stream, first), count);
    stream->length -= count;
    if (stream->length == 0) {
        stream->first_id = STREAM_ID_MIN;
        stream->node_offset = 0;
        return;
    }
    if (first < first_node_capacity(stream)) {
        stream->node_offset = (stream->node_offset + count) % node_capacity(stream);
    }
    if (first == 0) {
        stream->first_id = stream_id_at(stream, 0);
    }
}

bool stream_delete(struct stream *stream, struct stream_id id)
{
    uint64_t index = stream_count_before(stream, id);

    data_charge(stream->call, 1);
    if (index == stream->length || stream_id_compare(stream_id_at(stream, index), id) != 0) {
        return false;
    }
    stream_remove(stream, index, 1);
    if (stream_id_compare(id, stream->max_deleted_id) > 0) {
        stream->max_deleted_id = id;
    }
    return true;
}

/* Return the greatest number of leading entries, at most `count`, that make up whole nodes. */
static uint64_t round_down_to_nodes(const struct stream *stream, uint64_t count)
{
    uint64_t first = first_node_capacity(stream);

    if (count == stream->length) {
        return count; /* The last node need not be full. */
    }
    return count < first ? 0 : count - (count - first) % node_capacity(stream);
}

uint64_t stream_trim_count(struct stream *stream, const struct stream_trim *trim)
{
    uint64_t count = 0;

    if (trim->strategy == STREAM_TRIM_MAXLEN) {
        count = stream->length - MIN(stream->length, trim->length_max);
    } else if (trim->strategy == STREAM_TRIM_MINID) {
        count = stream_count_before(stream, trim->min_id);
    }
    if (trim->is_approximate) {
        count = round_down_to_nodes(stream, trim->limit == 0 ? count : MIN(count, trim->limit));
    }
    return count;
}

static void peek_entry(struct stream *stream, struct peek *peek, struct element_start element)
{
    struct reply *reply = peek->call->reply;
    struct reader in = reader_of(element.value);
    uint64_t count = reader_varint(&in), shown = 0;
    size_t start = reply->buf->size;

    stream_id_reply(reply, decode_key(stream, element.key));
    for (size_t used = 0; shown < count && used < PEEK_TEXTS * peek->text_size_max; shown++) {
        uint64_t size = reader_varint(&in);
        if (in.failed) {
            break; /* The text begins in the part of the element that was not read. */
        }
        struct bytes text = reader_bytes(&in, MIN(size, (uint64_t)reader_left(&in)));
        peek_put_text(peek, text, size - text.size);
        used += PEEK_TEXT_COST + MIN(text.size, peek->text_size_max);
    }
    if (shown < count) {
        reply_integer(reply, (int64_t)(count - shown));
    }
    size_t end = reply->buf->size;
    peek_begin_element(peek, 1 + shown + (shown < count));
    reply_move_back(reply, end, start);
}

void stream_peek(struct stream *stream, struct peek *peek)
{
    peek_select(peek, stream->collection, tree_rank_of(stream, 0), stream->length);
    for (struct element_start element; peek_next(peek, &element);) {
        peek_entry(stream, peek, element);
    }
}
