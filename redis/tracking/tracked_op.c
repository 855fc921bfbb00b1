#include "redis/tracking/tracked_op.h"

#include "redis/session/call.h"
#include "redis/session/session.h"
#include "redis/tracking/tracking.h"
#include "redis/types/cache_effects.h"

#include <string.h>

/* An operation of a session that has tracking on. */
struct tracked_op {
    enum op_kind kind;
    bool keeps_expiry;
    size_t size;
    uint8_t key[];
};

struct tracked_op *tracked_op_begin(const struct call *call, struct op *op)
{
    if (call->session == NULL || call->session->tracking.client == NULL ||
        key_database(op->key) >= QUORUM_DATABASES || op->kind == OP_BULK_WRITE ||
        key_is_range_tombstone(op->key)) {
        return NULL;
    }
    struct tracked_op *tracked = mem_alloc(sizeof(*tracked) + op->key.size);
    *tracked = (struct tracked_op){op->kind, op->keep_expiry, op->key.size};
    memcpy(tracked->key, op->key.data, op->key.size);
    op->wants_state = op->kind == OP_GET;
    return tracked;
}

static void report(struct call *call, const struct tracked_op *tracked,
                   const struct op_result *result)
{
    struct bytes key = {tracked->key, tracked->size};
    bool is_plain = tracked->kind == OP_SET || tracked->kind == OP_DEL;

    if (is_plain && result->dot.counter != 0) {
        tracking_on_write(call, &(struct tracked_write){.key = key,
                                                        .overwrites = !tracked->keeps_expiry,
                                                        .dot = result->dot,
                                                        .deletes = tracked->kind == OP_DEL});
    } else if (!op_is_write(tracked->kind) && cache_effects_is_read(call->command) &&
               call->path != PATH_TRANSACTION && call->command->first != 0) {
        const struct txn_value value = {
            .type = result->type, .bytes = result->value, .expiry_ms = result->expiry_ms};
        int64_t expiry_ms = cache_effects_expiry_ms(&value, call->clients->now.wall_ms);
        tracking_on_read(call, &(struct tracked_read){
                                   .key = key, .state = result->state, .expiry_ms = expiry_ms});
    }
}

void tracked_op_end(struct call *call, struct tracked_op *tracked, const struct op_result *result)
{
    if (call->writes) {
        tracking_poll(call->clients);
    }
    if (tracked != NULL && result->outcome == OUTCOME_DONE) {
        report(call, tracked, result);
    }
    mem_free(tracked);
}
