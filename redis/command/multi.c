#include "redis/command/multi.h"

#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/command/admin/monitor.h"
#include "redis/command/data/pubsub.h"
#include "redis/command/dispatch.h"
#include "redis/command/path.h"
#include "redis/command/result.h"
#include "redis/command/transact.h"
#include "redis/info/audit.h"
#include "redis/session/consistency.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/maxmemory.h"
#include "redis/session/multi_queue.h"
#include "redis/session/pipeline.h"
#include "redis/session/symptoms.h"
#include "redis/types/connection.h"
#include "ring/slot.h"

#include <string.h>

#define ABORTED "EXECABORT Transaction discarded because of"

enum {
    SLICE_NS = 2 * NS_PER_MS, /* EXEC yields to the event loop after this time. */
    COMMAND_WORK = 16,
    ARGUMENT_WORK = 4,
    AUDITED_MAX = 1024, /* The audited commands of a transaction, which are logged at once. */
    STREAMED_SIZE_MAX = 64 * 1024, /* The replies of such a queue are collected in one event. */
};

static bool is_in_program(const struct command *command)
{
    return command->traits.access.reads || command->traits.access.writes ||
           command->traits.access.publishes;
}

enum run run_multi(struct invocation *in)
{
    if (in->session->multi != NULL) {
        reply_error(&in->reply, "ERR MULTI calls can not be nested");
        return RUN_REPLIED;
    }
    multi_queue_begin(in->session);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

enum run run_exec(struct invocation *in)
{
    reply_error(&in->reply, "ERR EXEC without MULTI");
    return RUN_REPLIED;
}

enum run run_discard(struct invocation *in)
{
    if (in->session->multi == NULL) {
        reply_error(&in->reply, "ERR DISCARD without MULTI");
        return RUN_REPLIED;
    }
    multi_queue_end(in->session);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

enum run run_unwatch(struct invocation *in)
{
    multi_queue_unwatch(in->session);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

/* ---- The queue ---- */

struct cursor {
    struct multi_position at; /* Behind the current command. */
    struct invocation in;     /* The current command. */
};

static struct cursor cursor_of(const struct invocation *exec)
{
    return (struct cursor){
        .at = {.database = exec->session->database, .resp = exec->session->resp},
        .in = {.clients = exec->clients, .session = exec->session, .reply = exec->reply},
    };
}

static bool cursor_next(struct cursor *cursor)
{
    struct invocation *in = &cursor->in;
    const struct multi_queue *multi = in->session->multi;

    if (cursor->at.offset == multi->commands.size) {
        return false;
    }
    in->argv = multi_queue_read(multi, &cursor->at.offset, &in->clients->arena, &in->argc);
    in->command = command_find_called(&in->clients->index, in->argv, in->argc);
    clients_charge(in->clients, COMMAND_WORK + (uint64_t)ARGUMENT_WORK * in->argc, 0);
    if (in->command->in_multi == IN_MULTI_SELECT) {
        (void)connection_parse_database(NULL, in->argv[1],
                                        in->session->listener_mode == LISTENER_CLUSTER,
                                        &cursor->at.database);
    }
    int64_t resp;
    if (in->command->in_multi == IN_MULTI_HELLO && bytes_to_i64(invocation_arg(in, 1), &resp) &&
        (resp == 2 || resp == 3)) {
        cursor->at.resp = (uint8_t)resp;
    }
    return true;
}

static void note_slot(struct multi_queue *multi, const struct invocation *in)
{
    struct command_keys keys = command_keys(in->command, in->argv, in->argc);

    if (keys.count > 0) {
        uint16_t slot = slot_of(in->argv[command_key_index(&keys, 0)]);
        multi->has_several_slots |= multi->has_slot && slot != multi->slot;
        multi->has_slot = true;
        multi->slot = slot;
    }
}

void multi_add(struct invocation *in)
{
    struct multi_queue *multi = in->session->multi;
    bool is_large = in->session->input.request_size >= REFBUF_SHARED_MIN;

    if (in->command->in_multi == IN_MULTI_WATCH) {
        reply_error(&in->reply, "ERR WATCH inside MULTI is not allowed");
    } else if (in->has_options || in->command->in_multi == IN_MULTI_REFUSED ||
               command_has_word(in->command->flags, BYTES_LITERAL("no_multi"))) {
        multi->failed = true;
        reply_error(&in->reply, "ERR Command not allowed inside a transaction");
    } else if (!multi->failed && !session_may_buffer(in->session)) {
        multi_queue_fail(multi);
        reply_error(&in->reply, ERROR_NO_MEMORY);
    } else if (!multi->failed &&
               !multi_queue_add(multi, in->argv, in->argc,
                                is_large ? pipeline_share_request(in->session, in->argv[0])
                                         : NULL)) {
        multi->failed = true;
        reply_error(&in->reply, "ERR the transaction is larger than max-request-bytes");
    } else {
        if (in->session->listener_mode == LISTENER_CLUSTER && !multi->failed) {
            note_slot(multi, in);
        }
        in->command = NULL; /* The command must not count as rejected. */
        reply_simple(&in->reply, "QUEUED");
    }
}

/* ---- EXEC: checks ---- */

/* Cluster-mode clients recognize a redirection only as the whole reply, so such errors stay as they
 * are. So does -BUSY, which tells a client to retry. */
enum session_block multi_abort(struct invocation *in)
{
    struct buf *out = in->reply.buf;
    struct bytes error =
        arena_copy_bytes(&in->clients->arena, (struct bytes){out->data + 1, out->size - 1});
    const uint8_t *space = memchr(error.data, ' ', error.size);
    struct bytes prefix = {error.data, space == NULL ? 0 : (size_t)(space - error.data)};

