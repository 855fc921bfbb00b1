#include "redis/command/dispatch.h"

#include "base/time_units.h"
#include "keyspace/keyspace.h"
#include "redis/acl/acl.h"
#include "redis/activity/activity.h"
#include "redis/command/admin/acl.h"
#include "redis/command/admin/latency.h"
#include "redis/command/admin/members.h"
#include "redis/command/admin/monitor.h"
#include "redis/command/admin/sentinel.h"
#include "redis/command/admin/slowlog.h"
#include "redis/command/blocked.h"
#include "redis/command/nested.h"
#include "redis/command/path.h"
#include "redis/command/transact.h"
#include "redis/command/unsupported.h"
#include "redis/discovery/routing.h"
#include "redis/info/audit.h"
#include "redis/info/command_stats.h"
#include "redis/pubsub/outbox.h"
#include "redis/session/admission.h"
#include "redis/session/consistency.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/key_order.h"
#include "redis/session/login.h"
#include "redis/session/maxmemory.h"
#include "redis/session/multi_queue.h"
#include "redis/session/symptoms.h"
#include "ring/slot.h"
#include "txn/commit/commit.h"

#include <string.h>

struct dispatcher {
    struct buf early_reply; /* A reply that is written before the request has a call. */
};

struct dispatcher *dispatch_new(void)
{
    struct dispatcher *dispatcher = mem_alloc_zero(1, sizeof(*dispatcher));

    buf_init(&dispatcher->early_reply, CLIENTS_BUF_SIZE_MAX);
    return dispatcher;
}

void dispatch_free(struct clients *clients)
{
    buf_release(&clients->dispatcher->early_reply);
    mem_free(clients->dispatcher);
}

/* ---- Checks: each returns false after writing an error to in->reply ---- */

/* Some tools take any server that knows SENTINEL for a Sentinel. */
static bool is_hidden(const struct session *session, const struct command *command)
{
    return command->traits.form.container && strcmp(command->name, "sentinel") == 0 &&
           !sentinel_is_offered(session);
}

/* Set in->command, and check the number of arguments. */
static bool look_up(struct invocation *in)
{
    const struct command_index *index = &in->clients->index;
    const struct command *command = command_find_called(index, in->argv, 1);

    in->session->last_command = NULL;
    if (command == NULL || is_hidden(in->session, command)) {
        unsupported_command(in);
        return false;
    }
    in->command = command;
    if (in->command->traits.form.container && in->argc >= 2) {
        in->command = command_find_called(index, in->argv, in->argc);
        if (in->command == NULL) {
            unsupported_subcommand(in, command);
            return false;
        }
    }
    in->session->last_command = in->command;
    if (!command_arity_fits(in->command, in->argc)) {
        reply_error_printf(&in->reply, "ERR wrong number of arguments for '%s' command",
                           in->command->name);
        return false;
    }
    return !in->command->traits.form.expensive || invocation_check_expensive(in);
}

/* Check the size of each key, and in cluster mode that all keys have the same slot. */
static bool check_keys(struct invocation *in)
{
    struct command_keys keys = command_keys(in->command, in->argv, in->argc);
    uint32_t count = keys.count;
    bool needs_one_slot = in->session->listener_mode == LISTENER_CLUSTER && count > 1;
    unsigned slot = needs_one_slot ? slot_of(in->argv[command_key_index(&keys, 0)]) : 0;

    for (uint32_t i = 0; i < count; i++) {
        struct bytes key = in->argv[command_key_index(&keys, i)];
        if (key.size > KEY_USER_MAX) {
            reply_error_printf(&in->reply, "ERR key is longer than %d bytes", KEY_USER_MAX);
            return false;
        }
        if (needs_one_slot && slot_of(key) != slot) {
            reply_error(&in->reply, "CROSSSLOT Keys in request don't hash to the same slot");
            return false;
        }
    }
    /* A shard channel has a slot, but it is no key. */
    in->keyed = count == 1 && !in->command->traits.access.publishes &&
                !in->command->traits.admission.subscriber;
    if (in->keyed) {
        in->key = key_encode(&in->clients->arena, in->session->database,
                             in->argv[command_key_index(&keys, 0)]);
    }
    in->exclusive = in->command->traits.admission.exclusive ||
                    in->command->traits.transaction.script ||
                    in->command->traits.transaction.other_database ||
                    in->command->keys == KEYS_SORT || count > 1 || in->consistency.token.size > 0 ||
                    in->consistency.trace.reply != TRACE_REPLY_NONE;
    return true;
}

