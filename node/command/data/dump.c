#include "node/command/data/dump.h"

#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"
#include "node/types/dump.h"

enum run run_restore(struct invocation *in)
{
    const struct data_call data = invocation_as_data_call(in);
    int64_t now_ms = in->clients->now.wall_ms;
    struct txn_value value;
    struct buf text;
    bool is_valid = dump_parse_restore(&data, in->clients->options, now_ms, false, &text, &value);

    if (is_valid) {
        bool has_expired = value.expiry_ms != 0 && value.expiry_ms <= now_ms;
        struct op op = operation_for_request(in, has_expired ? OP_DEL : OP_SET);
        if (!has_expired) {
            op.value = value.bytes;
            op.expiry_ms = value.expiry_ms;
        }
        in->call->on_op = outcome_on_written;
        operation_start(in->call, 0, &op);
    }
    buf_release(&text);
    return is_valid ? RUN_STARTED : RUN_REPLIED;
}