    if (!command_has_word("MOVED CLUSTERDOWN CROSSSLOT EXECABORT BUSY", prefix)) {
        size_t skipped = bytes_equal(prefix, BYTES_LITERAL("ERR")) ? prefix.size + 1 : 0;
        buf_clear(out);
        buf_put_bytes(out, BYTES_LITERAL("-" ABORTED ": "));
        buf_put(out, error.data + skipped, error.size - skipped);
    }
    if (in->command != NULL && sessions_are_monitored(in->clients)) {
        monitor_feed(in);
    }
    multi_queue_end(in->session);
    return dispatch_reply(in);
}

/* Check a queued command again, because permissions and the node's state may have changed. It
 * begins at survey->end. Return false with an error in its reply. */
static bool survey_command(struct cursor *cursor, struct multi_survey *survey)
{
    struct invocation *in = &cursor->in;

    if (!dispatch_check(in)) {
        return false;
    }
    if (audit_covers(in->clients, in->command) && ++survey->audited_count > AUDITED_MAX) {
        reply_error_printf(&in->reply, "ERR a transaction takes at most %d commands such as '%s'",
                           AUDITED_MAX, in->command->name);
        return false;
    }
    if (cursor->at.resp != in->session->resp) { /* A program has one protocol. */
        reply_error_printf(&in->reply, "ERR '%s' cannot follow a HELLO that changes the protocol",
                           in->command->name);
        return false;
    }
    if (!command_accesses_data(in->command)) {
        return true;
    }
    if (survey->data_count++ == 0 ||
        (in->command->traits.access.writes && !command_adds_data(survey->waiter))) {
        survey->waiter = in->command;
        survey->waiter_offset = survey->end.offset;
    }
    bool has_transactions = options_has_transactions(in->clients->options, cursor->at.database);
    /* A flush by itself is ordered with transactions, and has no limit on its keys. */
    survey->needs_transaction = in->command->path != PATH_HANDLER ||
                                (!in->command->traits.access.writes && has_transactions);
    if (!command_fits_transaction(in->command) ||
        (!has_transactions && command_keys(in->command, in->argv, in->argc).count > 0)) {
        survey->misfit = in->command;
        survey->misfit_database = cursor->at.database;
    }
    return true;
}

static bool has_more(const struct cursor *cursor)
{
    return cursor->at.offset < cursor->in.session->multi->commands.size;
}

/* Return true if a walk over the queue must go on in a later step. Reading the clock for each
 * command is only worth its cost if that command is matched against the rules of its user. */
static bool must_yield(const struct cursor *cursor)
{
    const struct session *session = cursor->in.session;

    return has_more(cursor) &&
           (session->multi->commands.size >= STREAMED_SIZE_MAX || !session->user->unrestricted ||
            session->multi->requests.count > 0) &&
           clients_event_is_long(session->clients);
}

enum survey_result { SURVEY_PASSED, SURVEY_FAILED, SURVEY_YIELDED };

/* Check the queue, or its next slice. After SURVEY_PASSED, `waiter` is the checked command that
 * decides whether EXEC must wait. After SURVEY_FAILED, exec->reply has an error. */
static enum survey_result survey_queue(const struct invocation *exec, struct invocation *waiter)
{
    struct multi_survey *survey = &exec->session->multi->survey;
    struct cursor cursor = cursor_of(exec);
    uint64_t rules = session_hash_rules(exec->session);

