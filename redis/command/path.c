#include "redis/command/path.h"

#include "base/mutant.h"
#include "quorum/record/message.h"
#include "redis/acl/acl.h"
#include "redis/command/blocked.h"
#include "redis/command/data/bulk_write.h"
#include "redis/command/paged_reads.h"
#include "redis/command/string.h"
#include "redis/pubsub/keyspace_events.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/inflight.h"
#include "redis/session/invocation.h"
#include "redis/session/output.h"

/* Return false if an option is invalid. The request then fails when it starts. */
static bool resolve(const struct invocation *in, struct consistency_options *options)
{
    struct reply ignored = {.buf = output_discard_buffer(in->clients), .resp = 2};

    return consistency_resolve(in->session, &in->consistency, options, &ignored);
}

static bool asks_for_quorum_mode(const struct invocation *in)
{
    struct consistency_options options;

    return resolve(in, &options) && options.one_round;
}

static bool has_default_options(const struct invocation *in)
{
    return !in->has_options && consistency_is_default(in->session);
}

/* Return true if a request can share a commit with others, and still gets what it asks for. */
static bool has_stream_options(const struct invocation *in)
{
    struct consistency_options options;

    return has_default_options(in) ||
           (in->consistency.token.size == 0 && in->consistency.trace.reply == TRACE_REPLY_NONE &&
            resolve(in, &options) && !options.one_round &&
            options.timeout_ms == in->clients->options->request_timeout_ms);
}

/* The order of a stream is the order of submission, and a session with guarantees may have to read
 * first. A large request runs alone, so that a pipeline holds few of them. */
bool path_may_stream(const struct invocation *in)
{
    bool is_exclusive = in->command->path == PATH_BLOCKING
                            ? in->path == PATH_BLOCKING
                            : in->command->traits.admission.exclusive;

    return !is_exclusive && in->session->guarantees == NULL && has_stream_options(in) &&
           in->session->input.request_size < in->clients->options->large_value_bytes;
}

static bool has_transactions(const struct invocation *in)
{
    return options_has_transactions(in->clients->options, in->session->database);
}

/* Return true if the session's database has transactions, and the request has no R or W that they
 * would ignore. */
static bool has_transaction_quorums(const struct invocation *in)
{
    const struct options *node = in->clients->options;
    struct consistency_options options;

    return has_transactions(in) && resolve(in, &options) && options.r <= node->r &&
           options.w <= node->w;
}

/* Return the path of a request that is alone in its session. A transaction in a database that has
 * none fails when it starts. */
static enum command_path lone_path(const struct invocation *in)
{
    const struct command *command = in->command;
    bool is_transaction = in->consistency.token.size > 0;

    switch (command->path) {
    case PATH_READ:
        is_transaction |= !in->keyed && has_transactions(in) && !asks_for_quorum_mode(in);
        break;
    case PATH_COLLECTION_READ:
        if (!is_transaction && !has_transactions(in)) {
            return options_is_quorum_database(in->clients->options, in->session->database) &&
                           command_has_convergent_type(command)
                       ? PATH_READ
                       : PATH_TRANSACTION;
        }
        break;
    case PATH_WRITE:
        if (command->is_plain == NULL || command->is_plain(in)) {
            is_transaction |= keyspace_events_need_order(in->clients) && has_default_options(in) &&
                              has_transaction_quorums(in);
            break;
        }
        [[fallthrough]];
    case PATH_TRANSACTION:
        return !is_transaction && command->run_in_quorum_database != NULL && !has_transactions(in)
                   ? PATH_QUORUM_DATABASE
                   : PATH_TRANSACTION;
    case PATH_BLOCKING:
        return blocked_may_wait(in) ? PATH_BLOCKING : PATH_TRANSACTION;
    default:
        return command->path;
    }
    return is_transaction ? PATH_TRANSACTION : command->path;
}

/* Return true if a plain request is not alone in its pipeline, and may run as a transaction. */
static bool joins_stream(const struct invocation *in)
{
    bool is_plain =
        in->path == PATH_READ || in->path == PATH_COLLECTION_READ || in->path == PATH_WRITE;
    bool is_alone = !in->session->input.has_more && key_order_current(in->session) == ORDER_NONE;

    return is_plain && !is_alone && !MUTANT(pipeline_runs_plain) &&
           !in->command->traits.transaction.never_joins && in->keyed && !in->exclusive &&
           path_may_stream(in) && has_transaction_quorums(in);
}

/* Return true if a request has asked for too little consistency to be ordered with other keys. The
 * batches of a bulk load are plain writes of unrelated keys. */
static bool is_weak(const struct invocation *in)
{
    return !has_transactions(in) || in->command->run == run_rf_bulkwrite ||
           (!has_default_options(in) && asks_for_quorum_mode(in));
}

/* Return true if the quorum read of a collection's head would probably be in vain. A request with
 * a consistency of its own always makes that read, because a transaction would ignore it. */
