#include "redis/command/admin/slowlog.h"

#include "redis/acl/acl.h"
#include "redis/command/admin/monitor.h"
#include "redis/session/invocation.h"
#include "redis/session/survey.h"
#include "redis/types/effects.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    ARGS_MAX = 32,
    ARG_SIZE_MAX = 128,
    SCRIPT_SIZE_MAX = 4096,
    LARGE_BYTES = 1024 * 1024, /* Valkey's default for requests and for replies. */
    QUEUED_MIN_US = 10000, /* A command without keys shows its waits if it has queued this long. */
    CLUSTER_ENTRIES = 50,  /* Of RF.SLOWLOG. */
    ENTRY_FIELDS = 6,
    SLOWEST_PER_COMMAND = 3,
    SLOWEST_AGE_MAX_MS = 15 * 60 * 1000,
};

static const uint32_t SLOW_NEVER = UINT32_MAX;

enum log_kind { LOG_SLOW, LOG_LARGE_REQUEST, LOG_LARGE_REPLY, LOG_SLOWEST, LOG_KINDS_COUNT };

struct slowlog_entry {
    struct list link;
    uint64_t id;
    uint64_t figure; /* Bytes in the logs of large calls, and microseconds in the others. */
    const struct command *command;
    struct call_duration duration;
    bool has_waits; /* The reply shows the parts of the duration. */
    int64_t unix_ms;
    uint8_t database;
    struct buf user;
    uint32_t args_count;
    struct buf args; /* Each argument as a big-endian u32 size and its bytes. */
    char address[64], name[SESSION_NAME_MAX];
};

/* One log. clients->slowlog is an array of them, by enum log_kind. */
struct slowlog {
    struct list entries; /* Newest first, but in LOG_SLOWEST by descending weight. */
    uint64_t id_next, count;
};

static struct slowlog *log_of(struct clients *clients, enum log_kind kind)
{
    if (clients->slowlog == NULL) {
        clients->slowlog = mem_alloc_zero(LOG_KINDS_COUNT, sizeof(*clients->slowlog));
        for (unsigned i = 0; i < LOG_KINDS_COUNT; i++) {
            list_init(&clients->slowlog[i].entries);
        }
    }
    return &clients->slowlog[kind];
}

static void put_arg(struct buf *args, struct bytes word, size_t size_max)
{
    if (word.size <= size_max) {
        buf_put_be32(args, (uint32_t)word.size);
        buf_put_bytes(args, word);
        return;
    }
    char more[64];
    snprintf(more, sizeof(more), "... (%zu more bytes)", word.size - size_max);
    buf_put_be32(args, (uint32_t)(size_max + strlen(more)));
    buf_put(args, word.data, size_max);
    buf_put(args, more, strlen(more));
}

static bool is_script(const struct invocation *in, uint32_t i)
{
    return i == 1 && in->argv[i].size > ARG_SIZE_MAX &&
           (bytes_equal_nocase(in->argv[0], "EVAL") || bytes_equal_nocase(in->argv[0], "EVAL_RO"));
}

void slowlog_capture(struct invocation *in)
{
    const struct options *options = in->clients->options;
    struct buf *args = &in->call->slowlog_args;

    if (options->slowlog_max_len == 0 || in->command->traits.reporting.no_slowlog) {
        return;
    }
    for (uint32_t i = 0; i < MIN(in->argc, (uint32_t)ARGS_MAX); i++) {
        if (i == ARGS_MAX - 1 && in->argc > ARGS_MAX) {
            char more[64];
            snprintf(more, sizeof(more), "... (%u more arguments)", in->argc - ARGS_MAX + 1);
            put_arg(args, bytes_of(more), ARG_SIZE_MAX);
        } else {
            put_arg(args, monitor_is_secret(in, i) ? BYTES_LITERAL("(redacted)") : in->argv[i],
                    is_script(in, i) ? SCRIPT_SIZE_MAX : ARG_SIZE_MAX);
        }
    }
}

static void drop(struct slowlog *log, struct slowlog_entry *entry)
{
    ASSERT(log->count > 0);
    list_remove(&entry->link);
    log->count--;
    buf_release(&entry->args);
    buf_release(&entry->user);
    mem_free(entry);
}

static void trim(struct slowlog *log, uint64_t count_max)
{
    while (log->count > count_max) {
        drop(log, CONTAINER_OF(log->entries.prev, struct slowlog_entry, link));
    }
}

