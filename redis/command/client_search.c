#include "redis/command/client_search.h"

#include "redis/command/admin/client.h"
#include "redis/command/admin/client_filter.h"
#include "redis/command/blocked.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/operation.h"

enum { PAGE_SIZE = 64 * 1024 };

/* The values are part of the peer protocol. */
enum action { ACTION_LIST, ACTION_KILL, ACTION_UNBLOCK, ACTION_UNBLOCK_WITH_ERROR, ACTIONS_COUNT };

/* ---- The connections of this node ---- */

struct visit {
    enum action action;
    struct client_filter filter;
    struct session *caller; /* NULL if the command came from another node. */
    bool skips_caller;
    uint64_t next_id;  /* The connection at which to begin, and then to continue; 0: none. */
    uint64_t count;    /* The matches. */
    struct buf *lines; /* For ACTION_LIST. */
};

/* Return false if the action does not apply to the session. */
static bool act(struct visit *visit, struct session *session)
{
    if (visit->action == ACTION_LIST) {
        client_describe(visit->lines, session);
    } else if (visit->action != ACTION_KILL) {
        return blocked_unblock(session, visit->action == ACTION_UNBLOCK_WITH_ERROR);
    } else if (session == visit->caller) {
        lifecycle_close_after_replies(session);
    } else {
        lifecycle_close(session);
    }
    return true;
}

/* Act on the matching sessions until there are `size_max` bytes of lines. */
static void visit_sessions(struct clients *clients, struct visit *visit, size_t size_max)
{
    const struct list *all = sessions_all(clients);
    uint64_t first_id = visit->next_id;
    struct session *first = sessions_find_client(clients, first_id);
    const struct list *item = first != NULL ? &first->link : all->next;

    visit->next_id = 0;
    while (item != all && visit->next_id == 0) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        uint64_t id = session_client_id(session);
        item = item->next;
        if (visit->lines->size >= size_max) {
            visit->next_id = id;
        } else if (id >= first_id && !(visit->skips_caller && session == visit->caller) &&
                   client_filter_matches(&visit->filter, session)) {
            visit->count += act(visit, session);
            if (visit->action >= ACTION_UNBLOCK) {
                return; /* One id names it, and the end of its wait may close other sessions. */
            }
        }
    }
}

bool client_search_respond(struct clients *clients, struct bytes request, struct buf *out)
{
    struct bytes *words = ARENA_ARRAY(&clients->arena, struct bytes, COMMAND_EXPENSIVE_ARGS_MAX);
    struct client_filter_source source = {.words = words};
    struct reply errors = {.buf = output_discard_buffer(clients), .resp = 2};
    struct reader in = reader_of(request);
    struct buf lines;
    struct visit visit = {.action = reader_u8(&in), .lines = &lines};

    visit.next_id = reader_varint(&in);
    while (!in.failed && reader_left(&in) > 0 && source.words_count < COMMAND_EXPENSIVE_ARGS_MAX) {
        words[source.words_count++] = reader_bytes(&in, reader_varint(&in));
    }
    source.is_list = visit.action == ACTION_LIST;
    if (!reader_done(&in) || visit.action >= ACTIONS_COUNT ||
        !client_filter_parse(&source, &clients->arena, &errors, &visit.filter)) {
        return false;
    }
    buf_init(&lines, CLIENTS_BUF_SIZE_MAX);
    visit_sessions(clients, &visit, PAGE_SIZE);
    buf_put_varint(out, visit.count);
    buf_put_varint(out, visit.next_id);
    buf_put_bytes(out, buf_bytes(&lines));
    buf_release(&lines);
    return true;
}

/* ---- The other members ---- */

/* The state of a command. */
struct search {
    enum action action;
    bool is_by_address; /* CLIENT KILL ip:port */
    struct buf filter;  /* The encoded words. */
    struct buf lines;
    uint64_t count;
    bool is_wanted[CONFIGURATION_MEMBERS_MAX]; /* The members that are still to be asked. */
    uint16_t member;                           /* The one that is being asked. */
    uint64_t next_id;                          /* Where that member continues. */
    bool is_busy;                              /* A request could not be started. */
    int silent_member;                         /* A live member that has not responded, or -1. */
};

static void release_search(struct call *call)
{
    struct search *search = call->state;

    buf_release(&search->filter);
    buf_release(&search->lines);
}

static void finish(struct call *call)
{
    const struct search *search = call->state;
    struct reply reply = call_reply(call);

    if (search->action == ACTION_LIST && search->is_busy) {
        reply_error(&reply, "BUSY too many operations in flight");
    } else if (search->action == ACTION_LIST) {
        if (!call_reply_if_refused(call, &reply)) {
            reply_verbatim(&reply, buf_bytes(&search->lines));
        }
    } else if (search->silent_member >= 0) {
        reply_error_printf(&reply,
                           "UNCERTAIN %s has not confirmed the command, which has been applied to "
                           "%llu connections of other nodes; repeat it",
                           clients_view(call->clients)->members[search->silent_member].name,
                           (unsigned long long)search->count);
    } else if (!search->is_by_address) {
        reply_integer(&reply, (int64_t)search->count);
    } else if (search->count > 0) {
        reply_ok(&reply);
    } else {
        reply_error(&reply, "ERR No such client");
    }
    call_finish(call);
}

static void ask_next(struct call *call);

