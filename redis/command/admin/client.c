#include "redis/command/admin/client.h"

#include "redis/acl/acl.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/limits.h"
#include "redis/session/pubsub.h"
#include "redis/session/routing.h"
#include "redis/session/transaction.h"

#include <stdio.h>
#include <string.h>

enum run run_client_id(struct invocation *in)
{
    reply_integer(&in->reply, (int64_t)session_client_id(in->session));
    return RUN_REPLIED;
}

enum run run_client_getname(struct invocation *in)
{
    if (in->session->name[0] == '\0') {
        reply_null(&in->reply);
    } else {
        reply_bulk_text(&in->reply, in->session->name);
    }
    return RUN_REPLIED;
}

static bool is_printable(struct bytes text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < '!' || text.data[i] > '~') {
            return false;
        }
    }
    return true;
}

/* Copy `value` into a field of SESSION_NAME_MAX bytes. Return false after replying with an
 * error. */
static bool set_name(struct invocation *in, char *field, struct bytes value, const char *what)
{
    if (!is_printable(value)) {
        reply_error_printf(&in->reply,
                           "ERR %s cannot contain spaces, newlines or special characters.", what);
        return false;
    }
    if (value.size >= SESSION_NAME_MAX) {
        reply_error_printf(&in->reply, "ERR %s cannot be longer than %d bytes", what,
                           SESSION_NAME_MAX - 1);
        return false;
    }
    memset(field, 0, SESSION_NAME_MAX);
    if (value.size > 0) {
        memcpy(field, value.data, value.size);
    }
    return true;
}

bool client_set_name(struct invocation *in, struct bytes name)
{
    return set_name(in, in->session->name, name, "Client names");
}

enum run run_client_setname(struct invocation *in)
{
    if (client_set_name(in, in->argv[2])) {
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}

/* Turn SMIGRATED pushes off for redis-py. In cluster mode, version 7.4 deadlocks when one thread
 * handles a push while another finds a broken connection. Without pushes it reloads the slot map
 * and retries. The library sends its name after it has enabled the pushes. */
static void apply_library_workarounds(struct session *session)
{
    static const char REDIS_PY[] = "redis-py";

    if (strncmp(session->lib_name, REDIS_PY, sizeof(REDIS_PY) - 1) == 0) {
        routing_set_pushes(session, false);
    }
}

enum run run_client_setinfo(struct invocation *in)
{
    bool ok;

    if (bytes_match_option(in->argv[2], "lib-name")) {
        ok = set_name(in, in->session->lib_name, in->argv[3], "lib-name");
        apply_library_workarounds(in->session);
    } else if (bytes_match_option(in->argv[2], "lib-ver")) {
        ok = set_name(in, in->session->lib_version, in->argv[3], "lib-ver");
    } else {
        reply_error_with_argument(&in->reply, "ERR Unrecognized option '", in->argv[2], "'");
        return RUN_REPLIED;
    }
    if (ok) {
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}

enum run run_client_flag(struct invocation *in)
{
    bool on = bytes_match_option(in->argv[2], "on");

