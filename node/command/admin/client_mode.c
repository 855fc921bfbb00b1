#include "node/command/admin/client_mode.h"

#include "node/acl/acl.h"
#include "node/command/admin/client.h"
#include "node/session/hold.h"
#include "node/session/invocation.h"
#include "node/session/lifecycle.h"
#include "node/session/routing.h"

#include <string.h>

/* CLIENT subcommands that change how connections are served: PAUSE, REPLY, KILL, UNBLOCK, and
 * what there is of TRACKING. */

/* ---- CLIENT PAUSE, CLIENT UNPAUSE ---- */

/* CLIENT PAUSE ms [WRITE|ALL]. As in Redis, a pause that is under way is not made shorter, nor
 * ALL made WRITE. */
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
        in->call->silent = false;
        in->reply = call_reply(in->call);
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

/* ---- CLIENT KILL, CLIENT UNBLOCK ---- */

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
           (kill->number == 0 || kill->number == session->number) &&
           (kill->user == NULL || kill->user == session->user) &&
           !(kill->skip_me && session == in->session);
}

/* CLIENT KILL ip:port, or filters that must all fit, and how many there were is answered. */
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

/* CLIENT UNBLOCK id [TIMEOUT|ERROR]: no command of ours blocks. */
enum run run_client_unblock(struct invocation *in)
{
    int64_t number;

    if (in->argc > 4) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 4 && !bytes_match_option(in->argv[3], "TIMEOUT") &&
        !bytes_match_option(in->argv[3], "ERROR")) {
        reply_error(&in->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return RUN_REPLIED;
    }
    if (invocation_parse_i64(in, in->argv[2], &number)) {
        reply_integer(&in->reply, 0);
    }
    return RUN_REPLIED;
}

/* ---- CLIENT TRACKING and related subcommands ---- */

static bool is_client(struct invocation *in, int64_t number)
{
    LIST_FOR (item, sessions_all(in->clients)) {
        if (CONTAINER_OF(item, struct session, link)->number == (uint64_t)number) {
            return true;
        }
    }
    return false;
}

/* Nobody tells a node which keys others have written, so it cannot tell a client which to forget.
 */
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

/* CLIENT MAINT_NOTIFICATIONS ON|OFF [moving-endpoint-type type] */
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
    if (session->listener_mode ==
        LISTENER_STANDALONE) { /* Where no slots are shown none can move. */
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    routing_set_pushes(session, on);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}
