#include "redis/command/admin/users.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/hex.h"
#include "config/cluster_settings.h"
#include "config/secret.h"
#include "redis/acl/catalog.h"
#include "redis/acl/selector.h"
#include "redis/command/admin/sync.h"
#include "redis/command/data/pubsub.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/tracking/tracking.h"
#include "redis/types/program.h"
#include "ring/membership/feature_level.h"

#define CATALOG_KEY BYTES_LITERAL("users")
#define PASSWORD_NAME BYTES_LITERAL("requirepass")

enum {
    USERS_DATABASE = 19, /* An internal database: see key_is_internal. */
    /* The limit of the users in the catalog is max-value-bytes, within these bounds. */
    CATALOG_LIMIT_MIN = 256 * 1024,
    CATALOG_LIMIT_MAX = 4 * 1024 * 1024,
};

/* ---- The change ---- */

/* The result of a command. */
struct change {
    uint32_t deleted_count;
    struct bytes error;   /* A message without the prefix ERR; empty if the command is valid. */
    struct bytes catalog; /* After an error, the unchanged catalog. */
};

static void change_encode(struct change change, struct buf *out)
{
    buf_put_be32(out, change.deleted_count);
    buf_put_sized(out, change.error);
    buf_put_bytes(out, change.catalog);
}

static struct change change_decode(struct reader *in)
{
    struct change change = {.deleted_count = reader_be32(in)};

    change.error = reader_sized(in);
    change.catalog = reader_bytes(in, reader_left(in));
    return change;
}

/* Write to the empty buffer `next` the result of CONFIG SET or RF.CONFIG RESET, whose names and
 * values have been checked. The value of `requirepass` is a rule for the user "default", and the
 * settings record only that there is a password. */
static void change_settings(const struct data_host *host, struct bytes base,
                            const struct bytes *argv, uint32_t argc, struct buf *next,
                            struct buf *error)
{
    uint32_t step = bytes_equal_nocase(argv[1], "set") ? 2 : 1;
    const struct bytes *password = NULL;
    struct buf settings;

    buf_init(&settings, SIZE_MAX);
    buf_put_bytes(&settings, acl_catalog_settings(base));
    for (uint32_t i = 2; i + step <= MIN(argc, (uint32_t)COMMAND_EXPENSIVE_ARGS_MAX); i += step) {
        if (step == 2 && bytes_equal(argv[i], PASSWORD_NAME)) {
            password = &argv[i + 1];
            bool is_removed = bytes_equal(*password, BYTES_LITERAL("nopass"));
            cluster_settings_set(&settings, argv[i], is_removed ? NULL : &BYTES_LITERAL("(set)"));
        } else {
            cluster_settings_set(&settings, argv[i], step == 2 ? &argv[i + 1] : NULL);
        }
    }
    acl_catalog_set_settings(base, buf_bytes(&settings), next);
    buf_release(&settings);
    if (password != NULL) {
        const struct bytes rules[] = {BYTES_LITERAL("default"), BYTES_LITERAL("resetpass"),
                                      *password};
        struct buf before = *next;
        buf_init(next, before.size_max);
        (void)acl_catalog_set_user(host->acl, buf_bytes(&before), rules, ARRAY_COUNT(rules), next,
                                   error);
        if (host->options->requirepass[0] != '\0') {
            buf_clear(error); /* A command that removes the password removes that one too. */
        }
        buf_release(&before);
    }
}

/* Apply the command `argv` to `base`. Write the encoded result to the empty buffer `out`, and
 * return the result, which points into `out`. */
