/* node/session/call.c - calls: requests that have been accepted, until their reply is complete.
 *
 * Each has its place in the order of replies, the key that it holds, and the operations that it has
 * started. */
#include "node/command/dispatch.h"

#include "base/mutant.h"
#include "node/command/data/fanout.h"
#include "node/session/keyspace_events.h"

enum {
    REPLY_KEEP_SIZE = 1024,       /* Memory kept by a pooled call. */
    USUAL_PART = 8,               /* So fast it forgets how long values were. */
    GENERATION_MASK = 0x7fffffff, /* The quorum keeps the top bit of a token to itself. */
};

/* No buffer of replies is bounded by itself: what goes into one is bounded before. */
#define REPLY_SIZE_MAX ((size_t)1 << 46)

struct call *call_new(struct session *session, const struct command *command)
{
    struct clients *clients = session->clients;
    struct call *call;

    if (list_empty(&clients->calls_free)) {
        call = mem_alloc_zero(1, sizeof(*call));
        buf_init(&call->reply, REPLY_SIZE_MAX);
        buf_init(&call->words, REPLY_SIZE_MAX);
        buf_init(&call->request, REPLY_SIZE_MAX);
    } else {
        call = CONTAINER_OF(clients->calls_free.next, struct call, link);
        list_remove(&call->link);
        clients->calls_free_count--;
    }
    struct buf reply = call->reply;
    struct buf words = call->words;
    struct buf request = call->request;
    *call = (struct call){
        .clients = clients,
        .session = session,
        .command = command,
        .resp = session->resp,
        .database = session->database,
        .started_ns = clients->now.ns,
        .clock_ns = clients->clock_ns,
        .begun = session->begun,
        .came_ns = session->came_ns,
        .silent = session->reply_off || session->reply_skip,
        .reply = reply,
        .words = words,
        .request = request,
    };
    session->reply_skip = false;
    list_init(&call->sleep_link);
    ASSERT(call->reply.size == 0);
    list_push_back(&session->calls, &call->link);
    session->calls_count++;
    clients->calls_count++;
    return call;
}

void call_free(struct call *call)
{
    ASSERT(call->requests == 0);
    if (call->multi != NULL) {
        multi_free(call->clients, call->multi);
    }
    mem_free(call->reply_key);
    buf_release(&call->reply);
    buf_release(&call->words);
    buf_release(&call->request);
    mem_free(call);
}

void call_recycle(struct call *call)
{
    struct clients *clients = call->clients;

    ASSERT(call->requests == 0);
    clients->calls_count--;
    if (clients->calls_free_count >= SESSION_CALLS_KEEP) {
        call_free(call);
        return;
    }
    if (call->multi != NULL) {
        multi_free(call->clients, call->multi);
        call->multi = NULL;
    }
    mem_free(call->reply_key);
    call->reply_key = NULL;
    buf_clear_shrink(&call->reply, REPLY_KEEP_SIZE);
    buf_clear_shrink(&call->words, REPLY_KEEP_SIZE);
    buf_clear_shrink(&call->request, REPLY_KEEP_SIZE);
    list_push_front(&clients->calls_free, &call->link);
    clients->calls_free_count++;
}

static bool call_is_oldest(const struct call *call)
{
    return call->session->calls.next == &call->link;
}

struct reply call_reply(struct call *call)
{
    struct clients *clients = call->clients;
    struct buf *buf = &call->reply;

    if (call->session == NULL || call->silent) {
        buf_clear_shrink(&clients->sink, SESSION_OUT_KEEP_SIZE);
        buf = &clients->sink;
    } else if (transaction_replies(call->session) != NULL) {
        buf = transaction_replies(call->session);
    } else if (call_is_oldest(call) || MUTANT(reply_out_of_order)) {
        buf = session_out(call->session);
    }
    return (struct reply){
        .buf = buf, .resp = call->resp, .errors = &clients->errors, .failed = &call->failed};
}