static bool expects_pages(const struct invocation *in)
{
    const struct session *session = in->session;

    return in->keyed && has_default_options(in) && path_may_stream(in) &&
           paged_reads_guess(in->clients->paged_reads,
                             &(struct paged_read){.user = session->user->name,
                                                  .command = in->command,
                                                  .database = session->database,
                                                  .key = in->key});
}

/* Return true if a read of a collection has so many or such long arguments that it needs time
 * slices anyway. */
static bool is_long_read(const struct invocation *in)
{
    enum { ARGUMENTS_MAX = 64 * 1024, REQUEST_SIZE_MAX = 16 * 1024 * 1024 };

    return (in->argc > ARGUMENTS_MAX || in->session->input.request_size > REQUEST_SIZE_MAX) &&
           has_default_options(in) && has_transaction_quorums(in);
}

/* Return true if a transaction gives a write just what it asks for. A transaction always syncs,
 * uses the cluster's R and W, and leaves no version for the guarantees of a session. */
static bool has_transaction_options(const struct invocation *in)
{
    const struct options *node = in->clients->options;
    struct consistency_options options;

    return node->sync == SYNC_ALWAYS && has_transactions(in) && in->session->guarantees == NULL &&
           resolve(in, &options) && !options.one_round && options.r == node->r &&
           options.w == node->w && options.timeout_ms == node->request_timeout_ms;
}

/* Return true if a plain SET would end sooner as a commit. That takes more CPU time, so the node
 * must have some to spare. The SETs that wait behind a key share one plain write instead. */
static bool prefers_commit(const struct invocation *in)
{
    struct clients *clients = in->clients;

    if (in->command->run != run_set || *clients->io.spare_us == 0 ||
        message_size_is_large(in->session->input.request_size,
                              clients->options->large_value_bytes) ||
        !has_transaction_options(in)) {
        return false;
    }
    struct keyspace *keyspace = clients_keyspace(clients);
    return keyspace != NULL &&
           keyspace_prefers_commit(keyspace, clients->now, in->key, inflight_count(clients));
}

/* For example, a client sends n1 these commands in one pipeline:
 *
 *     SET a 1      More input follows, so it begins a stream as a transaction.
 *     GET b        It joins the stream, and shares the commit of the SET.
 *     RF.GET c     It cannot be a transaction, so it waits until both have ended.
 *     GET d        It waits for the RF.GET. It is then alone, and so is a plain read. */
void path_choose(struct invocation *in)
{
    in->path = lone_path(in);
    if (!command_accesses_data(in->command)) {
        in->order = ORDER_NONE;
        return;
    }
    if (joins_stream(in) ||
        (in->path == PATH_COLLECTION_READ && (expects_pages(in) || is_long_read(in)))) {
        in->path = PATH_TRANSACTION;
    }
    if (in->path == PATH_TRANSACTION && path_may_stream(in)) {
        in->order = ORDER_STREAM;
        in->exclusive = false;
    } else if (is_weak(in) || MUTANT(pipeline_runs_plain)) {
        in->order = ORDER_BY_KEY;
    } else {
        in->order = ORDER_ALONE;
        in->tries_commit = in->path == PATH_WRITE && prefers_commit(in);
    }
}

bool path_is_behind_key(const struct invocation *in)
{
    return in->keyed && in->order == ORDER_BY_KEY &&
           key_order_is_held(in->session, key_position(in->key));
}

bool path_is_behind_calls(const struct invocation *in)
{
    return in->order == ORDER_NONE && in->command->traits.access.publishes &&
           key_order_delays_message(in->session);
}

/* The keyspace event of a write outside the stream could overtake a deferred PUBLISH.
 * A plain SET or RESTORE has events of only a few classes. */
static bool may_overtake_message(const struct invocation *in)
{
    const struct clients *clients = in->clients;
    uint32_t classes =
        in->path == PATH_WRITE ? NOTIFY_STRING | NOTIFY_GENERIC | NOTIFY_REPLACED : UINT32_MAX;

    return key_order_first_message(in->session) != NULL &&
           (keyspace_events_enabled(clients) & classes) != 0 &&
           (clients->pubsub->subscriptions.count > 0 ||
            clients->io.orders_messages(clients->io.context));
}

/* A monitor sees each command when it starts, so it would see the later commands first. */
static bool may_defer_message(const struct invocation *in)
{
    const struct session *session = in->session;

    return !sessions_are_monitored(in->clients) &&
           session->keys.deferred_bytes + session->input.request_size <=
               sessions_output_limit(in->clients);
}

bool path_must_wait(const struct invocation *in)
{
    if (in->order == ORDER_NONE) {
        return path_is_behind_calls(in) && !may_defer_message(in);
    }
    return key_order_must_wait(in->session, in->order) ||
           (in->order != ORDER_STREAM && in->command->traits.access.writes &&
            may_overtake_message(in));
}