static struct change change_catalog(const struct data_host *host, struct bytes base,
                                    const struct bytes *argv, uint32_t argc, struct buf *out)
{
    uint64_t limit = MIN(MAX(host->options->max_value_bytes, (uint64_t)CATALOG_LIMIT_MIN),
                         (uint64_t)CATALOG_LIMIT_MAX);
    bool is_delete = bytes_equal_nocase(argv[1], "deluser");
    uint32_t deleted_count = 0;
    struct buf next, error;

    buf_init(&next, SIZE_MAX);
    buf_init(&error, SIZE_MAX);
    for (uint32_t i = 2; is_delete && i < argc && error.size == 0; i++) {
        if (bytes_equal(acl_until_nul(argv[i]), BYTES_LITERAL("default"))) {
            buf_printf(&error, "The 'default' user cannot be removed");
        }
    }
    if (is_delete && error.size == 0) {
        deleted_count = acl_catalog_delete_users(host->acl, base, argv + 2, argc - 2, &next);
    } else if (bytes_equal_nocase(argv[1], "setuser")) {
        if (acl_catalog_set_user(host->acl, base, argv + 2, argc - 2, &next, &error) &&
            next.size > MAX(limit + acl_catalog_settings(base).size, (uint64_t)base.size)) {
            buf_printf(&error, "the rules of all users together would exceed %llu bytes",
                       (unsigned long long)limit);
        }
    } else if (!is_delete) {
        change_settings(host, base, argv, argc, &next, &error);
    }
    change_encode((struct change){deleted_count, buf_bytes(&error),
                                  error.size == 0 ? buf_bytes(&next) : base},
                  out);
    buf_release(&error);
    buf_release(&next);
    struct reader in = reader_of(buf_bytes(out));
    return change_decode(&in);
}

void apply_catalog_change(struct data_call *call)
{
    struct data_context *context = call->context;
    struct bytes key = txn_view_key(context->view, USERS_DATABASE, CATALOG_KEY);
    struct txn_value stored;
    enum txn_get got;
    struct buf out;

    while ((got = txn_view_get(context->view, key, &stored)) != TXN_GET_FOUND &&
           got != TXN_GET_ABSENT) {
        data_suspend(context);
    }
    /* This node's copy is newer than the record if the record's partition has lost data. */
    struct bytes base = acl_catalog_installed(context->host.acl);
    if (got == TXN_GET_FOUND && acl_catalog_is_valid(stored.bytes) &&
        acl_catalog_version(stored.bytes) > acl_catalog_version(base)) {
        base = stored.bytes;
    }
    buf_init(&out, SIZE_MAX);
    struct change change = change_catalog(&context->host, base, call->argv, call->argc, &out);
    reply_bulk(call->reply, buf_bytes(&out));
    if (!bytes_equal(change.catalog, base)) {
        struct txn_value next = {.type = VALUE_STRING, .bytes = change.catalog};
        (void)txn_view_put(context->view, key, &next); /* A failure ends the transaction. */
    }
    buf_release(&out);
}

/* ---- The command ---- */

/* The state of a call. */
struct request {
    bool revokes;
    uint32_t deleted_count;
    struct buf args, error;
    struct buf local; /* See struct settings_change. */
    void (*apply_local)(struct clients *clients, struct bytes local);
};

static void release_request(struct call *call)
{
    struct request *request = call->state;

    buf_release(&request->args);
    buf_release(&request->error);
    buf_release(&request->local);
}

static void finish(struct call *call)
{
    if (call->session != NULL) {
        call->session->changes_users = false;
    }
    call_finish(call);
}

static void fail(struct call *call, struct bytes error)
{
    struct reply reply = call_reply(call);

    reply_error_bytes(&reply, error);
    finish(call);
}

/* Return "user" or "setting": what the call changes. */
static const char *subject_of(const struct call *call)
{
    return strncmp(call->command->name, "acl|", strlen("acl|")) == 0 ? "user" : "setting";
}

static void reply_invalid(struct reply *reply, struct bytes error)
{
    reply_error_printf(reply, "ERR %.*s", (int)error.size, (const char *)error.data);
}