    if (!on && !bytes_match_option(in->argv[2], "off")) {
        return invocation_syntax_error(in);
    }
    if (in->command->variant == 0) {
        in->session->mode.no_evict = on;
    } else {
        in->session->mode.no_touch = on;
    }
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

/* ---- CLIENT INFO, CLIENT LIST ---- */

/* Write the advertised host:port of the session's listener to `out`, truncated to `size` bytes. */
static void client_local(const struct session *session, char *out, size_t size)
{
    const struct cluster_view *view = clients_view(session->clients);
    const struct view_member *self = view->members_count > 0 ? view->members + view->self : NULL;
    bool cluster = session->listener_mode == LISTENER_CLUSTER;
    const char *host = self == NULL ? "" : cluster ? self->cluster_ip : self->client_host;
    unsigned port = self == NULL ? 0 : cluster ? self->cluster_port : self->client_port;

    snprintf(out, size, strchr(host, ':') == NULL ? "%s:%u" : "[%s]:%u", host, port);
}

/* Return true if the session has this CLIENT LIST type, in any case. A session is either "normal"
 * or "pubsub". */
static bool client_is_of_type(const struct session *session, struct bytes type)
{
    MAYBE(session->mode.monitor); /* A monitor counts as a normal client, as in Redis. */
    return bytes_match_option(type, pubsub_is_subscriber(session) ? "pubsub" : "normal");
}

void client_describe(struct buf *out, struct session *session)
{
    uint64_t now_ns = session->clients->now.ns;
    bool blocked = session->block == BLOCK_PAUSE || session->wait.call != NULL;
    bool listens = pubsub_is_subscriber(session);
    bool no_flags = !session->mode.no_evict && !session->mode.no_touch && !session->mode.monitor &&
                    !blocked && !listens && session->transaction == NULL && !session->mode.readonly;
    char local[160];

    client_local(session, local, sizeof(local));
    buf_printf(
        out,
        "id=%llu addr=%s laddr=%s fd=0 name=%s age=%llu idle=%llu flags=%s%s%s%s%s%s%s%s db=%u",
        (unsigned long long)session_client_id(session), session->address, local, session->name,
        (unsigned long long)((now_ns - session->opened_ns) / 1000000000),
        (unsigned long long)((now_ns - session_active_ns(session)) / 1000000000),
        session->mode.monitor ? "O" : "", listens ? "P" : "",
        session->transaction != NULL ? "x" : "", blocked ? "b" : "",
        session->mode.readonly ? "r" : "", session->mode.no_evict ? "e" : "",
        session->mode.no_touch ? "T" : "", no_flags ? "N" : "", session->database);
    buf_printf(out, " sub=%u psub=%u ssub=%u multi=%d", session->subscriptions.counts[CHANNEL_NAME],
               session->subscriptions.counts[CHANNEL_PATTERN],
               session->subscriptions.counts[CHANNEL_SHARD],
               transaction_count(session->transaction));
    buf_printf(out, " qbuf=%zu qbuf-free=%zu argv-mem=0 multi-mem=0",
               MAX(session->input.buf.size, session->input.request_size),
               session->input.buf.capacity - session->input.buf.size);
    buf_printf(out, " rbs=0 rbp=0 obl=0 oll=%u omem=%llu tot-mem=%zu events=%s cmd=%s",
               session->calls.count - (session->input.request_size > 0 &&
                                       session->calls.count > 0), /* Exclude this call. */
               (unsigned long long)(session->calls.held_bytes + session->backlog.unread_bytes),
               limits_session_memory(session), session->paused ? "" : "r",
               session->last_command == NULL ? "NULL" : session->last_command->name);
    buf_printf(out, " user=%.*s redir=-1 resp=%u lib-name=%s lib-ver=%s\n",
               (int)session->user->name.size, (const char *)session->user->name.data, session->resp,
               session->lib_name, session->lib_version);
}

enum { DESCRIPTIONS_SIZE_MAX = 1 << 30 };

enum run run_client_info(struct invocation *in)
{
    struct buf text;

    buf_init(&text, DESCRIPTIONS_SIZE_MAX);
    client_describe(&text, in->session);
    reply_verbatim(&in->reply, buf_bytes(&text));
    buf_release(&text);
    return RUN_REPLIED;
}

/* Describe the clients whose ids are argv[3] onward, in argument order, including repetitions. */
static void describe_listed(struct invocation *in, struct buf *out)
{
    for (uint32_t i = 3; i < in->argc; i++) {
        int64_t wanted = 0;
        (void)bytes_to_i64(in->argv[i], &wanted);
        struct session *session = sessions_find_client(in->clients, (uint64_t)wanted);
        if (session != NULL) {
            client_describe(out, session);
        }
    }
}

/* Parse the filter of CLIENT LIST. Return false after replying with an error. */
static bool list_parse(struct invocation *in, struct bytes *type, bool *by_id)
{
    struct bytes word = invocation_arg(in, 2);
    struct bytes value = invocation_arg(in, 3);

    if (in->argc == 4 && bytes_match_option(word, "TYPE")) {
        bool known = bytes_match_option(value, "master") || bytes_match_option(value, "replica") ||
                     bytes_match_option(value, "slave") || bytes_match_option(value, "pubsub");
        if (!known && !bytes_match_option(value, "normal")) {
            reply_error_with_argument(&in->reply, "ERR Unknown client type '", value, "'");
            return false;
        }
        *type = value;
        return true;
    }
    if (in->argc > 3 && bytes_match_option(word, "ID")) {
        for (uint32_t i = 3; i < in->argc; i++) {
            int64_t number;
            if (!bytes_to_i64(in->argv[i], &number)) {
                reply_error(&in->reply, "ERR Invalid client ID");
                return false;
            }
        }
        *by_id = true;
        return true;
    }
    if (in->argc != 2) {
        invocation_syntax_error(in);
        return false;
    }
    return true;
}

enum run run_client_list(struct invocation *in)
{
    struct bytes type = {NULL, 0};
    bool by_id = false;
    struct buf text;

