#include "redis/command/admin/slowlog.h"

#include "redis/command/admin/monitor.h"
#include "redis/session/invocation.h"

#include <stdio.h>
#include <string.h>

enum {
    ARGS_MAX = 32,
    ARG_SIZE_MAX = 128,
    QUEUED_MIN_US = 10000, /* A command without keys shows its waits if it has queued this long. */
};

static const uint32_t SLOW_NEVER = UINT32_MAX;

struct slowlog_entry {
    struct list link;
    uint64_t id;
    struct call_duration duration;
    bool has_waits; /* The reply shows the parts of the duration. */
    int64_t unix_s;
    uint32_t args_count;
    struct buf args; /* Each argument as a big-endian u32 size and its bytes. */
    char address[64], name[SESSION_NAME_MAX];
};

struct slowlog {
    struct list entries; /* Newest first. */
    uint64_t id_next, count;
};

static struct slowlog *log_of(struct clients *clients)
{
    if (clients->slowlog == NULL) {
        clients->slowlog = mem_alloc_zero(1, sizeof(*clients->slowlog));
        list_init(&clients->slowlog->entries);
    }
    return clients->slowlog;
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

    if (options->slowlog_slower_than_us == SLOW_NEVER || options->slowlog_max_len == 0 ||
        (in->command->traits & COMMAND_NO_SLOWLOG) != 0) {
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

static void slowlog_reset(struct clients *clients)
{
    while (clients->slowlog != NULL && clients->slowlog->count > 0) {
        drop_oldest(clients->slowlog);
    }
}

static void trim(struct clients *clients)
{
    while (clients->slowlog != NULL &&
           clients->slowlog->count > clients->options->slowlog_max_len) {
        drop_oldest(clients->slowlog);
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

void slowlog_add(struct call *call, const struct call_duration *duration)
{
    struct clients *clients = call->clients;

    if (call->slowlog_args.size == 0 ||
        duration->total_us < clients->options->slowlog_slower_than_us) {
        return;
    }
    struct slowlog *log = log_of(clients);
    struct slowlog_entry *entry = entry_new(clients, log);
    entry->id = log->id_next++;
    entry->duration = *duration;
    entry->has_waits =
        command_accesses_data(call->command) || duration->waits.us[WAIT_QUEUE] >= QUEUED_MIN_US;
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
    trim(clients);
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
    reply_integer(reply, (int64_t)entry->duration.total_us);
    reply_array(reply, entry->args_count);
    for (struct reader r = reader_of(buf_bytes(&entry->args)); reader_left(&r) > 0;) {
        uint32_t size = reader_be32(&r);
        reply_bulk(reply, reader_bytes(&r, size));
    }
    reply_bulk_text(reply, entry->address);
    reply_name_and_waits(reply, entry);
}

enum run run_slowlog_get(struct invocation *in)
{
    struct slowlog *log = log_of(in->clients);
    int64_t count = 10;

    if (in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 3 && (!bytes_to_i64(in->argv[2], &count) || count < -1)) {
        reply_error(&in->reply, "ERR count should be greater than or equal to -1");
        return RUN_REPLIED;
    }
    trim(in->clients);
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
    trim(in->clients);
    reply_integer(&in->reply, (int64_t)log_of(in->clients)->count);
    return RUN_REPLIED;
}

enum run run_slowlog_reset(struct invocation *in)
{
    slowlog_reset(in->clients);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

void slowlog_release(struct clients *clients)
{
    slowlog_reset(clients);
    mem_free(clients->slowlog);
}