static void on_shared(struct call *call, const void *answer)
{
    const struct users_shared *shared = answer;
    const struct request *request = call->state;

    if (!shared->has_majority) {
        fail(call, bytes_of(arena_printf(&call->clients->arena,
                                         "UNCERTAIN fewer than a majority of the members have "
                                         "confirmed the change of %ss; it may still take effect, "
                                         "so repeat the command",
                                         subject_of(call))));
        return;
    }
    struct reply reply = call_reply(call);
    if (request->error.size > 0) {
        reply_invalid(&reply, buf_bytes(&request->error));
    } else if (request->revokes && shared->unconfirmed != NULL) {
        reply_error_printf(&reply,
                           "UNCERTAIN the revocation is in effect, except in the quorum databases "
                           "of the members that have not confirmed it: %s",
                           shared->unconfirmed);
    } else if (strcmp(call->command->name, "acl|deluser") == 0) {
        reply_integer(&reply, request->deleted_count);
    } else {
        reply_ok(&reply);
    }
    finish(call);
}

static struct bytes failure_text(const struct call *call, enum outcome outcome)
{
    struct arena *arena = &call->clients->arena;

    if (outcome == OUTCOME_UNCERTAIN) {
        return bytes_of(arena_printf(arena,
                                     "UNCERTAIN too few replicas have confirmed the change of %ss; "
                                     "it may still take effect, so repeat the command",
                                     subject_of(call)));
    }
    const char *cause = outcome == OUTCOME_DISK_FULL
                            ? "MISCONF too few replicas have a quarter of disk-reserve free: lower "
                              "that option on the full nodes with CONFIG SET, and try again"
                        : outcome == OUTCOME_SIZE_LIMIT
                            ? "ERR the users are larger than txn-max-bytes"
                            : "TRYAGAIN no quorum: too few members are available";
    return bytes_of(arena_printf(arena, "%s; no %s was changed", cause, subject_of(call)));
}

/* Reply to a call that has not made a new catalog. */
static void fail_unchanged(struct call *call, enum outcome outcome)
{
    if (outcome == OUTCOME_CLIENT_LEFT) {
        struct reply reply = call_reply(call);
        outcome_reply_txn_error(&reply, call->clients, &(struct txn_result){.outcome = outcome});
        finish(call);
    } else {
        fail(call, failure_text(call, outcome));
    }
}

/* An error can mean that an earlier attempt has changed the catalog but has not shared it, as when
 * a password is removed twice. The client therefore gets the error only after it is shared. */
static void share(struct call *call, struct change change)
{
    struct request *request = call->state;

    request->deleted_count = change.deleted_count;
    buf_put_bytes(&request->error, change.error);
    if (change.error.size == 0 && request->local.size > 0) {
        request->apply_local(call->clients, buf_bytes(&request->local));
    }
    struct cluster_query query = {CLUSTER_QUERY_SHARE_USERS, .catalog = change.catalog};
    operation_query(call, query, on_shared, &(struct users_shared){.has_majority = false});
}

static void on_reserved(struct call *call, const void *answer)
{
    const uint64_t *version = answer;
    const struct request *request = call->state;
    const struct data_host host = {.options = call->clients->options, .acl = call->clients->acl};
    struct buf result, next;
    uint32_t argc;

    if (*version == 0 || cutoff_has_passed(&call->cutoff, call->clients->now.ns)) {
        fail_unchanged(call, *version == 0 ? OUTCOME_NO_QUORUM : OUTCOME_CLIENT_LEFT);
        return;
    }
    const struct bytes *argv =
        command_args_unpack(&call->clients->arena, buf_bytes(&request->args), &argc);
    buf_init(&result, SIZE_MAX);
    buf_init(&next, SIZE_MAX);
    struct change change =
        change_catalog(&host, acl_catalog_installed(host.acl), argv, argc, &result);
    acl_catalog_set_version(change.catalog, *version, &next);
    change.catalog = buf_bytes(&next);
    share(call, change);
    buf_release(&next);
    buf_release(&result);
}