/* `answer` is NULL if the request could not be started. */
static void on_response(struct call *call, const void *answer)
{
    const struct member_responses *responses = answer;
    struct search *search = call->state;
    bool has_response = responses != NULL && search->member < responses->count;
    struct reader in =
        reader_of(has_response ? responses->bodies[search->member] : (struct bytes){NULL, 0});
    uint64_t count = reader_varint(&in);
    uint64_t next_id = reader_varint(&in);

    search->next_id = !in.failed && next_id > search->next_id ? next_id : 0;
    search->is_wanted[search->member] = search->next_id != 0;
    search->is_busy = responses == NULL;
    if (in.failed && clients_view(call->clients)->members[search->member].connected) {
        search->silent_member = search->member;
    }
    if (search->is_busy || (search->action == ACTION_LIST && call->session == NULL) ||
        (!in.failed && reader_left(&in) > 0 && !call_keep_bytes(call, reader_left(&in)))) {
        search->silent_member = search->member;
        finish(call);
        return;
    }
    if (!in.failed) {
        search->count += count;
        buf_put_bytes(&search->lines, reader_bytes(&in, reader_left(&in)));
    }
    ask_next(call);
}

/* Ask for the next page or ask the next member, or else finish. */
static void ask_next(struct call *call)
{
    const struct cluster_view *view = clients_view(call->clients);
    struct search *search = call->state;
    struct buf body;

    while (search->member < view->members_count &&
           !(search->is_wanted[search->member] && view->members[search->member].live)) {
        search->member++;
        search->next_id = 0;
    }
    if (search->member >= view->members_count) {
        finish(call);
        return;
    }
    if (call->session != NULL) {
        call_set_exclusive(call);
    }
    buf_init(&body, CLIENTS_BUF_SIZE_MAX);
    buf_put_u8(&body, (uint8_t)search->action);
    buf_put_varint(&body, search->next_id);
    buf_put_bytes(&body, buf_bytes(&search->filter));
    const struct server_request request = {
        .topic = SERVER_TOPIC_CLIENTS,
        .body = buf_bytes(&body),
        .only_member = &search->member,
        .timeout_ms = call->clients->options->request_timeout_ms,
    };
    operation_query(call, (struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &request},
                    on_response, NULL);
    buf_release(&body);
}

static void choose_members(struct search *search, const struct cluster_view *view,
                           const struct client_condition *ids)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        search->is_wanted[i] = !ids->is_given;
    }
    for (uint32_t i = 0; i < ids->ids_count; i++) {
        uint64_t member = client_id_member(ids->ids[i]);
        if (member < view->members_count) {
            search->is_wanted[member] = true;
        }
    }
    search->is_wanted[view->self] = false;
}

/* ---- The commands ---- */

static enum run start(struct invocation *in, enum action action, const struct bytes *words,
                      uint32_t words_count)
{
    struct clients *clients = in->clients;
    const struct client_filter_source source = {words, words_count, action == ACTION_LIST,
                                                clients->acl};
    struct visit visit = {.action = action, .caller = in->session};

    if (!client_filter_parse(&source, &clients->arena, &in->reply, &visit.filter)) {
        return RUN_REPLIED;
    }
    struct search *search =
        call_set_state(in->call, mem_alloc_zero(1, sizeof(*search)), release_search);
    search->action = action;
    search->is_by_address = action == ACTION_KILL && in->argc == 3;
    search->silent_member = -1;
    buf_init(&search->lines, CLIENTS_BUF_SIZE_MAX);
    buf_init(&search->filter, CLIENTS_BUF_SIZE_MAX);
    for (uint32_t i = 0; i < words_count; i++) {
        buf_put_varint(&search->filter, words[i].size);
        buf_put_bytes(&search->filter, words[i]);
    }
    const struct client_condition *skipme = &visit.filter.wanted[CLIENT_SKIPME];
    visit.skips_caller =
        skipme->is_given ? skipme->number == 1 : action == ACTION_KILL && !search->is_by_address;
    visit.lines = &search->lines;
    visit_sessions(clients, &visit, SIZE_MAX);
    search->count = visit.count;
    /* Without current users, the caller may have been revoked. */
    if (in->session->listener_mode == LISTENER_STANDALONE &&
        clients_view(clients)->users == USERS_CURRENT &&
        (search->lines.size == 0 || call_keep_bytes(in->call, search->lines.size))) {
        choose_members(search, clients_view(clients), &visit.filter.wanted[CLIENT_ID]);
    }
    ask_next(in->call);
    return RUN_STARTED;
}

enum run run_client_list(struct invocation *in)
{
    return start(in, ACTION_LIST, in->argv + 2, in->argc - 2);
}

enum run run_client_kill(struct invocation *in)
{
    if (in->argc == 3) {
        return start(in, ACTION_KILL, (struct bytes[]){BYTES_LITERAL("ADDR"), in->argv[2]}, 2);
    }
    return start(in, ACTION_KILL, in->argv + 2, in->argc - 2);
}

enum run run_client_unblock(struct invocation *in)
{
    bool is_error = in->argc == 4 && bytes_match_option(in->argv[3], "ERROR");
    int64_t id;

    if (in->argc > 4) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 4 && !is_error && !bytes_match_option(in->argv[3], "TIMEOUT")) {
        reply_error(&in->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return RUN_REPLIED;
    }
    if (!invocation_parse_i64(in, in->argv[2], &id)) {
        return RUN_REPLIED;
    }
    if (id < 1) {
        reply_integer(&in->reply, 0);
        return RUN_REPLIED;
    }
    return start(in, is_error ? ACTION_UNBLOCK_WITH_ERROR : ACTION_UNBLOCK,
                 (struct bytes[]){BYTES_LITERAL("ID"), in->argv[2]}, 2);
}
