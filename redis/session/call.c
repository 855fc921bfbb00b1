#include "redis/session/call.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "redis/session/hold.h"
#include "redis/session/key_order.h"
#include "redis/session/maxmemory.h"
#include "redis/session/multi_queue.h"
#include "redis/session/outcome.h"
#include "redis/session/output.h"
#include "redis/session/session.h"

#include <stdio.h>
#include <string.h>

enum {
    POOL_MAX = 4096,
    RETAINED_BYTES = 1024,        /* Memory that each buffer of a pooled call keeps. */
    COUNTED_REQUEST_BYTES = 1024, /* requests-max bounds the sum of smaller requests. */
    SHARED_REPLY_MIN = 64 * 1024,
    FETCH_BYTES_MAX = 2 * VALUE_RECORD_MAX, /* No further fetch begins beyond this sum, */
    FETCH_MEMORY_DIVISOR = 32,              /* or beyond this part of memory-bytes. */
    TYPICAL_DECAY = 8,                      /* typical_bytes loses an eighth with each call. */
    CUT_OFF_LOG_S = 10,
};

struct calls {
    struct list pool;
    struct list sleeping;      /* Sorted by wake_ns. */
    struct timer timer;        /* Wakes the first of them. */
    struct list awaiting_room; /* For a fetch, oldest first. They use their sleep_link. */
    uint64_t fetch_bytes;      /* Of the calls that are fetching. */
    uint32_t count, pool_count;
    uint64_t unlogged_count, next_log_ns; /* See calls_log_cut_off. */
    const struct command *unlogged_command;
};

static void on_timer(void *context, struct timer *timer);

/* ---- The pool ---- */

struct calls *calls_new(struct clients *clients)
{
    struct calls *calls = mem_alloc_zero(1, sizeof(*calls));

    list_init(&calls->pool);
    list_init(&calls->sleeping);
    list_init(&calls->awaiting_room);
    calls->timer = (struct timer){.fire = on_timer, .context = clients};
    return calls;
}

void calls_free(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->calls->sleeping) {
        call_free(CONTAINER_OF(item, struct call, sleep_link));
    }
    LIST_FOR_SAFE (item, after, &clients->calls->awaiting_room) {
        call_free(CONTAINER_OF(item, struct call, sleep_link));
    }
    LIST_FOR_SAFE (item, after, &clients->calls->pool) {
        call_free(CONTAINER_OF(item, struct call, link));
    }
    mem_free(clients->calls);
}

uint32_t calls_count(const struct clients *clients)
{
    return clients->calls->count;
}

static struct call *take_from_pool(struct calls *calls)
{
    struct call *call;

    if (list_empty(&calls->pool)) {
        call = mem_alloc_zero(1, sizeof(*call));
        buf_init(&call->reply, CLIENTS_BUF_SIZE_MAX);
        buf_init(&call->args, CLIENTS_BUF_SIZE_MAX);
        buf_init(&call->slowlog_args, CLIENTS_BUF_SIZE_MAX);
    } else {
        call = CONTAINER_OF(calls->pool.next, struct call, link);
        list_remove(&call->link);
        calls->pool_count--;
        mem_prefetch(calls->pool.next, sizeof(*call)); /* For the next request of a pipeline. */
    }
    ASSERT(call->reply.size == 0);
    return call;
}

void *call_set_state(struct call *call, void *state, void (*on_free)(struct call *))
{
    if (call->on_free != NULL) {
        call->on_free(call);
    }
    if (call->state != NULL) {
        mem_free(call->state);
    }
    call->on_free = on_free;
    call->state = state;
    return state;
}

static void free_handler_state(struct call *call)
{
    ASSERT(call->pending == 0);
    if (call->claim.size > 0) {
        budget_shrink(&call->claim, 0);
    }
    if (call->output != NULL) {
        refbuf_release(call->output);
        call->output = NULL;
    }
    if (call->monitor_line != NULL) {
        mem_free(call->monitor_line);
        call->monitor_line = NULL;
    }
    if (call->request_bytes > 0) {
        call->clients->io.budget->abandoned -= call->request_bytes;
        call->request_bytes = 0;
    }
    if (call->state != NULL) {
        (void)call_set_state(call, NULL, NULL);
    }
}

