#include "redis/session/pipeline.h"

#include "base/refbuf.h"
#include "base/time_units.h"
#include "redis/rdb/payload.h"
#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/hold.h"
#include "redis/session/key_order.h"
#include "redis/session/lifecycle.h"
#include "redis/session/login.h"
#include "redis/session/multi_queue.h"
#include "redis/session/operation.h"
#include "redis/session/output.h"
#include "redis/session/session.h"
#include "redis/session/symptoms.h"
#include "redis/types/data.h"

#include <string.h>

enum {
    RETAINED_BYTES = 4096, /* Memory that an empty input buffer keeps. */
    ARENA_RESET_BYTES = 64 * 1024,
    SLICE_NS = 10 * NS_PER_MS, /* A pipeline yields to the event loop after this time. */
    WITH_WORDS_MAX = 20,       /* RF.WITH, its options and the name of the command. */
    ADMISSIONS_PER_EVENT = 256,
    RECEIVE_WAIT_TIMES = 2,      /* Of txn-max-time-ms: a request is received, and then it runs. */
    ARRIVALS_PER_WAIT = 4,       /* Arrival times are accurate to this part of queue-max-time-ms. */
    BATCH_PAUSES_MS = 1000,      /* A client that pauses for longer in all keeps sending. */
    BATCH_DIVISOR = 4,           /* A batch gets this part of the limits on memory. */
    FULL_READ_BYTES = 16 * 1024, /* A TLS record. A shorter read has emptied the socket. */
};

/* ---- Arrival times ---- */

/* Drop the arrivals that end before `offset`, except for the latest. */
static void advance_arrivals(struct session_input *input, uint64_t offset)
{
    while (input->arrivals_count > 1 && offset > input->arrivals[0].end) {
        input->arrivals_count--;
        memmove(input->arrivals, input->arrivals + 1,
                input->arrivals_count * sizeof(input->arrivals[0]));
    }
}

/* Only a few times are kept, and only two without queue-max-time-ms. The bytes of a read whose time
 * is dropped get that of a later read, so a request's waiting time is never overestimated. */
static void record_arrival(struct session *session, size_t size)
{
    struct session_input *input = &session->input;
    uint64_t now_ns = session->clients->now.ns;
    uint64_t step_ns = session->clients->options->queue_max_time_ms * NS_PER_MS / ARRIVALS_PER_WAIT;

    if (input->consumed == input->received) {
        input->arrivals_count = 0;
    }
    advance_arrivals(input, input->consumed + 1);
    unsigned count = input->arrivals_count;
    if (count == SESSION_ARRIVALS_MAX ||
        (count >= 2 && (step_ns == 0 || now_ns < input->arrivals[count - 2].ns + step_ns))) {
        input->arrivals_count--;
    }
    input->received += size;
    input->arrivals[input->arrivals_count++] = (struct arrival){input->received, now_ns};
}

/* Tell one batch from a client that keeps sending. A batch begins when nothing is unanswered. It
 * may take long to arrive, as on a slow link, but then most reads end within a request. */
static void track_batch(struct session *session, struct bytes bytes)
{
    struct session_input *input = &session->input;

    if (session->calls.count == 0 && session->block == BLOCK_NONE && input->behind_ns == 0) {
        input->is_batch = true;
        input->batch_pauses_ns = 0;
    } else if (input->is_between_requests) {
        input->batch_pauses_ns += session->clients->now.ns - input->read_ns;
        input->is_batch &= input->batch_pauses_ns < BATCH_PAUSES_MS * NS_PER_MS;
    }
    input->is_between_requests = bytes.data[bytes.size - 1] == '\n';
}

/* ---- Parsing ---- */

/* Send a protocol error after all earlier replies, then close: the framing is lost. */
static void fail(struct session *session, const char *message)
{
    struct call *call = call_new(session, NULL);
    struct reply reply = call_reply(call);

    reply_error_printf(&reply, "ERR %s", message);
    call_finish(call);
    lifecycle_close_after_replies(session);
}

