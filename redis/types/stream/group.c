#include "redis/types/stream/group.h"

#include "quorum/record/key.h"

enum { VARINT_SIZE_MAX = 10, PREFIX_SIZE_MAX = 1 + VARINT_SIZE_MAX + 1 };
/* Marking a consumer as seen is a replicated write, too costly for every poll. */
enum { SEEN_RESOLUTION_MS = 1000 };

/* The parts of a group's contents. The numbers are on disk. */
enum section {
    SECTION_CONSUMERS,
    SECTION_PENDING,
    SECTION_PENDING_BY_CONSUMER,
    SECTION_PENDING_BY_TIME,
    SECTION_END
};

/* The ranks from `first` up to but excluding `end`. */
struct ranks {
    uint64_t first, end;
};

/* ---- Keys ---- */

static struct collection *collection_of(const struct group *group)
{
    return group->stream->collection;
}

static struct bytes group_key(const struct stream *stream, struct bytes name)
{
    struct buf key = stream_buffer(stream, 1 + name.size);

    buf_put_u8(&key, STREAM_TAG_GROUP);
    buf_put_bytes(&key, name);
    return buf_bytes(&key);
}

/* Return a buffer with the prefix of a section's keys, and with space for `more` bytes. */
static struct buf section_prefix(const struct group *group, enum section section, size_t more)
{
    struct buf key = stream_buffer(group->stream, PREFIX_SIZE_MAX + more);

    buf_put_u8(&key, STREAM_TAG_GROUP_CONTENTS);
    buf_put_varint(&key, group->number);
    buf_put_u8(&key, (uint8_t)section);
    return key;
}

static struct bytes consumer_key(const struct group *group, struct bytes name)
{
    struct buf key = section_prefix(group, SECTION_CONSUMERS, name.size);

    buf_put_bytes(&key, name);
    return buf_bytes(&key);
}

/* Return a buffer with all but the ID of a key in the index of `*consumer`, or in the group's index
 * if `consumer` is NULL. */
static struct buf pending_prefix(const struct group *group, const struct bytes *consumer)
{
    if (consumer == NULL) {
        return section_prefix(group, SECTION_PENDING, STREAM_ID_SIZE);
    }
    struct buf key =
        section_prefix(group, SECTION_PENDING_BY_CONSUMER, 2 * consumer->size + 2 + STREAM_ID_SIZE);
    for (size_t i = 0; i < consumer->size; i++) {
        buf_put_u8(&key, consumer->data[i]);
        if (consumer->data[i] == 0) {
            buf_put_u8(&key, 0xff);
        }
    }
    buf_put_be16(&key, 0);
    return key;
}

static struct bytes pending_key(const struct group *group, const struct bytes *consumer,
                                struct stream_id id)
{
    struct buf key = pending_prefix(group, consumer);

    stream_id_put(&key, id);
    return buf_bytes(&key);
}

static struct bytes time_key(const struct group *group, const struct group_pending *pending)
{
    struct buf key =
        section_prefix(group, SECTION_PENDING_BY_TIME, sizeof(uint64_t) + STREAM_ID_SIZE);

    buf_put_be64(&key, (uint64_t)MAX(pending->delivered_ms, (int64_t)0));
    stream_id_put(&key, pending->id);
    return buf_bytes(&key);
}

static bool is_indexed_by_time(const struct group *group, struct stream_id id)
{
    return !stream_id_is_zero(group->indexed_id) && stream_id_compare(id, group->indexed_id) <= 0;
}

/* Return the ranks of the keys that start with `prefix`, whose last byte is below 0xff. */
static struct ranks ranks_with_prefix(const struct group *group, struct buf prefix)
{
    struct ranks ranks = {.first = collection_rank(collection_of(group), buf_bytes(&prefix))};

    ASSERT(prefix.data[prefix.size - 1] < 0xff);
    prefix.data[prefix.size - 1]++;
    ranks.end = collection_rank(collection_of(group), buf_bytes(&prefix));
    return ranks;
}

static uint64_t section_start(const struct group *group, enum section section)
{
    struct buf prefix = section_prefix(group, section, 0);

    return collection_rank(collection_of(group), buf_bytes(&prefix));
}

/* Return true if there is an element at `rank` whose key starts with `prefix`, and then set
 * `*element` to that element without the prefix. */
