#include "redis/types/stream/entries.h"

#include "redis/types/stream/group.h"

/* Without LIMIT, approximate trimming removes at most this many nodes and entries per command. */
enum { TRIM_NODES_MAX = 100, TRIM_ENTRIES_MAX = 1000000 };

/* How the removal of an entry treats the consumer groups (Redis 8.2). */
enum references {
    REFERENCES_DEFAULT, /* No option was given, which means KEEPREF. */
    REFERENCES_KEEP,    /* KEEPREF: the entry stays pending. */
    REFERENCES_DELETE,  /* DELREF: the entry ceases to be pending in all groups. */
    REFERENCES_ACKED,   /* ACKED: the entry stays until all groups have read and acknowledged it. */
};

/* The arguments of XADD, or the part of them that XTRIM has too. */
struct add_request {
    struct stream_trim trim;
    enum references references;
    bool has_limit;
    bool must_exist; /* NOMKSTREAM */
    enum { GENERATE_ID, GENERATE_SEQUENCE, GENERATE_NOTHING } generate;
    struct stream_id id;
    uint32_t id_index; /* The position of the ID among the arguments; argc if there is none. */
};

/* If `word` is KEEPREF, DELREF or ACKED, and the first of them, set `*references` and return true.
 */
static bool take_references(struct bytes word, enum references *references)
{
    if (*references != REFERENCES_DEFAULT) {
        return false;
    }
    *references = bytes_match_option(word, "KEEPREF")  ? REFERENCES_KEEP
                  : bytes_match_option(word, "DELREF") ? REFERENCES_DELETE
                  : bytes_match_option(word, "ACKED")  ? REFERENCES_ACKED
                                                       : REFERENCES_DEFAULT;
    return *references != REFERENCES_DEFAULT;
}

/* ---- Parsing XADD and XTRIM. Each function returns false after an error reply. ---- */

static bool parse_not_negative(struct reply *reply, struct bytes text, const char *option,
                               uint64_t *out)
{
    int64_t number;

    if (!data_parse_i64(reply, text, &number)) {
        return false;
    }
    if (number < 0) {
        reply_error_printf(reply, "ERR The %s argument must be >= 0.", option);
        return false;
    }
    *out = (uint64_t)number;
    return true;
}