static void on_committed(struct call *call, const void *answer)
{
    const struct txn_result *result = answer;
    struct program_output output;
    struct program_result applied;

    if (result->outcome != OUTCOME_DONE) {
        fail_unchanged(call, result->outcome);
        return;
    }
    if (!program_output_parse(result->output, &output) || output.outcome != PROGRAM_RAN ||
        output.results_count != 1) {
        fail(call, failure_text(call, OUTCOME_UNCERTAIN));
        return;
    }
    struct reader in = reader_of(output.body);
    (void)program_next_result(&in, &applied);
    struct bytes text = {applied.reply.data, applied.reply.size - strlen("\r\n")};
    if (text.data[0] == '-') {
        fail(call, acl_skip(text, 1));
        return;
    }
    for (in = reader_of(text); !in.failed && reader_u8(&in) != '\n';) {
        /* Skip the header of the bulk string. */
    }
    struct change change = change_decode(&in);
    if (in.failed || !acl_catalog_is_valid(change.catalog)) {
        fail(call, failure_text(call, OUTCOME_UNCERTAIN));
        return;
    }
    share(call, change);
}

bool users_check_cluster(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);

    if (view->cannot_change_users) {
        reply_error_bytes(&in->reply, failure_text(in->call, OUTCOME_NO_QUORUM));
    }
    return !view->cannot_change_users;
}

bool users_check_secret(struct invocation *in)
{
    bool is_missing = acl_is_open(in->clients->acl) &&
                      secret_is_missing_in(in->clients->options, clients_view(in->clients)->agreed);

    if (is_missing) {
        reply_error(&in->reply, "ERR the user default cannot have a password or be off: without "
                                "secret-file " SECRET_ADVICE);
    }
    return !is_missing;
}

/* Return `rule`, but #hash for >password and !hash for <password. */
static struct bytes without_password(struct arena *arena, struct bytes rule)
{
    uint8_t hash[32];

    if (rule.size == 0 || (rule.data[0] != '>' && rule.data[0] != '<')) {
        return rule;
    }
    hash_sha256(acl_skip(rule, 1), hash);
    return bytes_of(arena_printf(arena, "%c%s", rule.data[0] == '>' ? '#' : '!',
                                 hex_text(arena, hash, sizeof(hash))));
}

static void start_transaction(struct invocation *in, const struct bytes *argv, uint32_t argc)
{
    struct bytes key = key_encode(&in->clients->arena, USERS_DATABASE, CATALOG_KEY);
    struct buf program;

    buf_init(&program, CLIENTS_BUF_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, 0, argv, argc);
    operation_transact(in->call,
                       &(struct txn_request){.program = buf_bytes(&program),
                                             .keys = &key,
                                             .keys_count = 1,
                                             .timeout_ms = in->clients->options->request_timeout_ms,
                                             .local = true},
                       on_committed);
    buf_release(&program);
}

static enum run start(struct invocation *in, const struct bytes *argv, uint32_t argc,
                      struct request first, struct bytes local)
{
    struct request *request = call_set_state(in->call, mem_alloc(sizeof(first)), release_request);

    *request = first;
    buf_init(&request->args, SIZE_MAX);
    buf_init(&request->error, SIZE_MAX);
    buf_init(&request->local, SIZE_MAX);
    buf_put_bytes(&request->local, local);
    in->session->changes_users = true;
    if (clients_view(in->clients)->agreed->feature_level < FEATURE_LEVEL_3_0) {
        start_transaction(in, argv, argc);
        return RUN_STARTED;
    }
    command_args_pack(&request->args, argv, argc);
    operation_query(in->call, (struct cluster_query){.kind = CLUSTER_QUERY_RESERVE_USERS},
                    on_reserved, &(uint64_t){0});
    return RUN_STARTED;
}

/* Return true if a rule of ACL SETUSER can take a right away from `user`. A first password does
 * that, and still counts when it is repeated. `rule` has passed through without_password. */