    if (!survey->has_yielded || survey->rules != rules) {
        *survey = (struct multi_survey){.end = cursor.at, .rules = rules};
    }
    *waiter = *exec;
    for (cursor.at = survey->end; cursor_next(&cursor);) {
        if (is_in_program(cursor.in.command) && !survey_command(&cursor, survey)) {
            return SURVEY_FAILED;
        }
        if (survey->data_count > 0 && survey->waiter_offset == survey->end.offset) {
            *waiter = cursor.in;
        }
        survey->end = cursor.at;
        if (must_yield(&cursor)) {
            survey->has_yielded = true;
            return SURVEY_YIELDED;
        }
    }
    if (!survey->has_yielded || survey->data_count == 0) {
        return SURVEY_PASSED;
    }
    cursor.at.offset = survey->waiter_offset; /* The node's state may have changed meanwhile. */
    (void)cursor_next(&cursor);
    *waiter = cursor.in;
    return dispatch_check(waiter) ? SURVEY_PASSED : SURVEY_FAILED;
}

/* Decide whether EXEC needs a transaction. Return false with an error in in->reply if it needs one
 * that is not possible. */
static bool plan(struct invocation *in, struct invocation *waiter, bool *is_atomic)
{
    const struct multi_survey *survey = &in->session->multi->survey;
    bool is_required = survey->data_count > 1 || in->session->watches.keys.size > 0 ||
                       in->consistency.token.size > 0;

    *is_atomic = is_required ||
                 (survey->data_count == 1 && survey->misfit == NULL && survey->needs_transaction);
    if (!*is_atomic) {
        return true;
    }
    /* The checks of data commands cover the state of the node, but there may be none. */
    if (survey->data_count == 0 && !hold_admits_data(waiter)) {
        return false;
    }
    if (survey->misfit != NULL && !command_fits_transaction(survey->misfit)) {
        reply_error_printf(&in->reply,
                           "ERR '%s' cannot be part of a transaction; send it by itself",
                           survey->misfit->name);
    } else if (survey->misfit != NULL) {
        data_reply_no_transactions(&in->reply, "ERR", "exec", survey->misfit_database);
    }
    return survey->misfit == NULL && hold_admits_transaction(in) && transact_check_options(in);
}

/* ---- EXEC: the replies ---- */

/* Reply to a command that has run in the transaction. */
static void replay(struct invocation *in)
{
    struct multi_queue *multi = in->session->multi;
    struct program_result result;

    bool has_result = program_next_result(&multi->results, &result);
    ASSERT(has_result); /* The number of results has been checked. */
    in->call = call_new(in->session, in->command);
    in->call->output = refbuf_retain(multi->output);
    in->call->timing = multi->timing;
    dispatch_announce(in);
    result_reply(in->call, &result);
}

/* Run a queued command outside the transaction, or return why it must wait. */
static enum session_block execute_queued(struct session *session, const struct bytes *argv,
                                         uint32_t argc)
{
    struct invocation in = dispatch_invocation(session, argv, argc);

    return dispatch_check(&in) ? dispatch_run(&in, argv, argc) : dispatch_reply(&in);
}

/* The remaining commands still run, because those of the transaction have taken effect. */
static void limit_replies(const struct session *session)
{
    enum { HEADER_SIZE_MAX = 16 };
    struct multi_queue *multi = session->multi;

    multi->is_too_large |= HEADER_SIZE_MAX + multi->replies.size + multi->shared_replies.size >
                           session->clients->options->client_output_max_bytes;
    if (multi->is_too_large) {
        buf_release(&multi->replies);
        splices_release(&multi->shared_replies);
    }
}

/* Collect the remaining replies one at a time. Return why the session must wait, if it must. */
static enum session_block collect_replies(const struct invocation *exec)
{
    struct session *session = exec->session;
    struct clients *clients = exec->clients;
    struct multi_queue *multi = session->multi;
    struct cursor cursor = cursor_of(exec);
    uint64_t yield_ns = clients->clock_ns + SLICE_NS;

