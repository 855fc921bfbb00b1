/* node/session/session.c - a connection: bytes in and requests out of them, replies and messages
 * back. */
#include "node/session/session.h"

#include "node/command/dispatch.h"
#include "node/resp/rdb.h"

#include "base/refbuf.h"

#include <stdio.h>
#include <string.h>

enum {
    OUT_SEND_SIZE = 256 * 1024, /* Send before the end of the call when this much has gathered. */
    IN_KEEP_SIZE = 4096,        /* Memory kept by an idle session. */
    ARENA_RESET_SIZE = 64 * 1024,
    IN_SLACK_SIZE = 64 * 1024 * 1024, /* Chunks that may arrive on top of a whole request. */
    FIRST_CALLS = 32,
    PIPELINE_SLICE_NS = 10 * 1000 * 1000, /* A pipeline yields to the loop after this long. */
};

struct session *session_new(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                            const char *address)
{
    struct session *session = mem_alloc_zero(1, sizeof(*session));

    session->clients = clients;
    session->id = id;
    session->number = clients->number_next++;
    session->listener_mode = listener_mode;
    session->resp = 2;
    list_init(&session->unauthenticated_link);
    list_init(&session->delayed_link);
    session_forget_user(session);
    session->opened_ns = session->active_ns = session->read_ns = clients->now.ns;
    /* How long its values are is not known yet: its first commands begin a few at a time. */
    session->usual_bytes =
        options_pause_bytes(clients->options, clients->sessions_count) / FIRST_CALLS;
    snprintf(session->address, sizeof(session->address), "%s", address);
    list_init(&session->calls);
    list_init(&session->woken);
    list_init(&session->ready_link);
    list_init(&session->queued_link);
    list_init(&session->flooded_link);
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        list_init(&session->subscriptions[i]);
    }
    resp_parser_init(&session->parser);
    buf_init(&session->in, (size_t)clients->options->max_request_bytes + IN_SLACK_SIZE);
    list_push_back(&clients->all, &session->link);
    if (listener_mode == LISTENER_CLUSTER) {
        migrations_on_open(clients);
    }
    return session;
}

void session_free(struct session *session)
{
    ASSERT(list_empty(&session->calls));
    list_remove(&session->ready_link);
    list_remove(&session->link);
    buf_release(&session->in);
    transaction_end(session);
    mem_free(session->seen);
    mem_free(session);
}

/* ---- Sending ---- */

uint64_t session_burst(const struct session *session)
{
    const struct clients *clients = session->clients;
    uint64_t size = clients->out_session == session ? clients->out.size : 0;

    return size + (session->burst_call == clients->calls_begun ? session->burst_bytes : 0);
}

void clients_flush(struct clients *clients)
{
    struct session *session = clients->out_session;

    if (clients->out.size == 0) {
        return;
    }
    ASSERT(session != NULL);
    if (!session->dead) {
        session->burst_bytes = session_burst(session);
        session->burst_call = clients->calls_begun;
        clients->stats.out_bytes += clients->out.size;
        clients->stats.writes++;
        clients->io.send(clients->io.context, session->id, buf_bytes(&clients->out));
    }
    buf_clear_shrink(&clients->out, SESSION_OUT_KEEP_SIZE);
}

struct buf *session_out(struct session *session)
{
    struct clients *clients = session->clients;

    if (clients->out_session != session || clients->out.size >= OUT_SEND_SIZE) {
        clients_flush(clients);
        clients->out_session = session;
    }
    return &clients->out;
}

bool session_is_known(const struct session *session)
{
    return session->authenticated || acl_is_open(session->clients->acl);
}

void session_forget_user(struct session *session)
{
    session->user = acl_default(session->clients->acl);
    login_set(session, acl_is_open(session->clients->acl));
}

void session_close_later(struct session *session)
{
    session->closing = true;
    if (list_empty(&session->calls) && !session->dead) {
        session_kill(session);
    }
}

void session_ready(struct session *session)
{
    list_remove(&session->ready_link);
    list_push_back(&session->clients->ready, &session->ready_link);
}

void session_detach(struct session *session)
{
    struct clients *clients = session->clients;

    ASSERT(!session->dead);
    LIST_FOR_SAFE (item, after, &session->calls) {
        struct call *call = CONTAINER_OF(item, struct call, link);
        list_remove(&call->link);
        call->session = NULL; /* Its operations end silently. */
        if (call->waits) {    /* Or never began. */
            list_remove(&call->sleep_link);
        }
        if (call->done || call->waits) {
            call_recycle(call);
        }
    }
    if (clients->out_session == session) {
        buf_clear(&clients->out);
        clients->out_session = NULL;
    }
    list_remove(&session->flooded_link);
    session_leave_queue(session);
    login_leave(session);
    intake_end(session, false);
    pubsub_leave_all(session);
    session->dead = session->closing = true;
    session_weigh(session);
    session->calls_count = 0;
    list_remove(&session->ready_link);
    list_remove(&session->link);
    list_push_back(&clients->dead, &session->link);
    map_remove(&clients->sessions, session->id);
    clients->sessions_count--;
    clients->paused_count -= session->paused;
    clients->monitors_count -= session->monitor;
    clients->cluster_count -= session->listener_mode == LISTENER_CLUSTER;
}

