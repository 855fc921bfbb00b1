#include "redis/command/admin/users.h"

#include "base/hash.h"
#include "redis/acl/catalog.h"
#include "redis/acl/selector.h"
#include "redis/info/audit.h"
#include "redis/resp/glob.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/session/operation.h"
#include "redis/session/pubsub.h"
#include "redis/types/program.h"

#define CATALOG_KEY BYTES_LITERAL("users")

enum {
    USERS_DATABASE = 19, /* An internal database: see key_is_internal. */
    /* The limit of the catalog is max-value-bytes, within these bounds. */
    CATALOG_LIMIT_MIN = 256 * 1024,
    CATALOG_LIMIT_MAX = 4 * 1024 * 1024,
};

/* ---- The change ---- */

/* The result of an ACL command. */
struct change {
    uint32_t deleted_count;
    struct bytes error;   /* A message without the prefix ERR; empty if the command is valid. */
    struct bytes catalog; /* After an error, the unchanged catalog. */
};

static void change_encode(struct change change, struct buf *out)
{
    buf_put_be32(out, change.deleted_count);
    buf_put_varint(out, change.error.size);
    buf_put_bytes(out, change.error);
    buf_put_bytes(out, change.catalog);
}

static struct change change_decode(struct reader *in)
{
    struct change change = {.deleted_count = reader_be32(in)};

    change.error = reader_bytes(in, reader_varint(in));
    change.catalog = reader_bytes(in, reader_left(in));
    return change;
}

/* Apply the ACL command `argv` to `base`. Write the encoded result to the empty buffer `out`, and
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
    } else if (!is_delete &&
               acl_catalog_set_user(host->acl, base, argv + 2, argc - 2, &next, &error) &&
               next.size > MAX(limit, (uint64_t)base.size)) {
        buf_printf(&error, "the rules of all users together would exceed %llu bytes",
                   (unsigned long long)limit);
    }
    change_encode((struct change){deleted_count, buf_bytes(&error),
                                  error.size == 0 ? buf_bytes(&next) : base},
                  out);
    buf_release(&error);
    buf_release(&next);
    struct reader in = reader_of(buf_bytes(out));
    return change_decode(&in);
}

void apply_acl_change(struct data_call *call)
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

static void reply_invalid(struct reply *reply, struct bytes error)
{
    reply_error_printf(reply, "ERR %.*s", (int)error.size, (const char *)error.data);
}

static void on_shared(struct call *call, const void *answer)
{
    const bool *is_stored = answer;
    const struct change *change = call->state;

    if (!*is_stored) {
        fail(call,
             BYTES_LITERAL("UNCERTAIN fewer than a majority of the members have confirmed the "
                           "change of users; it may still take effect, so repeat the command"));
        return;
    }
    struct reply reply = call_reply(call);
    if (change->error.size > 0) {
        reply_invalid(&reply, change->error);
    } else if (strcmp(call->command->name, "acl|deluser") == 0) {
        reply_integer(&reply, change->deleted_count);
    } else {
        reply_ok(&reply);
    }
    finish(call);
}

static const char *failure_text(enum outcome outcome)
{
    return outcome == OUTCOME_UNCERTAIN
               ? "UNCERTAIN too few replicas have confirmed the change of users; it may still take "
                 "effect, so repeat the command"
           : outcome == OUTCOME_DISK_FULL
               ? "MISCONF too few replicas have free space above disk-reserve; no user was changed"
           : outcome == OUTCOME_SIZE_LIMIT
               ? "ERR the users are larger than txn-max-bytes; no user was changed"
               : "TRYAGAIN no quorum: too few members are available; no user was changed";
}

static void on_committed(struct call *call, const void *answer)
{
    const struct txn_result *result = answer;
    struct program_output output;
    struct program_result applied;

    if (result->outcome != OUTCOME_DONE) {
        fail(call, bytes_of(failure_text(result->outcome)));
        return;
    }
    if (!program_output_parse(result->output, &output) || output.outcome != PROGRAM_RAN ||
        output.results_count != 1) {
        fail(call, bytes_of(failure_text(OUTCOME_UNCERTAIN)));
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
        fail(call, bytes_of(failure_text(OUTCOME_UNCERTAIN)));
        return;
    }
    /* An error can mean that an earlier attempt was committed but never shared, as when a password
     * is removed twice. The client therefore gets the error only after the catalog is shared. */
    struct change *kept = call_set_state(call, mem_alloc(sizeof(*kept) + change.error.size), NULL);
    *kept = (struct change){.deleted_count = change.deleted_count,
                            .error = {(const uint8_t *)(kept + 1), change.error.size}};
    if (change.error.size > 0) {
        memcpy(kept + 1, change.error.data, change.error.size);
    }
    struct cluster_query query = {CLUSTER_QUERY_SHARE_USERS, .catalog = change.catalog};
    operation_query(call, query, on_shared, &(bool){false});
}

