#include "redis/command/multi.h"

#include "redis/command/admin/monitor.h"
#include "redis/command/dispatch.h"
#include "redis/command/result.h"
#include "redis/command/transact.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/transaction.h"
#include "redis/types/connection.h"
#include "ring/slot.h"

#define ABORTED "EXECABORT Transaction discarded because of"

enum { SLICE_NS = 10 * 1000 * 1000 }; /* EXEC yields to the event loop after this time. */

static bool is_in_program(const struct command *command)
{
    return (command->traits & (COMMAND_READ | COMMAND_WRITE | COMMAND_PUBLISH)) != 0;
}

static void unwatch(struct session *session)
{
    buf_release(&session->watches);
    session->mode.watch_refused = false;
}

static void end_transaction(struct session *session)
{
    transaction_free(session->transaction);
    session->transaction = NULL;
    unwatch(session);
}

/* ---- The commands ---- */

enum run run_multi(struct invocation *in)
{
    if (in->session->transaction != NULL) {
        reply_error(&in->reply, "ERR MULTI calls can not be nested");
        return RUN_REPLIED;
    }
    in->session->transaction = transaction_new((size_t)in->clients->options->max_request_bytes);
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
    if (in->session->transaction == NULL) {
        reply_error(&in->reply, "ERR DISCARD without MULTI");
        return RUN_REPLIED;
    }
    end_transaction(in->session);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

enum run run_unwatch(struct invocation *in)
{
    unwatch(in->session);
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

void multi_on_done(struct call *call)
{
    if (call->failed && call->command->in_multi == IN_MULTI_WATCH && call->session != NULL) {
        call->session->mode.watch_refused = true;
    }
}

/* ---- The queue ---- */

/* A position in the queue. */
struct cursor {
    size_t offset;
    uint8_t database;     /* The database after the SELECTs up to the current command. */
    struct invocation in; /* The current command. */
};

static struct cursor cursor_of(const struct invocation *exec)
{
    return (struct cursor){
        .database = exec->session->database,
        .in = {.clients = exec->clients, .session = exec->session, .reply = exec->reply},
    };
}

static bool cursor_next(struct cursor *cursor)
{
    struct invocation *in = &cursor->in;
    const struct transaction *transaction = in->session->transaction;

    if (cursor->offset == transaction->commands.size) {
        return false;
    }
    in->argv = transaction_read(transaction, &cursor->offset, &in->clients->arena, &in->argc);
    in->command = command_find_called(&in->clients->index, in->argv, in->argc);
    if (in->command->in_multi == IN_MULTI_SELECT) {
        (void)connection_parse_database(
            NULL, in->argv[1], in->session->listener_mode == LISTENER_CLUSTER, &cursor->database);
    }
    return true;
}

static void queue(struct invocation *in)
{
    struct transaction *transaction = in->session->transaction;

    if (in->has_options || in->command->in_multi == IN_MULTI_REFUSED ||
        command_has_word(in->command->flags, BYTES_LITERAL("no_multi"))) {
        transaction->failed = true;
        reply_error(&in->reply, "ERR Command not allowed inside a transaction");
    } else if (!transaction->failed && !session_may_buffer(in->session)) {
        transaction_fail(transaction);
        reply_error(&in->reply, ERROR_NO_MEMORY);
    } else if (!transaction->failed && !transaction_add(transaction, in->argv, in->argc)) {
        transaction->failed = true;
        reply_error(&in->reply, "ERR the transaction is larger than max-request-bytes");
    } else {
        in->command = NULL; /* The command must not count as rejected. */
        reply_simple(&in->reply, "QUEUED");
    }
}

/* ---- EXEC: checks ---- */

/* Discard the transaction because of the error in in->reply. Cluster-mode clients recognize a
 * redirection only as the whole reply, so such errors stay as they are. */
static enum multi_action abort_exec(struct invocation *in)
{
    struct buf *out = in->reply.buf;
    struct bytes error =
        arena_copy_bytes(&in->clients->arena, (struct bytes){out->data + 1, out->size - 1});
    const uint8_t *space = memchr(error.data, ' ', error.size);
    struct bytes prefix = {error.data, space == NULL ? 0 : (size_t)(space - error.data)};

