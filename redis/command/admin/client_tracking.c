/* redis/command/admin/client_tracking.c - the CLIENT subcommands of client-side caching. */
#include "redis/command/admin/client_tracking.h"

#include "redis/session/invocation.h"
#include "redis/session/limits.h"
#include "redis/tracking/invalidations.h"
#include "redis/tracking/tracking.h"

#define ERROR_NO_TARGET "ERR The client ID you want redirect to does not exist"
#define AFTER_DISABLING                                                                            \
    "before disabling tracking for this client, and then re-enabling it with a different mode."

enum { QUOTED_SIZE_MAX = 256 };

/* What the node of the target has answered. */
enum lookup { LOOKUP_NONE, LOOKUP_FOUND, LOOKUP_MISSING };

struct request {
    enum lookup lookup;
    struct tracking_options options;
    struct bytes *prefixes;
    uint32_t prefixes_count;
    uint64_t unknown_target; /* The id of a target that is not on this node, or 0. */
};

static bool fail(struct invocation *in, const char *error)
{
    reply_error(&in->reply, error);
    return false;
}

/* ---- Parsing: each function returns false after an error, or with `unknown_target` set ---- */

static bool parse_target(struct invocation *in, struct bytes text, struct request *request)
{
    int64_t id;

    if (request->options.target != 0) {
        return fail(in, "ERR A client can only redirect to a single other client");
    }
    if (!invocation_parse_i64(in, text, &id)) {
        return false;
    }
    uint64_t user = invalidations_user_of(in->session);
    if (request->lookup == LOOKUP_FOUND ||
        invalidations_find_target(in->clients, (uint64_t)id, user) != NULL) {
        request->options.target = (uint64_t)id;
        return true;
    }
    const struct cluster_view *view = clients_view(in->clients);
    uint64_t member = client_id_member((uint64_t)id);
    if (request->lookup == LOOKUP_MISSING || id == 0 || member == view->self ||
        member >= view->members_count || clients_keyspace(in->clients) == NULL) {
        return fail(in, ERROR_NO_TARGET);
    }
    request->unknown_target = (uint64_t)id;
    return false;
}

static bool parse(struct invocation *in, struct request *request)
{
    struct tracking_options *options = &request->options;

    request->prefixes = ARENA_ARRAY(&in->clients->arena, struct bytes, in->argc);
    for (uint32_t i = 3; i < in->argc; i++) {
        struct bytes word = in->argv[i];
        bool has_value = i + 1 < in->argc;
        if (bytes_match_option(word, "REDIRECT") && has_value) {
            if (!parse_target(in, in->argv[++i], request)) {
                return false;
            }
        } else if (bytes_match_option(word, "PREFIX") && has_value) {
            request->prefixes[request->prefixes_count++] = in->argv[++i];
        } else if (bytes_match_option(word, "BCAST")) {
            options->bcast = true;
        } else if (bytes_match_option(word, "OPTIN")) {
            options->optin = true;
        } else if (bytes_match_option(word, "OPTOUT")) {
            options->optout = true;
        } else if (bytes_match_option(word, "NOLOOP")) {
            options->noloop = true;
        } else {
            return fail(in, "ERR syntax error");
        }
    }
    return true;
}

static bool check_modes(struct invocation *in, const struct request *request)
{
    const struct tracking_client *client = in->session->tracking.client;
    const struct tracking_options *new = &request->options;

    if (!new->bcast && request->prefixes_count > 0) {
        return fail(in, "ERR PREFIX option requires BCAST mode to be enabled");
    }
    if (client != NULL && client->options.bcast != new->bcast) {
        return fail(in, "ERR You can't switch BCAST mode on/off " AFTER_DISABLING);
    }
    if (new->bcast && (new->optin || new->optout)) {
        return fail(in, "ERR OPTIN and OPTOUT are not compatible with BCAST");
    }
    if (new->optin &&new->optout) {
        return fail(in, "ERR You can't specify both OPTIN mode and OPTOUT mode");
    }
    if (client != NULL &&
        ((new->optin && client->options.optout) || (new->optout && client->options.optin))) {
        return fail(in, "ERR You can't switch OPTIN/OPTOUT mode " AFTER_DISABLING);
    }
    return true;
}

static bool check_overlap(struct invocation *in, struct bytes prefix, struct bytes other,
                          const char *which)
{
    size_t size = MIN(prefix.size, other.size);

    if (!bytes_equal((struct bytes){prefix.data, size}, (struct bytes){other.data, size})) {
        return true;
    }
    reply_error_printf(&in->reply,
                       "ERR Prefix '%.*s' overlaps with %s prefix '%.*s'. Prefixes for a single "
                       "client must not overlap.",
                       invocation_quoted_size(prefix, QUOTED_SIZE_MAX), (const char *)prefix.data,
                       which, invocation_quoted_size(other, QUOTED_SIZE_MAX),
                       (const char *)other.data);
    return false;
}

static bool check_prefixes(struct invocation *in, const struct request *request)
{
    const struct tracking_client *client = in->session->tracking.client;

    for (uint32_t i = 0; i < request->prefixes_count; i++) {
        for (struct list *item = client != NULL ? client->prefixes.next : NULL;
             client != NULL && item != &client->prefixes; item = item->next) {
            struct bytes other = CONTAINER_OF(item, struct tracking_prefix, client_link)->name;
            if (!check_overlap(in, request->prefixes[i], other, "an existing")) {
                return false;
            }
        }
        for (uint32_t j = i + 1; j < request->prefixes_count; j++) {
            if (!check_overlap(in, request->prefixes[i], request->prefixes[j],
                               "another provided")) {
                return false;
            }
        }
    }
    return true;
}

/* ---- CLIENT TRACKING ---- */

