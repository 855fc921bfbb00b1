#include "redis/command/admin/client.h"

#include "base/escape.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/command/admin/client_tracking.h"
#include "redis/discovery/routing.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/limits.h"
#include "redis/session/multi_queue.h"
#include "redis/tracking/tracking.h"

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
    const char *what =
        arena_printf(&in->clients->arena, "%.*s", invocation_quoted_size(in->argv[2], 128),
                     (const char *)in->argv[2].data);
    bool ok;

    if (bytes_match_option(in->argv[2], "lib-name")) {
        ok = set_name(in, in->session->lib_name, in->argv[3], what);
        apply_library_workarounds(in->session);
    } else if (bytes_match_option(in->argv[2], "lib-ver")) {
        ok = set_name(in, in->session->lib_version, in->argv[3], what);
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

enum run run_client_capa(struct invocation *in)
{
    for (uint32_t i = 2; i < in->argc; i++) {
        in->session->mode.follows_redirects |= bytes_match_option(in->argv[i], "redirect");
    }
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

/* ---- CLIENT INFO ---- */

const char *client_local_address(const struct session *session, char out[CLIENT_TEXT_SIZE])
{
    const struct cluster_view *view = clients_view(session->clients);
    const struct view_member *self = view->members_count > 0 ? view->members + view->self : NULL;
    bool cluster = session->listener_mode == LISTENER_CLUSTER;
    const char *host = self == NULL ? "" : cluster ? self->cluster_ip : self->client_host;
    unsigned port = self == NULL ? 0 : cluster ? self->cluster_port : self->client_port;

    if (self != NULL && session->listener_mode == LISTENER_SENTINEL) {
        host = self->sentinel_host;
        port = self->sentinel_port;
    } else if (self != NULL && session->is_replica_port) {
        host = self->replica_host;
        port = self->replica_port;
    }
    snprintf(out, CLIENT_TEXT_SIZE, strchr(host, ':') == NULL ? "%s:%u" : "[%s]:%u", host, port);
    return out;
}

const char *client_flags(const struct session *session, char out[CLIENT_TEXT_SIZE])
{
    const struct tracking_client *tracking = session->tracking.client;
    const struct {
        char letter;
        bool is_set;
    } flags[] = {
        {'O', session->mode.monitor},
        {'P', pubsub_is_subscriber(session)},
        {'x', session->multi != NULL},
        {'b', session->block == BLOCK_PAUSE || session->wait.call != NULL},
        {'t', tracking != NULL},
        {'R', tracking != NULL && tracking->is_redirect_broken},
        {'B', tracking != NULL && tracking->options.bcast},
        {'r', session->mode.readonly},
        {'e', session->mode.no_evict},
        {'T', session->mode.no_touch},
    };
    size_t size = 0;

    for (size_t i = 0; i < ARRAY_COUNT(flags); i++) {
        if (flags[i].is_set) {
            out[size++] = flags[i].letter;
        }
    }
    out[size] = '\0';
    return size == 0 ? "N" : out;
}

void client_describe(struct buf *out, struct session *session)
{
    uint64_t now_ns = session->clients->now.ns;
    char local[CLIENT_TEXT_SIZE], flags[CLIENT_TEXT_SIZE];

    buf_printf(out, "id=%llu addr=%s laddr=%s fd=0 name=%s age=%llu idle=%llu flags=%s db=%u",
               (unsigned long long)session_client_id(session), session->address,
               client_local_address(session, local), session->name,
               (unsigned long long)((now_ns - session->opened_ns) / NS_PER_SECOND),
               (unsigned long long)((now_ns - session_active_ns(session)) / NS_PER_SECOND),
               client_flags(session, flags), session->database);
    buf_printf(out, " sub=%u psub=%u ssub=%u multi=%d", session->subscriptions.counts[CHANNEL_NAME],
               session->subscriptions.counts[CHANNEL_PATTERN],
               session->subscriptions.counts[CHANNEL_SHARD], multi_queue_count(session->multi));
    buf_printf(out, " qbuf=%zu qbuf-free=%zu argv-mem=0 multi-mem=0",
               MAX(session->input.buf.size, session->input.request_size),
               session->input.buf.capacity - session->input.buf.size);
    buf_printf(out, " rbs=0 rbp=0 obl=0 oll=%u omem=%llu tot-mem=%zu events=%s cmd=%s",
               session->calls.count - (session->input.request_size > 0 &&
                                       session->calls.count > 0), /* Exclude this call. */
               (unsigned long long)(session->calls.held_bytes + session->backlog.unread_bytes),
               limits_session_memory(session), session->paused ? "" : "r",
               session->last_command == NULL ? "NULL" : session->last_command->name);
    buf_printf(out, " user=");
    escape_put(out, session->user->name, ESCAPE_NAME, " ");
    buf_printf(out, " redir=%lld resp=%u lib-name=%s lib-ver=%s\n",
               (long long)client_redirection(session), session->resp, session->lib_name,
               session->lib_version);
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

/* ---- CLIENT PAUSE, CLIENT UNPAUSE ---- */

enum run run_client_pause(struct invocation *in)
{
    struct clients *clients = in->clients;
    bool is_local = in->argc > 3 && bytes_match_option(in->argv[in->argc - 1], "LOCAL");
    uint32_t argc = in->argc - is_local;
    bool all = true;
    int64_t ms;

    if (argc > 4) {
        return invocation_subcommand_error(in);
    }
    if (argc == 4) {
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
    if (ms > 0 && !is_local && clients_view(clients)->present_count > 1) {
        reply_error(&in->reply,
                    "ERR CLIENT PAUSE cannot stop the writes of a cluster, because every node "
                    "accepts them; add LOCAL to pause only the clients of this node");
        return RUN_REPLIED;
    }
    uint64_t until_ns = (uint64_t)ms > (UINT64_MAX - clients->now.ns - 1) / NS_PER_MS
                            ? UINT64_MAX
                            : clients->now.ns + (uint64_t)ms * NS_PER_MS;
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
    lifecycle_on_reply_mode(session);
    return RUN_REPLIED;
}

/* ---- CLIENT MAINT_NOTIFICATIONS ---- */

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
