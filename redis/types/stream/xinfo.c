#include "redis/types/stream/xinfo.h"

#include "redis/types/stream/group.h"

enum { FULL_COUNT_DEFAULT = 10, COMMON_FIELDS_COUNT = 7 };

/* ---- Fields of a map ---- */

static void reply_count_field(struct reply *reply, const char *name, uint64_t count)
{
    reply_bulk_text(reply, name);
    reply_integer(reply, (int64_t)count);
}

static void reply_id_field(struct reply *reply, const char *name, struct stream_id id)
{
    reply_bulk_text(reply, name);
    stream_id_reply(reply, id);
}

static void reply_name_field(struct reply *reply, struct bytes name)
{
    reply_bulk_text(reply, "name");
    reply_bulk(reply, name);
}

static void reply_optional_field(struct reply *reply, const char *name, bool is_known,
                                 int64_t value)
{
    reply_bulk_text(reply, name);
    if (is_known) {
        reply_integer(reply, value);
    } else {
        reply_null(reply);
    }
}

/* Append the three fields that tell how far a group has read. */
static void reply_position_fields(struct reply *reply, const struct group *group)
{
    int64_t lag = 0;
    bool has_lag = group_lag(group, &lag);

    reply_id_field(reply, "last-delivered-id", group->last_id);
    reply_optional_field(reply, "entries-read", group->entries_read != ENTRIES_READ_UNKNOWN,
                         group->entries_read);
    reply_optional_field(reply, "lag", has_lag, lag);
}

/* ---- XINFO STREAM ---- */

static void reply_common_fields(struct reply *reply, const struct stream *stream)
{
    reply_count_field(reply, "length", stream->length);
    reply_count_field(reply, "radix-tree-keys", stream_nodes_count(stream));
    reply_count_field(reply, "radix-tree-nodes", stream_nodes_count(stream) + 1);
    reply_id_field(reply, "last-generated-id", stream->last_id);
    reply_id_field(reply, "max-deleted-entry-id", stream->max_deleted_id);
    reply_count_field(reply, "entries-added", stream->entries_added);
    reply_id_field(reply, "recorded-first-entry-id", stream->first_id);
}

static void reply_end_entry(struct reply *reply, struct stream *stream, bool is_last)
{
    struct stream_entry entry;

    reply_bulk_text(reply, is_last ? "last-entry" : "first-entry");
    if (stream->length > 0 &&
        stream_get(stream, stream_id_at(stream, is_last ? stream->length - 1 : 0), &entry)) {
        stream_reply_entry(reply, &entry);
    } else {
        reply_null(reply);
    }
}

/* Append the fields "pel-count" and "pending" of `*consumer`, or of the group if it is NULL. */
static void reply_pending_fields(struct reply *reply, const struct group *group,
                                 const struct bytes *consumer, uint64_t count_max)
{
    struct group_cursor cursor = group_pending_from(group, consumer, STREAM_ID_MIN);
    struct group_pending pending;
    uint64_t count = 0;

    reply_count_field(reply, "pel-count", group_pending_count(group, consumer));
    reply_bulk_text(reply, "pending");
    size_t start = reply->buf->size;
    for (; count < count_max && group_pending_next(&cursor, &pending); count++) {
        reply_array(reply, consumer == NULL ? 4 : 3);
        stream_id_reply(reply, pending.id);
        if (consumer == NULL) {
            reply_bulk(reply, pending.consumer);
        }
        reply_integer(reply, pending.delivered_ms);
        reply_integer(reply, (int64_t)pending.deliveries_count);
    }
    reply_array_since(reply, start, count);
}

static void reply_full_group(struct reply *reply, const struct group *group, uint64_t count_max)
{
    uint64_t consumers_count = group_consumers_count(group);

    reply_map(reply, 7);
    reply_name_field(reply, group->name);
    reply_position_fields(reply, group);
    reply_pending_fields(reply, group, NULL, count_max);
    reply_bulk_text(reply, "consumers");
    reply_array(reply, consumers_count);
    for (uint64_t i = 0; i < consumers_count; i++) {
        collection_release_pages(group->stream->call); /* This invalidates group->name. */
        struct group_consumer consumer = group_consumer_at(group, i);
        reply_map(reply, 5);
        reply_name_field(reply, consumer.name);
        reply_bulk_text(reply, "seen-time");
        reply_integer(reply, consumer.seen_ms);
        reply_bulk_text(reply, "active-time");
        reply_integer(reply, consumer.active_ms);
        reply_pending_fields(reply, group, &consumer.name, count_max);
    }
}