/* Return an empty entry. A full log reuses its last entry, which avoids allocations under
 * overload, when every command is slow. */
static struct slowlog_entry *entry_new(struct clients *clients, struct slowlog *log)
{
    struct slowlog_entry *entry;

    if (log->count > 0 && log->count == clients->options->slowlog_max_len) {
        entry = CONTAINER_OF(log->entries.prev, struct slowlog_entry, link);
        list_remove(&entry->link);
        log->count--;
        buf_clear(&entry->args);
        buf_clear(&entry->user);
        entry->args_count = 0;
        entry->address[0] = entry->name[0] = '\0';
    } else {
        entry = mem_alloc_zero(1, sizeof(*entry));
        buf_init(&entry->args, (size_t)ARGS_MAX * (4 + ARG_SIZE_MAX + 64) + SCRIPT_SIZE_MAX);
        buf_init(&entry->user, ACL_NAME_MAX);
    }
    return entry;
}

/* Execution counts twice, so that a script outweighs the requests that have waited for it. */
static uint64_t weight_of(const struct call_duration *duration)
{
    return duration->total_us + duration->waits.us[WAIT_EXECUTION];
}

/* Return the link after which an entry of this duration belongs. */
static struct list *place_of(struct slowlog *log, enum log_kind kind,
                             const struct call_duration *duration)
{
    struct list *place = &log->entries;

    while (kind == LOG_SLOWEST && place->next != &log->entries &&
           weight_of(&CONTAINER_OF(place->next, struct slowlog_entry, link)->duration) >=
               weight_of(duration)) {
        place = place->next;
    }
    return place;
}

static void add_entry(struct call *call, enum log_kind kind, uint64_t figure,
                      const struct call_duration *duration)
{
    struct clients *clients = call->clients;
    struct slowlog *log = log_of(clients, kind);
    struct slowlog_entry *entry = entry_new(clients, log);

    entry->id = log->id_next++;
    entry->figure = figure;
    entry->command = call->command;
    entry->duration = *duration;
    entry->has_waits =
        (kind == LOG_SLOW || kind == LOG_SLOWEST) &&
        (command_accesses_data(call->command) || duration->waits.us[WAIT_QUEUE] >= QUEUED_MIN_US);
    entry->unix_ms = clients->now.wall_ms;
    entry->database = call->database;
    buf_put_bytes(&entry->args, buf_bytes(&call->slowlog_args));
    for (struct reader r = reader_of(buf_bytes(&entry->args)); reader_left(&r) > 0;) {
        (void)reader_bytes(&r, reader_be32(&r));
        entry->args_count++;
    }
    if (call->session != NULL) {
        memcpy(entry->address, call->session->address, sizeof(entry->address));
        memcpy(entry->name, call->session->name, sizeof(entry->name));
    }
    if (call->account->user != NULL) { /* The client of a slow command has often left. */
        buf_put_bytes(&entry->user, call->account->user->name);
    }
    list_push_front(place_of(log, kind, duration), &entry->link);
    log->count++;
    trim(log, clients->options->slowlog_max_len);
}

/* Return LOG_SLOWEST, without the entries that have become too old. */
static struct slowlog *slowest_of(struct clients *clients)
{
    struct slowlog *log = log_of(clients, LOG_SLOWEST);

    LIST_FOR_SAFE (item, after, &log->entries) {
        struct slowlog_entry *entry = CONTAINER_OF(item, struct slowlog_entry, link);
        if (clients->now.wall_ms - entry->unix_ms >= SLOWEST_AGE_MAX_MS) {
            drop(log, entry);
        }
    }
    return log;
}

/* A call competes only with those of its own command, so a flood of others cannot displace it. */
static void add_if_slowest(struct call *call, const struct call_duration *duration)
{
    struct slowlog *log = slowest_of(call->clients);
    unsigned rivals_count = 0;

    LIST_FOR (item, &log->entries) {
        struct slowlog_entry *entry = CONTAINER_OF(item, struct slowlog_entry, link);
        if (entry->command == call->command && ++rivals_count == SLOWEST_PER_COMMAND) {
            if (weight_of(&entry->duration) >= weight_of(duration)) {
                return;
            }
            drop(log, entry);
            break;
        }
    }
    add_entry(call, LOG_SLOWEST, duration->total_us, duration);
}