/* The oldest calls that are done leave the list, their replies in order. */
static void session_settle(struct session *session)
{
    while (!list_empty(&session->calls)) {
        struct call *call = CONTAINER_OF(session->calls.next, struct call, link);
        if (!call->done) {
            break;
        }
        if (call->reply.size > 0) {
            session->held_bytes -= call->reply.size;
            buf_put_bytes(session_out(session), buf_bytes(&call->reply));
        }
        list_remove(&call->link);
        session->calls_count--;
        call_recycle(call);
    }
    if (session->closing && list_empty(&session->calls)) {
        lifecycle_close_after_replies(session);
    }
}

/* A call has ended: may the blocked command be tried again? `position` is of its key, if it had
 * one. */
static bool session_may_go_on(const struct session *session, bool keyed, uint64_t position)
{
    switch (session->block) {
    case BLOCK_NONE:
        return false;
    case BLOCK_KEY:
        return keyed && position == session->block_position;
    case BLOCK_IDLE:
        return session->calls_count == 0;
    case BLOCK_FULL:
        break;
    case BLOCK_LOGIN:
    case BLOCK_PAUSE:
    case BLOCK_START:
    case BLOCK_TURN:
    case BLOCK_PEERS:
        return false;
    }
    return true;
}

static void count_command(struct call *call)
{
    struct clients *clients = call->clients;
    struct command_stats *stats = clients->command_stats + command_number(call->command);
    uint64_t us = (clients_read_clock(clients) - call->clock_ns) / 1000;

    stats->calls++;
    stats->failed += call->failed;
    stats->us += us;
    latency_add(clients, call->command, us);
    latency_monitor_add(clients, call->command, us);
    slowlog_add(call, us);
}

void call_finish(struct call *call)
{
    struct session *session = call->session;

    ASSERT(!call->done);
    ASSERT(call->requests == 0);
    call->done = true;
    if (call->command != NULL) {
        count_command(call);
    }
    if (session == NULL) {
        call_recycle(call);
        return;
    }
    if (call->keyed) {
        *call->key_at = call->key_next;
        if (call->key_next != NULL) {
            call->key_next->key_at = call->key_at;
        }
    }
    if (call->exclusive) {
        session->exclusive = false;
    }
    session->held_bytes += call->reply.size;
    session->usual_bytes -= session->usual_bytes / USUAL_PART;
    if (call->value_bytes < call->clients->options->large_value_bytes) { /* Others go in pieces. */
        session->usual_bytes = MAX(session->usual_bytes, call->value_bytes);
    }
    bool keyed = call->keyed;
    uint64_t position = call->position;
    if (keyed && session->waiting_count > 0) {
        session_wake(session, call);
    }
    session_settle(session);
    if (!session->dead && session_may_go_on(session, keyed, position)) {
        session_ready(session);
    }
}

void call_hold_key(struct call *call, uint64_t position)
{
    ASSERT(!call->keyed);
    call->keyed = true;
    call->position = position;
    call->key_at = &call->session->keys[position % SESSION_KEYS_SIZE];
    call->key_next = *call->key_at;
    if (call->key_next != NULL) {
        call->key_next->key_at = &call->key_next;
    }
    *call->key_at = call;
}

bool session_key_in_flight(const struct session *session, uint64_t position)
{
    const struct call *call = session->keys[position % SESSION_KEYS_SIZE];

    while (call != NULL && call->position != position) {
        call = call->key_next;
    }
    return call != NULL;
}

void call_sleep(struct call *call, uint64_t wake_ns)
{
    struct list *after = &call->clients->sleeping;

    while (after->prev != &call->clients->sleeping &&
           CONTAINER_OF(after->prev, struct call, sleep_link)->wake_ns > wake_ns) {
        after = after->prev;
    }
    call->wake_ns = wake_ns;
    list_insert_before(after, &call->sleep_link);
}

void calls_wake(struct clients *clients, bool all)
{
    while (!list_empty(&clients->sleeping)) {
        struct call *call = CONTAINER_OF(clients->sleeping.next, struct call, sleep_link);
        if (!all && call->wake_ns > clients->now.ns) {
            break;
        }
        list_remove(&call->sleep_link);
        if (call->multi != NULL) {
            multi_pump(call);
            continue;
        }
        struct reply reply = call_reply(call);
        reply_ok(&reply);
        call_finish(call);
    }
}