static void on_synced(struct call *call, bool is_found)
{
    struct reply reply = call_reply(call);

    (void)is_found;
    reply_ok(&reply);
    call_finish(call);
}

static enum run turn_on(struct invocation *in, struct request *request)
{
    if (!check_modes(in, request) || !check_prefixes(in, request)) {
        return RUN_REPLIED;
    }
    if (clients_keyspace(in->clients) == NULL) {
        reply_error(&in->reply, "ERR tracking needs a keyspace, which this process lacks");
        return RUN_REPLIED;
    }
    if (request->options.bcast && request->prefixes_count == 0) {
        request->prefixes[request->prefixes_count++] = BYTES_LITERAL("");
    }
    if (!tracking_enable(in->session, &request->options, request->prefixes,
                         request->prefixes_count)) {
        reply_error_printf(&in->reply,
                           "ERR too many prefixes: a client can have %d, and a node %d distinct "
                           "ones in 16 MB%s",
                           TRACKING_CLIENT_PREFIXES_MAX, FEED_PREFIXES_MAX,
                           limits_share_note(in->session));
        return RUN_REPLIED;
    }
    if (tracking_wait(in->call, on_synced)) {
        return RUN_STARTED;
    }
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

static void on_target(struct call *call, bool is_found);

static enum run run_with(struct invocation *in, enum lookup lookup)
{
    struct request request = {.lookup = lookup};

    if (!parse(in, &request)) {
        if (request.unknown_target == 0) {
            return RUN_REPLIED;
        }
        invocation_keep_args(in);
        tracking_find_target(in->call, request.unknown_target, on_target);
        return RUN_STARTED;
    }
    if (bytes_match_option(in->argv[2], "ON")) {
        return turn_on(in, &request);
    }
    if (!bytes_match_option(in->argv[2], "OFF")) {
        return invocation_syntax_error(in);
    }
    tracking_disable(in->session);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

static void on_target(struct call *call, bool is_found)
{
    struct invocation in = {.clients = call->clients,
                            .session = call->session,
                            .call = call,
                            .command = call->command,
                            .reply = call_reply(call)};

    in.argv = command_args_unpack(&call->clients->arena, buf_bytes(&call->args), &in.argc);
    if (call->session == NULL ||
        run_with(&in, is_found ? LOOKUP_FOUND : LOOKUP_MISSING) == RUN_REPLIED) {
        call_finish(call);
    }
}

bool client_tracking_uses_cluster(const struct invocation *in)
{
    return in->argc > 3 || !bytes_match_option(in->argv[2], "OFF");
}

enum run run_client_tracking(struct invocation *in)
{
    return run_with(in, LOOKUP_NONE);
}

/* ---- The other subcommands ---- */

int64_t client_redirection(const struct session *session)
{
    const struct tracking_client *client = session->tracking.client;

    return client != NULL ? (int64_t)client->options.target : -1;
}

static void reply_flags(struct reply *reply, const struct tracking_client *client)
{
    const struct tracking_options *options = &client->options;
    const char *const flags[] = {
        client->session != NULL ? "on" : "off",
        options->bcast ? "bcast" : NULL,
        options->optin ? "optin" : NULL,
        options->optin && client->caching ? "caching-yes" : NULL,
        options->optout ? "optout" : NULL,
        options->optout && client->caching ? "caching-no" : NULL,
        options->noloop ? "noloop" : NULL,
        client->is_redirect_broken ? "broken_redirect" : NULL,
    };
    size_t count = 0;

    for (size_t i = 0; i < ARRAY_COUNT(flags); i++) {
        count += flags[i] != NULL;
    }
    reply_set(reply, count);
    for (size_t i = 0; i < ARRAY_COUNT(flags); i++) {
        if (flags[i] != NULL) {
            reply_bulk_text(reply, flags[i]);
        }
    }
}

enum run run_client_trackinginfo(struct invocation *in)
{
    static const struct tracking_client OFF;
    const struct tracking_client *client = in->session->tracking.client;

    reply_map(&in->reply, 3);
    reply_bulk_text(&in->reply, "flags");
    reply_flags(&in->reply, client != NULL ? client : &OFF);
    reply_bulk_text(&in->reply, "redirect");
    reply_integer(&in->reply, client_redirection(in->session));
    reply_bulk_text(&in->reply, "prefixes");
    reply_array(&in->reply, client != NULL ? client->prefixes_count : 0);
    if (client != NULL) {
        LIST_FOR (item, &client->prefixes) {
            reply_bulk(&in->reply, CONTAINER_OF(item, struct tracking_prefix, client_link)->name);
        }
    }
    return RUN_REPLIED;
}

enum run run_client_getredir(struct invocation *in)
{
    reply_integer(&in->reply, client_redirection(in->session));
    return RUN_REPLIED;
}

enum run run_client_caching(struct invocation *in)
{
    const struct tracking_client *client = in->session->tracking.client;
    bool is_yes = bytes_match_option(in->argv[2], "YES");

    if (client == NULL) {
        reply_error(&in->reply, "ERR CLIENT CACHING can be called only when the client is in "
                                "tracking mode with OPTIN or OPTOUT mode enabled");
    } else if (!is_yes && !bytes_match_option(in->argv[2], "NO")) {
        return invocation_syntax_error(in);
    } else if (is_yes ? !client->options.optin : !client->options.optout) {
        reply_error_printf(
            &in->reply, "ERR CLIENT CACHING %s is only valid when tracking is enabled in %s mode.",
            is_yes ? "YES" : "NO", is_yes ? "OPTIN" : "OPTOUT");
    } else {
        tracking_set_caching(in->session);
        reply_ok(&in->reply);
    }
    return RUN_REPLIED;
}