/* Return true if the change can start. Otherwise reply with an error. */
static bool check_cluster(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);
    unsigned members_count = 0, live_count = 0;

    if (!view->serving) {
        reply_error(&in->reply, "LOADING this node is not serving requests yet");
        return false;
    }
    for (unsigned i = 0; i < view->members_count; i++) {
        const struct view_member *member = &view->members[i];
        bool counts = member_confirms_users(member->name, member->status, member->weight);
        members_count += counts;
        live_count += counts && member->live;
    }
    if (2 * live_count <= members_count) {
        reply_error(&in->reply, failure_text(OUTCOME_NO_QUORUM));
    }
    return 2 * live_count > members_count;
}

/* Return a copy of an ACL command in which >password is #hash and <password is !hash. */
static const struct bytes *without_passwords(struct arena *arena, const struct bytes *argv,
                                             uint32_t argc)
{
    struct bytes *copy = arena_copy(arena, argv, argc * sizeof(*argv));

    for (uint32_t i = 3; i < argc && bytes_equal_nocase(argv[1], "setuser"); i++) {
        uint8_t hash[32];
        if (argv[i].size == 0 || (argv[i].data[0] != '>' && argv[i].data[0] != '<')) {
            continue;
        }
        struct buf rule = arena_buf(arena, 2 * sizeof(hash) + 2);
        hash_sha256(acl_skip(argv[i], 1), hash);
        buf_put_u8(&rule, argv[i].data[0] == '>' ? '#' : '!');
        for (size_t at = 0; at < sizeof(hash); at++) {
            buf_printf(&rule, "%02x", hash[at]);
        }
        copy[i] = buf_bytes(&rule);
    }
    return copy;
}

static enum run start(struct invocation *in, const struct bytes *argv, uint32_t argc)
{
    struct bytes key = key_encode(&in->clients->arena, USERS_DATABASE, CATALOG_KEY);
    struct buf program;

    buf_init(&program, CLIENTS_BUF_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    program_add(&program, 0, without_passwords(&in->clients->arena, argv, argc), argc);
    in->session->changes_users = true;
    operation_transact(in->call,
                       &(struct txn_request){.program = buf_bytes(&program),
                                             .keys = &key,
                                             .keys_count = 1,
                                             .timeout_ms = in->clients->options->request_timeout_ms,
                                             .local = true},
                       on_committed);
    buf_release(&program);
    return RUN_STARTED;
}

enum run run_acl_change(struct invocation *in)
{
    const struct data_host host = {.options = in->clients->options, .acl = in->clients->acl};
    struct buf trial;

    if (!check_cluster(in)) {
        return RUN_REPLIED;
    }
    /* A trial on this node's copy keeps a misplaced password out of the audit log. */
    buf_init(&trial, SIZE_MAX);
    struct bytes error =
        change_catalog(&host, acl_catalog_installed(host.acl), in->argv, in->argc, &trial).error;
    if (error.size > 0) {
        reply_invalid(&in->reply, error);
    }
    buf_release(&trial);
    if (error.size > 0) {
        return RUN_REPLIED;
    }
    audit_log_command(in);
    return start(in, in->argv, in->argc);
}

enum run users_set_default_password(struct invocation *in, const char *password)
{
    const struct bytes argv[] = {
        BYTES_LITERAL("acl"),
        BYTES_LITERAL("setuser"),
        BYTES_LITERAL("default"),
        BYTES_LITERAL("resetpass"),
        bytes_of(password[0] == '\0' ? "nopass"
                                     : arena_printf(&in->clients->arena, ">%s", password)),
    };

    return check_cluster(in) ? start(in, argv, ARRAY_COUNT(argv)) : RUN_REPLIED;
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
    if (session->wait.call != NULL) {
        const struct call *call = CONTAINER_OF(session->calls.list.next, struct call, link);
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
