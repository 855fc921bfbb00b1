#include "redis/types/stream/pending.h"

#include "redis/types/stream/group.h"

enum {
    AUTOCLAIM_COUNT_DEFAULT = 100,
    AUTOCLAIM_SCAN_FACTOR = 10, /* XAUTOCLAIM examines at most COUNT times this many entries. */
};

#define AUTOCLAIM_COUNT_MAX (INT64_MAX / 16) /* Redis's limit. */

/* Find the group of a command whose arguments start with a key and a group. Return false after an
 * error reply. */
static bool open_group(struct data_call *call, struct group *group)
{
    struct stream *stream = stream_open(call, call->argv[1], DATA_LOOKUP);

    if (stream == NULL) {
        return false;
    }
    if (!group_find(stream, call->argv[2], group)) {
        group_reply_missing(stream, call->argv[2], "");
        return false;
    }
    return true;
}

/* ---- XACK ---- */

void apply_xack(struct data_call *call)
{
    struct stream *stream = stream_open(call, call->argv[1], DATA_LOOKUP);
    struct group group;
    int64_t acknowledged = 0;

    if (stream == NULL) {
        return;
    }
    bool has_group = group_find(stream, call->argv[2], &group);
    for (uint32_t i = 3; i < call->argc && has_group; i++) {
        collection_release_pages(call);
        struct stream_id id;
        struct group_pending pending;
        if (!stream_id_parse(call->reply, call->argv[i], &id)) {
            return; /* The stream is not saved, so nothing is acknowledged. */
        }
        if (group_pending_find(&group, id, &pending)) {
            group_pending_remove(&group, &pending);
            acknowledged++;
        }
    }
    if (acknowledged > 0) {
        stream_save(stream, NULL);
    }
    reply_integer(call->reply, acknowledged);
}

/* ---- XPENDING ---- */

struct pending_filter {
    int64_t idle_min_ms, count_max;
    struct stream_id start, end;
    const struct bytes *consumer; /* NULL: all consumers. */
};

static bool parse_filter(struct data_call *call, struct pending_filter *filter)
{
    const struct bytes *argv = call->argv;
    uint32_t at = 3;

    *filter = (struct pending_filter){0};
    if (call->argc >= 6 && call->argc <= 9 && bytes_match_option(argv[at], "IDLE")) {
        if (!data_parse_i64(call->reply, argv[at + 1], &filter->idle_min_ms)) {
            return false;
        }
        at += 2;
    }
    if (call->argc < at + 3 || call->argc > 9) {
        reply_error(call->reply, ERROR_SYNTAX);
        return false;
    }
    filter->consumer = call->argc > at + 3 ? &argv[at + 3] : NULL;
    return data_parse_i64(call->reply, argv[at + 2], &filter->count_max) &&
           stream_id_parse_start(call->reply, argv[at], &filter->start) &&
           stream_id_parse_end(call->reply, argv[at + 1], &filter->end);
}

static void reply_summary(struct reply *reply, const struct group *group)
{
    uint64_t count = group_pending_count(group, NULL);
    size_t consumers_count = 0;
    struct bytes name;

    reply_array(reply, 4);
    reply_integer(reply, (int64_t)count);
    if (count == 0) {
        reply_null(reply);
        reply_null(reply);
        reply_null_array(reply);
        return;
    }
    stream_id_reply(reply, group_pending_at(group, 0).id);
    stream_id_reply(reply, group_pending_at(group, count - 1).id);
    size_t start = reply->buf->size;
    while (group_consumer_next_with_pending(group, consumers_count == 0 ? NULL : &name, &name)) {
        reply_array(reply, 2);
        reply_bulk(reply, name);
        reply_bulk_u64(reply, group_pending_count(group, &name));
        consumers_count++;
        name = collection_keep(group->stream->call, name);
        collection_release_pages(group->stream->call);
    }
    reply_array_since(reply, start, consumers_count);
}