static bool is_full(const struct session *session)
{
    const struct session_calls *calls = &session->calls;
    uint64_t limit = sessions_output_limit(session->clients);
    uint64_t expected_bytes = (calls->count - session->keys.deferred_count) * calls->typical_bytes;

    return calls->count >= session->clients->options->client_pipeline_max ||
           expected_bytes > limit || calls->held_bytes > limit ||
           session->backlog.unread_bytes > 0 || output_event_bytes(session) > limit;
}

/* Even the lowest maxmemory-clients must admit the CONFIG SET that raises it. */
enum { ARGS_MEMORY_MIN = 1024 * 1024 };

static struct resp_limits parser_limits(const struct session *session)
{
    const struct options *options = session->clients->options;

    struct resp_limits limits = {
        .authenticated = login_is_authenticated(session),
        /* RESTORE must accept the DUMP of the largest value. */
        .bulk_max = MAX(options->max_value_bytes, (uint64_t)KEY_USER_MAX) + RDB_OVERHEAD_MAX,
        .request_max = options->max_request_bytes,
    };

    /* The parser lists the arguments, and the command may list them again, before any memory is
     * claimed. For empty arguments, each list is larger than the request. */
    if (options->clients_max_bytes != 0) {
        limits.args_max =
            MAX(options->clients_max_bytes, (uint64_t)ARGS_MEMORY_MIN) / (2 * sizeof(struct bytes));
    }
    /* A script, or a series of commands, can store more than one request may carry. The encoding
     * of an element of 8 MB can take six times its size. */
    if (session->mode.bulk_load) {
        limits.bulk_max = MAX(limits.bulk_max, (uint64_t)DATA_RECORD_LIMIT_MIN);
        limits.request_max = MAX(limits.request_max, options->max_value_bytes + (48 << 20));
    }
    return limits;
}

/* Execute the request in clients->args. It has `size` bytes, and is preceded by `before` and
 * followed by `after` bytes of input. Return false if it is blocked and must be parsed again. */
static bool execute(struct session *session, size_t before, size_t size, size_t after)
{
    struct clients *clients = session->clients;
    struct session_input *input = &session->input;

    input->request_start = input->consumed;
    input->consumed = input->received - after;
    advance_arrivals(input, input->consumed);
    input->arrived_ns = input->arrivals[0].ns;
    if (clients->args.count == 0) {
        session->mode.reply_skip = false; /* Redis counts an empty request as the skipped one. */
        return true;
    }
    if (session_is_abandoned(session) && !multi_queue_is_running(session->multi)) {
        calls_count_cut_off(clients, NULL /* command */);
        return true;
    }
    input->request_size = size;
    input->has_more = after > 0;
    input->is_alone = before == 0 && after == 0;
    if (input->last_block == BLOCK_PAUSE || input->last_block == BLOCK_START ||
        input->last_block == BLOCK_LOGIN) {
        input->held_ns = clients->now.ns;
    }
    session->block = clients->hooks.execute(session, clients->args.items, clients->args.count);
    input->request_size = 0;
    if (session->block != input->last_block) {
        input->last_block = session->block;
        input->blocked_ns = clients->now.ns;
    }
    if (session->block != BLOCK_NONE) {
        input->consumed = input->request_start;
        return false;
    }
    session->account->unreported[USAGE_REQUESTS]++;
    session->account->unreported[USAGE_BYTES_RECEIVED] += size;
    admission_on_request(session);
    return true;
}

/* Discard input of a refused request, and reply at its end. Return the number of bytes consumed. */
static size_t skip_refused(struct session *session, struct bytes bytes)
{
    struct session_input *input = &session->input;
    struct resp_limits limits = parser_limits(session);
    size_t used = 0;
    enum resp_result result =
        resp_skip(&input->parser, &limits, bytes, &session->clients->args, &used);

    if (result == RESP_ERROR) {
        fail(session, session->clients->args.error);
    } else if (result == RESP_REQUEST) {
        struct call *call = call_new(session, NULL);
        struct reply reply = call_reply(call);
        input->is_refused = false;
        input->consumed = input->received - (bytes.size - used);
        reply_error(&reply, ERROR_NO_MEMORY);
        symptoms_note(session->clients, SYMPTOM_BUSY);
        call_finish(call);
    }
    return used;
}