static bool rule_revokes(const struct acl_user *user, struct bytes rule)
{
    static const char WORDS[] =
        "off nocommands clearselectors reset resetpass resetkeys resetchannels";

    if (rule.size > 0 && rule.data[0] == '#') {
        return user->nopass || acl_has_only_password(user, rule);
    }
    return rule.size > 0 && (strchr("-!", rule.data[0]) != NULL || command_has_word(WORDS, rule));
}

/* Return true if ACL SETUSER or ACL DELUSER is a revocation. The words of the command decide, and
 * not its effect on this node, so that a repeated command gets the same reply. */
static bool is_revocation(const struct acl *acl, const struct bytes *argv, uint32_t argc)
{
    const struct acl_user *user = acl_find(acl, argv[2]);
    bool revokes = false;

    if (bytes_equal_nocase(argv[1], "deluser")) {
        for (uint32_t i = 2; i < argc && !revokes; i++) {
            revokes = acl_find(acl, argv[i]) != NULL || acl_catalog_has(acl, argv[i]);
        }
    } else if (user != NULL) {
        for (uint32_t i = 3; i < argc && !revokes; i++) {
            revokes = rule_revokes(user, argv[i]);
        }
    }
    return revokes;
}

enum run run_acl_change(struct invocation *in)
{
    const struct data_host host = {.options = in->clients->options, .acl = in->clients->acl};
    struct buf trial;

    if (!users_check_cluster(in)) {
        return RUN_REPLIED;
    }
    /* A trial on this node's copy keeps a misplaced password out of the audit log. */
    buf_init(&trial, SIZE_MAX);
    struct change change =
        change_catalog(&host, acl_catalog_installed(host.acl), in->argv, in->argc, &trial);
    if (change.error.size > 0) {
        reply_invalid(&in->reply, change.error);
    }
    bool is_valid = change.error.size == 0 &&
                    (acl_catalog_is_open(host.acl, change.catalog) || users_check_secret(in));
    buf_release(&trial);
    if (!is_valid) {
        return RUN_REPLIED;
    }
    struct bytes *argv = arena_copy(&in->clients->arena, in->argv, in->argc * sizeof(*argv));
    for (uint32_t i = 3; i < in->argc && bytes_equal_nocase(argv[1], "setuser"); i++) {
        argv[i] = without_password(&in->clients->arena, argv[i]);
    }
    return start(in, argv, in->argc,
                 (struct request){.revokes = is_revocation(host.acl, argv, in->argc)},
                 BYTES_LITERAL(""));
}

enum run users_change_settings(struct invocation *in, const struct settings_change *change)
{
    struct arena *arena = &in->clients->arena;
    struct bytes *argv = ARENA_ARRAY(arena, struct bytes, change->words_count + 4);
    uint32_t argc = 0;

    argv[argc++] = bytes_of(change->resets ? "rf.config" : "config");
    argv[argc++] = bytes_of(change->resets ? "reset" : "set");
    for (uint32_t i = 0; i < change->words_count; i++) {
        argv[argc++] = change->words[i];
    }
    if (change->password != NULL) {
        const char *rule =
            change->password[0] == '\0' ? "nopass" : arena_printf(arena, ">%s", change->password);
        argv[argc++] = PASSWORD_NAME;
        argv[argc++] = without_password(arena, bytes_of(rule));
    }
    struct request request = {.revokes = change->password != NULL && change->password[0] != '\0',
                              .apply_local = change->apply_local};
    return start(in, argv, argc, request, change->local);
}

/* ---- Open connections ---- */

static bool may_run(const struct session *session, const struct bytes *argv, uint32_t argc)
{
    const struct command *command = command_find_called(&session->clients->index, argv, argc);
    uint32_t at;

    return command != NULL && acl_check(session->user, command, argv, argc, &at) == ACL_ALLOWED;
}

