#include "redis/command/incoming.h"

#include "redis/command/admin/connection.h"
#include "redis/command/data/pubsub.h"
#include "redis/command/dispatch.h"
#include "redis/command/multi.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/admission.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/login.h"
#include "redis/session/maxmemory.h"
#include "redis/session/multi_queue.h"

/* A web page can make a browser send HTTP to this port, with commands in the body. As in Redis, the
 * connection is closed at the first sign of HTTP. */
static bool close_if_http(struct session *session, struct bytes name)
{
    if (!bytes_equal_nocase(name, "post") && !bytes_equal_nocase(name, "host:")) {
        return false;
    }
    if (login_is_authenticated(session)) { /* Unauthenticated clients must not fill the log. */
        clients_log(session->clients, LOG_WARNING,
                    "a client sent POST or Host:, which may be a cross-protocol attack from a web "
                    "page; its connection is closed");
    }
    lifecycle_close_after_replies(session);
    return true;
}

/* Answer a request that has failed its checks. This also fails the transaction that it is part of.
 */
static enum session_block reject(struct invocation *in, enum command_in_multi rule)
{
    if (rule == IN_MULTI_EXEC) {
        return multi_abort(in);
    }
    if (in->session->multi != NULL) {
        in->session->multi->failed = true;
    } else if (rule == IN_MULTI_WATCH && in->argc > 1) {
        multi_queue_refuse_watch(in->session);
    }
    return dispatch_reply(in);
}

/* Return true if the limits of the session's user apply to a request. They do not apply to AUTH and
 * the like, because the connection may be that of another user. */
static bool is_request_of_user(const struct invocation *in)
{
    const struct command *command = command_find_called(&in->clients->index, in->argv, 1);

    return login_is_authenticated(in->session) &&
           (command == NULL || !command->traits.admission.no_auth);
}

/* The commands that a subscriber may send all reply at once, so their replies can wait together
 * with the confirmations of an earlier one. */
static bool joins_subscription(const struct invocation *in)
{
    if (!pubsub_collects_confirmations(in->session)) {
        return false;
    }
    const struct command *command = command_find_called(&in->clients->index, in->argv, 1);
    return command != NULL && command->traits.admission.subscriber &&
           !pubsub_is_long_change(in->session, command, in->argc) &&
           !(command->run == run_reset && pubsub_has_many(in->session));
}

static enum session_block refuse_connection(struct invocation *in, const char *error)
{
    in->clients->stats.connections_rejected++;
    reply_error(&in->reply, error);
    (void)dispatch_reply(in);
    lifecycle_close_after_replies(in->session);
    return BLOCK_NONE;
}

/* Return true if queue-max-time-ms is on, and applies to a checked request. */
static bool has_wait_limit(const struct invocation *in)
{
    if (in->clients->options->queue_max_time_ms == 0) {
        return false;
    }
    if (in->session->multi == NULL) {
        return dispatch_may_refuse(in->command);
    }
    return in->command->in_multi == IN_MULTI_EXEC && multi_may_refuse(in);
}

/* Run or queue a checked request, whose words are `argv`, or return why it must wait. */
static enum session_block run(struct invocation *in, const struct bytes *argv, uint32_t argc)
{
    if (in->session->multi == NULL || in->command->in_multi == IN_MULTI_RUNS) {
        return dispatch_run(in, argv, argc);
    }
    if (in->command->in_multi == IN_MULTI_EXEC) {
        return multi_begin_exec(in);
    }
    /* Any other hold is left to EXEC. */
    if (in->must_hold && maxmemory_must_wait(in->session)) {
        return dispatch_wait_reason(in);
    }
    multi_add(in);
    return dispatch_reply(in);
}

enum session_block incoming_execute(struct session *session, const struct bytes *argv,
                                    uint32_t argc)
{
    struct invocation in = dispatch_invocation(session, argv, argc);

    if (session->calls.exclusive && !joins_subscription(&in)) {
        return BLOCK_IDLE;
    }
    if (multi_queue_is_running(session->multi)) {
        return multi_continue_exec(&in);
    }
    if (close_if_http(session, argv[0])) {
        return BLOCK_NONE;
    }
    if (!session->login.is_counted && !login_on_command(session, argv, argc)) {
        login_note_full(in.clients);
        return refuse_connection(&in, LOGIN_FULL_ERROR);
    }
    if (!session->login.is_counted && is_request_of_user(&in)) {
        if (!login_user_has_slot(session, session->user)) {
            return refuse_connection(&in, LOGIN_USER_FULL_ERROR);
        }
        login_count(session);
    }
    if (admission_must_wait(session) && is_request_of_user(&in)) {
        admission_wait(session);
        return BLOCK_ADMISSION;
    }
    bool accepted = dispatch_check(&in);
    enum command_in_multi rule = in.command == NULL ? IN_MULTI_QUEUED : in.command->in_multi;
    if (!accepted) {
        return reject(&in, rule);
    }
    if (session->admission.verdict == ADMISSION_REFUSE) {
        reply_error(&in.reply, ERROR_OVERLOADED);
        return reject(&in, rule);
    }
    bool is_limited = has_wait_limit(&in);
    if (is_limited && admission_is_overdue(session, session->input.arrived_ns)) {
        dispatch_refuse_overdue(&in);
        return reject(&in, rule);
    }
    enum session_block block = run(&in, argv, argc);
    if (is_limited && block == BLOCK_ADMISSION) {
        admission_wake_when_overdue(session);
    }
    return block;
}
