#include "redis/command/nested.h"

#include "redis/acl/acl.h"
#include "redis/info/audit.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/lifecycle.h"
#include "redis/types/effects.h"

/* The state of the nested calls of one execution. At most one is in flight. */
struct nested {
    struct session session; /* The replies collect in its transaction, as they do during EXEC. */
    struct session_nested shared;
    const struct data_call *call; /* The suspended command; NULL once its handler has replied. */
};

/* A call is in flight only if the node is being freed, and the clients then free that call. */
static void release(void *state)
{
    struct nested *nested = state;

    txn_overlay_release(&nested->shared.overlay);
    multi_queue_end(&nested->session);
    mem_free(nested);
}

static struct nested *nested_of(struct data_context *context)
{
    if (context->nested.state == NULL) {
        struct nested *nested = mem_alloc_zero(1, sizeof(*nested));
        nested->shared.overlay.view = context->view;
        lifecycle_open_nested(&nested->session, context->host.context, &nested->shared,
                              context->cluster_mode ? LISTENER_CLUSTER : LISTENER_STANDALONE);
        context->nested = (struct txn_continuation){nested, release};
    }
    return context->nested.state;
}

/* ---- The program ---- */

/* A range can be reserved like a key, so the same limit applies if its user may not write it. */
static void limit_foreign_range(const struct data_context *context, const struct key_range *range)
{
    if (!context->restricted || context->host.acl == NULL || range->databases == 0) {
        return;
    }
    const struct acl_user *user = acl_find(context->host.acl, context->user);
    if (user == NULL || !acl_may_write_key(user, key_range_prefix(range))) {
        txn_view_fix_deadline(context->view);
    }
}

/* Run the handler of `call`, and return its reply. The caller releases the buffer. Unless
 * `is_internal`, the reply lists only what the program's user may see. */
static struct buf *await_reply(const struct data_call *call, bool is_internal)
{
    struct data_context *context = call->context;
    struct nested *nested = nested_of(context);
    struct buf *reply = &nested->session.multi->replies;

    nested->call = call;
    nested->shared.user = context->restricted && !is_internal ? &context->user : NULL;
    context->awaits_handler = true;
    while (nested->call != NULL) {
        data_suspend(context);
    }
    ASSERT(reply->size > 0);
    limit_foreign_range(context, &nested->shared.scanned);
    if (nested->shared.has_failed) {
        ASSERT(reply->size > strlen("-\r\n"));
        data_abort(context, (struct bytes){reply->data + 1, reply->size - strlen("-\r\n")});
    }
    return reply;
}

static void audit_attempt(const struct data_call *call)
{
    struct clients *clients = call->context->host.context;

    if (call->from_script && audit_covers(clients, call->command)) {
        audit_on_script_attempt(clients, call->command, call->context->database);
    }
}

void nested_run(struct data_call *call)
{
    audit_attempt(call);
    struct buf *reply = await_reply(call, false /* is_internal */);

    buf_put_bytes(call->reply->buf, buf_bytes(reply));
    data_charge_bytes(call, reply->size);
    buf_release(reply);
}

/* Read the line that begins an array or a bulk string, and return its number. */
static size_t read_size(struct reader *in)
{
    size_t size = 0;

    (void)reader_u8(in);
    for (uint8_t digit; (digit = reader_u8(in)) != '\r';) {
        ASSERT(!in->failed);
        size = 10 * size + (size_t)(digit - '0');
    }
    (void)reader_u8(in);
    return size;
}