void call_free(struct call *call)
{
    free_handler_state(call);
    buf_release(&call->reply);
    buf_release(&call->args);
    buf_release(&call->slowlog_args);
    mem_free(call);
}

static void return_to_pool(struct call *call)
{
    struct calls *calls = call->clients->calls;

    calls->count--;
    maxmemory_on_finish(call); /* The call may have been dropped before it began. */
    call->account->calls_count--;
    if (calls->pool_count >= POOL_MAX) {
        call_free(call);
        return;
    }
    free_handler_state(call);
    buf_clear_shrink(&call->reply, RETAINED_BYTES);
    buf_clear_shrink(&call->args, RETAINED_BYTES);
    buf_clear_shrink(&call->slowlog_args, RETAINED_BYTES);
    list_push_front(&calls->pool, &call->link);
    calls->pool_count++;
}

/* ---- From request to reply ---- */

struct call_timing call_timing_start(const struct session *session, uint64_t arrived_ns)
{
    uint64_t clock_ns = session->clients->clock_ns;
    uint64_t resumed_ns = MAX(session->unblocked_clock_ns, session->admission.released_ns);
    uint64_t since_ns = MAX(arrived_ns, resumed_ns);
    bool has_queued = since_ns < clock_ns && !multi_queue_is_running(session->multi);

    return (struct call_timing){
        .clock_ns = clock_ns,
        .queued_us = has_queued ? (clock_ns - since_ns) / 1000 : 0,
        .stopwatch = stopwatch_start(clock_ns),
    };
}

struct call *call_new(struct session *session, const struct command *command)
{
    struct clients *clients = session->clients;
    struct call *call = take_from_pool(clients->calls);

    *call = (struct call){
        .clients = clients,
        .session = session,
        .account = session->account,
        .command = command,
        .resp = session->resp,
        .database = session->database,
        .silent = session->mode.reply_off || session->mode.reply_skip,
        .request_start = session->input.request_start,
        .request_size = session->input.request_size,
        .arrived_ns = session->input.arrived_ns,
        .started_ns = clients->now.ns,
        .cutoff = session->cutoff,
        .timing = call_timing_start(session, session->input.arrived_ns),
        .reply = call->reply,
        .args = call->args,
        .slowlog_args = call->slowlog_args,
    };
    session->mode.reply_skip = false;
    list_push_back(&session->calls.list, &call->link);
    session->calls.count++;
    session->account->calls_count++;
    clients->calls->count++;
    if (session->input.request_size > COUNTED_REQUEST_BYTES) {
        call_count_request(call, session->input.request_size);
    }
    if (session->admission.ticket.turns != NULL) {
        admission_on_call(call);
    }
    if (session_is_observed(session)) {
        clients->hooks.on_call(call);
    }
    return call;
}

void call_set_exclusive(struct call *call)
{
    call->exclusive = call->session->calls.exclusive = true;
}

/* The rest of a backlog waits in the socket, and looks new when it is read. It has waited through
 * the timeout of an earlier call all the same. */
void call_count_wait(struct call *call)
{
    const struct session *session = call->session;
    uint64_t now_ns = call->clients->now.ns;
    uint64_t since_ns = call->arrived_ns;

    if (session->input.behind_ns != 0 && now_ns < session->calls.lacks_quorum_until_ns) {
        since_ns = MIN(since_ns, session->input.behind_ns);
    }
    call->consistency.waited_ms = (uint32_t)((now_ns - since_ns) / NS_PER_MS);
}

bool call_is_oldest(const struct call *call)
{
    return call->session->calls.list.next == &call->link;
}

struct reply call_reply(struct call *call)
{
    struct session *session = call->session;
    struct buf *buf = &call->reply;

    if (session == NULL || call->silent) {
        buf = output_discard_buffer(call->clients);
    } else if (multi_queue_is_running(session->multi)) {
        buf = &session->multi->replies;
    } else if (session->output.held != NULL) {
        buf = session->output.held;
    } else if ((call_is_oldest(call) && !call->trace.wraps_reply) || MUTANT(reply_out_of_order)) {
        buf = output_buffer(session);
    }
    /* The buffer of a transaction may be gone when the call finishes. */
    call->reply_buf = session != NULL && multi_queue_is_running(session->multi) ? NULL : buf;
    call->reply_start = buf->size;
    return (struct reply){
        .buf = buf, .resp = call->resp, .errors = &call->clients->errors, .failed = &call->failed};
}

