#include "redis/types/stream/read.h"

#include "redis/types/blocking.h"
#include "redis/types/stream/group.h"

/* As in Redis, XREADGROUP treats the greatest ID like ">". */
#define UNDELIVERED STREAM_ID_MAX

struct read_request {
    struct data_call *call;
    bool uses_group; /* The command is XREADGROUP. */
    const struct bytes *group, *consumer;
    uint64_t count_max; /* Per stream. */
    bool may_block, no_ack;
    uint64_t timeout_ms;
    const struct bytes *keys; /* Points into the arguments; the IDs follow the keys. */
    uint32_t keys_count;
    struct stream_id *after; /* For each key: the ID after which to read, or UNDELIVERED. */
};

/* ---- Parsing. Each function returns false after an error reply. ---- */

static bool refuse(struct data_call *call, const char *error)
{
    reply_error(call->reply, error);
    return false;
}

static bool refuse_unbalanced(const struct read_request *request)
{
    reply_error_printf(
        request->call->reply,
        "ERR Unbalanced '%s' list of streams: for each stream key an ID or '%s' must "
        "be specified.",
        request->call->command->name, request->uses_group ? ">" : "$");
    return false;
}

/* Parse the option at argument `*at`, and leave `*at` at its last argument. */
static bool parse_option(struct read_request *request, uint32_t *at)
{
    struct data_call *call = request->call;
    struct bytes word = call->argv[*at];
    uint32_t left = call->argc - *at - 1;

    if (left > 0 && bytes_match_option(word, "BLOCK")) {
        request->may_block = true;
        return blocking_parse_ms(call, call->argv[++*at], &request->timeout_ms);
    }
    if (left > 0 && bytes_match_option(word, "COUNT")) {
        int64_t count = 0;
        bool is_valid = data_parse_i64(call->reply, call->argv[++*at], &count);
        request->count_max = (uint64_t)MAX(count, (int64_t)0);
        return is_valid;
    }
    if (left > 0 && bytes_match_option(word, "STREAMS")) {
        request->keys = &call->argv[*at + 1];
        request->keys_count = left / 2;
        *at += left;
        return left % 2 == 0 || refuse_unbalanced(request);
    }
    if (left > 1 && bytes_match_option(word, "GROUP")) {
        request->group = &call->argv[++*at];
        request->consumer = &call->argv[++*at];
        return request->uses_group || refuse(call, "ERR The GROUP option is only supported by "
                                                   "XREADGROUP. You called XREAD instead.");
    }
    if (bytes_match_option(word, "NOACK")) {
        request->no_ack = true;
        return request->uses_group || refuse(call, "ERR The NOACK option is only supported by "
                                                   "XREADGROUP. You called XREAD instead.");
    }
    return refuse(call, ERROR_SYNTAX);
}

static bool parse_options(struct read_request *request)
{
    struct data_call *call = request->call;

    for (uint32_t i = 1; i < call->argc; i++) {
        data_charge(call, 1);
        if (!parse_option(request, &i)) {
            return false;
        }
    }
    if (request->keys == NULL) {
        return refuse(call, ERROR_SYNTAX);
    }
    if (request->count_max == 0) {
        request->count_max = UINT64_MAX;
    }
    return request->group != NULL || !request->uses_group ||
           refuse(call, "ERR Missing GROUP option for XREADGROUP");
}

static struct bytes id_argument(const struct read_request *request, uint32_t index)
{
    return request->keys[request->keys_count + index];
}

/* Check key number `index` of XREAD, and resolve its ID. */
static bool prepare_stream(struct read_request *request, uint32_t index)
{
    struct data_call *call = request->call;
    struct bytes text = id_argument(request, index);

    if (!blocking_skips_key(call, request->keys[index], VALUE_STREAM)) {
        struct stream *stream = stream_open(call, request->keys[index], DATA_LOOKUP);
        if (stream == NULL) {
            return false;
        }
        if (bytes_match_option(text, "+") && stream->length > 0) {
            request->after[index] =
                stream->length == 1 ? STREAM_ID_MIN : stream_id_at(stream, stream->length - 2);
            return true;
        }
        if (bytes_match_option(text, "$") || bytes_match_option(text, "+")) {
            request->after[index] = stream->last_id;
            return true;
        }
    }
    if (bytes_match_option(text, ">")) {
        return refuse(call, "ERR The > ID can be specified only when calling XREADGROUP using the "
                            "GROUP <group> <consumer> option.");
    }
    return stream_id_parse(call->reply, text, &request->after[index]);
}