    cursor.at.offset = multi->next;
    while (session->calls.count == 0 && !multi->aborted && cursor_next(&cursor)) {
        session->input.request_size = cursor.at.offset - multi->next; /* For admission. */
        enum session_block block = BLOCK_NONE;
        if (multi->is_atomic && is_in_program(cursor.in.command)) {
            replay(&cursor.in);
        } else {
            block = execute_queued(session, cursor.in.argv, cursor.in.argc);
        }
        if (block != BLOCK_NONE || session->closed) {
            return block;
        }
        multi->next = cursor.at.offset;
        limit_replies(session);
        if (clients->clock_ns > yield_ns && !session->closing) {
            return BLOCK_FULL;
        }
    }
    return session->calls.count > 0 ? BLOCK_IDLE : BLOCK_NONE;
}

enum session_block multi_continue_exec(struct invocation *in)
{
    struct session *session = in->session;
    struct multi_queue *multi = session->multi;
    enum session_block block = session->closed ? BLOCK_NONE : collect_replies(in);

    if (block != BLOCK_NONE || session->closed) {
        return block;
    }
    multi->running = false;
    session->last_command = in->command = multi->exec;
    in->call = call_new(session, in->command);
    in->call->timing = multi->timing;
    in->call->failed = multi->failed;
    call_trace_attach(in->call, multi->trace);
    multi->trace = (struct call_trace){.is_root = false};
    dispatch_announce(in);
    bool has_subscribed = pubsub_hold_exec(in->call);
    struct reply reply = call_reply(in->call);
    limit_replies(session);
    if (multi->is_too_large) {
        call_reply_too_large(&reply, true /* has_written */);
    } else if (!multi->aborted) {
        reply_array(&reply, multi->count);
    }
    call_reply_spliced(in->call, buf_bytes(&multi->replies), &multi->shared_replies);
    multi_queue_end(session);
    if (has_subscribed) {
        pubsub_await_peers(in->call);
    } else {
        call_finish(in->call);
    }
    return BLOCK_NONE;
}

/* ---- EXEC: the transaction ---- */

static void on_committed(struct call *call, const struct bytes *results)
{
    audit_end_queued(call, results);
    if (call->session != NULL) {
        struct multi_queue *multi = call->session->multi;
        multi->aborted = results == NULL;
        multi->failed = call->failed;
        multi->timing.stopwatch = call->timing.stopwatch;
        if (results != NULL) {
            multi_queue_set_results(multi, *results, call->output);
        }
    }
    if (call->failed) {
        symptoms_on_error(call, call->command);
    }
    call->command = NULL; /* EXEC is counted when it replies. */
    call_finish(call);
}

/* Make the state of in->call a transaction that has none of the queued commands yet. */
static void begin_transaction(struct invocation *in, const struct consistency_options *consistency,
                              bool adds_data)
{
    in->session->multi->built = cursor_of(in).at;
    in->call->consistency = *consistency;
    call_count_wait(in->call);
    if (adds_data) {
        maxmemory_on_start(in->call);
    }
    call_trace_attach(in->call, call_trace_begin(in, in->call->timing.queued_us));
    transact_new(in, buf_bytes(&in->session->watches.keys));
}

/* Add the next commands to the transaction of `call`. Return false if some remain. */
static bool add_commands(struct call *call, bool may_yield)
{
    struct session *session = call->session;
    struct multi_queue *multi = session->multi;
    struct cursor cursor = {multi->built, {.clients = call->clients, .session = session}};

    session->input.request_size = multi->commands.size + multi->requests.size;
    while (cursor_next(&cursor)) {
        if (is_in_program(cursor.in.command)) {
            audit_begin_queued(call, &cursor.in, cursor.at.database, multi->built_count++);
            transact_add(call->state, &cursor.in, cursor.at.database);
        }
        if (may_yield && must_yield(&cursor)) {
            break;
        }
    }
    multi->built = cursor.at;
    session->input.request_size = 0;
    return !has_more(&cursor);
}

/* The queue ends with its connection, so an incomplete transaction is then dropped. */
static void build(struct call *call)
{
    if (call->session == NULL) {
        on_committed(call, NULL);
    } else if (add_commands(call, true /* may_yield */)) {
        transact_start(call->state, on_committed);
    } else {
        call_yield(call, build);
    }
}

/* ---- EXEC in the stream ---- */

/* Return true if the session can go on before it knows whether this command has taken effect. */
static bool fits_stream(const struct cursor *cursor)
{
    const struct command *command = cursor->in.command;

    if (is_in_program(command)) {
        return !command->traits.admission.exclusive;
    }
    return command->apply == apply_ping || command->apply == apply_echo ||
           command->apply == apply_time ||
           (command->in_multi == IN_MULTI_SELECT &&
            cursor->at.database == cursor->in.session->database);
}

/* Return true if EXEC may be a transaction of the session's stream. Outside a pipeline it gains
 * nothing by that, and would copy its large replies. A monitor must see the commands in order. */
static bool may_stream(const struct invocation *in)
{
    const struct session *session = in->session;
    const struct multi_queue *multi = session->multi;
    struct cursor cursor = cursor_of(in);

    if ((session->calls.count == 0 && !session->input.has_more) || !path_may_stream(in) ||
        session->watches.keys.size > 0 || sessions_are_monitored(in->clients) ||
        multi->requests.count > 0 || multi->commands.size >= STREAMED_SIZE_MAX) {
        return false;
    }
    while (cursor_next(&cursor)) {
        if (!fits_stream(&cursor)) {
            return false;
        }
    }
    return true;
}

/* Collect the replies of the session's running queue, which has passed may_stream. */
static void collect_at_once(struct session *session)
{
    struct cursor cursor =
        cursor_of(&(struct invocation){.clients = session->clients, .session = session});

    while (!session->closed && cursor_next(&cursor)) {
        if (is_in_program(cursor.in.command)) {
            replay(&cursor.in);
            continue;
        }
        struct invocation in = dispatch_invocation(session, cursor.in.argv, cursor.in.argc);
        if (dispatch_check(&in)) {
            dispatch_run_at_once(&in);
        } else {
            (void)dispatch_reply(&in);
        }
    }
}

/* The session has gone on to later requests, so it returns to the queue and the database of this
 * EXEC while the replies are collected. */
static void reply_in_stream(struct call *call, struct bytes results)
{
    struct session *session = call->session;
    struct multi_queue *later = session->multi;
    const struct command *last_command = session->last_command;
    uint8_t selected = session->database;
    struct multi_queue multi = {.commands = call->args,
                                .running = true,
                                .is_atomic = true,
                                .timing = call->timing,
                                .results = reader_of(results)};
    uint32_t count = 0, argc;

    for (size_t at = 0; at < multi.commands.size; count++) {
        (void)multi_queue_read(&multi, &at, &call->clients->arena, &argc);
    }
    buf_init(&multi.replies, SIZE_MAX / 2); /* The transaction has bounded the size. */
    reply_array(&(struct reply){.buf = &multi.replies, .resp = call->resp}, count);
    session->multi = &multi;
    session->database = call->database;
    collect_at_once(session);
    session->multi = later;
    session->database = selected;
    session->last_command = last_command;
    session_update_memory(session);

    refbuf_release(call->output);
    call->output = refbuf_from_buf(&multi.replies);
    call->value_bytes = call->output->buf.size;
    call_reply_encoded(call, buf_bytes(&call->output->buf));
}

static void on_streamed_end(struct call *call, const struct bytes *results)
{
    audit_end_queued(call, results);
    if (call->session != NULL && results != NULL) {
        reply_in_stream(call, *results);
    }
    call_finish(call);
}

/* Start the transaction with a call that keeps the queue, and let the session go on. */
static void stream(struct invocation *in, const struct consistency_options *consistency,
                   bool adds_data)
{
    struct session *session = in->session;

    in->call = call_new(session, in->command);
    in->call->path = PATH_TRANSACTION;
    key_order_enter(in->call, ORDER_STREAM);
    dispatch_announce(in);
    begin_transaction(in, consistency, adds_data);
    (void)add_commands(in->call, false /* may_yield */);
    buf_put_bytes(&in->call->args, buf_bytes(&session->multi->commands));
    multi_queue_end(session);
    transact_start(in->call->state, on_streamed_end);
}

/* ---- EXEC: the start ---- */

bool multi_may_refuse(const struct invocation *in)
{
    struct cursor cursor = cursor_of(in);
    bool has_data = false;

    if (in->session->multi->failed || in->session->multi->survey.has_yielded) {
        return false;
    }
    while (cursor_next(&cursor)) {
        if (dispatch_may_refuse(cursor.in.command)) {
            has_data = true;
        } else if (!fits_stream(&cursor)) {
            return false;
        }
    }
    return has_data;
}

enum session_block multi_begin_exec(struct invocation *in)
{
    struct session *session = in->session;
    struct multi_queue *multi = session->multi;
    struct consistency_options consistency;
    struct invocation waiter;
    bool is_streamed = may_stream(in);