static bool check_user(struct invocation *in)
{
    if (in->command->traits.admission.changes_members && members_is_proven_return(in)) {
        return true;
    }
    if (!in->command->traits.admission.no_auth && !login_is_authenticated(in->session)) {
        reply_error(&in->reply, "NOAUTH Authentication required.");
        return false;
    }
    return in->session->user->unrestricted || acl_authorize(in);
}

/* Check that the session's user and mode allow the command. */
static bool check_session(struct invocation *in)
{
    const struct session *session = in->session;

    if (session->listener_mode == LISTENER_SENTINEL ? !sentinel_admits(in) : !check_user(in)) {
        return false;
    }
    if (session->resp == 2 && !in->command->traits.admission.subscriber &&
        pubsub_is_subscriber(session) && !multi_queue_is_running(session->multi)) {
        if (check_keys(in)) { /* Redis reports CROSSSLOT first. */
            reply_error_printf(&in->reply,
                               "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
                               "PING / QUIT / RESET are allowed in this context",
                               in->command->name);
        }
        return false;
    }
    /* Redis treats a monitor as a replica, which explains the wording. */
    if (session->mode.monitor &&
        (in->command->traits.access.reads || in->command->traits.access.writes ||
         in->command->traits.access.publishes)) {
        reply_error(&in->reply, "ERR Replica can't interact with the keyspace");
        return false;
    }
    return true;
}

static bool any_member_has_space(const struct cluster_view *view)
{
    for (unsigned i = 0; view->disk_space != DISK_SPACE_OK && i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        if (!member->self && member->live && member->disk_space == DISK_SPACE_OK) {
            return true;
        }
    }
    return view->disk_space == DISK_SPACE_OK;
}

/* Refuse a command that adds data if no member could store it. Otherwise its coordinator checks for
 * each key whether enough replicas have space. */
static bool check_disk_space(struct invocation *in, const struct cluster_view *view)
{
    const struct shell_stats *shell = in->clients->io.shell_stats(in->clients->io.context);
    const struct options *options = in->clients->options;

    /* The writer of a cache first waits for eviction. */
    if (any_member_has_space(view) || shell == NULL ||
        options_policy(options, in->session->database) != POLICY_NO_EVICTION) {
        return true;
    }
    reply_error_printf(&in->reply,
                       "MISCONF writes are refused: %llu MB free%s on %s, disk-reserve is %llu MB; "
                       "free some space or lower disk-reserve",
                       (unsigned long long)shell->disk_free_bytes >> 20,
                       shell->disk_free_bytes == 0 ? " (or no inodes)" : "", options->data_dir,
                       (unsigned long long)options->disk_reserve_bytes >> 20);
    return false;
}

/* A script is refused only when it runs, but it must wait as any other command. */
static bool check_maxmemory(struct invocation *in)
{
    in->must_hold = in->call == NULL && maxmemory_must_wait(in->session);
    if (!in->must_hold && in->command->traits.access.denyoom &&
        maxmemory_refuses_request(in->session)) {
        reply_error(&in->reply, ERROR_OOM);
        return false;
    }
    return true;
}

/* Check that the node can run the command, or set in->must_hold if it soon may. */
static bool check_node(struct invocation *in)
{
    if ((command_accesses_data(in->command) && routing_redirect(in)) || !hold_admits(in)) {
        return false;
    }
    return in->must_hold || !command_adds_data(in->command) ||
           (check_maxmemory(in) && (!in->command->traits.access.denyoom ||
                                    check_disk_space(in, clients_view(in->clients))));
}

static bool check_feature_level(struct invocation *in)
{
    uint8_t level = feature_level_in_use(clients_view(in->clients)->agreed->feature_level);

    if (in->command->feature_level > level && !in->must_hold) {
        reply_error_printf(&in->reply, ERROR_FEATURE_LEVEL, "command", in->command->name,
                           in->command->feature_level, level);
        return false;
    }
    return true;
}

/* A command on data lists and copies its arguments in one step. The limit leaves room for an MSET
 * of txn-max-keys, and an import may repeat whatever its source has accepted. */
static bool check_arguments_count(struct invocation *in)
{
    enum { PAIRS_MIN = 1000000, OTHERS_MAX = 1000 };
    uint64_t limit =
        2ULL * MAX(in->clients->options->txn_keys_max, (uint32_t)PAIRS_MIN) + OTHERS_MAX;

    if (in->argc > limit && command_accesses_data(in->command) && !in->session->mode.bulk_load) {
        reply_error_printf(&in->reply,
                           "ERR a command can have at most %llu arguments; split it, or raise "
                           "txn-max-keys",
                           (unsigned long long)limit);
        return false;
    }
    return true;
}