/* Check key number `index` of XREADGROUP, and resolve its ID. */
static bool prepare_group(struct read_request *request, uint32_t index)
{
    struct data_call *call = request->call;
    struct bytes key = request->keys[index], text = id_argument(request, index);
    struct group group;

    struct stream *stream = stream_open(call, key, DATA_LOOKUP);
    if (stream == NULL) {
        return false;
    }
    if (!group_find(stream, *request->group, &group)) {
        group_reply_missing(stream, *request->group, " in XREADGROUP with GROUP option");
        return false;
    }
    if (bytes_match_option(text, "$") || bytes_match_option(text, "+")) {
        reply_error_printf(call->reply,
                           "ERR The %c ID is meaningless in the context of XREADGROUP: you want to "
                           "read the history of this consumer by specifying a proper ID, or use "
                           "the > ID to get new messages. The %c ID would just return an empty "
                           "result set.",
                           text.data[0], text.data[0]);
        return false;
    }
    request->after[index] = UNDELIVERED;
    return bytes_match_option(text, ">") ||
           stream_id_parse(call->reply, text, &request->after[index]);
}

/* ---- Serving one stream. Each function returns false if it adds nothing to the reply. ---- */

static void reply_key(struct reply *reply, struct bytes key)
{
    if (reply->resp == 2) {
        reply_array(reply, 2);
    }
    reply_bulk(reply, key);
}

/* Reply with the entries after `id`. Return their number, and set `*first` to the first index. */
static uint64_t reply_entries_after(const struct read_request *request, struct stream *stream,
                                    struct stream_id id, uint64_t *first)
{
    *first = stream_count_through(stream, id);
    uint64_t count = MIN(stream->length - *first, request->count_max);

    if (count > 0) {
        reply_key(request->call->reply, stream_name(stream));
        stream_reply_entries(stream, *first, count, false /* backward */);
    }
    return count;
}

static bool serve_undelivered(const struct read_request *request, struct group *group)
{
    struct stream *stream = group->stream;
    struct group_pending pending = {.consumer = *request->consumer,
                                    .delivered_ms = request->call->context->now_ms,
                                    .deliveries_count = 1};
    uint64_t first, count = reply_entries_after(request, stream, group->last_id, &first);

    if (count == 0) {
        if (!blocking_is_retry(request->call) && group_consumer_poll(group, *request->consumer)) {
            stream_save(stream, NULL);
        }
        return false;
    }
    for (uint64_t i = 0; i < count; i++) {
        pending.id = stream_id_at(stream, first + i);
        group_advance(group, pending.id);
        if (!request->no_ack) {
            group_pending_put(group, &pending);
        }
    }
    group_put(group);
    group_consumer_touch(group, *request->consumer, !request->no_ack);
    stream_save(stream, NULL);
    return true;
}

/* Reply with a pending entry and count the delivery. An entry that is gone has null for fields. */
static void deliver_again(const struct group *group, struct group_pending *pending)
{
    struct data_call *call = group->stream->call;
    struct stream_entry entry;

    if (!stream_get(group->stream, pending->id, &entry)) {
        reply_array(call->reply, 2);
        stream_id_reply(call->reply, pending->id);
        reply_null_array(call->reply);
        return;
    }
    stream_reply_entry(call->reply, &entry);
    pending->delivered_ms = call->context->now_ms;
    pending->deliveries_count++;
    group_pending_put(group, pending);
}