void call_reply_encoded(struct call *call, struct bytes encoded)
{
    struct session *session = call->session;

    if (session == NULL || call->silent) {
        return;
    }
    if (encoded.size < SHARED_REPLY_MIN || !refbuf_contains(call->output, encoded)) {
        buf_put_bytes(call_reply(call).buf, encoded);
    } else if (multi_queue_is_running(session->multi)) {
        struct multi_queue *multi = session->multi;
        splices_add(&multi->shared_replies,
                    (struct splice){multi->replies.size, call->output, encoded});
    } else {
        call->shared_reply = encoded;
    }
}

void call_reply_spliced(struct call *call, struct bytes encoded, const struct splices *splices)
{
    size_t at = 0;

    for (uint32_t i = 0; i < splices->count && !call->silent; at = splices->items[i++].offset) {
        if (splices->items[i].offset > at) {
            buf_put(call_reply(call).buf, encoded.data + at, splices->items[i].offset - at);
        }
        if (call->trace.wraps_reply) {
            buf_put_bytes(call_reply(call).buf, splices->items[i].bytes);
        } else {
            output_pass(call->session, splices->items[i].share, splices->items[i].bytes);
        }
    }
    if (encoded.size > at) {
        buf_put(call_reply(call).buf, encoded.data + at, encoded.size - at);
    }
}

uint64_t call_reply_size(const struct call *call)
{
    size_t size = call->reply_buf == NULL ? 0 : call->reply_buf->size;

    return size - MIN(size, call->reply_start) + call->shared_reply.size;
}

struct reply call_reply_always(struct call *call)
{
    call->silent = false;
    call->has_any_size = true;
    return call_reply(call);
}

void call_reply_too_large(struct reply *reply, bool has_written)
{
    reply_error_printf(reply, "ERR the reply is larger than client-output-max-bytes; %s",
                       has_written ? "the request has taken effect" : "ask for less at a time");
}

/* The socket would refuse such a reply, and the client would lose its connection without a reason.
 * The shared buffer may have been sent since call_reply, and hold the replies of another client. */
static void limit_reply(struct call *call)
{
    struct session *session = call->session;
    uint64_t size_max = call->clients->options->client_output_max_bytes;

    if (session == NULL || call->silent || call->has_any_size) {
        return;
    }
    bool is_own = call->reply_buf == &call->reply || output_has_buffer(session, call->reply_buf);
    if ((is_own ? call_reply_size(call) : call->shared_reply.size) <= size_max) {
        return;
    }
    if (is_own) {
        call->reply_buf->size = MIN(call->reply_buf->size, call->reply_start);
    }
    call->shared_reply = (struct bytes){NULL, 0};
    struct reply reply = call_reply(call);
    call_reply_too_large(&reply, call->writes && !call->failed);
}

/* Return true if a large reply must wait until the client has read the earlier ones. Together they
 * could exceed client-output-max-bytes. */
static bool holds_large_reply(struct session *session)
{
    if (session->closing || hold_is_draining(session->clients)) {
        return false;
    }
    if (output_event_bytes(session) > sessions_output_limit(session->clients)) {
        session_enqueue(session, SESSIONS_YIELDED);
        return true;
    }
    return session->backlog.unread_bytes > 0;
}

static void on_room(struct call *call)
{
    if (call->session != NULL) {
        call_count_wait(call);
        call->on_fetch(call);
    } else {
        call_finish(call);
    }
}

static void begin_fetches(struct clients *clients)
{
    struct calls *calls = clients->calls;
    uint64_t bytes_max =
        MIN(clients->options->memory_bytes / FETCH_MEMORY_DIVISOR, (uint64_t)FETCH_BYTES_MAX);

    while (!list_empty(&calls->awaiting_room) && calls->fetch_bytes < bytes_max) {
        struct call *call = CONTAINER_OF(calls->awaiting_room.next, struct call, sleep_link);
        list_remove(&call->sleep_link);
        calls->fetch_bytes += call->fetch_bytes;
        call->is_fetching = true;
        call_sleep(call, clients->now.ns, on_room);
    }
}

static void end_fetch(struct call *call)
{
    if (call->is_fetching) {
        call->is_fetching = false;
        call->clients->calls->fetch_bytes -= call->fetch_bytes;
        begin_fetches(call->clients);
    }
}

