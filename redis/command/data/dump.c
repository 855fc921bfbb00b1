#include "redis/command/data/dump.h"

#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/dump.h"

enum run run_restore(struct invocation *in)
{
    struct clients *clients = in->clients;
    struct data_context context = {.host.options = clients->options,
                                   .scratch = &clients->arena,
                                   .now_ms = clients->now.wall_ms};
    struct data_call data = invocation_as_data_call(in);
    struct txn_value value;

    data.context = &context;
    if (!dump_parse_plain_restore(&data, &value)) {
        return RUN_REPLIED;
    }
    bool has_expired = value.expiry_ms != 0 && value.expiry_ms <= context.now_ms;
    struct op op = operation_for_request(in, has_expired ? OP_DEL : OP_SET);
    if (!has_expired) {
        op.value = value.bytes;
        op.expiry_ms = value.expiry_ms;
    }
    in->call->on_op = outcome_on_written;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}