/* Serve the consumer's pending entries from ID `start` on, even if there are none. */
static bool serve_history(const struct read_request *request, const struct group *group,
                          struct stream_id start)
{
    struct reply *reply = request->call->reply;
    struct group_cursor cursor = group_pending_from(group, request->consumer, start);
    struct group_pending pending;
    uint64_t count = 0;

    reply_key(reply, stream_name(group->stream));
    size_t entries_start = reply->buf->size;
    for (; count < request->count_max && group_pending_next(&cursor, &pending); count++) {
        deliver_again(group, &pending);
    }
    reply_array_since(reply, entries_start, count);

    if (count > 0) {
        group_consumer_touch(group, *request->consumer, false /* is_active */);
    }
    if (count > 0 || group_consumer_poll(group, *request->consumer)) {
        stream_save(group->stream, NULL);
    }
    return true;
}

static bool serve(const struct read_request *request, uint32_t index)
{
    struct stream_id after = request->after[index];
    struct group group;
    uint64_t first;

    if (blocking_skips_key(request->call, request->keys[index], VALUE_STREAM)) {
        return false;
    }
    /* Redis counts this second lookup as a hit or miss too. */
    struct stream *stream = stream_open(request->call, request->keys[index], DATA_LOOKUP);
    ASSERT(stream != NULL);
    if (!request->uses_group) {
        return reply_entries_after(request, stream, after, &first) > 0;
    }
    if (!group_find(stream, *request->group, &group)) {
        collection_fail_corrupt(stream->collection); /* prepare_group has found it. */
    }
    bool is_history = stream_id_increment(&after);
    return is_history ? serve_history(request, &group, after) : serve_undelivered(request, &group);
}

/* ---- The commands ---- */

/* Return a copy of XREAD's arguments with the resolved IDs. */
static const struct bytes *resolved_arguments(const struct read_request *request)
{
    struct data_call *call = request->call;
    struct arena *arena = data_arena(call);
    struct bytes *argv = arena_copy(arena, call->argv, call->argc * sizeof(*argv));
    struct bytes *ids = argv + call->argc - request->keys_count;

    for (uint32_t i = 0; i < request->keys_count; i++) {
        ids[i] = stream_id_format(request->after[i], arena_alloc(arena, STREAM_ID_TEXT_SIZE));
    }
    return argv;
}

static void wait_for_entries(const struct read_request *request)
{
    struct blocking_request wait = {.keys = request->keys,
                                    .keys_count = request->keys_count,
                                    .type = VALUE_STREAM,
                                    .timeout_ms = request->timeout_ms,
                                    .is_independent = !request->uses_group};

    if (request->uses_group) {
        wait.group = *request->group;
    } else {
        wait.argv = resolved_arguments(request);
        wait.argc = request->call->argc;
    }
    blocking_wait(request->call, &wait);
}

static void read_streams(struct read_request *request)
{
    struct data_call *call = request->call;
    struct reply *reply = call->reply;
    size_t start = reply->buf->size, served = 0;

    if (!parse_options(request)) {
        return;
    }
    request->after = ARENA_ARRAY(data_arena(call), struct stream_id, request->keys_count);
    for (uint32_t i = 0; i < request->keys_count; i++) {
        data_charge(call, 1);
        if (!(request->uses_group ? prepare_group(request, i) : prepare_stream(request, i))) {
            return;
        }
    }
    for (uint32_t i = 0; i < request->keys_count; i++) {
        data_charge(call, 1);
        served += serve(request, i);
    }
    if (served == 0) {
        reply_null_array(reply);
        if (request->may_block) {
            wait_for_entries(request);
        }
        return;
    }
    size_t end = reply->buf->size;
    if (reply->resp == 2) {
        reply_array(reply, served);
    } else {
        reply_map(reply, served);
    }
    reply_move_back(reply, end, start);
}

void apply_xread(struct data_call *call)
{
    read_streams(&(struct read_request){.call = call});
}

void apply_xreadgroup(struct data_call *call)
{
    read_streams(&(struct read_request){.call = call, .uses_group = true});
}