void slowlog_add(struct call *call, const struct call_duration *duration)
{
    uint32_t slow_us = call->clients->options->slowlog_slower_than_us;

    if (call->slowlog_args.size == 0) {
        return;
    }
    if (duration->total_us >= slow_us && slow_us != SLOW_NEVER) {
        add_entry(call, LOG_SLOW, duration->total_us, duration);
        add_if_slowest(call, duration);
    }
    if (call->request_size >= LARGE_BYTES) {
        add_entry(call, LOG_LARGE_REQUEST, call->request_size, duration);
    }
    uint64_t reply_size = call_reply_size(call);
    if (reply_size >= LARGE_BYTES) {
        add_entry(call, LOG_LARGE_REPLY, reply_size, duration);
    }
}

/* The waits follow the client's name, which contains no space. They cannot be a seventh element,
 * because some clients, such as go-redis, read exactly six and would lose their place. */
static void reply_name_and_waits(struct reply *reply, const struct slowlog_entry *entry)
{
    char text[SESSION_NAME_MAX + WAIT_CAUSES_COUNT * 32];
    size_t size = (size_t)snprintf(text, sizeof(text), "%s", entry->name);

    for (enum wait_cause cause = 0; entry->has_waits && cause < WAIT_CAUSES_COUNT; cause++) {
        size +=
            (size_t)snprintf(text + size, sizeof(text) - size, "%s%s_us=%u", size > 0 ? " " : "",
                             wait_cause_name(cause), entry->duration.waits.us[cause]);
        ASSERT(size < sizeof(text));
    }
    reply_bulk_text(reply, text);
}

static bool may_see(const struct session *session, const struct slowlog_entry *entry)
{
    struct reader args = reader_of(buf_bytes(&entry->args));
    struct bytes name = reader_bytes(&args, reader_be32(&args)), author = buf_bytes(&entry->user);

    return acl_may_see_request(session->user, author.size > 0 ? &author : NULL, entry->database,
                               command_find_full(&session->clients->index, name));
}

/* Append the fields of an entry of SLOWLOG GET. */
static void reply_fields(struct reply *reply, const struct slowlog_entry *entry,
                         bool shows_arguments)
{
    struct reader args = reader_of(buf_bytes(&entry->args));

    reply_integer(reply, (int64_t)entry->id);
    reply_integer(reply, entry->unix_ms / 1000);
    reply_integer(reply, (int64_t)entry->figure);
    reply_array(reply, entry->args_count);
    for (uint32_t i = 0; i < entry->args_count; i++) {
        struct bytes word = reader_bytes(&args, reader_be32(&args));
        reply_bulk(reply, i == 0 || shows_arguments ? word : BYTES_LITERAL("(redacted)"));
    }
    reply_bulk_text(reply, entry->address);
    reply_name_and_waits(reply, entry);
}

/* Return the log of SLOWLOG, or the one that the last argument of COMMANDLOG names, without the
 * entries beyond slowlog-max-len. Return NULL after an error reply. */
static struct slowlog *requested_log(struct invocation *in)
{
    static const char *const NAMES[] = {"slow", "large-request", "large-reply"};

    for (enum log_kind kind = LOG_SLOW; kind < ARRAY_COUNT(NAMES); kind++) {
        if (in->command->variant != SLOWLOG_NAMED ||
            bytes_match_option(in->argv[in->argc - 1], NAMES[kind])) {
            struct slowlog *log = log_of(in->clients, kind);
            trim(log, in->clients->options->slowlog_max_len);
            return log;
        }
    }
    reply_error(&in->reply,
                "ERR type should be one of the following: slow, large-request, large-reply");
    return NULL;
}

enum run run_slowlog_get(struct invocation *in)
{
    int64_t count = 10;

    if (in->argc > 3 && in->command->variant != SLOWLOG_NAMED) {
        return invocation_subcommand_error(in);
    }
    if (in->argc > 2 && (!bytes_to_i64(in->argv[2], &count) || count < -1)) {
        reply_error(&in->reply, "ERR count should be greater than or equal to -1");
        return RUN_REPLIED;
    }
    struct slowlog *log = requested_log(in);
    if (log == NULL) {
        return RUN_REPLIED;
    }
    uint64_t shown = count == -1 ? log->count : MIN((uint64_t)count, log->count);
    reply_array(&in->reply, shown);
    LIST_FOR (item, &log->entries) {
        if (shown == 0) {
            break;
        }
        const struct slowlog_entry *entry = CONTAINER_OF(item, struct slowlog_entry, link);
        reply_array(&in->reply, ENTRY_FIELDS);
        reply_fields(&in->reply, entry, may_see(in->session, entry));
        shown--;
    }
    return RUN_REPLIED;
}