static void await_room(struct call *call)
{
    list_init(&call->sleep_link);
    list_push_back(&call->clients->calls->awaiting_room, &call->sleep_link);
    begin_fetches(call->clients);
}

void call_await_fetch(struct call *call, uint64_t size, void (*on_fetch)(struct call *))
{
    /* Even a small value awaits its turn, so that coalesced reads are repeated in their order. */
    bool waits = call_await_turn(call, MAX(size, (uint64_t)SHARED_REPLY_MIN), await_room);

    call->fetch_bytes = size;
    call->on_fetch = on_fetch;
    if (!waits) {
        await_room(call);
    }
}

bool call_await_turn(struct call *call, uint64_t size, void (*on_wake)(struct call *))
{
    struct session *session = call->session;

    ASSERT(call->pending == 0);
    end_fetch(call);
    if (size < SHARED_REPLY_MIN || session == NULL || multi_queue_is_running(session->multi) ||
        (call_is_oldest(call) && !holds_large_reply(session))) {
        return false;
    }
    if (call->ticket.turns != NULL) {
        admission_on_done(&call->ticket, size); /* A slow client must not hold back its user. */
    }
    call->awaits_turn = true;
    call->on_wake = on_wake;
    return true;
}

/* Send the replies of the oldest calls, up to the first call that has not finished. */
static void send_finished(struct session *session)
{
    while (!list_empty(&session->calls.list)) {
        struct call *call = CONTAINER_OF(session->calls.list.next, struct call, link);
        if (call->awaits_turn && !holds_large_reply(session)) {
            call->awaits_turn = false;
            call->started_ns = session->clients->now.ns; /* A slow client is no sign of overload. */
            call_sleep(call, call->started_ns, call->on_wake);
        }
        if (!call->done || call->trace.is_awaited ||
            (call->shared_reply.size > 0 && holds_large_reply(session))) {
            return;
        }
        if (call->reply.size > 0) {
            session->calls.held_bytes -= call->reply.size;
            buf_put_bytes(output_buffer(session), buf_bytes(&call->reply));
        }
        if (call->shared_reply.size > 0) {
            session->calls.held_bytes -= call->shared_reply.size;
            output_pass(session, call->output, call->shared_reply);
        }
        if (call->trace.wraps_reply) {
            buf_put_bytes(output_buffer(session), buf_bytes(&call->args));
        }
        list_remove(&call->link);
        session->calls.count--;
        if (session_is_observed(session)) {
            session->clients->hooks.on_reply(call);
        }
        return_to_pool(call);
    }
}

/* Close or continue a session that may have waited for the replies that were just sent. */
static void resume_session(struct session *session)
{
    if (session->closing && session->calls.count == 0) {
        session->clients->hooks.on_last_reply(session);
    } else if (session->block == BLOCK_FULL || key_order_first_runnable(session) != NULL ||
               (session->block == BLOCK_IDLE && session->calls.count == 0)) {
        session_enqueue(session, SESSIONS_READY);
    }
}

/* The arguments of a finished call are not needed, so their buffer takes the end of its reply. */
static void end_trace(struct call *call)
{
    call_trace_end(&call->trace, call->failed ? "error reply" : NULL);
    buf_clear(&call->args);
    if (call->trace.wraps_reply && !call->trace.is_awaited) {
        reply_error(&(struct reply){.buf = &call->args, .resp = call->resp},
                    "ERR the command was not traced: the node has too many traces in progress, or "
                    "is not serving");
    }
}