static void reply_filtered(struct reply *reply, const struct group *group,
                           const struct pending_filter *filter)
{
    struct group_cursor cursor = group_pending_from(group, filter->consumer, filter->start);
    struct group_pending pending;
    size_t start = reply->buf->size;
    int64_t count = 0;

    while (count < filter->count_max && group_pending_next(&cursor, &pending) &&
           stream_id_compare(pending.id, filter->end) <= 0) {
        int64_t idle_ms = group_idle_ms(group, pending.delivered_ms);
        if (idle_ms >= filter->idle_min_ms) {
            reply_array(reply, 4);
            stream_id_reply(reply, pending.id);
            reply_bulk(reply, pending.consumer);
            reply_integer(reply, idle_ms);
            reply_integer(reply, (int64_t)pending.deliveries_count);
            count++;
        }
        collection_release_pages(group->stream->call);
    }
    reply_array_since(reply, start, (size_t)count);
}

void apply_xpending(struct data_call *call)
{
    bool is_summary = call->argc == 3;
    struct pending_filter filter;
    struct group group;

    if ((!is_summary && !parse_filter(call, &filter)) || !open_group(call, &group)) {
        return;
    }
    if (is_summary) {
        reply_summary(call->reply, &group);
    } else {
        reply_filtered(call->reply, &group, &filter);
    }
}

/* ---- XCLAIM and XAUTOCLAIM ---- */

/* The options and the progress of one command. */
struct claim {
    struct data_call *call;
    struct group group;
    int64_t idle_min_ms;
    int64_t delivered_ms;     /* The new delivery time. */
    int64_t deliveries_count; /* The new delivery count; negative: count this delivery. */
    bool ids_only;            /* JUSTID */
    bool force;               /* An entry that is not pending becomes pending. */
    struct stream_id last_id; /* LASTID */
    size_t claimed_count;
    bool has_changed;
};

enum claim_result { CLAIM_DONE, CLAIM_TOO_RECENT, CLAIM_ENTRY_GONE };

static struct claim claim_of(struct data_call *call)
{
    return (struct claim){
        .call = call, .delivered_ms = call->context->now_ms, .deliveries_count = -1};
}

/* Give a pending entry to the claiming consumer, and add it to the reply. */
static void transfer(struct claim *claim, struct group_pending pending,
                     const struct stream_entry *entry)
{
    pending.consumer = claim->call->argv[3];
    pending.delivered_ms = claim->delivered_ms;
    if (claim->deliveries_count >= 0) {
        pending.deliveries_count = (uint64_t)claim->deliveries_count;
    } else if (!claim->ids_only) {
        pending.deliveries_count++;
    }
    group_pending_put(&claim->group, &pending);
    if (claim->ids_only) {
        stream_id_reply(claim->call->reply, entry->id);
    } else {
        stream_reply_entry(claim->call->reply, entry);
    }
    claim->claimed_count++;
    claim->has_changed = true;
}

/* Claim a pending entry if it has been idle for long enough. If its entry is gone, remove it. */
static enum claim_result claim_pending(struct claim *claim, const struct group_pending *pending)
{
    struct stream_entry entry;

    if (!stream_get(claim->group.stream, pending->id, &entry)) {
        group_pending_remove(&claim->group, pending);
        claim->has_changed = true;
        return CLAIM_ENTRY_GONE;
    }
    if (group_idle_ms(&claim->group, pending->delivered_ms) < claim->idle_min_ms) {
        return CLAIM_TOO_RECENT;
    }
    transfer(claim, *pending, &entry);
    return CLAIM_DONE;
}

static void claim_id(struct claim *claim, struct stream_id id)
{
    struct group_pending pending;
    struct stream_entry entry;

    if (group_pending_find(&claim->group, id, &pending)) {
        claim_pending(claim, &pending);
    } else if (claim->force && stream_get(claim->group.stream, id, &entry)) {
        transfer(claim, (struct group_pending){.id = id, .deliveries_count = 1}, &entry);
    }
}

