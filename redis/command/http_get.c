#include "redis/command/http_get.h"

#include "redis/acl/acl.h"
#include "redis/command/result.h"
#include "redis/command/transact.h"
#include "redis/session/invocation.h"

bool http_get_applies(const struct call *call)
{
    return call->session != NULL && call->session->serves_http_keys &&
           call->command->traits.coalescing.kind == COALESCE_GET;
}

/* Make `in` the PTTL of the call's key. Return false if the user may not run it. */
static bool make_pttl(struct call *call, struct invocation *in)
{
    struct clients *clients = call->clients;
    uint32_t argc, at;
    const struct bytes *get = command_args_unpack(&clients->arena, buf_bytes(&call->args), &argc);
    const struct bytes argv[] = {BYTES_LITERAL("pttl"), get[1]};

    *in = (struct invocation){.clients = clients,
                              .session = call->session,
                              .call = call,
                              .command = command_find_full(&clients->index, argv[0]),
                              .argv = arena_copy(&clients->arena, argv, sizeof(argv)),
                              .argc = ARRAY_COUNT(argv)};
    return acl_check(call->session->user, in->command, in->argv, in->argc, &at) == ACL_ALLOWED;
}

void http_get_begin_reply(struct call *call, const struct op_result *result, struct reply *reply)
{
    struct invocation pttl;

    reply_array(reply, 3);
    if (!make_pttl(call, &pttl)) {
        reply_null(reply);
    } else if (result->expiry_ms == 0) {
        reply_integer(reply, -1);
    } else {
        reply_integer(reply, MAX(result->expiry_ms - call->clients->now.wall_ms, (int64_t)0));
    }
    reply_integer(reply, result->has_siblings);
}

/* The results are that of GET, and that of PTTL if the user may run it. */
static void on_transaction_end(struct call *call, const struct bytes *results)
{
    struct reader in = reader_of(results == NULL ? BYTES_LITERAL("") : *results);
    struct program_result value, ttl;

    if (!program_next_result(&in, &value)) {
        call_finish(call);
        return;
    }
    if (value.reply.data[0] != '-') {
        struct reply reply = call_reply(call);
        reply_array(&reply, 3);
        if (program_next_result(&in, &ttl) && ttl.reply.data[0] == ':') {
            buf_put_bytes(reply.buf, ttl.reply);
        } else {
            reply_null(&reply);
        }
        reply_integer(&reply, call->has_siblings);
    }
    result_reply(call, &value);
}

enum run http_get_run_transaction(struct invocation *in)
{
    struct call *call = in->call;
    struct invocation pttl;

    if (!options_has_transactions(in->clients->options, call->database)) {
        return run_transaction(in); /* It replies with the error. */
    }
    transact_new(in, BYTES_LITERAL(""));
    struct transact *transact = in->call->state;
    transact_add(transact, in, call->database);
    if (make_pttl(call, &pttl)) {
        transact_add(transact, &pttl, call->database);
    }
    transact_start(transact, on_transaction_end);
    return RUN_STARTED;
}