void call_finish(struct call *call)
{
    struct session *session = call->session;

    ASSERT(!call->done);
    ASSERT(call->pending == 0);
    call->done = true;
    if (call_reply_size(call) > call->clients->options->client_output_max_bytes) {
        limit_reply(call);
    }
    end_fetch(call);
    if (call->ticket.turns != NULL) {
        admission_on_done(&call->ticket, call_reply_size(call));
    }
    maxmemory_on_finish(call);
    bool is_cut_off = call->failed && strcmp(call->clients->errors.last, ERROR_CLIENT_LEFT) == 0;
    if (is_cut_off && !call->needs_client) {
        calls_count_cut_off(call->clients, call->command);
    } else if (is_cut_off && session != NULL &&
               (call->reply_buf == &call->reply || output_has_buffer(session, call->reply_buf))) {
        /* As in Redis, a blocking pop whose client has left ends with the connection. A worker that
         * is shutting down would take an error for a failure. */
        call->reply_buf->size = MIN(call->reply_buf->size, call->reply_start);
        session->closing = true;
    }
    if (call->command != NULL) {
        call->clients->hooks.on_done(call);
    }
    if (call->trace.scope.span != 0 || call->trace.wraps_reply) {
        end_trace(call);
    }
    if (session == NULL) {
        return_to_pool(call);
        return;
    }
    struct session_calls *calls = &session->calls;
    calls->finished_ns = call->clients->now.ns;
    if (call->timed_out) {
        calls->lacks_quorum_until_ns =
            calls->finished_ns + call->clients->options->request_timeout_ms * NS_PER_MS;
    }
    calls->exclusive = calls->exclusive && !call->exclusive;
    calls->held_bytes += call->reply.size + call->shared_reply.size;
    calls->typical_bytes -= calls->typical_bytes / TYPICAL_DECAY;
    calls->typical_bytes = MAX(calls->typical_bytes, call->value_bytes);
    key_order_release(call);
    bool changes_memory = calls->held_bytes > 0 || call->request_bytes > 0;
    calls->request_bytes -= call->request_bytes;
    call->request_bytes = 0;
    send_finished(session);
    if (changes_memory) {
        session_update_memory(session);
    }
    resume_session(session);
}

/* A call that replies with its trace is exclusive, so it is the oldest one. */
struct call *calls_awaiting_trace(const struct session *session)
{
    struct call *oldest =
        session->calls.count > 0 ? CONTAINER_OF(session->calls.list.next, struct call, link) : NULL;

    return oldest != NULL && oldest->trace.is_awaited ? oldest : NULL;
}

void call_reply_trace(struct call *call, struct bytes trace)
{
    struct session *session = call->session;

    ASSERT(call->trace.is_awaited);
    call->trace.is_awaited = false;
    buf_put_bytes(&call->args, trace);
    send_finished(session);
    session_update_memory(session);
    resume_session(session);
}

void calls_send_held(struct session *session)
{
    send_finished(session);
    session_update_memory(session);
    if (session->closing && session->calls.count == 0) {
        session->clients->hooks.on_last_reply(session);
    }
}

/* Return the cut-off of a call whose client has left. A call that has started is not stopped at
 * once for a timeout. Neither is a deferred one, as long as its client may read the reply. */
static uint64_t cutoff_of(const struct call *call)
{
    const struct session *session = call->session;

    if (call->needs_client) {
        return call->clients->now.ns;
    }
    if (session->departure.has_timed_out && !(call->key.deferred && session->departure.is_reset)) {
        return session->departure.cutoff_ns;
    }
    return session->cutoff.at_ns;
}

void calls_on_cutoff(struct session *session)
{
    struct keyspace *keyspace = clients_keyspace(session->clients);

    LIST_FOR (item, &session->calls.list) {
        struct call *call = CONTAINER_OF(item, struct call, link);
        struct cutoff *cutoff = &call->cutoff;
        cutoff->at_ns = MIN(cutoff->at_ns, cutoff_of(call));
        cutoff->pending_ns = cutoff->at_ns == UINT64_MAX ? session->cutoff.pending_ns : 0;
        cutoff->wants_replies = session->cutoff.wants_replies;
        if (cutoff->job_id != 0 && cutoff->at_ns != UINT64_MAX) {
            keyspace_on_cutoff(keyspace, session->clients->now, cutoff);
        }
    }
}

void calls_count_cut_off(struct clients *clients, const struct command *command)
{
    clients->stats.cut_off++;
    clients->calls->unlogged_count++;
    if (command != NULL) {
        clients->calls->unlogged_command = command;
    }
}

void calls_log_cut_off(struct clients *clients)
{
    struct calls *calls = clients->calls;
    const struct command *command = calls->unlogged_command;
    char text[320];

    if (calls->unlogged_count == 0 || clients->now.ns < calls->next_log_ns) {
        return;
    }
    snprintf(
        text, sizeof(text),
        "the cut-off has stopped %llu command%s of clients that had closed their connections%s%s; "
        "a client needs a timeout that is longer than its commands take",
        (unsigned long long)calls->unlogged_count, calls->unlogged_count == 1 ? "" : "s",
        command != NULL ? ", most recently " : "", command != NULL ? command->name : "");
    clients_log(clients, LOG_WARNING, text);
    calls->unlogged_count = 0;
    calls->unlogged_command = NULL;
    calls->next_log_ns = clients->now.ns + CUT_OFF_LOG_S * NS_PER_SECOND;
}

