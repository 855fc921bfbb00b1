#include "redis/command/read.h"

#include "redis/acl/acl.h"
#include "redis/command/convergent.h"
#include "redis/command/data/access_time.h"
#include "redis/command/data/large_read.h"
#include "redis/command/http_get.h"
#include "redis/command/paged_reads.h"
#include "redis/command/transact.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/object.h"
#include "redis/types/generic/type_table.h"

struct applied {
    bool is_done;           /* If false, there is no reply, and the call needs a transaction. */
    bool has_missed;        /* The function has asked for a key that is absent. */
    uint64_t expected_size; /* Of that transaction's reply; 0 if it is unknown. */
};

/* Run the pure function of `call` over the result of a read. */
static struct applied apply(const struct call *call, const struct op_result *result,
                            struct reply *reply)
{
    struct clients *clients = call->clients;
    const struct txn_value value = {.type = result->type,
                                    .has_siblings = result->has_siblings,
                                    .omitted_size = result->omitted_size,
                                    .bytes = result->value,
                                    .expiry_ms = result->expiry_ms};
    struct data_context context = {.host = {.options = clients->options, .type_of = data_type_of},
                                   .fetched = result->found ? &value : NULL,
                                   .arena = &clients->arena,
                                   .scratch = &clients->arena,
                                   .database = call->database,
                                   .now_ms = clients->now.wall_ms};
    struct data_call data = {.context = &context, .command = call->command, .reply = reply};

    data.argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &data.argc);
    bool is_done = data_execute_fetched(&data);
    return (struct applied){is_done, context.misses > 0, context.expected_size};
}

void read_again_as_transaction(struct call *call, uint32_t hits, uint32_t misses)
{
    struct clients *clients = call->clients;
    struct invocation in = {.clients = clients,
                            .session = call->session,
                            .call = call,
                            .command = call->command,
                            .reply = call_reply(call)};

    in.argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &in.argc);
    clients->stats.hits -= MIN(clients->stats.hits, (uint64_t)hits);
    clients->stats.misses -= MIN(clients->stats.misses, (uint64_t)misses);
    (void)call_set_state(call, NULL, NULL);
    if (call->session == NULL || (http_get_applies(call) ? http_get_run_transaction(&in)
                                                         : run_transaction(&in)) == RUN_REPLIED) {
        call_finish(call);
    }
}

static void on_turn(struct call *call)
{
    read_again_as_transaction(call, 1 /* hits */, 0 /* misses */);
}

void read_pages(struct call *call, uint64_t size)
{
    if (!call_await_turn(call, size, on_turn)) {
        on_turn(call);
    }
}

/* Let the next such reads begin as transactions. A read that learns the size of its reply from the
 * head is left out, because it needs that size to await its turn. */
static void note_pages(const struct call *call, uint64_t expected_size)
{
    struct clients *clients = call->clients;
    uint32_t argc;

    if (call->path != PATH_COLLECTION_READ || call->session == NULL || expected_size > 0) {
        return;
    }
    const struct bytes *argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &argc);
    struct bytes name = argv[call->command->first];
    paged_reads_note(
        clients->paged_reads,
        &(struct paged_read){.user = call->session->user->name,
                             .command = call->command,
                             .database = call->database,
                             .key = key_encode(&clients->arena, call->database, name)});
}

static void on_read(struct call *call, uint32_t part, const struct op_result *result)
{
    ASSERT(part == 0);
    if (large_read_fetch_omitted(call, OP_GET, result)) {
        return;
    }
    struct reply reply = call_reply(call);
    if (call_reply_if_refused(call, &reply) || !outcome_check(&reply, result, false)) {
        call_finish(call);
        return;
    }
    /* A command on a collection can be expensive, and only a transaction runs in time slices. */
    if (call->path == PATH_COLLECTION_READ && result->found &&
        options_has_transactions(call->clients->options, call->database) &&
        clients_event_is_long(call->clients)) {
        on_turn(call);
        return;
    }
    const struct applied applied = apply(call, result, &reply);
    if (applied.is_done) {
        call_finish(call);
    } else if (result->has_siblings && result->omitted_size > 0) {
        large_read_fetch(call, OP_GET, result->omitted_size);
    } else if (options_is_quorum_database(call->clients->options, call->database)) {
        convergent_read(call, result);
    } else if (result->found) {
        note_pages(call, applied.expected_size);
        read_pages(call, applied.expected_size);
    } else {
        read_again_as_transaction(call, 0 /* hits */, 1 /* misses */);
    }
}

/* If the pure function fails before it asks for its key, reply with that error and return true.
 * Such a request needs no read and counts as no lookup. */
static bool rejects_arguments(struct invocation *in)
{
    const struct op_result missing = {.found = false};
    struct buf ignored;
    bool failed = false;
    struct reply trial = {.buf = &ignored, .resp = in->call->resp, .failed = &failed};

    buf_init(&ignored, CLIENTS_BUF_SIZE_MAX);
    const struct applied applied = apply(in->call, &missing, &trial);
    buf_release(&ignored);
    return applied.is_done && failed && !applied.has_missed &&
           apply(in->call, &missing, &in->reply).is_done;
}

static enum run start_read(struct invocation *in, const struct op *op, bool checks_arguments)
{
    invocation_keep_args(in);
    return checks_arguments && rejects_arguments(in) ? RUN_REPLIED : operation_run(in, op, on_read);
}

enum run run_read(struct invocation *in)
{
    const struct op op = large_read_operation(in, OP_GET);

    return start_read(in, &op, in->argc > 2);
}

enum run run_read_metadata(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_GET);

    operation_omit_value(in->call, &op, large_read_prepare_metadata(in));
    op.may_postpone = true;
    return start_read(in, &op, in->argc > 2);
}

enum run run_read_head(struct invocation *in)
{
    const struct op op = large_read_operation(in, OP_GET);

    return start_read(in, &op, in->argc > 2 && in->command->arity != 3);
}

static void on_access(struct call *call, uint32_t part, const struct op_result *result)
{
    struct clients *clients = call->clients;
    struct reply reply = call_reply(call);
    uint32_t argc;
    struct bytes name = command_args_unpack(&clients->arena, buf_bytes(&call->args), &argc)[2];

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            struct bytes key = key_encode(&clients->arena, call->database, name);
            object_reply_access(&reply, call->command,
                                options_policy(clients->options, call->database),
                                access_time_of_result(clients, key, result), clients->now.wall_ms);
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

enum run run_object_access(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_GET);

    op.wants_access = true;
    operation_omit_value(in->call, &op, 1);
    invocation_keep_args(in);
    return operation_run(in, &op, on_access);
}
