#include "node/command/multi.h"

#include "node/command/dispatch.h"
#include "node/session/invocation.h"
#include "node/session/login.h"
#include "node/session/pubsub.h"
#include "node/session/routing.h"
#include "node/session/transaction.h"

#include <string.h>

static bool is_named(const struct invocation *in, const char *name)
{
    return bytes_equal_nocase(in->argv[0], name);
}

static bool is_ringfort_command(const struct command *command)
{
    return strncmp(command->name, "rf.", 3) == 0;
}

static void end_transaction(struct session *session)
{
    transaction_free(session->transaction);
    session->transaction = NULL;
    session->mode.watch_refused = false;
}

/* ---- Queueing ---- */

static bool intercept_outside(struct invocation *in)
{
    struct session *session = in->session;

    if (is_named(in, "watch") || is_named(in, "unwatch")) {
        /* WATCH is unsupported. A client that has pipelined it must not get an unguarded write. */
        session->mode.watch_refused = is_named(in, "watch");
        return false;
    }
    if (in->argc != 1 || !login_is_authenticated(session) ||
        (session->resp == 2 && pubsub_is_subscriber(session))) {
        return false;
    }
    if (is_named(in, "exec") || is_named(in, "discard")) {
        reply_error(&in->reply,
                    is_named(in, "exec") ? "ERR EXEC without MULTI" : "ERR DISCARD without MULTI");
        return true;
    }
    if (!is_named(in, "multi")) {
        return false;
    }
    session->transaction = transaction_new((size_t)in->clients->options->max_request_bytes);
    session->transaction->pipelined = session->input.has_more;
    reply_ok(&in->reply);
    return true;
}

/* Return true if the client seems to have abandoned a failed transaction, and the command neither
 * accesses data nor affects later commands. `command` is NULL if it is unknown. */
static bool bypasses_transaction(const struct session *session, const struct command *command)
{
    if (!session->transaction->failed || !session->input.is_alone || session->calls.count > 0) {
        return false; /* The request may have been sent before the client read the error. */
    }
    return command == NULL ||
           ((command->traits & (COMMAND_READ | COMMAND_WRITE | COMMAND_PUBLISH)) == 0 &&
            strcmp(command->name, "select") != 0 && !is_ringfort_command(command));
}

static bool is_supported(const struct session *session, const struct command *command)
{
    const struct transaction *transaction = session->transaction;

    if (!transaction->pipelined || transaction->unsupported || session->mode.watch_refused) {
        return false;
    }
    return (command->traits & COMMAND_PUBLISH) != 0 ||
           (command->first != 0 && !transaction->has_keys && command_accesses_data(command) &&
            !is_ringfort_command(command));
}

static void queue(struct invocation *in, const struct command *command)
{
    struct transaction *transaction = in->session->transaction;
    uint32_t count_max = in->clients->options->client_pipeline_max;

    if (command != NULL && !is_supported(in->session, command)) {
        transaction->failed = transaction->unsupported = true;
        reply_error(&in->reply,
                    "ERR transactions are not in Ringfort " RINGFORT_VERSION
                    " yet, and this one is discarded: send the commands without MULTI, as with "
                    "pipeline(transaction=False)");
        return;
    }
    if (!dispatch_check(in)) {
        transaction->failed = true;
        return;
    }
    in->command = NULL; /* The command must not count as rejected. */
    if (!transaction->failed && !transaction_add(transaction, count_max, in->argv, in->argc)) {
        transaction->failed = true;
        reply_error(&in->reply,
                    "ERR the transaction has more commands than client-pipeline-max, or "
                    "more bytes than max-request-bytes");
        return;
    }
    transaction->has_keys = transaction->has_keys || command->first != 0;
    reply_simple(&in->reply, "QUEUED");
}

bool multi_intercept(struct invocation *in)
{
    struct session *session = in->session;
    const struct transaction *transaction = session->transaction;

    if (transaction == NULL) {
        return intercept_outside(in);
    }
    if (transaction->running || is_named(in, "reset") || is_named(in, "quit")) {
        return false;
    }
    if (is_named(in, "exec")) {
        if (!transaction->redirected) { /* Otherwise in->reply already holds the redirection. */
            reply_error(&in->reply,
                        transaction->unsupported
                            ? "EXECABORT Transaction discarded because of previous errors: "
                              "transactions are not in Ringfort " RINGFORT_VERSION " yet"
                            : "EXECABORT Transaction discarded because of previous errors.");
        }
        end_transaction(session);
    } else if (is_named(in, "discard")) {
        reply_ok(&in->reply);
        end_transaction(session);
    } else if (is_named(in, "multi")) {
        reply_error(&in->reply, "ERR MULTI calls can not be nested");
    } else {
        const struct command *command =
            command_find_called(&in->clients->index, in->argv, in->argc);
        if (bypasses_transaction(session, command)) {
            return false;
        }
        queue(in, command);
    }
    return true;
}

/* ---- EXEC ---- */

/* The node may have begun to stop since the commands were queued. Cluster-mode clients recognize
 * MOVED only as a whole reply, not inside the array of EXEC, so the check comes before any command
 * runs. */
static bool redirect(struct invocation *in)
{
    struct transaction *transaction = in->session->transaction;
    size_t offset = 0;

    while (in->session->listener_mode == LISTENER_CLUSTER && !transaction->running &&
           !transaction->redirected && offset < transaction->commands.size) {
        struct invocation queued = *in;
        queued.argv = transaction_read(transaction, &offset, &in->clients->arena, &queued.argc);
        queued.command = command_find_called(&in->clients->index, queued.argv, queued.argc);
        transaction->redirected = routing_redirect(&queued);
    }
    return transaction->redirected;
}

/* Run the remaining commands one at a time. Return false if the session is blocked. */
static bool run_queued(struct session *session)
{
    struct transaction *transaction = session->transaction;

    while (session->calls.count == 0 && transaction->next < transaction->commands.size) {
        size_t end = transaction->next;
        uint32_t argc;
        const struct bytes *argv =
            transaction_read(transaction, &end, &session->clients->arena, &argc);
        transaction->running = true;
        session->input.request_size = end - transaction->next; /* For admission control. */
        dispatch_execute(session, argv, argc);
        if (session->block != BLOCK_NONE) {
            return false;
        }
        transaction->next = end;
    }
    if (session->calls.count > 0) {
        session->block = BLOCK_IDLE;
        return false;
    }
    return true;
}

bool multi_exec(struct invocation *in)
{
    struct session *session = in->session;
    struct transaction *transaction = session->transaction;

    if (transaction == NULL || transaction->failed || in->argc != 1 || !is_named(in, "exec") ||
        redirect(in)) {
        return false;
    }
    if (run_queued(session)) {
        transaction->running = false;
        struct call *call = call_new(session, NULL);
        struct reply reply = call_reply(call);
        reply_array(&reply, transaction->count);
        buf_put_bytes(reply.buf, buf_bytes(&transaction->replies));
        end_transaction(session);
        call_finish(call);
    }
    return true;
}