/* Execute the complete requests in `bytes`, and return the number of bytes consumed. */
static size_t parse(struct session *session, struct bytes bytes)
{
    struct clients *clients = session->clients;
    struct resp_parser *parser = &session->input.parser;
    uint64_t yield_ns = clients_read_clock(clients) + SLICE_NS;
    size_t at = 0;

    session->block = BLOCK_NONE;
    if (session->input.is_refused && bytes.size > 0) {
        at = skip_refused(session, bytes);
        if (session->input.is_refused && !session->closing) {
            return at;
        }
    }
    while (!session->closing && at < bytes.size) {
        struct bytes rest = {bytes.data + at, bytes.size - at};
        struct resp_limits limits = parser_limits(session);
        size_t size = 0;
        if (parser->at == 0 && (is_full(session) || clients->clock_ns > yield_ns)) {
            session->block = BLOCK_FULL;
            return at;
        }
        enum resp_result result =
            resp_parse(parser, &limits, rest, &clients->arena, &clients->args, &size);
        if (result == RESP_ERROR) {
            fail(session, clients->args.error);
            return bytes.size;
        }
        if (result == RESP_MORE) {
            return at;
        }
        uint32_t args_count = clients->args.count;
        if (!execute(session, at, size, rest.size - size)) {
            resp_parser_repeat(parser, (struct bytes){rest.data, size}, args_count);
            return at;
        }
        at += size;
        if (clients->arena.used > ARENA_RESET_BYTES && clients->depth == 1) {
            arena_reset(&clients->arena);
        }
    }
    return session->closing ? bytes.size : at;
}

static void parse_buffered(struct session *session)
{
    struct session_input *input = &session->input;
    struct bytes bytes = buf_bytes(&input->buf);

    if (input->parsed_size > 0) {
        bytes = (struct bytes){bytes.data + input->parsed_size, bytes.size - input->parsed_size};
    }
    size_t consumed = parse(session, bytes);
    size_t rest_size = bytes.size - consumed;

    input->parsed_size += consumed;
    if (input->lent != NULL) { /* The request has taken the buffer, so the rest needs a new one. */
        ASSERT(input->buf.size == 0);
        buf_put(&input->buf, bytes.data + consumed, rest_size);
        refbuf_release(input->lent);
        input->lent = NULL;
        input->parsed_size = 0;
    } else if (session->block == BLOCK_NONE || input->parsed_size >= rest_size ||
               rest_size <= SESSION_BACKLOG_BYTES) {
        /* A long backlog is not moved for each request that is admitted. */
        buf_consume(&input->buf, input->parsed_size);
        input->parsed_size = 0;
    }
    if (input->buf.size == 0) {
        buf_clear_shrink(&input->buf, RETAINED_BYTES);
    }
}

/* Return true if an incomplete request may be a WATCH, alone or behind the options of RF.WITH. */
static bool is_watch(struct bytes request)
{
    bool has_options = bytes_equal_nocase(resp_argument_at(request, 0), "rf.with");

    for (unsigned i = 0; i < (has_options ? WITH_WORDS_MAX : 1); i++) {
        if (bytes_equal_nocase(resp_argument_at(request, i), "watch")) {
            return true;
        }
    }
    return false;
}

static void on_receive_timeout(void *context, struct timer *timer)
{
    struct session *session;

    (void)timer;
    while ((session = sessions_first(context, SESSIONS_RECEIVING)) != NULL) {
        session->input.waited_at = 1 + session->input.consumed;
        session_enqueue(session, SESSIONS_READY);
    }
}

/* The waiting requests are refused only if their queue stands still. */
static void restart_receive_timeout(struct clients *clients)
{
    uint64_t wait_ms = RECEIVE_WAIT_TIMES * (uint64_t)clients->options->txn_time_max_ms;

    timer_cancel(clients->timers, &clients->receive_timeout);
    clients->receive_timeout = (struct timer){.fire = on_receive_timeout, .context = clients};
    timer_set(clients->timers, &clients->receive_timeout, clients->now.ns + wait_ms * NS_PER_MS);
}