static bool element_with_prefix(const struct group *group, uint64_t rank, struct bytes prefix,
                                struct element *element)
{
    if (rank >= collection_count(collection_of(group))) {
        return false;
    }
    struct element found = collection_at(collection_of(group), rank);
    if (!bytes_starts_with(found.key, prefix)) {
        return false;
    }
    *element =
        (struct element){{found.key.data + prefix.size, found.key.size - prefix.size}, found.value};
    return true;
}

/* Return the element at `index` of a section, without the section's prefix. */
static struct element section_at(const struct group *group, enum section section, uint64_t index)
{
    struct buf prefix = section_prefix(group, section, 0);
    struct element element;

    if (!element_with_prefix(group, section_start(group, section) + index, buf_bytes(&prefix),
                             &element)) {
        collection_fail_corrupt(collection_of(group));
    }
    return element;
}

/* Return the ID with which the key of a pending entry ends. */
static struct stream_id trailing_id(const struct group *group, struct bytes key)
{
    if (key.size < STREAM_ID_SIZE) {
        collection_fail_corrupt(collection_of(group));
    }
    struct reader in =
        reader_of((struct bytes){key.data + key.size - STREAM_ID_SIZE, STREAM_ID_SIZE});
    return stream_id_read(&in);
}

/* ---- Groups ---- */

static struct group decode_group(struct stream *stream, struct bytes name, struct bytes value)
{
    struct group group = {.stream = stream, .name = name};
    struct reader in = reader_of(value);

    group.number = reader_varint(&in);
    group.last_id = stream_id_read(&in);
    group.entries_read = (int64_t)(reader_varint(&in) - 1);
    if (reader_left(&in) > 0) {
        group.indexed_id = stream_id_read(&in);
    }
    if (!reader_done(&in)) {
        collection_fail_corrupt(stream->collection);
    }
    return group;
}

bool group_find(struct stream *stream, struct bytes name, struct group *group)
{
    struct bytes value;

    if (stream->groups_count == 0 ||
        !collection_get(stream->collection, group_key(stream, name), &value)) {
        return false;
    }
    *group = decode_group(stream, name, value);
    return true;
}

/* Return a client's string as errors quote it: up to its first NUL. */
static const char *quoted(const struct stream *stream, struct bytes text)
{
    text.size = MIN(text.size, (size_t)KEY_USER_MAX); /* A group's name can have 64 MB. */
    return arena_printf(data_arena(stream->call), "%.*s", (int)text.size,
                        text.size == 0 ? "" : (const char *)text.data);
}

bool group_require(struct stream *stream, struct bytes name, struct group *group)
{
    if (group_find(stream, name, group)) {
        return true;
    }
    reply_error(stream->call->reply,
                arena_printf(data_arena(stream->call),
                             "NOGROUP No such consumer group '%s' for key name '%s'",
                             quoted(stream, name), quoted(stream, stream_name(stream))));
    return false;
}

void group_reply_missing(struct stream *stream, struct bytes name, const char *suffix)
{
    reply_error(stream->call->reply,
                arena_printf(data_arena(stream->call),
                             "NOGROUP No such key '%s' or consumer group '%s'%s",
                             quoted(stream, stream_name(stream)), quoted(stream, name), suffix));
}

struct group group_at(struct stream *stream, uint64_t index)
{
    ASSERT(index < stream->groups_count);
    struct element element = collection_at(stream->collection, index);

    if (element.key.size == 0 || element.key.data[0] != STREAM_TAG_GROUP) {
        collection_fail_corrupt(stream->collection);
    }
    return decode_group(stream, (struct bytes){element.key.data + 1, element.key.size - 1},
                        element.value);
}

bool group_create(struct group *group)
{
    struct stream *stream = group->stream;
    struct group existing;

    if (group_find(stream, group->name, &existing)) {
        return false;
    }
    group->number = stream->groups_created++;
    stream->groups_count++;
    group_put(group);
    return true;
}

void group_put(const struct group *group)
{
    struct buf value = stream_buffer(group->stream, 2 * STREAM_ID_SIZE + 2 * VARINT_SIZE_MAX);

    buf_put_varint(&value, group->number);
    stream_id_put(&value, group->last_id);
    buf_put_varint(&value, (uint64_t)group->entries_read + 1);
    if (!stream_id_is_zero(group->indexed_id)) {
        stream_id_put(&value, group->indexed_id);
    }
    collection_put(collection_of(group), group_key(group->stream, group->name), buf_bytes(&value));
}

void group_destroy(const struct group *group)
{
    uint64_t first = section_start(group, SECTION_CONSUMERS);
    uint64_t end = section_start(group, SECTION_END);

    if (end > first) {
        collection_remove_range(collection_of(group), first, end - first);
    }
    collection_remove(collection_of(group), group_key(group->stream, group->name));
    group->stream->groups_count--;
}