    if (!command_has_word("MOVED CLUSTERDOWN CROSSSLOT EXECABORT", prefix)) {
        size_t skipped = bytes_equal(prefix, BYTES_LITERAL("ERR")) ? prefix.size + 1 : 0;
        buf_clear(out);
        buf_put_bytes(out, BYTES_LITERAL("-" ABORTED ": "));
        buf_put(out, error.data + skipped, error.size - skipped);
    }
    if (in->command != NULL && sessions_monitors_count(in->clients) > 0) {
        monitor_feed(in);
    }
    end_transaction(in->session);
    return MULTI_REPLY;
}

/* What EXEC has learned about its queue. */
struct survey {
    uint32_t data_count;          /* The commands that access data. */
    int slot;                     /* The slot of the first key in cluster mode, or -1. */
    struct invocation waiter;     /* The command that decides whether EXEC must wait. */
    const struct command *misfit; /* A data command that cannot be part of a transaction. */
    uint8_t misfit_database;
};

static bool check_slot(struct invocation *in, int *slot)
{
    struct command_keys keys = command_keys(in->command, in->argv, in->argc);

    if (in->session->listener_mode != LISTENER_CLUSTER || keys.count == 0) {
        return true;
    }
    int own = (int)slot_of(in->argv[command_key_index(&keys, 0)]);
    if (*slot >= 0 && *slot != own) {
        reply_error(&in->reply, "CROSSSLOT Keys in request don't hash to the same slot");
        return false;
    }
    *slot = own;
    return true;
}

/* Check the queued commands again, because permissions and the node's state may have changed.
 * Return false with an error in exec->reply. */
static bool survey_queue(const struct invocation *exec, struct survey *survey)
{
    struct cursor cursor = cursor_of(exec);

    *survey = (struct survey){.slot = -1, .waiter = *exec};
    while (cursor_next(&cursor)) {
        struct invocation *in = &cursor.in;
        if (!is_in_program(in->command)) {
            continue;
        }
        if (!dispatch_check(in) || !check_slot(in, &survey->slot)) {
            return false;
        }
        if (!command_accesses_data(in->command)) {
            continue;
        }
        if (survey->data_count++ == 0 || (in->command->traits & COMMAND_WRITE) != 0) {
            survey->waiter = *in;
        }
        if (in->command->apply == NULL ||
            (!options_has_transactions(in->clients->options, cursor.database) &&
             command_keys(in->command, in->argv, in->argc).count > 0)) {
            survey->misfit = in->command;
            survey->misfit_database = cursor.database;
        }
    }
    survey->waiter.exclusive = true;
    return true;
}

/* Decide whether EXEC needs a transaction. Return false with an error in in->reply if it needs one
 * that is not possible. */
static bool plan(struct invocation *in, const struct survey *survey, bool *is_atomic)
{
    bool is_required =
        survey->data_count > 1 || in->session->watches.size > 0 || in->consistency.token.size > 0;

    *is_atomic = is_required || (survey->data_count == 1 && survey->misfit == NULL);
    if (!*is_atomic) {
        return true;
    }
    /* The checks of data commands cover the state of the node, but there may be none. */
    if (survey->data_count == 0 && !hold_may_serve(in->session, NULL, clients_view(in->clients))) {
        reply_error(&in->reply, "LOADING Ringfort is starting or stopping");
        return false;
    }
    if (survey->misfit != NULL && survey->misfit->apply == NULL) {
        reply_error_printf(&in->reply,
                           "ERR '%s' cannot be part of a transaction; send it by itself",
                           survey->misfit->name);
    } else if (survey->misfit != NULL) {
        data_reply_no_transactions(&in->reply, "ERR", "exec", survey->misfit_database);
    }
    return survey->misfit == NULL && transact_check_options(in);
}

/* ---- EXEC: the transaction ---- */

static void on_committed(struct call *call, const struct bytes *results)
{
    if (call->session != NULL) {
        struct transaction *transaction = call->session->transaction;
        transaction->aborted = results == NULL;
        transaction->failed = call->failed;
        transaction->timing.stopwatch = call->timing.stopwatch;
        if (results != NULL) {
            buf_put_bytes(&transaction->results, *results);
        }
    }
    call->command = NULL; /* EXEC is counted when it replies. */
    call_finish(call);
}

static void commit(struct invocation *in, const struct consistency_options *consistency)
{
    struct cursor cursor = cursor_of(in);

    in->call = call_new(in->session, in->command);
    in->call->consistency = *consistency;
    struct transact *transact = transact_new(in, buf_bytes(&in->session->watches));
    while (cursor_next(&cursor)) {
        if (is_in_program(cursor.in.command)) {
            transact_add(transact, &cursor.in, cursor.database);
        }
    }
    transact_start(transact, on_committed);
}

static enum multi_action begin_exec(struct invocation *in)
{
    struct session *session = in->session;
    struct transaction *transaction = session->transaction;
    struct consistency_options consistency;
    struct survey survey;