static void save_claim(struct claim *claim)
{
    struct bytes consumer = claim->call->argv[3];

    if (claim->claimed_count > 0) {
        group_consumer_touch(&claim->group, consumer, true /* is_active */);
    } else if (group_consumer_poll(&claim->group, consumer)) {
        claim->has_changed = true;
    }
    if (claim->has_changed) {
        stream_save(claim->group.stream, NULL);
    }
}

/* Parse an integer. If `text` is none, reply that `what` is invalid and return false. */
static bool parse_integer(struct data_call *call, struct bytes text, const char *what, int64_t *out)
{
    if (!bytes_to_i64(text, out)) {
        reply_error_printf(call->reply, "ERR Invalid %s", what);
        return false;
    }
    return true;
}

/* Parse XCLAIM's option at argument `*at`, and leave `*at` at its last argument. Return false after
 * an error reply. */
static bool parse_claim_option(struct claim *claim, uint32_t *at)
{
    struct data_call *call = claim->call;
    struct bytes word = call->argv[*at];
    bool has_value = *at + 1 < call->argc;

    if (bytes_match_option(word, "FORCE")) {
        claim->force = true;
        return true;
    }
    if (bytes_match_option(word, "JUSTID")) {
        claim->ids_only = true;
        return true;
    }
    if (has_value && bytes_match_option(word, "IDLE")) {
        int64_t idle_ms = 0;
        bool is_valid =
            parse_integer(call, call->argv[++*at], "IDLE option argument for XCLAIM", &idle_ms);
        claim->delivered_ms = call->context->now_ms - MAX(idle_ms, (int64_t)0);
        return is_valid;
    }
    if (has_value && bytes_match_option(word, "TIME")) {
        return parse_integer(call, call->argv[++*at], "TIME option argument for XCLAIM",
                             &claim->delivered_ms);
    }
    if (has_value && bytes_match_option(word, "RETRYCOUNT")) {
        return parse_integer(call, call->argv[++*at], "RETRYCOUNT option argument for XCLAIM",
                             &claim->deliveries_count);
    }
    if (has_value && bytes_match_option(word, "LASTID")) {
        return stream_id_parse(call->reply, call->argv[++*at], &claim->last_id);
    }
    reply_error_with_argument(call->reply, "ERR Unrecognized XCLAIM option '", word, "'");
    return false;
}

void apply_xclaim(struct data_call *call)
{
    enum { FIRST_ID = 5 };
    struct claim claim = claim_of(call);
    uint32_t ids_count = 0;

    if (!open_group(call, &claim.group) ||
        !parse_integer(call, call->argv[4], "min-idle-time argument for XCLAIM",
                       &claim.idle_min_ms)) {
        return;
    }
    struct stream_id *ids = ARENA_ARRAY(data_arena(call), struct stream_id, call->argc - FIRST_ID);
    while (FIRST_ID + ids_count < call->argc &&
           stream_id_from_text(call->argv[FIRST_ID + ids_count], &ids[ids_count])) {
        ids_count++;
    }
    for (uint32_t i = FIRST_ID + ids_count; i < call->argc; i++) {
        if (!parse_claim_option(&claim, &i)) {
            return;
        }
    }
    if (claim.delivered_ms < 0 || claim.delivered_ms > call->context->now_ms) {
        claim.delivered_ms = call->context->now_ms;
    }
    if (stream_id_compare(claim.last_id, claim.group.last_id) > 0) {
        claim.group.last_id = claim.last_id;
        group_put(&claim.group);
        claim.has_changed = true;
    }
    size_t start = call->reply->buf->size;
    for (uint32_t i = 0; i < ids_count; i++) {
        collection_release_pages(call);
        claim_id(&claim, ids[i]);
    }
    reply_array_since(call->reply, start, claim.claimed_count);
    save_claim(&claim);
}