static struct request *request_new(struct call *call, uint32_t part, size_t value_size,
                                   uint64_t *token)
{
    struct clients *clients = call->clients;

    if (clients->requests_count == clients->requests_max) {
        return NULL;
    }
    uint32_t index = clients->request_free;
    struct request *request = clients->requests + index;
    ASSERT(request->call == NULL);
    if (index == clients->requests_used) {
        clients->request_free = ++clients->requests_used;
    } else {
        clients->request_free = request->next_free;
    }
    clients->requests_count++;
    request->weight = turn_weight(value_size);
    clients->requests_weight += request->weight;
    request->call = call;
    request->part = part;
    request->generation = (request->generation + 1) & GENERATION_MASK;
    call->requests++;
    *token = (uint64_t)request->generation << 32 | index;
    return request;
}

void operation_start(struct call *call, uint32_t part, const struct op *op)
{
    ASSERT(call->on_op != NULL);
    if (!large_value_takes_op(call, part, op)) {
        operation_submit(call, part, op);
    }
}

/* Does it look for a key that was named, as Redis counts that? Not to write it, nor to tell how
 * much memory it takes. */
static bool looks_for_key(const struct call *call, const struct op *op)
{
    const struct command *command = call->command;

    if (call->writes) {
        return (op->kind == OP_SET && op->want_old) || command->run == run_getex;
    }
    return op->kind == OP_GET && command->first != 0 && command->run != run_memory_usage;
}

void operation_submit(struct call *call, uint32_t part, const struct op *op)
{
    struct clients *clients = call->clients;
    uint64_t token;

    call->value_bytes = MAX(call->value_bytes, (uint64_t)op->value.size);
    struct request *request = request_new(call, part, op->value.size, &token);
    if (request == NULL) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        call->on_op(call, part, &busy);
        return;
    }
    struct op sure;
    request->looks = looks_for_key(call, op);
    request->guard = guard_new(call, op);
    op = guard_terms(call, op, &sure);
    struct op noted;
    if (notice_events(clients) != 0) {
        request->notice = notice_new(call, op);
        noted = *op;
        noted.want_old = op->want_old || notice_wants_old(clients, op);
        op = &noted;
    }
    if (clients->join != NULL) {
        join_add(clients, token, op);
        return;
    }
    clients->io.start(clients->io.context, op, token);
}

void call_list(struct call *call, const struct list_query *query)
{
    struct clients *clients = call->clients;
    uint64_t token;

    ASSERT(call->on_listed != NULL);
    if (request_new(call, 0, 0, &token) == NULL) {
        struct list_result busy = {.outcome = OUTCOME_BUSY};
        call->on_listed(call, &busy);
        return;
    }
    clients->io.list(clients->io.context, query, token);
}

void call_count(struct call *call, uint32_t timeout_ms)
{
    struct clients *clients = call->clients;
    uint64_t token;

    ASSERT(call->on_counted != NULL);
    if (request_new(call, 0, 0, &token) == NULL) {
        struct count_result busy = {.outcome = OUTCOME_BUSY};
        call->on_counted(call, &busy);
        return;
    }
    clients->io.count(clients->io.context, timeout_ms, token);
}

void call_stamp(struct call *call, const struct stamp_query *query)
{
    struct clients *clients = call->clients;
    uint64_t token;

    ASSERT(call->on_stamped != NULL);
    if (request_new(call, 0, 0, &token) == NULL) {
        call->on_stamped(call, NULL);
        return;
    }
    clients->io.stamp(clients->io.context, query, token);
}

void call_ask_listeners(struct call *call, const struct subscribers_query *query)
{
    struct clients *clients = call->clients;
    uint64_t token;

    ASSERT(call->on_listeners != NULL);
    if (request_new(call, 0, 0, &token) == NULL) {
        call->on_listeners(call, NULL);
        return;
    }
    clients->io.count_subscribers(clients->io.context, query, token);
}