static bool check_command(struct invocation *in)
{
    return look_up(in) && check_arguments_count(in) && check_session(in) && check_node(in) &&
           (in->command->feature_level == 0 || check_feature_level(in));
}

/* Parse the options of RF.WITH, and continue with the command that follows them. */
static bool unwrap_with(struct invocation *in)
{
    uint32_t at = 1;

    if (!consistency_parse(in, &at, false, &in->consistency)) {
        return false;
    }
    if (at == in->argc) {
        reply_error(&in->reply, "ERR RF.WITH needs a command after its options");
        return false;
    }
    if (command_find_called(&in->clients->index, in->argv + at, 1) == NULL) {
        reply_error_with_argument(&in->reply, "ERR unknown option or command '", in->argv[at],
                                  "'; RF.WITH takes the options R, W, CONSISTENCY, SLOPPY, SCOPE, "
                                  "TIMEOUT, TOKEN, TRACE and TRACEPARENT, and then a command");
        return false;
    }
    in->has_options = true;
    in->argv += at;
    in->argc -= at;
    if (!check_command(in)) {
        return false;
    }
    if (!in->command->traits.form.tunable) {
        reply_error_printf(&in->reply, "ERR RF.WITH does not take the command '%s'",
                           in->command->name);
        return false;
    }
    if (in->consistency.token.size > 0 && in->command->path == PATH_HANDLER &&
        in->command->in_multi != IN_MULTI_EXEC) {
        reply_error_printf(&in->reply,
                           "ERR RF.WITH TOKEN needs a transaction, which '%s' cannot be",
                           in->command->name);
        return false;
    }
    return true;
}

bool dispatch_check(struct invocation *in)
{
    return check_command(in) && (!in->command->traits.form.with || unwrap_with(in)) &&
           check_keys(in);
}

/* ---- Waiting ---- */

enum session_block dispatch_wait_reason(struct invocation *in)
{
    struct session *session = in->session;
    bool has_password = in->command->traits.admission.password ||
                        (in->command->traits.admission.password_option && in->argc >= 5);
    size_t published_size = session->published_size;

    if (in->must_hold) {
        hold_schedule_retry(in->clients);
        return BLOCK_START;
    }
    if (hold_is_paused(in->clients, in->command)) {
        return BLOCK_PAUSE;
    }
    if (session->delays_count > 0) {
        return BLOCK_WAITERS;
    }
    /* A large request waits in the input buffer, from where it need not be copied. */
    if ((in->exclusive || session->input.request_size >= REFBUF_SHARED_MIN) &&
        session->calls.count > 0) {
        return BLOCK_IDLE;
    }
    if (path_must_wait(in)) {
        return BLOCK_ORDER;
    }
    if (has_password && login_must_wait(session)) {
        return BLOCK_LOGIN;
    }
    if (in->command->traits.access.publishes &&
        !pubsub_may_publish(session, in->argv[1].size + in->argv[2].size)) {
        return BLOCK_PEERS;
    }
    /* The outbox would have to copy a large message. */
    if (!outbox_is_empty(in->clients) &&
        (in->command->traits.access.publishes
             ? in->argv[2].size > PUBLICATION_LARGE_SIZE
             : command_accesses_data(in->command) && outbox_is_full(in->clients))) {
        return BLOCK_PEERS;
    }
    /* A transaction's messages are known only after its commit, and cannot wait then. The session's
     * next transaction waits instead, until the links have room for as many bytes again. */
    if ((in->command->traits.transaction.script || session->multi != NULL) && published_size > 0 &&
        !pubsub_may_publish(session, published_size)) {
        return BLOCK_PEERS;
    }
    if (command_adds_data(in->command) && !maxmemory_admits(session)) {
        return BLOCK_EVICTION;
    }
    if (command_accesses_data(in->command) &&
        !admission_try(in, consistency_is_regional(session, &in->consistency))) {
        return BLOCK_ADMISSION;
    }
    return BLOCK_NONE;
}

bool dispatch_may_refuse(const struct command *command)
{
    return command_accesses_data(command) && command->in_multi != IN_MULTI_WATCH &&
           !command_has_word(command->acl, BYTES_LITERAL("connection"));
}

void dispatch_refuse_overdue(struct invocation *in)
{
    admission_on_overdue(in->session);
    in->clients->stats.shed++;
    symptoms_note(in->clients, SYMPTOM_SHEDDING);
    reply_error(&in->reply, ERROR_OVERLOADED);
}