    if (!list_parse(in, &type, &by_id)) {
        return RUN_REPLIED;
    }
    buf_init(&text, DESCRIPTIONS_SIZE_MAX);
    LIST_FOR (item, sessions_all(in->clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (!by_id && (type.data == NULL || client_is_of_type(session, type))) {
            client_describe(&text, session);
        }
    }
    if (by_id) {
        describe_listed(in, &text);
    }
    reply_verbatim(&in->reply, buf_bytes(&text));
    buf_release(&text);
    return RUN_REPLIED;
}

/* ---- CLIENT PAUSE, CLIENT UNPAUSE ---- */

enum run run_client_pause(struct invocation *in)
{
    struct clients *clients = in->clients;
    bool all = true;
    int64_t ms;

    if (in->argc > 4) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 4) {
        all = bytes_match_option(in->argv[3], "ALL");
        if (!all && !bytes_match_option(in->argv[3], "WRITE")) {
            reply_error(&in->reply, "ERR CLIENT PAUSE mode must be WRITE or ALL");
            return RUN_REPLIED;
        }
    }
    if (!invocation_parse_timeout(in, in->argv[2], &ms)) {
        return RUN_REPLIED;
    }
    if (ms > INT64_MAX - clients->now.wall_ms) {
        reply_ok(&in->reply); /* In Redis the deadline overflows, and nothing is paused. */
        return RUN_REPLIED;
    }
    uint64_t until_ns = (uint64_t)ms > (UINT64_MAX - clients->now.ns - 1) / 1000000
                            ? UINT64_MAX
                            : clients->now.ns + (uint64_t)ms * 1000000;
    hold_pause(clients, until_ns, all);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

enum run run_client_unpause(struct invocation *in)
{
    hold_unpause(in->clients);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

/* ---- CLIENT REPLY ---- */

enum run run_client_reply(struct invocation *in)
{
    struct session *session = in->session;

    if (bytes_match_option(in->argv[2], "ON")) {
        session->mode.reply_off = session->mode.reply_skip = false;
        in->reply = call_reply_always(in->call);
        reply_ok(&in->reply);
    } else if (bytes_match_option(in->argv[2], "OFF")) {
        session->mode.reply_off = true;
    } else if (bytes_match_option(in->argv[2], "SKIP")) {
        session->mode.reply_skip = !session->mode.reply_off;
    } else {
        return invocation_syntax_error(in);
    }
    return RUN_REPLIED;
}

/* ---- CLIENT KILL ---- */

struct kill {
    struct bytes address, local, type; /* NULL data matches any client. */
    const struct acl_user *user;       /* NULL matches any client. */
    uint64_t number;                   /* The client id; 0 matches any client. */
    bool skip_me;
};

/* Parse one filter of CLIENT KILL. Return false after replying with an error. */
static bool kill_option(struct invocation *in, struct kill *kill, struct bytes name,
                        struct bytes value)
{
    int64_t number;

    if (bytes_match_option(name, "ID")) {
        if (!bytes_to_i64(value, &number) || number < 1) {
            reply_error(&in->reply, "ERR client-id should be greater than 0");
            return false;
        }
        kill->number = (uint64_t)number;
    } else if (bytes_match_option(name, "TYPE")) {
        static const char *const TYPES[] = {"normal", "slave", "replica", "pubsub", "master"};
        bool known = false;
        for (size_t i = 0; i < ARRAY_COUNT(TYPES); i++) {
            known = known || bytes_match_option(value, TYPES[i]);
        }
        if (!known) {
            reply_error_with_argument(&in->reply, "ERR Unknown client type '", value, "'");
            return false;
        }
        kill->type = value;
    } else if (bytes_match_option(name, "ADDR")) {
        kill->address = value;
    } else if (bytes_match_option(name, "LADDR")) {
        kill->local = value;
    } else if (bytes_match_option(name, "USER")) {
        kill->user = acl_find(in->clients->acl, value);
        if (kill->user == NULL) {
            reply_error_with_argument(&in->reply, "ERR No such user '", value, "'");
            return false;
        }
    } else if (bytes_match_option(name, "SKIPME") &&
               (bytes_match_option(value, "yes") || bytes_match_option(value, "no"))) {
        kill->skip_me = bytes_match_option(value, "yes");
    } else {
        invocation_syntax_error(in);
        return false;
    }
    return true;
}

static bool matches_kill_filter(struct invocation *in, const struct kill *kill,
                                struct session *session)
{
    char local[160];

    client_local(session, local, sizeof(local));
    return (kill->address.data == NULL || bytes_equal(kill->address, bytes_of(session->address))) &&
           (kill->local.data == NULL || bytes_equal(kill->local, bytes_of(local))) &&
           (kill->type.data == NULL || client_is_of_type(session, kill->type)) &&
           (kill->number == 0 || kill->number == session_client_id(session)) &&
           (kill->user == NULL || kill->user == session->user) &&
           !(kill->skip_me && session == in->session);
}

enum run run_client_kill(struct invocation *in)
{
    struct kill kill = {.skip_me = in->argc > 3};
    unsigned killed = 0;