/* ---- Entries read, and lag ----
 *
 * Ranks would always give the exact lag. Clients see these numbers, however, so they are unknown
 * in the same cases as in Valkey, which derives them from the header alone. */

/* Return true if XDEL has removed an entry with an ID of at least `id`, and some entry is left. */
static bool has_deletions_from(const struct stream *stream, struct stream_id id)
{
    return stream->length > 0 && !stream_id_is_zero(stream->max_deleted_id) &&
           stream_id_compare(stream->max_deleted_id, id) >= 0;
}

/* Return the number of entries that were ever added up to `id`, or ENTRIES_READ_UNKNOWN. */
static int64_t entries_added_through(const struct stream *stream, struct stream_id id)
{
    int to_last = stream_id_compare(id, stream->last_id);
    int to_first = stream_id_compare(id, stream->first_id);

    if (stream->entries_added == 0 || (to_last <= 0 && stream->length == 0)) {
        return (int64_t)stream->entries_added;
    }
    if (!stream_id_is_zero(id) && stream_id_compare(id, stream->max_deleted_id) < 0) {
        return ENTRIES_READ_UNKNOWN;
    }
    if (to_last == 0) {
        return (int64_t)stream->entries_added;
    }
    if (to_last > 0 || to_first > 0 || has_deletions_from(stream, stream->first_id)) {
        return ENTRIES_READ_UNKNOWN;
    }
    return (int64_t)(stream->entries_added - stream->length + (to_first == 0));
}

/* Return true if the group's position is before the first entry, so that trimming may have removed
 * entries that the group has not counted. */
static bool is_before_first(const struct group *group)
{
    return stream_id_compare(group->last_id, group->stream->first_id) < 0;
}

void group_advance(struct group *group, struct stream_id id)
{
    if (group->entries_read == ENTRIES_READ_UNKNOWN || is_before_first(group) ||
        has_deletions_from(group->stream, group->last_id)) {
        group->entries_read = entries_added_through(group->stream, id);
    } else {
        group->entries_read += group->entries_read < INT64_MAX;
    }
    group->last_id = id;
}

bool group_lag(const struct group *group, int64_t *lag)
{
    const struct stream *stream = group->stream;
    int64_t read = group->entries_read;

    /* As in Redis 8, entries that were trimmed before the group read them are not part of its lag.
     */
    if (stream->length == 0 ||
        (is_before_first(group) && !has_deletions_from(stream, stream->first_id))) {
        *lag = (int64_t)stream->length;
        return true;
    }
    if (read == ENTRIES_READ_UNKNOWN || has_deletions_from(stream, group->last_id)) {
        read = entries_added_through(stream, group->last_id);
    }
    if (read == ENTRIES_READ_UNKNOWN) {
        return false;
    }
    *lag = (int64_t)(stream->entries_added - (uint64_t)read);
    return true;
}

/* ---- Consumers ---- */

static struct group_consumer decode_consumer(const struct group *group, struct bytes name,
                                             struct bytes value)
{
    struct reader in = reader_of(value);
    struct group_consumer consumer = {.name = name};

    consumer.seen_ms = (int64_t)reader_varint(&in);
    consumer.active_ms = (int64_t)(reader_varint(&in) - 1);
    if (!reader_done(&in)) {
        collection_fail_corrupt(collection_of(group));
    }
    return consumer;
}

uint64_t group_consumers_count(const struct group *group)
{
    struct ranks ranks = ranks_with_prefix(group, section_prefix(group, SECTION_CONSUMERS, 0));

    return ranks.end - ranks.first;
}

struct group_consumer group_consumer_at(const struct group *group, uint64_t index)
{
    struct element element = section_at(group, SECTION_CONSUMERS, index);

    return decode_consumer(group, element.key, element.value);
}

bool group_consumer_find(const struct group *group, struct bytes name,
                         struct group_consumer *consumer)
{
    struct bytes value;

    if (!collection_get(collection_of(group), consumer_key(group, name), &value)) {
        return false;
    }
    *consumer = decode_consumer(group, name, value);
    return true;
}

bool group_consumer_put(const struct group *group, const struct group_consumer *consumer)
{
    struct buf value = stream_buffer(group->stream, 2 * VARINT_SIZE_MAX);

    buf_put_varint(&value, (uint64_t)consumer->seen_ms);
    buf_put_varint(&value, (uint64_t)consumer->active_ms + 1);
    return collection_put(collection_of(group), consumer_key(group, consumer->name),
                          buf_bytes(&value));
}