enum run run_slowlog_len(struct invocation *in)
{
    struct slowlog *log = requested_log(in);

    if (log != NULL) {
        reply_integer(&in->reply, (int64_t)log->count);
    }
    return RUN_REPLIED;
}

enum run run_slowlog_reset(struct invocation *in)
{
    struct slowlog *log = requested_log(in);

    if (log == log_of(in->clients, LOG_SLOW)) {
        trim(log_of(in->clients, LOG_SLOWEST), 0);
    }
    if (log != NULL) {
        trim(log, 0);
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}

/* ---- RF.SLOWLOG ----
 *
 *     request   databases, whose entries are shown whoever has run them | user | [1]
 *     item      id | microseconds | database | n | n waits | user | address | name | arguments
 *
 * A final 1 asks for LOG_SLOWEST. A node of 2.3 ignores it, and responds with its newest entries.
 * The rank of an item is its time in Unix ms. A string is its size and its bytes, and the arguments
 * have the format of an entry. */

static void encode_entry(const struct slowlog_entry *entry, struct buf *out)
{
    unsigned waits_count = entry->has_waits ? WAIT_CAUSES_COUNT : 0;

    buf_put_varint(out, entry->id);
    buf_put_varint(out, entry->figure);
    buf_put_u8(out, entry->database);
    buf_put_u8(out, (uint8_t)waits_count);
    for (unsigned i = 0; i < waits_count; i++) {
        buf_put_varint(out, entry->duration.waits.us[i]);
    }
    buf_put_sized(out, buf_bytes(&entry->user));
    buf_put_sized(out, bytes_of(entry->address));
    buf_put_sized(out, bytes_of(entry->name));
    buf_put_bytes(out, buf_bytes(&entry->args));
}

bool slowlog_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct survey_response response = survey_begin_response(request, out);
    uint64_t databases = reader_varint(&response.request);
    struct bytes user = reader_sized(&response.request);
    struct slowlog *log =
        reader_left(&response.request) > 0 ? slowest_of(clients) : log_of(clients, LOG_SLOW);
    unsigned left = response.request.failed ? 0 : CLUSTER_ENTRIES;
    struct buf item;

    trim(log, clients->options->slowlog_max_len);
    buf_init(&item, CLIENTS_BUF_SIZE_MAX);
    for (struct list *it = log->entries.next; it != &log->entries && left > 0; it = it->next) {
        const struct slowlog_entry *entry = CONTAINER_OF(it, struct slowlog_entry, link);
        if ((databases >> entry->database & 1) != 0 || bytes_equal(user, buf_bytes(&entry->user))) {
            buf_clear(&item);
            encode_entry(entry, &item);
            survey_put(&response, (uint64_t)entry->unix_ms, buf_bytes(&item));
            left--;
        }
    }
    buf_release(&item);
    return !response.request.failed;
}

static void read_text(struct reader *in, char *out, size_t size)
{
    struct bytes text = reader_sized(in);

    if (text.size > 0) {
        memcpy(out, text.data, MIN(text.size, size - 1));
    }
}

/* Decode an item into an entry whose buffers are from `arena`. Return false if it is malformed. */
static bool decode_entry(const struct survey_item *item, struct arena *arena,
                         struct slowlog_entry *entry)
{
    struct reader in = reader_of(item->bytes);

    *entry = (struct slowlog_entry){.unix_ms = (int64_t)item->rank, .id = reader_varint(&in)};
    entry->figure = entry->duration.total_us = reader_varint(&in);
    entry->database = reader_u8(&in);
    for (unsigned i = 0, count = reader_u8(&in); i < count; i++) {
        uint32_t us = (uint32_t)reader_varint(&in);
        if (i < WAIT_CAUSES_COUNT) {
            entry->duration.waits.us[i] = us;
            entry->has_waits = true;
        }
    }
    struct bytes user = reader_sized(&in);
    entry->user = arena_buf(arena, user.size + 1);
    buf_put_bytes(&entry->user, user);
    read_text(&in, entry->address, sizeof(entry->address));
    read_text(&in, entry->name, sizeof(entry->name));
    entry->args = arena_buf(arena, reader_left(&in) + 1);
    buf_put(&entry->args, in.at, reader_left(&in));
    for (; reader_left(&in) > 0; entry->args_count++) {
        (void)reader_bytes(&in, reader_be32(&in));
    }
    return !in.failed;
}