void session_kill(struct session *session)
{
    struct clients *clients = session->clients;

    ASSERT(!session->dead);
    if (clients->out_session == session) {
        clients_flush(clients);
    }
    clients->io.close(clients->io.context, session->id);
    session_detach(session);
}

/* Replies that are complete leave before what is pushed now. */
static void make_way(struct session *session, size_t size)
{
    struct clients *clients = session->clients;

    if (clients->out_session == session) {
        clients_flush(clients);
    }
    clients->stats.out_bytes += size;
    clients->stats.writes++;
}

void session_push(struct session *session, struct bytes bytes)
{
    if (!session->dead) {
        make_way(session, bytes.size);
        session->clients->io.send(session->clients->io.context, session->id, bytes);
    }
}

void session_publish(struct session *session, struct bytes kept,
                     const struct publication *publication)
{
    static const struct bytes END = {(const uint8_t *)"\r\n", 2};
    const struct clients_io *io = &session->clients->io;
    size_t more = publication->share != NULL ? publication->message.size + END.size : 0;

    ASSERT(!session->dead);
    make_way(session, kept.size + more);
    io->push(io->context, session->id, kept, more);
    if (publication->share != NULL) {
        io->pass(io->context, session->id, publication->share, publication->message);
        io->send(io->context, session->id, END);
    }
}

struct refbuf *session_share(struct session *session, struct bytes *argument)
{
    struct buf copy;

    /* Of a long request the session's buffer has nearly nothing else. */
    if (session->lent == NULL && argument->size >= session->in.size / 2 &&
        argument->data >= session->in.data &&
        argument->data < session->in.data + session->in.size) {
        session->lent = refbuf_from_buf(&session->in);
    }
    if (refbuf_contains(session->lent, *argument)) {
        return refbuf_retain(session->lent);
    }
    buf_init(&copy, argument->size);
    buf_put_bytes(&copy, *argument);
    struct refbuf *share = refbuf_from_buf(&copy);
    *argument = buf_bytes(&share->buf);
    return share;
}

bool session_takes(struct session *session, size_t size)
{
    struct clients *clients = session->clients;

    if (session->flood_call != clients->calls_begun) {
        session->flood_call = clients->calls_begun;
        session->flood_bytes = 0;
    }
    bool first = session->flood_bytes == 0; /* One message may have any size. */
    session->flood_bytes += size;
    if (first || session->flood_bytes <= clients->options->pubsub_output_max_bytes) {
        return true;
    }
    session_evict_subscriber(session);
    return false;
}

void session_evict_subscriber(struct session *session)
{
    if (list_empty(&session->flooded_link)) {
        list_push_back(&session->clients->flooded, &session->flooded_link);
    }
}

bool session_listens(const struct session *session)
{
    uint32_t count = 0;

    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        count += session->subscriptions_count[i];
    }
    return count > 0;
}

void sessions_go_on(struct clients *clients)
{
    LIST_FOR (item, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->block == BLOCK_PAUSE || session->block == BLOCK_START ||
            !list_empty(&session->woken)) {
            session_ready(session);
        }
    }
}

/* ---- The loop over requests ---- */

static size_t session_parse(struct session *session, struct bytes input);

/* Carry out what has gathered. */
static void parse_kept(struct session *session)
{
    struct bytes input = buf_bytes(&session->in);
    size_t used = session_parse(session, input);

    if (session->lent == NULL) {
        buf_consume(&session->in, used);
        return;
    }
    ASSERT(session->in.size == 0);
    buf_put(&session->in, input.data + used, input.size - used);
    refbuf_release(session->lent);
    session->lent = NULL;
}

static void session_pause(struct session *session, bool on)
{
    if (session->paused != on && !session->dead) {
        session->paused = on;
        session->read_ns = session->clients->now.ns;
        session->clients->paused_count += on ? 1 : (uint32_t)-1;
        session->clients->io.pause(session->clients->io.context, session->id, on);
    }
}

/* Answer in order that framing is lost, then close. */
static void session_refuse(struct session *session, const char *words)
{
    struct call *call = call_new(session, NULL);
    struct reply reply = call_reply(call);

    reply_error_printf(&reply, "ERR %s", words);
    session->closing = true;
    call_finish(call);
}

static bool session_full(const struct session *session)
{
    const struct clients *clients = session->clients;
    uint64_t most = options_pause_bytes(clients->options, clients->sessions_count);

    return session->calls_count >= clients->options->client_pipeline_max ||
           (session->calls_count - session->waiting_count) * session->usual_bytes > most ||
           session->held_bytes > most || session->unread_bytes > 0 || session_burst(session) > most;
}

