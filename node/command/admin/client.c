#include "node/command/admin/client.h"

#include "node/acl/acl.h"
#include "node/session/invocation.h"
#include "node/session/limits.h"
#include "node/session/pubsub.h"
#include "node/session/routing.h"
#include "node/session/transaction.h"

#include <stdio.h>
#include <string.h>

/* CLIENT: who is connected. */

enum run run_client_id(struct invocation *in)
{
    reply_integer(&in->reply, (int64_t)in->session->number);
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

/* CLIENT NO-EVICT on|off, CLIENT NO-TOUCH on|off: nothing is ever evicted here, so both only
 * show. */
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

void client_local(const struct session *session, char *out, size_t size)
{
    const struct view *view = clients_view(session->clients);
    const struct view_member *self = view->members_count > 0 ? view->members + view->self : NULL;
    bool cluster = session->listener_mode == LISTENER_CLUSTER;
    const char *host = self == NULL ? "" : cluster ? self->cluster_ip : self->client_host;
    unsigned port = self == NULL ? 0 : cluster ? self->cluster_port : self->client_port;

    snprintf(out, size, strchr(host, ':') == NULL ? "%s:%u" : "[%s]:%u", host, port);
}

bool client_is_of_type(const struct session *session, struct bytes type)
{
    MAYBE(session->mode.monitor); /* A monitor counts as a normal client, as in Redis. */
    return bytes_match_option(type, pubsub_is_subscriber(session) ? "pubsub" : "normal");
}

void client_describe(struct buf *out, struct session *session)
{
    uint64_t now_ns = session->clients->now.ns;
    bool blocked = session->block == BLOCK_PAUSE;
    bool listens = pubsub_is_subscriber(session);
    bool no_flags = !session->mode.no_evict && !session->mode.no_touch && !session->mode.monitor &&
                    !blocked && !listens && session->transaction == NULL && !session->mode.readonly;
    char local[160];

    client_local(session, local, sizeof(local));
    buf_printf(
        out,
        "id=%llu addr=%s laddr=%s fd=0 name=%s age=%llu idle=%llu flags=%s%s%s%s%s%s%s%s db=%u",
        (unsigned long long)session->number, session->address, local, session->name,
        (unsigned long long)((now_ns - session->opened_ns) / 1000000000),
        (unsigned long long)((now_ns - session->active_ns) / 1000000000),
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
               (unsigned long long)(session->calls.held_bytes + session->output.unread_bytes),
               limits_session_memory(session), session->input.paused ? "" : "r",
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
    struct clients *clients = in->clients;
    uint32_t count = 0;
    struct session **sessions =
        ARENA_ARRAY(&clients->arena, struct session *, sessions_count(clients) + 1);

    LIST_FOR (item, sessions_all(clients)) {
        ASSERT(count < sessions_count(clients));
        sessions[count++] = CONTAINER_OF(item, struct session, link);
        ASSERT(count == 1 || sessions[count - 2]->number < sessions[count - 1]->number);
    }
    for (uint32_t i = 3; i < in->argc; i++) {
        int64_t wanted = 0;
        uint32_t low = 0, high = count;
        (void)bytes_to_i64(in->argv[i], &wanted);
        while (low < high) {
            uint32_t middle = low + (high - low) / 2;
            bool before = sessions[middle]->number < (uint64_t)wanted;
            low = before ? middle + 1 : low;
            high = before ? high : middle;
        }
        if (low < count && sessions[low]->number == (uint64_t)wanted) {
            client_describe(out, sessions[low]);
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