const struct bytes *nested_list_keys(struct data_call *call, size_t *count)
{
    const struct bytes argv[] = {BYTES_LITERAL("keys"), BYTES_LITERAL("*")};

    audit_attempt(call);
    struct buf *reply = await_reply(
        &(struct data_call){.context = call->context,
                            .command = command_find_full(call->context->host.index, argv[0]),
                            .argv = argv,
                            .argc = ARRAY_COUNT(argv),
                            .reply = call->reply},
        true /* is_internal */);
    struct reader in = reader_of(buf_bytes(reply));

    *count = read_size(&in);
    struct bytes *names = data_alloc_array(call, *count, sizeof(*names));
    for (size_t i = 0; i < *count; i++) {
        size_t size = read_size(&in);
        names[i] = arena_copy_bytes(data_arena(call), reader_bytes(&in, size));
        (void)reader_be16(&in);
        data_charge(call, 1);
    }
    buf_release(reply);
    return names;
}

/* Return the number of keys that the view has created in the database, less those that it has
 * deleted. Set `*is_known` to false if some of their records have yet to be loaded. */
static int64_t count_change(struct data_call *call, bool *is_known)
{
    struct data_context *context = call->context;
    bool is_flushed = txn_view_is_flushed(context->view, context->database);
    int64_t change = 0;

    *is_known = true;
    for (uint32_t i = 0; i < txn_view_count(context->view); i++) {
        data_charge(call, 1);
        const struct txn_view_entry *entry = txn_view_entry(context->view, i);
        if (!entry->written || key_database(entry->key) != context->database) {
            continue;
        }
        /* The replicas count an expired value for as long as they store it. */
        change += entry->live - (!is_flushed && (entry->base->live || entry->base->expiry_ms != 0));
        if (entry->failure != OUTCOME_DONE && !is_flushed) {
            txn_view_fail(context->view, entry->failure);
            data_suspend(context);
        } else if (!entry->loaded && !is_flushed) {
            *is_known = false;
            txn_view_prefetch(context->view, entry->key);
        } else if (!is_flushed) {
            txn_view_validate(context->view, i); /* The copy that was loaded may be stale. */
        }
    }
    return change;
}

void apply_dbsize(struct data_call *call)
{
    struct data_context *context = call->context;
    bool is_known = context->cluster_mode; /* The handler then scans. */
    int64_t change = 0;

    while (!is_known) {
        change = count_change(call, &is_known);
        if (!is_known) {
            data_suspend(context);
        }
    }
    if (!context->cluster_mode && txn_view_is_flushed(context->view, context->database)) {
        reply_integer(call->reply, change);
        return;
    }
    nested_of(context)->shared.keys_change = change;
    nested_run(call);
}

/* ---- The call ---- */

/* Return false after an error reply if the handler must not run. */
static bool check(struct invocation *in)
{
    if (!command_accesses_data(in->command)) {
        return hold_admits(in) &&
               (!in->command->traits.form.expensive || invocation_check_expensive(in));
    }
    if (hold_admits(in) &&
        consistency_resolve(in->session, &in->consistency, &in->call->consistency, &in->reply)) {
        return true;
    }
    in->session->nested->has_failed = true;
    return false;
}

static void run_handler(struct call *call)
{
    const struct nested *nested = CONTAINER_OF(call->session, struct nested, session);
    struct invocation in = {.clients = call->clients,
                            .session = call->session,
                            .call = call,
                            .command = call->command,
                            .argv = nested->call->argv,
                            .argc = nested->call->argc,
                            .reply = call_reply(call)};

    call->started_ns = call->clients->now.ns;
    call->session->user = acl_default(call->clients->acl); /* The program has checked its user. */
    if (!check(&in) || in.command->run(&in) == RUN_REPLIED) {
        call_finish(call);
    }
}

void nested_start(struct data_context *context)
{
    struct nested *nested = context->nested.state;

    nested->session.database = context->database;
    nested->session.resp = nested->call->reply->resp;
    /* A program runs outside the events of the clients, and a handler needs one. */
    struct call *call = call_new(&nested->session, nested->call->command);
    call_trace_attach(call, call_trace_join(call));
    call_sleep(call, 0, run_handler);
}

void nested_on_done(struct call *call)
{
    struct nested *nested = CONTAINER_OF(call->session, struct nested, session);

    nested->call = NULL;
    txn_view_end_wait(nested->shared.overlay.view);
}