/* Return true if the user's rules allow everything that the session is waiting for. */
static bool may_keep_waiting(const struct session *session, uint64_t *budget)
{
    for (unsigned kind = 0; kind < CHANNEL_KINDS_COUNT; kind++) {
        LIST_FOR (item, &session->subscriptions.lists[kind]) {
            const struct topic *topic =
                CONTAINER_OF(item, struct subscription, session_link)->topic;
            struct bytes name = {topic->name, topic->size};
            if (!acl_may_subscribe(session->user, name, kind == CHANNEL_PATTERN, budget)) {
                return false;
            }
        }
    }
    /* A call that can last for any time is exclusive, and has kept its arguments. */
    const struct call *call =
        session->calls.count > 0 ? CONTAINER_OF(session->calls.list.next, struct call, link) : NULL;
    bool is_running = call != NULL && call->command != NULL && !call->done;
    if (is_running && !pubsub_may_continue(call, budget)) {
        return false;
    }
    if (is_running && (call->path == PATH_BLOCKING || call->command->run == run_sync)) {
        uint32_t argc;
        const struct bytes *argv =
            command_args_unpack(&session->clients->arena, buf_bytes(&call->args), &argc);
        if (argc > 0 && !may_run(session, argv, argc)) {
            return false;
        }
    }
    return !session->mode.monitor || may_run(session, &BYTES_LITERAL("monitor"), 1);
}

/* Close a connection without executing its pending commands. A connection that has requested a
 * change of users receives its reply first. */
static void disconnect(struct session *session)
{
    if (session->changes_users) {
        lifecycle_close_after_replies(session);
    } else {
        lifecycle_close(session);
    }
}

/* Make a connection authenticate again. A monitor or subscriber would go on receiving without that,
 * and is closed. */
static void require_login(struct session *session)
{
    login_reset(session);
    if (!session->login.authenticated && (session->mode.monitor || pubsub_is_subscriber(session))) {
        lifecycle_close(session);
    }
}

static void on_user_changed(void *context, const struct acl_user *user)
{
    struct clients *clients = context;
    uint64_t budget = GLOB_STEPS; /* Subscribers that cannot be checked are disconnected. */
    bool is_starting = !clients_view(clients)->serving;
    bool was_outdated = clients_view(clients)->users != USERS_CURRENT;

    (void)accounts_open(clients, user);
    if (is_starting && acl_catalog_overrides(clients->acl, user->name)) {
        clients_log(clients, LOG_INFO,
                    arena_printf(&clients->arena,
                                 "user %.*s has the rules of ACL SETUSER, which override those of "
                                 "requirepass and users-file",
                                 (int)user->name.size, (const char *)user->name.data));
    }
    LIST_FOR_SAFE (item, after, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->user != user || !session->login.authenticated) {
            continue;
        }
        if (!may_keep_waiting(session, &budget)) {
            disconnect(session);
        } else if (is_starting && user == acl_default(clients->acl)) {
            require_login(session); /* The connection was admitted under outdated rules. */
        } else if ((!user->on || was_outdated) && !session->changes_users) {
            lifecycle_close(session);
        } else {
            tracking_on_user_changed(session, false /* is_replaced */);
        }
    }
}

static void on_user_removing(void *context, const struct acl_user *user)
{
    LIST_FOR_SAFE (item, after, sessions_all(context)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->user == user) {
            login_reset(session);
            login_set(session, session->user, false);
            disconnect(session);
        }
    }
    accounts_close(context, user);
}

void users_expire(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        bool is_operator =
            session->user == acl_default(clients->acl) || login_is_subcommand(session->address);
        bool listens = session->mode.monitor || (pubsub_is_subscriber(session) &&
                                                 session->listener_mode != LISTENER_SENTINEL);
        if (!is_operator || listens) {
            disconnect(session);
        }
    }
}

bool users_install(struct clients *clients, struct bytes catalog)
{
    if (!acl_catalog_is_valid(catalog)) {
        return false;
    }
    acl_catalog_install(clients->acl, catalog,
                        &(struct acl_catalog_events){.context = clients,
                                                     .changed = on_user_changed,
                                                     .removing = on_user_removing});
    return true;
}