    if (session->calls.count > 0) { /* An earlier WATCH may still be in flight. */
        session->block = BLOCK_IDLE;
        return MULTI_HANDLED;
    }
    /* A client that has pipelined a WATCH which failed must not get an unguarded write. */
    if (transaction->failed || session->mode.watch_refused) {
        reply_error(&in->reply, ABORTED " previous errors.");
        return abort_exec(in);
    }
    bool is_valid = survey_queue(in, &survey) && plan(in, &survey, &transaction->is_atomic) &&
                    consistency_resolve(session, &in->consistency, &consistency, &in->reply);
    session->last_command = in->command;
    if (!is_valid) {
        return abort_exec(in);
    }
    session->input.request_size = transaction->commands.size; /* For admission control. */
    if (transaction->is_atomic &&
        (session->block = dispatch_wait_reason(&survey.waiter)) != BLOCK_NONE) {
        return MULTI_HANDLED;
    }
    transaction->running = true;
    transaction->exec = in->command;
    transaction->timing = call_timing_start(session, session->input.arrived_ns);
    if (transaction->is_atomic) {
        commit(in, &consistency);
    }
    multi_continue(in);
    return MULTI_HANDLED;
}

enum multi_action multi_intercept(struct invocation *in, bool accepted)
{
    struct session *session = in->session;
    enum command_in_multi rule = in->command == NULL ? IN_MULTI_QUEUED : in->command->in_multi;

    if (rule == IN_MULTI_EXEC && !accepted) {
        return abort_exec(in);
    }
    if (session->transaction == NULL) {
        session->mode.watch_refused |= rule == IN_MULTI_WATCH && !accepted && in->argc > 1;
        return MULTI_PASS;
    }
    if (!accepted) {
        session->transaction->failed = true;
        return MULTI_PASS;
    }
    if (rule == IN_MULTI_EXEC) {
        return begin_exec(in);
    }
    if (rule == IN_MULTI_RUNS) {
        return MULTI_PASS;
    }
    if (rule == IN_MULTI_WATCH) {
        reply_error(&in->reply, "ERR WATCH inside MULTI is not allowed");
    } else {
        queue(in);
    }
    return MULTI_REPLY;
}

/* ---- EXEC: the replies ---- */

/* Reply to a command that has run in the transaction. */
static void replay(struct invocation *in)
{
    struct transaction *transaction = in->session->transaction;
    struct reader results = reader_of(buf_bytes(&transaction->results));
    struct program_result result;

    (void)reader_bytes(&results, transaction->next_result);
    bool has_result = program_next_result(&results, &result);
    ASSERT(has_result); /* The number of results has been checked. */
    transaction->next_result = transaction->results.size - reader_left(&results);
    in->call = call_new(in->session, in->command);
    in->call->timing = transaction->timing;
    dispatch_announce(in);
    result_reply(in->call, &result);
}

/* Collect the remaining replies one at a time. Return false if the session is blocked or closed. */
static bool collect_replies(const struct invocation *exec)
{
    struct session *session = exec->session;
    struct clients *clients = exec->clients;
    struct transaction *transaction = session->transaction;
    struct cursor cursor = cursor_of(exec);
    uint64_t yield_ns = clients->clock_ns + SLICE_NS;

    cursor.offset = transaction->next;
    while (session->calls.count == 0 && !transaction->aborted && cursor_next(&cursor)) {
        session->input.request_size = cursor.offset - transaction->next; /* For admission. */
        if (transaction->is_atomic && is_in_program(cursor.in.command)) {
            replay(&cursor.in);
        } else {
            dispatch_execute_queued(session, cursor.in.argv, cursor.in.argc);
        }
        if (session->block != BLOCK_NONE || session->closed) {
            return false;
        }
        transaction->next = cursor.offset;
        if (transaction->replies.size > clients->options->client_output_max_bytes) {
            clients->stats.evicted++;
            lifecycle_close(session);
            return false;
        }
        if (clients->clock_ns > yield_ns && !session->closing) {
            session->block = BLOCK_FULL;
            return false;
        }
    }
    session->block = session->calls.count > 0 ? BLOCK_IDLE : BLOCK_NONE;
    return session->block == BLOCK_NONE;
}

void multi_continue(struct invocation *in)
{
    struct session *session = in->session;
    struct transaction *transaction = session->transaction;

    if (session->closed || !collect_replies(in)) {
        return;
    }
    transaction->running = false;
    buf_release(&transaction->results);
    session->last_command = in->command = transaction->exec;
    in->call = call_new(session, in->command);
    in->call->timing = transaction->timing;
    in->call->failed = transaction->failed;
    dispatch_announce(in);
    struct reply reply = call_reply(in->call);
    if (!transaction->aborted) {
        reply_array(&reply, transaction->count);
    }
    buf_put_bytes(reply.buf, buf_bytes(&transaction->replies));
    end_transaction(session);
    call_finish(in->call);
}