/* If the memory budget has no room for a large, incomplete request, let it wait or refuse it. */
static void check_input_memory(struct session *session)
{
    struct session_input *input = &session->input;

    if (input->buf.size <= SESSION_BACKLOG_BYTES || input->parser.args_left == 0 ||
        session->block != BLOCK_NONE || session->calls.count > 0 || session->closing) {
        return;
    }
    session_update_memory(session);
    enum receive_turn turn = session_receive_turn(session);
    bool may_wait = turn != RECEIVE_UNQUEUED && input->waited_at != 1 + input->consumed;
    if (turn == RECEIVE_NOW ||
        (session_may_buffer(session) && !(may_wait && turn == RECEIVE_LATER))) {
        return;
    }
    if (may_wait) {
        if (sessions_first(session->clients, SESSIONS_RECEIVING) == NULL) {
            restart_receive_timeout(session->clients);
        }
        session_enqueue(session, SESSIONS_RECEIVING);
        return;
    }
    if (session->multi != NULL) {
        multi_queue_fail(session->multi);
    } else if (is_watch(buf_bytes(&input->buf))) {
        multi_queue_refuse_watch(session);
    }
    input->is_refused = true;
    parse_buffered(session);
}

/* Append to the input buffer. If the bytes do not fit, fail the session and return false. */
static bool buffer(struct session *session, struct bytes bytes)
{
    struct buf *buf = &session->input.buf;
    size_t size_max = session->clients->options->max_request_bytes + SESSION_INPUT_SLACK_BYTES;

    buf->size_max = MAX(buf->size_max, size_max); /* CONFIG SET may have raised the option. */
    if (buf_append(buf, bytes.data, bytes.size) != OK) {
        fail(session, "Protocol error: request larger than max-request-bytes");
        return false;
    }
    return true;
}

struct refbuf *pipeline_share_request(struct session *session, struct bytes argument)
{
    struct session_input *input = &session->input;

    if (multi_queue_is_running(session->multi)) {
        return multi_queue_find_share(session->multi, argument);
    }
    /* The buffer is handed over only if the request makes up most of it. */
    if (input->lent == NULL && input->request_size >= input->buf.size / 2 &&
        argument.data >= input->buf.data && argument.data < input->buf.data + input->buf.size) {
        input->lent = refbuf_from_buf(&input->buf);
    }
    return refbuf_contains(input->lent, argument) ? input->lent : NULL;
}

struct refbuf *pipeline_share_argument(struct session *session, struct bytes *argument)
{
    struct refbuf *request = pipeline_share_request(session, *argument);
    struct buf copy;

    if (request != NULL) {
        return refbuf_retain(request);
    }
    buf_init(&copy, argument->size);
    buf_put_bytes(&copy, *argument);
    struct refbuf *share = refbuf_from_buf(&copy);
    *argument = buf_bytes(&share->buf);
    return share;
}

/* ---- Deferred calls ---- */

static struct call *next_coalesced(const struct session *session)
{
    struct call *call = key_order_first_runnable(session);

    return call != NULL && call->key.coalesced ? call : NULL;
}

/* Run a runnable call, and the calls that share an operation with it. */
static void resume_group(struct session *session, struct call *call)
{
    struct clients *clients = session->clients;

    key_order_take(call);
    bool is_group = next_coalesced(session) != NULL;
    if (is_group) {
        coalesce_open(clients, call->key.kind, 1 + session->keys.deferred_count);
    }
    clients->hooks.resume(call);
    while ((call = next_coalesced(session)) != NULL) {
        key_order_take(call);
        clients->hooks.resume(call);
    }
    if (is_group) {
        coalesce_start(clients);
    }
}

/* Return true if too many replies are held behind an oldest call that has already started. If the
 * oldest call is itself deferred, the runnable calls must continue, or no reply is ever sent. */
static bool holds_too_many_replies(const struct session *session)
{
    const struct call *oldest = CONTAINER_OF(session->calls.list.next, struct call, link);

    return session->calls.held_bytes > sessions_output_limit(session->clients) &&
           !oldest->key.deferred;
}