    if (!is_streamed && session->calls.count > 0) {
        return BLOCK_IDLE;
    }
    if (multi->has_several_slots) { /* As in Redis, this error precedes all others. */
        reply_error(&in->reply, "CROSSSLOT Keys in request don't hash to the same slot");
        return multi_abort(in);
    }
    /* A client that has pipelined a WATCH which failed must not get an unguarded write. */
    if (multi->failed || session->watches.is_refused) {
        reply_error(&in->reply, ABORTED " previous errors.");
        return multi_abort(in);
    }
    enum survey_result surveyed = survey_queue(in, &waiter);
    bool is_valid = surveyed == SURVEY_PASSED && plan(in, &waiter, &multi->is_atomic) &&
                    consistency_resolve(session, &in->consistency, &consistency, &in->reply);
    session->last_command = in->command;
    if (!is_valid) {
        return surveyed == SURVEY_YIELDED ? BLOCK_FULL : multi_abort(in);
    }
    /* A queue without data needs no transaction, but as one it does not interrupt the stream. */
    multi->is_atomic |=
        is_streamed && multi->survey.data_count == 0 && key_order_delays_message(session);
    session->input.request_size = multi->commands.size + multi->requests.size; /* For admission. */
    waiter.exclusive = !is_streamed || !multi->is_atomic;
    waiter.order = ORDER_STREAM;
    enum session_block block = multi->is_atomic || waiter.must_hold ? dispatch_wait_reason(&waiter)
                               : session->calls.count > 0           ? BLOCK_IDLE
                                                                    : BLOCK_NONE;
    if (block != BLOCK_NONE) {
        return block;
    }
    bool adds_data = command_adds_data(waiter.command);
    if (!waiter.exclusive) {
        stream(in, &consistency, adds_data);
        return BLOCK_NONE;
    }
    multi->trace =
        call_trace_begin(in, call_timing_start(session, session->input.arrived_ns).queued_us);
    multi->running = true;
    multi->exec = in->command;
    multi->timing = call_timing_start(session, session->input.arrived_ns);
    if (multi->is_atomic) {
        in->call = call_new(session, in->command);
        begin_transaction(in, &consistency, adds_data);
        build(in->call);
    }
    return multi_continue_exec(in);
}
