#include "redis/command/admin/acl_log.h"

#include "redis/command/admin/client.h"
#include "redis/info/audit.h"
#include "redis/session/invocation.h"

#include <stdio.h>
#include <string.h>

enum {
    LOG_MAX = 128, /* The value of acllog-max-len. */
    LOG_GROUP_MS = 60000,
    NAME_SHOWN_MAX = 128,
};

struct denial {
    uint64_t id, count;
    int64_t created_ms, at_ms; /* The times of the first and of the last occurrence. */
    enum acl_denial denial;    /* ACL_ALLOWED stands for a failed login. */
    const char *context;       /* "toplevel", "multi" or "lua". */
    char user[NAME_SHOWN_MAX + 1];
    char object[NAME_SHOWN_MAX + 1];
    char client[1024];
};

struct acl_log {
    struct denial entries[LOG_MAX]; /* Newest first. */
    unsigned count;
    uint64_t id_next;
};

static int shown_size(struct bytes text)
{
    return (int)strnlen((const char *)text.data, MIN(text.size, (size_t)NAME_SHOWN_MAX));
}

/* Return true if `b` repeats `a` within LOG_GROUP_MS, so that both share one entry. */
static bool is_repetition(const struct denial *a, const struct denial *b)
{
    return a->denial == b->denial && strcmp(a->context, b->context) == 0 &&
           strcmp(a->user, b->user) == 0 && strcmp(a->object, b->object) == 0 &&
           b->at_ms - a->at_ms <= LOG_GROUP_MS;
}

static void add_entry(struct session *session, const char *context, enum acl_denial denial,
                      struct bytes user, struct bytes object)
{
    struct clients *clients = session->clients;
    struct buf client;

    if (clients->acl_log == NULL) {
        clients->acl_log = mem_alloc_zero(1, sizeof(*clients->acl_log));
    }
    clients->stats.denied_auth += denial == ACL_ALLOWED;
    clients->stats.denied_commands += denial == ACL_DENIED_COMMAND;
    clients->stats.denied_keys += denial == ACL_DENIED_KEY;
    clients->stats.denied_channels += denial == ACL_DENIED_CHANNEL;
    struct acl_log *log = clients->acl_log;
    struct denial entry = {
        .count = 1, .denial = denial, .context = context, .at_ms = clients->now.wall_ms};
    unsigned at = 0;
    snprintf(entry.user, sizeof(entry.user), "%.*s", shown_size(user), (const char *)user.data);
    snprintf(entry.object, sizeof(entry.object), "%.*s", shown_size(object),
             (const char *)object.data);
    while (at < log->count && !is_repetition(log->entries + at, &entry)) {
        at++;
    }
    entry.id = at < log->count ? log->entries[at].id : log->id_next++;
    entry.created_ms = at < log->count ? log->entries[at].created_ms : entry.at_ms;
    if (at < log->count) {
        entry.count = log->entries[at].count + 1;
    } else if (log->count < LOG_MAX) {
        log->count++;
    } else {
        at = LOG_MAX - 1;
    }
    memmove(log->entries + 1, log->entries, at * sizeof(log->entries[0]));
    buf_init(&client, SIZE_MAX);
    client_describe(&client, session);
    snprintf(entry.client, sizeof(entry.client), "%.*s", (int)client.size - 1,
             (const char *)client.data);
    buf_release(&client);
    log->entries[0] = entry;
}

void acl_log_add(struct invocation *in, enum acl_denial denial, struct bytes user,
                 struct bytes object)
{
    add_entry(in->session, in->session->multi != NULL ? "multi" : "toplevel", denial, user, object);
}

void acl_log_add_script(struct session *session, enum acl_denial denial, struct bytes object)
{
    add_entry(session, "lua", denial, session->user->name, object);
}

static void reply_entry(struct reply *reply, const struct denial *entry, int64_t now_ms,
                        bool shows_keys)
{
    static const char *const REASONS[] = {"auth", "command", "key", "channel"};

    /* The channel of a keyspace notification contains its key. */
    bool may_name_key = entry->denial == ACL_DENIED_KEY || (entry->denial == ACL_DENIED_CHANNEL &&
                                                            strstr(entry->object, "__:") != NULL);

    reply_map(reply, 10);
    reply_bulk_text(reply, "count");
    reply_integer(reply, (int64_t)entry->count);
    reply_bulk_text(reply, "reason");
    reply_bulk_text(reply, REASONS[entry->denial]);
    reply_bulk_text(reply, "context");
    reply_bulk_text(reply, entry->context);
    reply_bulk_text(reply, "object");
    reply_bulk_text(reply, !may_name_key || shows_keys ? entry->object : "(redacted)");
    reply_bulk_text(reply, "username");
    reply_bulk_text(reply, entry->user);
    reply_bulk_text(reply, "age-seconds");
    reply_double(reply, (double)(now_ms - entry->at_ms) / 1000);
    reply_bulk_text(reply, "client-info");
    reply_bulk_text(reply, entry->client);
    reply_bulk_text(reply, "entry-id");
    reply_integer(reply, (int64_t)entry->id);
    reply_bulk_text(reply, "timestamp-created");
    reply_integer(reply, entry->created_ms);
    reply_bulk_text(reply, "timestamp-last-updated");
    reply_integer(reply, entry->at_ms);
}

enum run run_acl_log(struct invocation *in)
{
    struct acl_log *log = in->clients->acl_log;
    int64_t wanted = 10;

    if (in->argc > 3) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 3 && bytes_match_option(in->argv[2], "RESET")) {
        if (log != NULL) {
            log->count = 0;
        }
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    audit_omit(in->call);
    if (in->argc == 3 && !invocation_parse_i64(in, in->argv[2], &wanted)) {
        return RUN_REPLIED;
    }
    unsigned count = log == NULL || wanted < 0 ? 0 : (unsigned)MIN(wanted, (int64_t)log->count);
    const struct acl_user *user = in->session->user;
    bool sees_all = acl_may_see(user, (struct acl_sight){.key = NULL});
    reply_array(&in->reply, count);
    for (unsigned i = 0; i < count; i++) {
        const struct denial *entry = &log->entries[i];
        reply_entry(&in->reply, entry, in->clients->now.wall_ms,
                    sees_all || bytes_equal(user->name, bytes_of(entry->user)));
    }
    return RUN_REPLIED;
}

void acl_log_release(struct clients *clients)
{
    mem_free(clients->acl_log);
}