void group_consumer_touch(const struct group *group, struct bytes name, bool is_active)
{
    int64_t now_ms = group->stream->call->context->now_ms;
    struct group_consumer consumer = {name, now_ms, is_active ? now_ms : CONSUMER_NEVER_ACTIVE};
    struct group_consumer old;

    if (!is_active && group_consumer_find(group, name, &old)) {
        consumer.active_ms = old.active_ms;
    }
    if (group_consumer_put(group, &consumer)) {
        stream_notify(group->stream, "xgroup-createconsumer");
    }
}

bool group_consumer_poll(const struct group *group, struct bytes name)
{
    struct group_consumer consumer;

    if (group_consumer_find(group, name, &consumer) &&
        group_idle_ms(group, consumer.seen_ms) < SEEN_RESOLUTION_MS) {
        return false;
    }
    group_consumer_touch(group, name, false /* is_active */);
    return true;
}

uint64_t group_consumer_remove(const struct group *group, struct bytes name)
{
    struct group_cursor cursor = group_pending_from(group, &name, STREAM_ID_MIN);
    struct group_pending pending;
    uint64_t count = 0;

    for (; group_pending_next(&cursor, &pending); count++) {
        group_pending_remove(group, &pending);
    }
    collection_remove(collection_of(group), consumer_key(group, name));
    return count;
}

/* Return the pending entry to which an index refers. */
static struct group_pending indexed_pending(const struct group *group, struct stream_id id)
{
    struct group_pending pending;

    if (!group_pending_find(group, id, &pending)) {
        collection_fail_corrupt(collection_of(group));
    }
    return pending;
}

bool group_consumer_next_with_pending(const struct group *group, const struct bytes *after,
                                      struct bytes *name)
{
    struct buf prefix = section_prefix(group, SECTION_PENDING_BY_CONSUMER, 0);
    uint64_t rank = after == NULL ? section_start(group, SECTION_PENDING_BY_CONSUMER)
                                  : ranks_with_prefix(group, pending_prefix(group, after)).end;
    struct element element;

    if (!element_with_prefix(group, rank, buf_bytes(&prefix), &element)) {
        return false;
    }
    struct bytes next = indexed_pending(group, trailing_id(group, element.key)).consumer;
    if (after != NULL && bytes_compare(next, *after) <= 0) {
        collection_fail_corrupt(collection_of(group));
    }
    *name = next;
    return true;
}

/* ---- Pending entries ---- */

static struct group_pending decode_pending(const struct group *group, struct stream_id id,
                                           struct bytes value)
{
    struct group_pending pending = {.id = id};
    struct reader in = reader_of(value);

    pending.delivered_ms = (int64_t)reader_varint(&in);
    pending.deliveries_count = reader_varint(&in);
    pending.consumer = reader_bytes(&in, reader_left(&in));
    if (!reader_done(&in)) {
        collection_fail_corrupt(collection_of(group));
    }
    return pending;
}

uint64_t group_pending_count(const struct group *group, const struct bytes *consumer)
{
    struct ranks ranks = ranks_with_prefix(group, pending_prefix(group, consumer));

    return ranks.end - ranks.first;
}

struct group_pending group_pending_at(const struct group *group, uint64_t index)
{
    struct element element = section_at(group, SECTION_PENDING, index);

    return decode_pending(group, trailing_id(group, element.key), element.value);
}

bool group_pending_find(const struct group *group, struct stream_id id,
                        struct group_pending *pending)
{
    struct bytes value;

    if (!collection_get(collection_of(group), pending_key(group, NULL, id), &value)) {
        return false;
    }
    *pending = decode_pending(group, id, value);
    return true;
}

bool group_pending_put(const struct group *group, const struct group_pending *pending)
{
    struct collection *collection = collection_of(group);
    struct buf value = stream_buffer(group->stream, 2 * VARINT_SIZE_MAX + pending->consumer.size);
    struct group_pending old;
    bool existed = group_pending_find(group, pending->id, &old);

    buf_put_varint(&value, (uint64_t)pending->delivered_ms);
    buf_put_varint(&value, pending->deliveries_count);
    buf_put_bytes(&value, pending->consumer);
    collection_put(collection, pending_key(group, NULL, pending->id), buf_bytes(&value));
    if (is_indexed_by_time(group, pending->id)) {
        if (existed) {
            group_index_remove(group, &old);
        }
        collection_put(collection, time_key(group, pending), BYTES_LITERAL(""));
    }
    if (existed && bytes_equal(old.consumer, pending->consumer)) {
        return false;
    }
    if (existed) {
        collection_remove(collection, pending_key(group, &old.consumer, old.id));
    }
    collection_put(collection, pending_key(group, &pending->consumer, pending->id),
                   BYTES_LITERAL(""));
    return !existed;
}