static struct call *call_of(const struct invocation *in)
{
    struct call *call = call_new(in->session, in->command);

    call->path = in->path;
    if (command_adds_data(in->command)) {
        maxmemory_on_start(call);
    }
    return call;
}

/* Defer a request whose key is in flight. `argv` is the whole request, including any RF.WITH. */
static enum session_block defer(struct invocation *in, const struct bytes *argv, uint32_t argc)
{
    uint64_t position = key_position(in->key);
    enum coalesce_kind kind = in->has_options || in->path == PATH_TRANSACTION
                                  ? COALESCE_NONE
                                  : command_coalesce_kind(in->command, argc);

    if (!key_order_reserve(in->session, position)) {
        return BLOCK_KEY;
    }
    struct call *call = call_of(in);
    key_order_hold(call, position);
    key_order_enter(call, in->order);
    key_order_defer(call, kind, argv, argc);
    return BLOCK_NONE;
}

/* ---- Running ---- */

struct invocation dispatch_invocation(struct session *session, const struct bytes *argv,
                                      uint32_t argc)
{
    struct clients *clients = session->clients;
    struct buf *early_reply = &clients->dispatcher->early_reply;

    ASSERT(argc > 0);
    buf_clear(early_reply);
    clients_read_clock(clients);
    return (struct invocation){
        .clients = clients,
        .session = session,
        .argv = argv,
        .argc = argc,
        .reply = {.buf = early_reply, .resp = session->resp, .errors = &clients->errors},
    };
}

/* Finish `call` with the reply that is already in in->reply. If in->command is set, that command
 * counts as rejected. */
static void reply_early(struct invocation *in, struct call *call)
{
    struct reply reply = call_reply(call);

    if (in->command != NULL) {
        command_stats_add_rejected(in->clients, in->command);
        audit_on_rejected(in);
        if (in->reply.buf->size > 0 && in->reply.buf->data[0] == '-') {
            symptoms_on_error(call, in->command);
        }
    }
    buf_put_bytes(reply.buf, buf_bytes(in->reply.buf));
    call->command = NULL;
    call_finish(call);
}

enum session_block dispatch_reply(struct invocation *in)
{
    reply_early(in, call_new(in->session, NULL));
    return BLOCK_NONE;
}

static bool resolve_consistency(struct invocation *in)
{
    struct call *call = in->call;

    if (!command_accesses_data(in->command)) {
        return true;
    }
    if (!consistency_resolve(in->session, &in->consistency, &call->consistency, &in->reply)) {
        return false;
    }
    call_count_wait(call);
    return true;
}

void dispatch_announce(struct invocation *in)
{
    if (sessions_are_monitored(in->clients) && !in->command->traits.reporting.monitor_after) {
        monitor_on_start(in);
    }
    slowlog_capture(in);
    activity_on_request(in);
    in->clients->stats.commands++;
    in->call->writes = in->command->traits.access.writes;
}

static enum run run_command(struct invocation *in)
{
    switch (in->call->path) {
    case PATH_TRANSACTION:
        return run_transaction(in);
    case PATH_BLOCKING:
        return run_blocking(in);
    case PATH_QUORUM_DATABASE:
        return in->command->run_in_quorum_database(in);
    default:
        return in->command->run(in);
    }
}

static void run_handler(struct invocation *in)
{
    struct call *call = in->call;
    bool is_monitored = sessions_are_monitored(in->clients);

    step_profile_enter(in->clients->io.profile, "command", in->command->name);
    dispatch_announce(in);
    if (in->clients->options->trace_one_in != 0 || in->has_options || in->session->multi != NULL) {
        call_trace_attach(call, call_trace_begin(in, call->timing.queued_us));
    }
    audit_begin(in);
    in->reply = call_reply(call);
    if (!resolve_consistency(in) || run_command(in) == RUN_REPLIED) {
        call_finish(call);
    } else {
        audit_on_started(in->clients, call);
    }
    if (is_monitored && in->command->traits.reporting.monitor_after) {
        monitor_feed(in);
    }
}

static void start_call(struct invocation *in)
{
    in->call = call_of(in);
    if (in->keyed) {
        key_order_hold(in->call, key_position(in->key));
    }
    key_order_enter(in->call, in->order);
    if (in->exclusive) {
        call_set_exclusive(in->call);
    }
    run_handler(in);
}