void calls_detach(struct session *session)
{
    bool was_abandoned = session_is_abandoned(session);

    LIST_FOR_SAFE (item, after, &session->calls.list) {
        struct call *call = CONTAINER_OF(item, struct call, link);
        bool is_running = !call->done && !call->key.deferred && !call->awaits_turn;
        if (call->key.deferred) {
            key_order_take(call);
        }
        list_remove(&call->link);
        call->session = NULL;
        session->clients->io.budget->abandoned += call->request_bytes;
        if (!is_running) {
            if (!call->done && was_abandoned) {
                calls_count_cut_off(call->clients, call->command);
            }
            if (call->ticket.turns != NULL) {
                admission_end_ticket(&call->ticket);
            }
            call_trace_end(&call->trace, "client left");
            return_to_pool(call);
        }
    }
    session->calls.count = 0;
}

/* ---- Memory ---- */

void call_count_request(struct call *call, uint64_t size)
{
    if (call->session != NULL) {
        call->request_bytes += size;
        call->session->calls.request_bytes += size;
    }
}

bool call_claim(struct call *call, uint64_t size)
{
    call->claim.budget = call->clients->io.budget;
    enum budget_answer answer = budget_resize(&call->claim, call->claim.size + size);
    call->lacks_memory = call->lacks_memory || answer != BUDGET_GRANTED;
    if (answer == BUDGET_TOO_LARGE) {
        call->exceeded_limit = "three quarters of maxmemory-clients";
    }
    return answer == BUDGET_GRANTED;
}

bool call_keep_bytes(struct call *call, uint64_t size)
{
    if (call->kept_bytes + size > call->clients->options->client_output_max_bytes) {
        call->exceeded_limit = "client-output-max-bytes";
        return false;
    }
    if (!call_claim(call, size)) {
        return false;
    }
    call->kept_bytes += size;
    return true;
}

bool call_reply_if_refused(const struct call *call, struct reply *reply)
{
    if (call->exceeded_limit != NULL) {
        reply_error_printf(reply, "ERR the reply is larger than %s; ask for fewer keys at a time",
                           call->exceeded_limit);
    } else if (call->lacks_memory) {
        reply_error(reply, ERROR_NO_MEMORY);
    }
    return call->exceeded_limit != NULL || call->lacks_memory;
}

/* ---- Sleeping ---- */

void call_sleep(struct call *call, uint64_t wake_ns, void (*on_wake)(struct call *))
{
    struct list *head = &call->clients->calls->sleeping;
    struct list *next = head;

    while (next->prev != head &&
           CONTAINER_OF(next->prev, struct call, sleep_link)->wake_ns > wake_ns) {
        next = next->prev;
    }
    call->wake_ns = wake_ns;
    call->on_wake = on_wake;
    list_init(&call->sleep_link);
    list_insert_before(next, &call->sleep_link);
    timer_set_by(call->clients->timers, &call->clients->calls->timer, wake_ns);
}

void call_yield(struct call *call, void (*on_wake)(struct call *))
{
    call_sleep(call, call->clients->now.ns + 1, on_wake);
}

static void wake_until(struct clients *clients, uint64_t until_ns)
{
    struct calls *calls = clients->calls;

    while (!list_empty(&calls->sleeping)) {
        struct call *call = CONTAINER_OF(calls->sleeping.next, struct call, sleep_link);
        if (call->wake_ns > until_ns) {
            timer_set(clients->timers, &calls->timer, call->wake_ns);
            return;
        }
        list_remove(&call->sleep_link);
        call->on_wake(call);
    }
    timer_cancel(clients->timers, &calls->timer);
}

static void on_timer(void *context, struct timer *timer)
{
    clients_begin_slice(context);
    wake_until(context, timers_now_ns(timer->group));
}

void calls_drain(struct clients *clients)
{
    wake_until(clients, UINT64_MAX);
}