/* What came first is behind us once `at` is beyond it. */
static void arrivals_pass(struct session *session, uint64_t at)
{
    if (at > session->arrivals[0].end) {
        session->arrivals[0] = session->arrivals[1];
    }
}

/* Two times are enough: what comes while older bytes wait counts as having come with the last of
 * these that do, until the older ones are gone. */
static void note_arrival(struct session *session, size_t size)
{
    arrivals_pass(session, session->taken + 1);
    session->received += size;
    session->arrivals[1] = (struct arrival){session->received, session->clients->now.ns};
    arrivals_pass(session, session->taken + 1);
}

/* Carry out requests of `input`. Return how many of its bytes are behind us. */
static size_t session_parse(struct session *session, struct bytes input)
{
    struct clients *clients = session->clients;
    uint64_t yield_ns = clients_read_clock(clients) + PIPELINE_SLICE_NS;
    size_t at = 0;

    session->block = BLOCK_NONE;
    while (!session->closing && at < input.size) {
        struct bytes rest = {input.data + at, input.size - at};
        struct resp_limits limits = {
            .authenticated = session_is_known(session),
            /* Also what DUMP has made of the longest value: RESTORE takes it back. */
            .bulk_max =
                MAX(clients->options->max_value_bytes, (uint64_t)KEY_USER_MAX) + RDB_OVERHEAD_MAX,
            .request_max = clients->options->max_request_bytes,
        };
        size_t used = 0;
        if (session->parser.at == 0 && (session_full(session) || clients->clock_ns > yield_ns)) {
            session->block = BLOCK_FULL;
            return at;
        }
        enum resp_result result =
            resp_parse(&session->parser, &limits, rest, &clients->arena, &clients->args, &used);
        if (result == RESP_MORE) {
            return at;
        }
        if (result == RESP_ERROR) {
            session_refuse(session, clients->args.error);
            return input.size;
        }
        session->begun = session->taken;
        session->taken = session->received - (input.size - at - used);
        arrivals_pass(session, session->taken);
        session->came_ns = session->arrivals[0].ns;
        if (clients->args.count > 0) {
            session->request_size = used;
            session->has_more = at + used < input.size;
            session->comes_alone = at == 0 && !session->has_more;
            command_execute(session, clients->args.items, clients->args.count);
            session->request_size = 0;
            if (session->block != BLOCK_NONE) {
                session->taken = session->begun;
                return at; /* It will be parsed again. */
            }
            intake_end(session, true);
        } else {
            session->reply_skip = false; /* To Redis this was the next command. */
        }
        at += used;
        if (clients->arena.used > ARENA_RESET_SIZE && clients->depth == 1) {
            arena_reset(&clients->arena);
        }
    }
    return session->closing ? input.size : at;
}

void session_run(struct session *session, struct bytes chunk)
{
    if (chunk.size > 0) {
        note_arrival(session, chunk.size);
    }
    list_remove(&session->ready_link);
    session_resume(session);
    if (session->closing) {
        return;
    }
    chunk = intake_take(session, chunk);
    if (session->block == BLOCK_NONE && session->in.size == 0) {
        /* The usual case: whole requests are carried out where they lie. */
        size_t used = session_parse(session, chunk);
        if (used > 0) { /* There may be no chunk at all. */
            chunk = (struct bytes){chunk.data + used, chunk.size - used};
        }
        if (chunk.size > 0 && buf_append(&session->in, chunk.data, chunk.size) != OK) {
            session_refuse(session, "Protocol error: request larger than max-request-bytes");
        }
    } else {
        if (buf_append(&session->in, chunk.data, chunk.size) != OK) {
            session_refuse(session, "Protocol error: request larger than max-request-bytes");
            return;
        }
        parse_kept(session);
        if (session->in.size == 0) {
            buf_clear_shrink(&session->in, IN_KEEP_SIZE);
        }
    }
    if (session->in.size > 0 && !session->dead) {
        intake_begin_if_large(session);
    }
    if (session->block == BLOCK_FULL && session->calls_count == 0 && session->unread_bytes == 0) {
        list_remove(&session->ready_link); /* No call will end that lets it go on. */
        list_push_back(&session->clients->burst, &session->ready_link);
    }
    if (session->block == BLOCK_PEERS) {
        list_remove(&session->ready_link);
        list_push_back(&session->clients->publishers, &session->ready_link);
    }
    session_pause(session,
                  session->block == BLOCK_FULL || intake_waits(session) ||
                      (session->block != BLOCK_NONE && session->in.size > SESSION_IN_PAUSE_SIZE));
    session_weigh(session);
    if (session->ended && session->block == BLOCK_NONE && !session->closing) {
        session_close_later(session); /* What is left is no whole request. */
    }
}