/* Reply to XINFO STREAM FULL, with at most `count_max` entries in each list of entries. */
static void reply_full(struct reply *reply, struct stream *stream, uint64_t count_max)
{
    reply_map(reply, COMMON_FIELDS_COUNT + 2);
    reply_common_fields(reply, stream);
    reply_bulk_text(reply, "entries");
    stream_reply_entries(stream, 0, MIN(stream->length, count_max), false /* backward */);
    reply_bulk_text(reply, "groups");
    reply_array(reply, stream->groups_count);
    for (uint64_t i = 0; i < stream->groups_count; i++) {
        struct group group = group_at(stream, i);
        reply_full_group(reply, &group, count_max);
    }
}

void apply_xinfo_stream(struct data_call *call)
{
    struct stream *stream = stream_open_existing(call, call->argv[2], DATA_LOOKUP);
    struct reply *reply = call->reply;
    int64_t count = FULL_COUNT_DEFAULT;

    if (stream == NULL) {
        return;
    }
    if (call->argc == 3) {
        reply_map(reply, COMMON_FIELDS_COUNT + 3);
        reply_common_fields(reply, stream);
        reply_count_field(reply, "groups", stream->groups_count);
        reply_end_entry(reply, stream, false /* is_last */);
        reply_end_entry(reply, stream, true /* is_last */);
        return;
    }
    bool has_count = call->argc == 6 && bytes_match_option(call->argv[4], "COUNT");
    if (!bytes_match_option(call->argv[3], "FULL") || (call->argc > 4 && !has_count)) {
        reply_subcommand_syntax_error(call->reply, "XINFO", call->argv[1]);
        return;
    }
    if (has_count && !data_parse_i64(reply, call->argv[5], &count)) {
        return;
    }
    if (count < 0) {
        count = FULL_COUNT_DEFAULT;
    }
    reply_full(reply, stream, count == 0 ? UINT64_MAX : (uint64_t)count);
}

/* ---- XINFO GROUPS and XINFO CONSUMERS ---- */

void apply_xinfo_groups(struct data_call *call)
{
    struct stream *stream = stream_open_existing(call, call->argv[2], DATA_LOOKUP);
    struct reply *reply = call->reply;

    if (stream == NULL) {
        return;
    }
    reply_array(reply, stream->groups_count);
    for (uint64_t i = 0; i < stream->groups_count; i++) {
        collection_release_pages(call);
        struct group group = group_at(stream, i);
        reply_map(reply, 6);
        reply_name_field(reply, group.name);
        reply_count_field(reply, "consumers", group_consumers_count(&group));
        reply_count_field(reply, "pending", group_pending_count(&group, NULL));
        reply_position_fields(reply, &group);
    }
}

void apply_xinfo_consumers(struct data_call *call)
{
    struct stream *stream = stream_open_existing(call, call->argv[2], DATA_LOOKUP);
    struct reply *reply = call->reply;
    struct group group;

    if (stream == NULL || !group_require(stream, call->argv[3], &group)) {
        return;
    }
    uint64_t count = group_consumers_count(&group);
    reply_array(reply, count);
    for (uint64_t i = 0; i < count; i++) {
        collection_release_pages(call);
        struct group_consumer consumer = group_consumer_at(&group, i);
        reply_map(reply, 4);
        reply_name_field(reply, consumer.name);
        reply_count_field(reply, "pending", group_pending_count(&group, &consumer.name));
        reply_bulk_text(reply, "idle");
        reply_integer(reply, group_idle_ms(&group, consumer.seen_ms));
        reply_bulk_text(reply, "inactive");
        reply_integer(reply, consumer.active_ms == CONSUMER_NEVER_ACTIVE
                                 ? -1
                                 : group_idle_ms(&group, consumer.active_ms));
    }
}