static void resume_runnable(struct session *session)
{
    struct clients *clients = session->clients;
    struct call *call;

    while ((call = key_order_first_runnable(session)) != NULL) {
        bool has_backlog = session->backlog.unread_bytes > 0 && !hold_is_draining(clients);
        if (has_backlog || hold_is_paused(clients, call->command)) {
            return; /* The end of the backlog or of the pause makes the session ready. */
        }
        if (holds_too_many_replies(session)) {
            return; /* call_finish makes the session ready. */
        }
        if (output_event_bytes(session) > sessions_output_limit(clients)) {
            session_enqueue(session, SESSIONS_YIELDED);
            return;
        }
        if (call == key_order_first_message(session) &&
            !clients->hooks.may_publish(session, call->request_size)) {
            session_enqueue(session, SESSIONS_PUBLISHING);
            return;
        }
        resume_group(session, call);
    }
}

void pipeline_publish_earlier(const struct call *call)
{
    struct call *message;

    ASSERT(call->key.order == ORDER_STREAM);
    while ((message = key_order_first_message(call->session)) != NULL &&
           message->request_start < call->request_start) {
        key_order_take(message);
        message->cutoff.at_ns = UINT64_MAX; /* The cut-off has not stopped the later write. */
        call->clients->hooks.resume(message);
    }
}

/* ---- Running a session ---- */

/* Only its end tells a batch from a flood, so a batch is read to that end if it is not too large.
 */
static bool may_read_batch(const struct session *session, size_t size)
{
    const struct clients *clients = session->clients;
    const struct budget *budget = clients->io.budget;

    return session->input.is_batch && login_is_authenticated(session) &&
           size <= clients->options->max_request_bytes / BATCH_DIVISOR &&
           (*budget->limit == 0 || budget->buffers <= *budget->limit / BATCH_DIVISOR);
}

/* Return true if a blocked session must stop reading. With queue-max-time-ms it reads further
 * ahead, because only a request that has been read has a time of arrival. */
static bool is_backed_up(const struct session *session)
{
    const struct clients *clients = session->clients;
    size_t size = session->input.buf.size - session->input.parsed_size;

    if (session->block == BLOCK_NONE) {
        return false;
    }
    if (clients->options->queue_max_time_ms != 0) {
        return size > MAX(sessions_output_limit(clients), (uint64_t)SESSION_BACKLOG_BYTES) &&
               !may_read_batch(session, size);
    }
    return session->block == BLOCK_FULL || size > SESSION_BACKLOG_BYTES;
}

/* Most of a long backlog waits in the socket and in the client, and looks new when it is read. Its
 * requests are therefore taken to wait from the time at which reading first stopped, until the node
 * has caught up. `read_size` is that of the read which has just been parsed, or 0. */
static void track_backlog(struct session *session, size_t read_size)
{
    struct session_input *input = &session->input;

    if (input->behind_ns == 0) {
        if (is_backed_up(session)) {
            input->behind_ns = session->clients->now.ns;
            input->is_batch = false;
        }
    } else if (session->block == BLOCK_NONE &&
               (input->buf.size == 0 || (read_size > 0 && read_size < FULL_READ_BYTES))) {
        input->behind_ns = 0;
    }
}

/* Arrange for a session that has stopped parsing to continue, and apply back-pressure. */
static void schedule(struct session *session)
{
    enum session_block block = session->block;

    if (block == BLOCK_FULL && session->calls.count == 0 && session->backlog.unread_bytes == 0) {
        session_enqueue(session, SESSIONS_YIELDED); /* No other event would wake the session. */
    } else if (block == BLOCK_PEERS) {
        session_enqueue(session, SESSIONS_PUBLISHING);
    } else if (block == BLOCK_EVICTION) {
        session_enqueue(session, SESSIONS_SLOWED);
    }
    bool must_pause = is_backed_up(session) || session->queued_bytes > 0;
    /* The socket of a blocked client is always read, so that a disconnection is noticed. */
    session_pause_reading(session, must_pause && session->wait.call == NULL);
    session_update_memory(session);
    if (session->input.ended && block == BLOCK_NONE && !session->closing) {
        lifecycle_close_after_replies(session); /* Any remaining input is an incomplete request. */
    }
}