    if (in->argc == 3) {
        kill.address = in->argv[2];
    } else {
        for (uint32_t i = 2; i < in->argc; i += 2) {
            if (i + 1 == in->argc) {
                return invocation_syntax_error(in);
            }
            if (!kill_option(in, &kill, in->argv[i], in->argv[i + 1])) {
                return RUN_REPLIED;
            }
        }
    }
    bool kills_self = false;
    LIST_FOR_SAFE (item, after, sessions_all(in->clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (!matches_kill_filter(in, &kill, session)) {
            continue;
        }
        killed++;
        kills_self = kills_self || session == in->session;
        if (session != in->session) {
            lifecycle_close(session);
        }
    }
    in->reply =
        call_reply(in->call); /* Closing other sessions has flushed the shared output buffer. */
    if (in->argc > 3) {
        reply_integer(&in->reply, killed);
    } else if (killed > 0) {
        reply_ok(&in->reply);
    } else {
        reply_error(&in->reply, "ERR No such client");
    }
    if (kills_self) {
        lifecycle_close_after_replies(in->session);
    }
    return RUN_REPLIED;
}

/* ---- CLIENT TRACKING and related subcommands ---- */

static bool is_client(struct invocation *in, int64_t number)
{
    LIST_FOR (item, sessions_all(in->clients)) {
        if (session_client_id(CONTAINER_OF(item, struct session, link)) == (uint64_t)number) {
            return true;
        }
    }
    return false;
}

enum run run_client_tracking(struct invocation *in)
{
    bool on = bytes_match_option(in->argv[2], "ON");

    for (uint32_t i = 3; i < in->argc; i++) {
        static const char *const WORDS[] = {"BCAST", "OPTIN", "OPTOUT", "NOLOOP"};
        bool known = false;
        for (size_t j = 0; j < ARRAY_COUNT(WORDS); j++) {
            known = known || bytes_match_option(in->argv[i], WORDS[j]);
        }
        if (!known && i + 1 < in->argc && bytes_match_option(in->argv[i], "REDIRECT")) {
            int64_t number;
            if (!invocation_parse_i64(in, in->argv[++i], &number)) {
                return RUN_REPLIED;
            }
            if (!is_client(in, number)) {
                reply_error(&in->reply, "ERR The client ID you want redirect to does not exist");
                return RUN_REPLIED;
            }
            continue;
        }
        if (!known && i + 1 < in->argc && bytes_match_option(in->argv[i], "PREFIX")) {
            i++;
        } else if (!known) {
            return invocation_syntax_error(in);
        }
    }
    if (on) {
        reply_error_printf(&in->reply,
                           "ERR CLIENT TRACKING ON is not in Ringfort %s: a node does not see "
                           "writes made through other nodes; use a TTL in the client's cache",
                           RINGFORT_VERSION);
    } else if (bytes_match_option(in->argv[2], "OFF")) {
        reply_ok(&in->reply);
    } else {
        invocation_syntax_error(in);
    }
    return RUN_REPLIED;
}

enum run run_client_trackinginfo(struct invocation *in)
{
    reply_map(&in->reply, 3);
    reply_bulk_text(&in->reply, "flags");
    reply_set(&in->reply, 1);
    reply_bulk_text(&in->reply, "off");
    reply_bulk_text(&in->reply, "redirect");
    reply_integer(&in->reply, -1);
    reply_bulk_text(&in->reply, "prefixes");
    reply_array(&in->reply, 0);
    return RUN_REPLIED;
}

enum run run_client_getredir(struct invocation *in)
{
    reply_integer(&in->reply, -1);
    return RUN_REPLIED;
}

enum run run_client_caching(struct invocation *in)
{
    reply_error(&in->reply, "ERR CLIENT CACHING can be called only when the client is in tracking "
                            "mode with OPTIN or OPTOUT mode enabled");
    return RUN_REPLIED;
}

enum run run_client_maint_notifications(struct invocation *in)
{
    static const char *const TYPES[] = {"none", "internal-ip", "internal-fqdn", "external-ip",
                                        "external-fqdn"};
    struct session *session = in->session;
    bool on = bytes_match_option(in->argv[2], "ON");
    bool known = in->argc == 3;

    for (size_t i = 0; i < ARRAY_COUNT(TYPES) && in->argc == 5; i++) {
        known = known || (bytes_match_option(in->argv[3], "moving-endpoint-type") &&
                          bytes_match_option(in->argv[4], TYPES[i]));
    }
    if (!known || (!on && !bytes_match_option(in->argv[2], "OFF"))) {
        return invocation_syntax_error(in);
    }
    if (session->listener_mode == LISTENER_STANDALONE) { /* Standalone mode has no slots. */
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    routing_set_pushes(session, on);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}