enum session_block dispatch_run(struct invocation *in, const struct bytes *argv, uint32_t argc)
{
    path_choose(in);
    /* A command that joins a subscription runs beside the exclusive call of that subscription. */
    in->exclusive = in->exclusive && !in->session->calls.exclusive;
    enum session_block block = dispatch_wait_reason(in);
    if (block != BLOCK_NONE) {
        return block;
    }
    if (path_is_behind_key(in)) {
        return defer(in, argv, argc);
    }
    if (path_is_behind_calls(in)) {
        key_order_defer_message(call_of(in), argv, argc);
    } else {
        start_call(in);
    }
    return BLOCK_NONE;
}

void dispatch_run_at_once(struct invocation *in)
{
    ASSERT(!command_accesses_data(in->command));
    in->call = call_of(in);
    run_handler(in);
}

/* ---- The hooks of redis/session/ ---- */

void dispatch_resume(struct call *call)
{
    struct clients *clients = call->clients;
    uint64_t timeout_ns = clients->options->request_timeout_ms * NS_PER_MS;
    /* The arguments are copied because a coalesced operation can outlive this call. */
    struct bytes packed = arena_copy_bytes(&clients->arena, buf_bytes(&call->args));
    uint32_t argc;
    const struct bytes *argv = command_args_unpack(&clients->arena, packed, &argc);
    struct invocation in = dispatch_invocation(call->session, argv, argc);

    in.call = call;
    buf_clear(&call->args); /* The handler finds the call as if it had not been deferred. */
    /* Without this check, each command on the key would wait for a full timeout in turn. */
    if (call->timed_out && clients->now.ns - call->arrived_ns >= timeout_ns) {
        reply_error(&in.reply, "TRYAGAIN no quorum: this command timed out behind an earlier "
                               "command on the same key; nothing was applied");
        symptoms_on_error(call, call->command);
        reply_early(&in, call);
        return;
    }
    if (admission_is_overdue(call->session, call->arrived_ns) &&
        dispatch_may_refuse(call->command)) {
        dispatch_refuse_overdue(&in);
        symptoms_on_error(call, call->command);
        reply_early(&in, call);
        return;
    }
    call->timed_out = false;
    call->started_ns = clients->now.ns;
    call->timing = call_timing_start(call->session, call->arrived_ns);
    uint8_t selected = in.session->database; /* A later SELECT may have run. */
    in.session->database = call->database;
    if (dispatch_check(&in)) {
        run_handler(&in);
    } else {
        reply_early(&in, call);
    }
    in.session->database = selected;
}

/* Report a command that accesses little data, and does not wait for other clients. */
static void report_if_small(const struct call *call)
{
    const struct command *command = call->command;
    bool accesses_data = command_accesses_data(command) || command->in_multi == IN_MULTI_EXEC;
    struct keyspace *keyspace = clients_keyspace(call->clients);

    if (keyspace != NULL && accesses_data && command->path != PATH_BLOCKING &&
        MAX(call->value_bytes, (uint64_t)call->request_size) <= TXN_BULK_SIZE) {
        keyspace_note_small_request(keyspace);
    }
}

void dispatch_on_done(struct call *call)
{
    if (call->session != NULL && call->session->nested != NULL) {
        nested_on_done(call); /* The command is recorded with the result of its transaction. */
        return;
    }
    struct clients *clients = call->clients;
    uint64_t us = (clients_read_clock(clients) - call->timing.clock_ns) / 1000;
    struct call_duration duration = call_timing_finish(&call->timing, us);

    if (call->failed && call->command->in_multi == IN_MULTI_WATCH && call->session != NULL) {
        multi_queue_refuse_watch(call->session);
    }
    if (call->session != NULL && ((call->writes && !call->command->traits.access.denyoom) ||
                                  call->command->in_multi == IN_MULTI_EXEC)) {
        maxmemory_on_delete(call->session, call->command);
    }
    if (call->failed) {
        symptoms_on_error(call, call->command);
    }
    audit_end(call);
    command_stats_add(clients, call->command, us, call->failed);
    latency_monitor_add(clients, call->command, us);
    /* EXEC is one request, whatever it contains. */
    if (call->session == NULL || !multi_queue_is_running(call->session->multi)) {
        command_stats_add_request(clients, call->command, &duration);
        call->account->unreported[USAGE_RUN_US] += us;
        call->account->unreported[USAGE_QUEUED_US] += call->timing.queued_us;
        report_if_small(call);
        symptoms_on_done(call, &duration);
    }
    slowlog_add(call, &duration);
    if (call->monitor_line != NULL) {
        monitor_on_done(call);
    }
}
