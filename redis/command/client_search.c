#include "redis/command/client_search.h"

#include "redis/command/admin/client.h"
#include "redis/command/admin/client_filter.h"
#include "redis/command/blocked.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/member_pages.h"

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
    struct visit visit = {.next_id = reader_varint(&in), .lines = &lines};

    visit.action = reader_u8(&in);
    while (!in.failed && reader_left(&in) > 0 && source.words_count < COMMAND_EXPENSIVE_ARGS_MAX) {
        words[source.words_count++] = reader_sized(&in);
    }
    source.is_list = visit.action == ACTION_LIST;
    if (!reader_done(&in) || visit.action >= ACTIONS_COUNT ||
        !client_filter_parse(&source, &clients->arena, &errors, &visit.filter)) {
        return false;
    }
    buf_init(&lines, CLIENTS_BUF_SIZE_MAX);
    visit_sessions(clients, &visit, MEMBER_PAGE_SIZE);
    buf_put_varint(out, visit.next_id);
    buf_put_varint(out, visit.count);
    buf_put_bytes(out, buf_bytes(&lines));
    buf_release(&lines);
    return true;
}

/* ---- The other members ---- */

/* The state of a command. */
struct search {
    struct member_pages pages;
    enum action action;
    bool is_by_address; /* CLIENT KILL ip:port */
    struct buf lines;
    uint64_t count;
    int silent_member; /* A live member that has not responded, or -1. */
};

static void release_search(struct call *call)
{
    struct search *search = call->state;

    buf_release(&search->pages.request);
    buf_release(&search->lines);
}

static void finish(struct call *call)
{
    const struct search *search = call->state;
    struct reply reply = call_reply(call);
    int silent_member = search->pages.is_busy ? search->pages.member : search->silent_member;

    if (search->action == ACTION_LIST && search->pages.is_busy) {
        reply_error(&reply, "BUSY too many operations in flight");
    } else if (search->action == ACTION_LIST) {
        if (!call_reply_if_refused(call, &reply)) {
            reply_verbatim(&reply, buf_bytes(&search->lines));
        }
    } else if (silent_member >= 0) {
        reply_error_printf(&reply,
                           "UNCERTAIN %s has not confirmed the command, which has been applied to "
                           "%llu connections of other nodes; repeat it",
                           clients_view(call->clients)->members[silent_member].name,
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

static bool on_page(struct call *call, struct reader *page)
{
    struct search *search = call->state;
    uint64_t count = reader_varint(page);

    if (page->failed && clients_view(call->clients)->members[search->pages.member].connected) {
        search->silent_member = search->pages.member;
    } else if (!page->failed && search->action != ACTION_LIST) {
        search->count += count;
    } else if (!page->failed && reader_left(page) > 0) {
        if (call->session == NULL || !call_keep_bytes(call, reader_left(page))) {
            return false;
        }
        buf_put_bytes(&search->lines, reader_bytes(page, reader_left(page)));
    }
    return true;
}

static void choose_members(struct search *search, const struct cluster_view *view,
                           const struct client_condition *ids)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        search->pages.is_wanted[i] = !ids->is_given;
    }
    for (uint32_t i = 0; i < ids->ids_count; i++) {
        uint64_t member = client_id_member(ids->ids[i]);
        if (member < view->members_count) {
            search->pages.is_wanted[member] = true;
        }
    }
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
    search->pages.topic = SERVER_TOPIC_CLIENTS;
    search->pages.on_page = on_page;
    search->pages.on_end = finish;
    search->action = action;
    search->is_by_address = action == ACTION_KILL && in->argc == 3;
    search->silent_member = -1;
    buf_init(&search->lines, CLIENTS_BUF_SIZE_MAX);
    buf_init(&search->pages.request, CLIENTS_BUF_SIZE_MAX);
    buf_put_u8(&search->pages.request, (uint8_t)action);
    for (uint32_t i = 0; i < words_count; i++) {
        buf_put_sized(&search->pages.request, words[i]);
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
    member_pages_start(in->call);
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
