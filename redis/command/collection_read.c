#include "redis/command/collection_read.h"

#include "redis/command/data/read.h"
#include "redis/command/transact.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"

static enum run continue_as_transaction(struct call *call, bool was_found)
{
    struct clients *clients = call->clients;
    struct invocation in = {.clients = clients,
                            .session = call->session,
                            .call = call,
                            .command = call->command,
                            .reply = call_reply(call)};

    in.argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &in.argc);
    /* The transaction counts the lookup again. */
    uint64_t *lookups = was_found ? &clients->stats.hits : &clients->stats.misses;
    *lookups -= *lookups > 0;
    return run_transaction(&in);
}

static void on_read(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (call_reply_if_refused(call, &reply) || !outcome_check(&reply, result, false) ||
        call->session == NULL || read_apply(call, result, &reply) ||
        continue_as_transaction(call, result->found) == RUN_REPLIED) {
        call_finish(call);
    }
}

enum run run_read_head(struct invocation *in)
{
    /* A command of arity 3, such as HGET or LINDEX, checks nothing before it asks for its key. */
    bool checks_arguments = in->argc > 2 && in->command->arity != 3;

    invocation_keep_args(in);
    if (checks_arguments && read_rejects_arguments(in)) {
        return RUN_REPLIED;
    }
    return operation_read_key(in, on_read);
}
