#include "redis/session/guarantees_op.h"

#include "base/mutant.h"
#include "redis/session/call.h"
#include "redis/session/guarantees.h"
#include "redis/session/session.h"

#include <string.h>

struct guarded_op {
    struct op op; /* A copy, to repeat a read. Only its key is valid among the borrowed fields. */
    uint16_t digest; /* The digest of the value that a SET writes. */
    uint8_t key[];
};

/* Return the smallest number of replicas that overlaps every majority. */
static unsigned half_of(unsigned n)
{
    return n - n / 2;
}

/* Return how many replicas a read-modify-write must query, or 0 if any number will do. */
static unsigned replicas_to_query(const struct call *call, const struct op *op)
{
    const struct view *view = clients_view(call->clients);
    unsigned n = view->n;

    if (MUTANT(session_queries_all)) {
        return n;
    }
    switch (guarantees_query_scope(call->session->guarantees, guarantees_key_hash(op->key),
                                   op->one_round, view->newest_epoch)) {
    case QUERY_ALL:
        return n;
    case QUERY_HALF:
        return half_of(n);
    case QUERY_DEFAULT:
        break;
    }
    /* Also overlap the writes of other clients, if that needs no more replicas than W. */
    return op->w > n / 2 && !op->sloppy ? n + 1 - op->w : 0;
}

/* A repeated read counts as weak if the first attempt was weak. */
static struct observation observation_of(const struct call *call, const struct guarded_op *guarded,
                                         const struct op_result *result)
{
    const struct op *op = &guarded->op;
    const struct view *view = clients_view(call->clients);
    bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
    bool only_reads = reads || (op->kind == OP_EXPIRE && result->removed == 0);
    bool absent = only_reads ? !result->found : op->kind == OP_DEL || op->kind == OP_CAUSAL_DEL;
    bool has_value = !absent && (op->kind == OP_GET || op->kind == OP_INCREMENT);
    bool plain = only_reads ? result->plain : op->kind == OP_SET || op->kind == OP_DEL;
    /* A linearizable read has waited for W replicas, even if an older node does not report that. */
    bool on_majority = (result->held || (reads && !op->one_round)) && op->w > view->n / 2;
    bool weak = op->one_round || call->consistency.one_round;

    return (struct observation){
        .version = {.key = guarantees_key_hash(op->key),
                    .timestamp = result->timestamp,
                    .digest = has_value ? guarantees_digest(result->value, result->expiry_ms)
                                        : guarded->digest,
                    .flags =
                        (uint8_t)((weak ? OBSERVED_WEAK : 0U) | (absent ? OBSERVED_ABSENT : 0U) |
                                  (plain ? OBSERVED_PLAIN : 0U) |
                                  (on_majority ? OBSERVED_MAJORITY : 0U))},
        .on_all_replicas = only_reads && result->settled,
        .increments_only = only_reads && result->valueless,
        .queried_half = op->r >= half_of(view->n),
        .queried_all = op->r >= view->n,
        .epoch = view->newest_epoch,
    };
}

static void widen_read(const struct call *call, struct op *op, enum read_action action)
{
    unsigned n = clients_view(call->clients)->n;

    op->r = (uint8_t)(action == READ_ONE_MORE          ? op->r + 1U
                      : action == READ_HALF_AND_REPAIR ? MAX(op->r, half_of(n))
                                                       : n);
    if (action >= READ_HALF_AND_REPAIR) {
        op->w = (uint8_t)MAX(op->w, n / 2 + 1);
        op->one_round = false;
    }
}

struct guarded_op *guarantees_op_begin(const struct call *call, struct op *op)
{
    if (call->session == NULL || call->session->guarantees == NULL || op->kind == OP_EXPLAIN) {
        return NULL;
    }
    struct guarded_op *guarded = mem_alloc_zero(1, sizeof(*guarded) + op->key.size);
    guarded->op = *op;
    guarded->digest = op->kind == OP_SET ? guarantees_digest(op->value, op->expiry_ms) : 0;
    memcpy(guarded->key, op->key.data, op->key.size);
    guarded->op.key = (struct bytes){guarded->key, op->key.size};

    bool modifies = op->kind == OP_EXPIRE || op->kind == OP_INCREMENT ||
                    (op->kind == OP_SET && (op->want_old || op->keep_expiry));
    unsigned replicas = modifies ? replicas_to_query(call, op) : 0;
    if (replicas > op->r || (replicas > 0 && op->one_round)) {
        op->r = (uint8_t)MAX(replicas, op->r);
        op->one_round = op->sloppy = false; /* A one-round write has no query phase. */
    }
    return guarded;
}

bool guarantees_op_accept(const struct guarded_op *guarded, const struct call *call,
                          const struct op_result *result, struct op *retry)
{
    struct guarantees *guarantees = call->session == NULL ? NULL : call->session->guarantees;
    const struct op *op = &guarded->op;

    if (guarantees == NULL || result->outcome != OUTCOME_DONE) {
        return true;
    }
    struct observation observation = observation_of(call, guarded, result);
    bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
    enum read_action action = reads ? guarantees_check_read(guarantees, &observation) : READ_ACCEPT;
    if (action != READ_ACCEPT) {
        *retry = *op;
        widen_read(call, retry, action);
        return false;
    }
    if (key_is_range_tombstone(op->key)) {
        const struct place *place = clients_view(call->clients)->place;
        guarantees_record_range_delete(guarantees, op->key, place->partitions_count,
                                       result->timestamp);
    } else {
        guarantees_record(guarantees, &observation);
    }
    return true;
}
