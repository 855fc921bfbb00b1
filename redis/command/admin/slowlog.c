#include "redis/command/admin/slowlog.h"

#include "redis/command/admin/monitor.h"
#include "redis/session/invocation.h"

#include <stdio.h>
#include <string.h>

enum {
    ARGS_MAX = 32,
    ARG_SIZE_MAX = 128,
    LARGE_BYTES = 1024 * 1024, /* Valkey's default for requests and for replies. */
    QUEUED_MIN_US = 10000, /* A command without keys shows its waits if it has queued this long. */
};

static const uint32_t SLOW_NEVER = UINT32_MAX;

enum log_kind { LOG_SLOW, LOG_LARGE_REQUEST, LOG_LARGE_REPLY, LOG_KINDS_COUNT };

struct slowlog_entry {
    struct list link;
    uint64_t id;
    uint64_t figure; /* Microseconds in LOG_SLOW, and bytes in the other logs. */
    struct call_duration duration;
    bool has_waits; /* The reply shows the parts of the duration. */
    int64_t unix_s;
    uint32_t args_count;
    struct buf args; /* Each argument as a big-endian u32 size and its bytes. */
    char address[64], name[SESSION_NAME_MAX];
};

/* One log. clients->slowlog is an array of them, by enum log_kind. */
struct slowlog {
    struct list entries; /* Newest first. */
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

static void put_arg(struct buf *args, struct bytes word)
{
    if (word.size <= ARG_SIZE_MAX) {
        buf_put_be32(args, (uint32_t)word.size);
        buf_put_bytes(args, word);
        return;
    }
    char more[64];
    snprintf(more, sizeof(more), "... (%zu more bytes)", word.size - ARG_SIZE_MAX);
    buf_put_be32(args, (uint32_t)(ARG_SIZE_MAX + strlen(more)));
    buf_put(args, word.data, ARG_SIZE_MAX);
    buf_put(args, more, strlen(more));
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
            put_arg(args, bytes_of(more));
        } else {
            put_arg(args, monitor_is_secret(in, i) ? BYTES_LITERAL("(redacted)") : in->argv[i]);
        }
    }
}

static void drop_oldest(struct slowlog *log)
{
    struct slowlog_entry *entry = CONTAINER_OF(log->entries.prev, struct slowlog_entry, link);

    ASSERT(log->count > 0);
    list_remove(&entry->link);
    log->count--;
    buf_release(&entry->args);
    mem_free(entry);
}

static void trim(struct slowlog *log, uint64_t count_max)
{
    while (log->count > count_max) {
        drop_oldest(log);
    }
}

/* Return an empty entry. A full log reuses its oldest entry, which avoids allocations under
 * overload, when every command is slow. */
static struct slowlog_entry *entry_new(struct clients *clients, struct slowlog *log)
{
    struct slowlog_entry *entry;

    if (log->count > 0 && log->count == clients->options->slowlog_max_len) {
        entry = CONTAINER_OF(log->entries.prev, struct slowlog_entry, link);
        list_remove(&entry->link);
        log->count--;
        buf_clear(&entry->args);
        entry->args_count = 0;
        entry->address[0] = entry->name[0] = '\0';
    } else {
        entry = mem_alloc_zero(1, sizeof(*entry));
        buf_init(&entry->args, (size_t)ARGS_MAX * (4 + ARG_SIZE_MAX + 64));
    }
    return entry;
}

static void add_entry(struct call *call, enum log_kind kind, uint64_t figure,
                      const struct call_duration *duration)
{
    struct clients *clients = call->clients;
    struct slowlog *log = log_of(clients, kind);
    struct slowlog_entry *entry = entry_new(clients, log);

    entry->id = log->id_next++;
    entry->figure = figure;
    entry->duration = *duration;
    entry->has_waits = kind == LOG_SLOW && (command_accesses_data(call->command) ||
                                            duration->waits.us[WAIT_QUEUE] >= QUEUED_MIN_US);
    entry->unix_s = clients->now.wall_ms / 1000;
    buf_put_bytes(&entry->args, buf_bytes(&call->slowlog_args));
    for (struct reader r = reader_of(buf_bytes(&entry->args)); reader_left(&r) > 0;) {
        (void)reader_bytes(&r, reader_be32(&r));
        entry->args_count++;
    }
    if (call->session != NULL) {
        memcpy(entry->address, call->session->address, sizeof(entry->address));
        memcpy(entry->name, call->session->name, sizeof(entry->name));
    }
    list_push_front(&log->entries, &entry->link);
    log->count++;
    trim(log, clients->options->slowlog_max_len);
}

void slowlog_add(struct call *call, const struct call_duration *duration)
{
    uint32_t slow_us = call->clients->options->slowlog_slower_than_us;

    if (call->slowlog_args.size == 0) {
        return;
    }
    if (duration->total_us >= slow_us && slow_us != SLOW_NEVER) {
        add_entry(call, LOG_SLOW, duration->total_us, duration);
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

static void reply_entry(struct reply *reply, const struct slowlog_entry *entry)
{
    reply_array(reply, 6);
    reply_integer(reply, (int64_t)entry->id);
    reply_integer(reply, entry->unix_s);
    reply_integer(reply, (int64_t)entry->figure);
    reply_array(reply, entry->args_count);
    for (struct reader r = reader_of(buf_bytes(&entry->args)); reader_left(&r) > 0;) {
        uint32_t size = reader_be32(&r);
        reply_bulk(reply, reader_bytes(&r, size));
    }
    reply_bulk_text(reply, entry->address);
    reply_name_and_waits(reply, entry);
}

/* Return the log of SLOWLOG, or the one that the last argument of COMMANDLOG names, without the
 * entries beyond slowlog-max-len. Return NULL after an error reply. */
static struct slowlog *requested_log(struct invocation *in)
{
    static const char *const NAMES[LOG_KINDS_COUNT] = {"slow", "large-request", "large-reply"};

    for (enum log_kind kind = LOG_SLOW; kind < LOG_KINDS_COUNT; kind++) {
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
        reply_entry(&in->reply, CONTAINER_OF(item, struct slowlog_entry, link));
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

    if (log != NULL) {
        trim(log, 0);
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}

void slowlog_release(struct clients *clients)
{
    for (unsigned i = 0; clients->slowlog != NULL && i < LOG_KINDS_COUNT; i++) {
        trim(&clients->slowlog[i], 0);
    }
    mem_free(clients->slowlog);
}
