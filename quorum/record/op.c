/* quorum/record/op.c - one operation on one key, and its result. */
#include "quorum/record/op.h"

bool op_is_write(enum op_kind kind)
{
    return kind == OP_SET || kind == OP_DEL || kind == OP_CAUSAL_SET || kind == OP_CAUSAL_DEL ||
           kind == OP_EXPIRE || kind == OP_INCREMENT || kind == OP_DELETE_EXPIRED ||
           kind == OP_BULK_WRITE || kind == OP_EDIT;
}

bool op_needs_string(const struct op *op)
{
    return op->string_only || op->kind == OP_INCREMENT || op->kind == OP_CAUSAL_GET ||
           op->kind == OP_CAUSAL_SET || op->kind == OP_CAUSAL_DEL;
}

bool op_takes_steps(const struct op *op)
{
    return (op->kind == OP_SET || op->kind == OP_DEL) && !op->one_round;
}