/* Parse MAXLEN or MINID at argument `*at`, and leave `*at` at its threshold. */
static bool parse_strategy(struct data_call *call, uint32_t *at, struct stream_trim *trim)
{
    if (trim->strategy != STREAM_TRIM_NONE) {
        reply_error(
            call->reply,
            "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
        return false;
    }
    bool by_length = bytes_match_option(call->argv[(*at)++], "MAXLEN");
    if (*at + 1 < call->argc) {
        trim->is_approximate = bytes_match_option(call->argv[*at], "~");
        *at += trim->is_approximate || bytes_match_option(call->argv[*at], "=");
    }
    trim->strategy = by_length ? STREAM_TRIM_MAXLEN : STREAM_TRIM_MINID;
    return by_length ? parse_not_negative(call->reply, call->argv[*at], "MAXLEN", &trim->length_max)
                     : stream_id_parse(call->reply, call->argv[*at], &trim->min_id);
}

static bool parse_new_id(struct reply *reply, struct bytes text, struct add_request *request)
{
    const uint8_t *dash = text.size == 0 ? NULL : memchr(text.data, '-', text.size);
    size_t ms_size = dash == NULL ? text.size : (size_t)(dash - text.data);

    if (bytes_match_option(text, "*")) {
        request->generate = GENERATE_ID;
        return true;
    }
    if (dash != NULL && bytes_match_option((struct bytes){dash, text.size - ms_size}, "-*")) {
        request->generate = GENERATE_SEQUENCE;
        return stream_id_parse(reply, (struct bytes){text.data, ms_size}, &request->id);
    }
    request->generate = GENERATE_NOTHING;
    return stream_id_parse(reply, text, &request->id);
}

/* Check the combination of the trimming options, and apply the default LIMIT. */
static bool complete_trim(struct data_call *call, bool is_add, struct add_request *request)
{
    struct stream_trim *trim = &request->trim;
    const char *problem = NULL;

    if (trim->strategy == STREAM_TRIM_NONE && trim->limit > 0) {
        problem = "LIMIT cannot be used without specifying a trimming strategy";
    } else if (trim->strategy == STREAM_TRIM_NONE && !is_add) {
        problem = "XTRIM must be called with a trimming strategy";
    } else if (request->has_limit && !trim->is_approximate) {
        problem = "LIMIT cannot be used without the special ~ option";
    }
    if (problem != NULL) {
        reply_error_printf(call->reply, "ERR syntax error, %s", problem);
        return false;
    }
    if (!request->has_limit) {
        uint64_t node_entries = call->context->host.options->stream_node_max_entries;
        trim->limit = MIN(TRIM_NODES_MAX * node_entries, (uint64_t)TRIM_ENTRIES_MAX);
    }
    return true;
}

static bool parse_request(struct data_call *call, bool is_add, struct add_request *request)
{
    *request = (struct add_request){.id_index = call->argc};
    for (uint32_t i = 2; i < request->id_index; i++) {
        struct bytes word = call->argv[i];
        bool has_value = i + 1 < call->argc, is_valid = true;

        if (has_value &&
            (bytes_match_option(word, "MAXLEN") || bytes_match_option(word, "MINID"))) {
            is_valid = parse_strategy(call, &i, &request->trim);
        } else if (has_value && bytes_match_option(word, "LIMIT")) {
            request->has_limit = true;
            is_valid =
                parse_not_negative(call->reply, call->argv[++i], "LIMIT", &request->trim.limit);
        } else if (take_references(word, &request->references)) {
            continue;
        } else if (!is_add) {
            reply_error(call->reply, ERROR_SYNTAX);
            return false;
        } else if (bytes_match_option(word, "NOMKSTREAM")) {
            request->must_exist = true;
        } else {
            request->id_index = i;
            is_valid = parse_new_id(call->reply, word, request);
        }
        if (!is_valid) {
            return false;
        }
    }
    return complete_trim(call, is_add, request);
}

/* ---- Writing ---- */

/* Remove up to `count` of the oldest entries that all groups have acknowledged, and return their
 * number. Only an exact MAXLEN looks beyond the first `count` entries, to make up for pending ones.
 */
static uint64_t trim_acknowledged(struct stream *stream, const struct stream_trim *trim,
                                  uint64_t count)
{
    bool looks_beyond = trim->strategy == STREAM_TRIM_MAXLEN && !trim->is_approximate;
    uint64_t end = looks_beyond ? stream->length : count;
    uint64_t kept = 0, removed = 0;

    while (removed < count && kept + removed < end) {
        collection_release_pages(stream->call);
        struct stream_id id = stream_id_at(stream, kept);
        if (!groups_have_read(stream, id)) {
            break;
        }
        if (groups_have_pending(stream, id)) {
            kept++;
        } else {
            stream_remove(stream, kept, 1);
            removed++;
        }
    }
    return removed;
}

/* Trim the stream, and return the number of removed entries. */
static uint64_t trim_entries(struct stream *stream, const struct add_request *request)
{
    uint64_t count = stream_trim_count(stream, &request->trim);

    if (count == 0) {
        return 0;
    }
    if (request->references == REFERENCES_ACKED && stream->groups_count > 0) {
        return trim_acknowledged(stream, &request->trim, count);
    }
    if (request->references == REFERENCES_DELETE) {
        groups_remove_pending(stream, stream->first_id, stream_id_at(stream, count - 1));
    }
    stream_remove(stream, 0, count);
    return count;
}

/* Return the ID for a new entry. It is not above the last ID if the request cannot be met. */
static struct stream_id choose_id(const struct stream *stream, const struct add_request *request)
{
    struct stream_id id = request->id, last = stream->last_id;

    if (request->generate == GENERATE_ID) {
        /* The last ID may come from a node with a faster clock. */
        id = (struct stream_id){(uint64_t)stream->call->context->now_ms, 0};
        return id.ms <= last.ms && stream_id_increment(&last) ? last : id;
    }
    if (request->generate == GENERATE_SEQUENCE && id.ms == last.ms && last.sequence < UINT64_MAX) {
        id.sequence = last.sequence + 1;
    }
    return id;
}

static void add_entry(struct stream *stream, const struct add_request *request)
{
    struct data_call *call = stream->call;
    uint32_t first = request->id_index + 1;
    struct stream_entry entry = {choose_id(stream, request), call->argv + first,
                                 call->argc - first};

    if (stream_id_compare(stream->last_id, STREAM_ID_MAX) == 0) {
        reply_error(call->reply,
                    "ERR The stream has exhausted the last possible ID, unable to add more items");
        return;
    }
    if (!stream_append(stream, &entry)) {
        reply_error(
            call->reply,
            "ERR The ID specified in XADD is equal or smaller than the target stream top item");
        return;
    }
    uint64_t trimmed = trim_entries(stream, request);
    stream_save(stream, "xadd");
    if (trimmed > 0) {
        stream_notify(stream, "xtrim");
    }
    stream_id_reply(call->reply, entry.id);
}

void apply_xadd(struct data_call *call)
{
    struct add_request request;

    if (!parse_request(call, true /* is_add */, &request)) {
        return;
    }
    uint32_t id_and_pairs = call->argc - request.id_index;
    if (id_and_pairs < 3 || id_and_pairs % 2 == 0) {
        reply_error(call->reply, "ERR wrong number of arguments for 'xadd' command");
        return;
    }
    if (request.generate == GENERATE_NOTHING && stream_id_is_zero(request.id)) {
        reply_error(call->reply, "ERR The ID specified in XADD must be greater than 0-0");
        return;
    }
    struct stream *stream = stream_open(call, call->argv[1], 0);
    if (stream == NULL) {
        return;
    }
    if (request.must_exist && !stream_exists(stream)) {
        reply_null(call->reply);
        return;
    }
    add_entry(stream, &request);
}

void apply_xtrim(struct data_call *call)
{
    struct add_request request;

    if (!parse_request(call, false /* is_add */, &request)) {
        return;
    }
    struct stream *stream = stream_open(call, call->argv[1], 0);
    if (stream == NULL) {
        return;
    }
    uint64_t trimmed = trim_entries(stream, &request);
    if (trimmed > 0) {
        stream_save(stream, "xtrim");
    }
    reply_integer(call->reply, (int64_t)trimmed);
}

void apply_xdel(struct data_call *call)
{
    struct stream *stream = stream_open(call, call->argv[1], 0);
    int64_t deleted = 0;

    if (stream == NULL) {
        return;
    }
    for (uint32_t i = 2; i < call->argc && stream_exists(stream); i++) {
        collection_release_pages(call);
        struct stream_id id;
        if (!stream_id_parse(call->reply, call->argv[i], &id)) {
            return; /* The stream is not saved, so nothing is deleted. */
        }
        deleted += stream_delete(stream, id);
    }
    if (deleted > 0) {
        stream_save(stream, "xdel");
    }
    reply_integer(call->reply, deleted);
}

/* The reply of XDELEX and XACKDEL for one ID. */
enum deletion { DELETION_NOT_FOUND = -1, DELETION_DONE = 1, DELETION_REFERENCED = 2 };

/* The options and the progress of XDELEX or XACKDEL. */
struct delete_request {
    struct stream *stream;
    enum references references;
    uint32_t first_id_index, ids_count;
    bool has_changed_groups;
};

/* Parse the arguments from index `at` on. Return false after an error reply. */
static bool parse_delete(struct data_call *call, uint32_t at, struct delete_request *request)
{
    const char *error = NULL;

    while (error == NULL && at < call->argc) {
        int64_t count;
        if (take_references(call->argv[at], &request->references)) {
            at++;
        } else if (at + 1 == call->argc || !bytes_match_option(call->argv[at], "IDS")) {
            error = ERROR_SYNTAX;
        } else if (!bytes_to_i64(call->argv[at + 1], &count) || count < 1) {
            error = "ERR Number of IDs must be a positive integer";
        } else if (count > call->argc - at - 2) {
            error = "ERR The `numids` parameter must match the number of arguments";
        } else {
            request->first_id_index = at + 2;
            request->ids_count = (uint32_t)count;
            at += 2 + request->ids_count;
        }
        data_charge(call, 1);
    }
    if (error == NULL && request->ids_count == 0) {
        error = "ERR IDS option is required";
    }
    if (error != NULL) {
        reply_error(call->reply, error);
    }
    return error == NULL;
}

static enum deletion delete_entry(struct delete_request *request, struct stream_id id)
{
    struct stream *stream = request->stream;

    if (request->references == REFERENCES_ACKED &&
        (!groups_have_read(stream, id) || groups_have_pending(stream, id))) {
        return DELETION_REFERENCED;
    }
    if (request->references == REFERENCES_DELETE && groups_remove_pending(stream, id, id)) {
        request->has_changed_groups = true;
    }
    return stream_delete(stream, id) ? DELETION_DONE : DELETION_NOT_FOUND;
}

static enum deletion acknowledge_and_delete(struct delete_request *request,
                                            const struct group *group, struct stream_id id)
{
    struct group_pending pending;

    if (!group_pending_find(group, id, &pending)) {
        return DELETION_NOT_FOUND;
    }
    group_pending_remove(group, &pending);
    request->has_changed_groups = true;
    return delete_entry(request, id) == DELETION_REFERENCED ? DELETION_REFERENCED : DELETION_DONE;
}

void apply_xdelex(struct data_call *call)
{
    bool acknowledges = call->command->variant == XDELEX_ACKNOWLEDGE;
    struct stream *stream = stream_open(call, call->argv[1], acknowledges ? DATA_LOOKUP : 0);
    struct delete_request request = {.stream = stream};
    struct group group;

    if (stream == NULL || !parse_delete(call, acknowledges ? 3 : 2, &request)) {
        return;
    }
    bool exists = acknowledges ? group_find(stream, call->argv[2], &group) : stream_exists(stream);
    struct stream_id *ids = ARENA_ARRAY(data_arena(call), struct stream_id, request.ids_count);
    for (uint32_t i = 0; exists && i < request.ids_count; i++) {
        data_charge(call, 1);
        if (!stream_id_parse(call->reply, call->argv[request.first_id_index + i], &ids[i])) {
            return;
        }
    }
    uint64_t old_length = stream->length;
    reply_array(call->reply, request.ids_count);
    for (uint32_t i = 0; i < request.ids_count; i++) {
        collection_release_pages(call);
        data_charge(call, 1);
        reply_integer(call->reply, !exists        ? DELETION_NOT_FOUND
                                   : acknowledges ? acknowledge_and_delete(&request, &group, ids[i])
                                                  : delete_entry(&request, ids[i]));
    }
    if (stream->length < old_length || request.has_changed_groups) {
        stream_save(stream, stream->length < old_length ? "xdel" : NULL);
    }
}

struct setid_request {
    struct stream_id last_id;
    struct stream_id max_deleted_id; /* 0-0: unchanged. */
    int64_t entries_added;           /* -1: unchanged. */
};

static bool parse_setid(struct data_call *call, struct setid_request *request)
{
    struct reply *reply = call->reply;

    *request = (struct setid_request){.entries_added = -1};
    if (!stream_id_parse(reply, call->argv[2], &request->last_id)) {
        return false;
    }
    for (uint32_t i = 3; i < call->argc; i += 2) {
        bool has_value = i + 1 < call->argc;
        if (has_value && bytes_match_option(call->argv[i], "ENTRIESADDED")) {
            if (!data_parse_i64(reply, call->argv[i + 1], &request->entries_added)) {
                return false;
            }
            if (request->entries_added < 0) {
                reply_error(reply, "ERR entries_added must be positive");
                return false;
            }
        } else if (has_value && bytes_match_option(call->argv[i], "MAXDELETEDID")) {
            if (!stream_id_parse(reply, call->argv[i + 1], &request->max_deleted_id)) {
                return false;
            }
            if (stream_id_compare(request->last_id, request->max_deleted_id) < 0) {
                reply_error(reply, "ERR The ID specified in XSETID is smaller than the provided "
                                   "max_deleted_entry_id");
                return false;
            }
        } else {
            reply_error(reply, ERROR_SYNTAX);
            return false;
        }
    }
    return true;
}

void apply_xsetid(struct data_call *call)
{
    struct setid_request request;

    if (!parse_setid(call, &request)) {
        return;
    }
    struct stream *stream = stream_open_existing(call, call->argv[1], 0);
    if (stream == NULL) {
        return;
    }
    /* Redis 7.0 allows such a stream, so a request that restores the counters may recreate it. */
    if (request.entries_added < 0 &&
        stream_id_compare(request.last_id, stream->max_deleted_id) < 0) {
        reply_error(call->reply,
                    "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
        return;
    }
    uint64_t added =
        request.entries_added < 0 ? stream->entries_added : (uint64_t)request.entries_added;
    struct stream_id max_deleted_id =
        stream_id_is_zero(request.max_deleted_id) ? stream->max_deleted_id : request.max_deleted_id;
    if (stream_set_history(stream, request.last_id, added, max_deleted_id)) {
        stream_save(stream, "xsetid");
        reply_ok(call->reply);
    } else if (stream_count_through(stream, request.last_id) < stream->length) {
        reply_error(call->reply,
                    "ERR The ID specified in XSETID is smaller than the target stream top item");
    } else {
        reply_error(call->reply, "ERR The entries_added specified in XSETID is smaller than the "
                                 "target stream length");
    }
}

/* ---- Reading ---- */

void apply_xlen(struct data_call *call)
{
    struct stream *stream = stream_open(call, call->argv[1], DATA_LOOKUP);

    if (stream != NULL) {
        reply_integer(call->reply, (int64_t)stream->length);
    }
}

void apply_xrange(struct data_call *call)
{
    bool is_reverse = call->command->variant == XRANGE_REVERSE;
    struct stream_id start, end;
    int64_t count_max = INT64_MAX;

    if (!stream_id_parse_start(call->reply, call->argv[is_reverse ? 3 : 2], &start) ||
        !stream_id_parse_end(call->reply, call->argv[is_reverse ? 2 : 3], &end)) {
        return;
    }
    for (uint32_t i = 4; i < call->argc; i += 2) {
        if (i + 1 == call->argc || !bytes_match_option(call->argv[i], "COUNT")) {
            reply_error(call->reply, ERROR_SYNTAX);
            return;
        }
        if (!data_parse_i64(call->reply, call->argv[i + 1], &count_max)) {
            return;
        }
    }
    struct stream *stream = stream_open(call, call->argv[1], DATA_LOOKUP);
    if (stream == NULL) {
        return;
    }
    if (count_max <= 0 && stream_exists(stream)) {
        reply_null_array(call->reply);
        return;
    }
    uint64_t first = stream_count_before(stream, start), after = stream_count_through(stream, end);
    uint64_t count = after > first ? MIN(after - first, (uint64_t)count_max) : 0;
    stream_reply_entries(stream, is_reverse ? after - count : first, count, is_reverse);
}