static void run(struct session *session, struct bytes bytes)
{
    session_dequeue(session);
    if (calls_are_held(session)) {
        calls_send_held(session);
    }
    resume_runnable(session);
    if (session->closing) {
        return;
    }
    if (session->block == BLOCK_NONE && session->input.buf.size == 0) {
        size_t consumed = parse(session, bytes);
        if (consumed < bytes.size) {
            (void)buffer(session, (struct bytes){bytes.data + consumed, bytes.size - consumed});
        }
    } else if (buffer(session, bytes)) {
        parse_buffered(session);
    } else {
        return;
    }
    if (session->input.buf.size > 0 && !session->closed && !session->input.is_refused) {
        check_input_memory(session);
    }
    track_backlog(session, bytes.size);
    schedule(session);
}

/* Continue a session without new input: resume its runnable calls and retry a blocked request. */
static void pipeline_run(struct session *session)
{
    run(session, (struct bytes){NULL, 0});
}

void pipeline_on_bytes(struct session *session, struct bytes bytes)
{
    struct clients *clients = session->clients;

    clients->stats.in_bytes += bytes.size;
    clients->stats.reads++;
    if (bytes.size > 0) {
        track_batch(session, bytes);
        record_arrival(session, bytes.size);
    }
    session->input.read_ns = clients->now.ns;
    run(session, bytes);
}

static uint64_t silent_ns(const struct session *session)
{
    return session->clients->now.ns - MAX(session->input.read_ns, session->paused_changed_ns);
}

/* A half-close, as by `printf 'GET k\r\n' | nc -N`, looks the same as a client that has timed out
 * and closed its socket. The first follows the last request at once, and the second comes much
 * later. The writes of both kinds have a cut-off, but the second kind starts no further write. A
 * request that waits for admission keeps its place, unless admission control sheds it. */
void pipeline_on_end(struct session *session)
{
    lifecycle_on_left(session, (struct hang_up){.silent_ns = silent_ns(session)});
    if (!session->mode.reply_off) {
        admission_on_end(session, silent_ns(session));
        symptoms_on_left(session);
    }
    /* redis-server also closes a blocked or paused client. A delayed AUTH gives up its place in the
     * queue. */
    if (session->wait.call != NULL || session->block == BLOCK_PAUSE ||
        session->block == BLOCK_LOGIN) {
        lifecycle_close_after_replies(session);
        return;
    }
    session->input.ended = true;
    pipeline_run(session);
}

void pipeline_on_closed(struct session *session)
{
    if (!session->input.ended && !session->closing) {
        admission_on_end(session, silent_ns(session));
        symptoms_on_left(session);
    }
    lifecycle_detach(session);
}

void pipeline_on_backlog(struct session *session, uint64_t unread_bytes)
{
    session->backlog.unread_bytes = unread_bytes;
    session->backlog.reported_ns = session->clients->now.ns;
    session_update_memory(session);
    if (unread_bytes > 0 && !login_is_authenticated(session)) {
        session->clients->stats.evicted++;
        lifecycle_close(session);
    } else if (unread_bytes == 0 && (session->block == BLOCK_FULL || calls_are_held(session) ||
                                     key_order_first_runnable(session) != NULL)) {
        session_enqueue(session, SESSIONS_READY);
    }
}

static void drain_ready_queue(struct clients *clients)
{
    struct session *session;

    while ((session = sessions_first(clients, SESSIONS_READY)) != NULL) {
        pipeline_run(session);
    }
}

void pipeline_resume_receiving(struct clients *clients)
{
    struct session *session;

    while ((session = sessions_first(clients, SESSIONS_RECEIVING)) != NULL) {
        enum receive_turn turn = session_receive_turn(session);
        if (turn == RECEIVE_LATER || turn == RECEIVE_IF_ROOM) {
            return;
        }
        session->input.read_ns = clients->now.ns; /* The client has not been silent by choice. */
        restart_receive_timeout(clients);
        pipeline_run(session);
    }
}

void pipeline_run_ready(struct clients *clients)
{
    drain_ready_queue(clients);
    for (unsigned i = 0; i < ADMISSIONS_PER_EVENT; i++) {
        struct session *admitted = admission_next(clients);
        if (admitted == NULL) {
            return;
        }
        if (admitted->admission.verdict == ADMISSION_CLOSE) {
            lifecycle_close_after_replies(admitted);
        } else {
            pipeline_run(admitted);
        }
        drain_ready_queue(clients);
    }
}