/* Parse the arguments of XAUTOCLAIM. Return false after an error reply. */
static bool parse_autoclaim(struct claim *claim, struct stream_id *start, int64_t *count)
{
    struct data_call *call = claim->call;

    if (!parse_integer(call, call->argv[4], "min-idle-time argument for XAUTOCLAIM",
                       &claim->idle_min_ms) ||
        !stream_id_parse_start(call->reply, call->argv[5], start)) {
        return false;
    }
    *count = AUTOCLAIM_COUNT_DEFAULT;
    for (uint32_t i = 6; i < call->argc; i++) {
        if (bytes_match_option(call->argv[i], "JUSTID")) {
            claim->ids_only = true;
        } else if (i + 1 == call->argc || !bytes_match_option(call->argv[i], "COUNT")) {
            reply_error(call->reply, ERROR_SYNTAX);
            return false;
        } else if (!bytes_to_i64(call->argv[++i], count) || *count < 1 ||
                   *count > AUTOCLAIM_COUNT_MAX) {
            reply_error(call->reply, "ERR COUNT must be > 0");
            return false;
        }
    }
    return true;
}

void apply_xautoclaim(struct data_call *call)
{
    struct reply *reply = call->reply;
    struct claim claim = claim_of(call);
    struct stream_id_list removed = {0};
    struct group_pending pending;
    struct stream_id start_id;
    int64_t left;

    if (!parse_autoclaim(&claim, &start_id, &left) || !open_group(call, &claim.group)) {
        return;
    }
    struct group_cursor cursor = group_pending_from(&claim.group, NULL, start_id);
    reply_array(reply, 3);
    size_t start = reply->buf->size;
    for (int64_t attempts = left * AUTOCLAIM_SCAN_FACTOR;
         attempts > 0 && left > 0 && group_pending_next(&cursor, &pending); attempts--) {
        enum claim_result result = claim_pending(&claim, &pending);
        if (result == CLAIM_ENTRY_GONE) {
            stream_id_list_append(&removed, data_arena(call), pending.id);
        }
        left -= result != CLAIM_TOO_RECENT;
        collection_release_pages(call);
    }
    /* The reply starts with the ID at which the next call continues. */
    size_t end = reply->buf->size;
    stream_id_reply(reply, group_pending_next(&cursor, &pending) ? pending.id : STREAM_ID_MIN);
    reply_array(reply, claim.claimed_count);
    reply_move_back(reply, end, start);
    reply_array(reply, removed.count);
    for (size_t i = 0; i < removed.count; i++) {
        stream_id_reply(reply, removed.ids[i]);
    }
    save_claim(&claim);
}

/* ---- RF.XRESTORE ---- */

void apply_rf_xrestore(struct data_call *call)
{
    enum { FIRST_ID = 6, WIDTH = 3 };
    struct group_consumer consumer = {.name = call->argv[3]};
    struct group group;

    if ((call->argc - FIRST_ID) % WIDTH != 0) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    if (!data_parse_i64(call->reply, call->argv[4], &consumer.seen_ms) ||
        !data_parse_i64(call->reply, call->argv[5], &consumer.active_ms) ||
        !open_group(call, &group)) {
        return;
    }
    group_consumer_put(&group, &consumer);
    for (uint32_t i = FIRST_ID; i < call->argc; i += WIDTH) {
        struct group_pending pending = {.consumer = consumer.name};
        int64_t deliveries_count;
        if (!stream_id_parse(call->reply, call->argv[i], &pending.id) ||
            !data_parse_i64(call->reply, call->argv[i + 1], &pending.delivered_ms) ||
            !data_parse_i64(call->reply, call->argv[i + 2], &deliveries_count)) {
            return; /* The stream is not saved, so nothing is restored. */
        }
        pending.deliveries_count = (uint64_t)deliveries_count;
        group_pending_put(&group, &pending);
    }
    stream_save(group.stream, NULL);
    reply_ok(call->reply);
}