void group_pending_remove(const struct group *group, const struct group_pending *pending)
{
    collection_remove(collection_of(group), pending_key(group, NULL, pending->id));
    collection_remove(collection_of(group), pending_key(group, &pending->consumer, pending->id));
    if (is_indexed_by_time(group, pending->id)) {
        group_index_remove(group, pending);
    }
}

bool groups_remove_pending(struct stream *stream, struct stream_id first, struct stream_id last)
{
    bool has_removed = false;

    for (uint64_t i = 0; i < stream->groups_count; i++) {
        struct group group = group_at(stream, i);
        struct group_cursor cursor = group_pending_from(&group, NULL, first);
        struct group_pending pending;
        while (group_pending_next(&cursor, &pending) && stream_id_compare(pending.id, last) <= 0) {
            group_pending_remove(&group, &pending);
            has_removed = true;
        }
    }
    return has_removed;
}

bool groups_have_read(struct stream *stream, struct stream_id id)
{
    for (uint64_t i = 0; i < stream->groups_count; i++) {
        if (stream_id_compare(group_at(stream, i).last_id, id) < 0) {
            return false;
        }
    }
    return true;
}

bool groups_have_pending(struct stream *stream, struct stream_id id)
{
    for (uint64_t i = 0; i < stream->groups_count; i++) {
        struct group group = group_at(stream, i);
        struct group_pending pending;
        if (group_pending_find(&group, id, &pending)) {
            return true;
        }
    }
    return false;
}

struct group_cursor group_pending_from(const struct group *group, const struct bytes *consumer,
                                       struct stream_id start)
{
    return (struct group_cursor){.group = group, .consumer = consumer, .next_id = start};
}

bool group_pending_next(struct group_cursor *cursor, struct group_pending *pending)
{
    const struct group *group = cursor->group;
    struct element element;

    if (cursor->is_done) {
        return false;
    }
    struct bytes key = pending_key(group, cursor->consumer, cursor->next_id);
    struct bytes prefix = {key.data, key.size - STREAM_ID_SIZE};
    if (!element_with_prefix(group, collection_rank(collection_of(group), key), prefix, &element)) {
        cursor->is_done = true;
        return false;
    }
    struct stream_id id = trailing_id(group, element.key);
    *pending = cursor->consumer == NULL ? decode_pending(group, id, element.value)
                                        : indexed_pending(group, id);
    cursor->next_id = id;
    cursor->is_done = !stream_id_increment(&cursor->next_id);
    return true;
}

/* ---- Pending entries by delivery time ---- */

bool group_index_extend(struct group *group, uint64_t count_max)
{
    struct stream_id start = group->indexed_id;
    struct group_pending pending;

    if (!stream_id_increment(&start)) {
        return false;
    }
    struct group_cursor cursor = group_pending_from(group, NULL, start);
    for (uint64_t i = 0; i < count_max; i++) {
        if (!group_pending_next(&cursor, &pending)) {
            group->indexed_id = STREAM_ID_MAX;
            break;
        }
        collection_put(collection_of(group), time_key(group, &pending), BYTES_LITERAL(""));
        group->indexed_id = pending.id;
    }
    group_put(group);
    return true;
}

bool group_index_at(const struct group *group, uint64_t position, struct group_pending *pending)
{
    struct buf prefix = section_prefix(group, SECTION_PENDING_BY_TIME, 0);
    uint64_t rank = section_start(group, SECTION_PENDING_BY_TIME) + position;
    struct element element;

    if (!element_with_prefix(group, rank, buf_bytes(&prefix), &element)) {
        return false;
    }
    *pending = indexed_pending(group, trailing_id(group, element.key));
    return true;
}

void group_index_remove(const struct group *group, const struct group_pending *pending)
{
    collection_remove(collection_of(group), time_key(group, pending));
}

int64_t group_idle_ms(const struct group *group, int64_t time_ms)
{
    int64_t now_ms = group->stream->call->context->now_ms;

    return time_ms >= now_ms ? 0 : now_ms - MAX(time_ms, (int64_t)0);
}