static void on_entries(struct call *call, const struct survey_item *items, size_t count)
{
    const struct cluster_view *view = clients_view(call->clients);
    struct reply reply = call_reply(call);
    size_t start = reply.buf->size, shown = 0;
    struct slowlog_entry entry;

    for (size_t i = 0; i < count && shown < CLUSTER_ENTRIES; i++) {
        if (items[i].member < view->members_count &&
            decode_entry(&items[i], &call->clients->arena, &entry)) {
            reply_array(&reply, ENTRY_FIELDS + 3);
            reply_fields(&reply, &entry, call->session != NULL && may_see(call->session, &entry));
            reply_bulk_text(&reply, view->members[items[i].member].name);
            reply_bulk(&reply, buf_bytes(&entry.user));
            reply_integer(&reply, entry.database);
            shown++;
        }
    }
    reply_array_since(&reply, start, shown);
    call_finish(call);
}

struct weighed_item {
    struct survey_item item;
    uint64_t weight;
};

/* Items of one member with equal weights keep their order, which is that of their addresses. */
static int compare_weights(const void *left, const void *right)
{
    const struct weighed_item *a = left, *b = right;

    if (a->weight != b->weight) {
        return a->weight > b->weight ? -1 : 1;
    }
    if (a->item.member != b->item.member) {
        return a->item.member - b->item.member;
    }
    return (a->item.bytes.data > b->item.bytes.data) - (a->item.bytes.data < b->item.bytes.data);
}

static void on_slowest(struct call *call, const struct survey_item *items, size_t count)
{
    struct arena *arena = &call->clients->arena;
    struct weighed_item *weighed = ARENA_ARRAY(arena, struct weighed_item, count + 1);
    struct survey_item *sorted = ARENA_ARRAY(arena, struct survey_item, count + 1);
    struct slowlog_entry entry;

    for (size_t i = 0; i < count; i++) {
        (void)decode_entry(&items[i], arena, &entry); /* on_entries skips a malformed item. */
        weighed[i] = (struct weighed_item){items[i], weight_of(&entry.duration)};
    }
    qsort(weighed, count, sizeof(*weighed), compare_weights);
    for (size_t i = 0; i < count; i++) {
        sorted[i] = weighed[i].item;
    }
    on_entries(call, sorted, count);
}

enum run run_rf_slowlog(struct invocation *in)
{
    const struct acl_user *user = in->session->user;
    const struct bytes get[] = {BYTES_LITERAL("SLOWLOG"), BYTES_LITERAL("GET")};
    const struct command *command = command_find_called(&in->clients->index, get, 2);
    uint32_t denied_at;
    bool sees_others = acl_may_see(user, (struct acl_sight){.key = NULL}) &&
                       acl_check(user, command, get, 2, &denied_at) == ACL_ALLOWED;
    bool wants_slowest = in->argc == 2 && bytes_match_option(in->argv[1], "slowest");
    struct buf request;

    if (in->argc > 1 && !wants_slowest) {
        return invocation_syntax_error(in);
    }
    buf_init(&request, CLIENTS_BUF_SIZE_MAX);
    buf_put_varint(&request, sees_others ? user->databases : 0);
    buf_put_sized(&request, user->name);
    if (wants_slowest) {
        buf_put_u8(&request, 1);
    }
    survey_start(in->call,
                 &(struct survey){SERVER_TOPIC_SLOWLOG, buf_bytes(&request), slowlog_respond,
                                  wants_slowest ? on_slowest : on_entries});
    buf_release(&request);
    return RUN_STARTED;
}

void slowlog_release(struct clients *clients)
{
    for (unsigned i = 0; clients->slowlog != NULL && i < LOG_KINDS_COUNT; i++) {
        trim(&clients->slowlog[i], 0);
    }
    mem_free(clients->slowlog);
}
