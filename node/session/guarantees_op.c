#include "node/session/guarantees_op.h"

#include "base/mutant.h"
#include "node/session/call.h"
#include "node/session/guarantees.h"
#include "node/session/session.h"

#include <string.h>

/* RF.SESSION: a client sees its own writes and never less than it has seen, at any node and any R.
 */

/* An operation of such a connection in flight. */
struct guard {
    struct op op;   /* A read can be made again: it borrows nothing but its key. */
    uint16_t shown; /* Of what a SET writes. */
    uint8_t key[];
};

/* So many owners know all that most of them hold. */
static unsigned most_of(unsigned n)
{
    return n - n / 2;
}

/* How many owners an operation must ask that goes on from what it finds, so as not to go on from
 * less than was seen. 0: as many as it wants. */
static unsigned guard_asks(const struct call *call, const struct op *op)
{
    const struct view *view = clients_view(call->clients);
    unsigned n = view->n;

    if (MUTANT(session_queries_all)) {
        return n;
    }
    switch (seen_asks(call->session->guarantees, seen_hash(op->key), op->one_round,
                      view->newest_epoch)) {
    case SEEN_ASKS_ALL:
        return n;
    case SEEN_ASKS_MOST:
        return most_of(n);
    case SEEN_ASKS_NOBODY:
        break;
    }
    /* What others have written as well, if that takes no more owners than the write itself. */
    return op->w > n / 2 && !op->sloppy ? n + 1 - op->w : 0;
}

/* What there is to remember. A read that is made again is as weak as the first one. */
static struct seen_event event_of(const struct call *call, const struct guard *guard,
                                  const struct op_result *result)
{
    const struct op *op = &guard->op;
    const struct view *view = clients_view(call->clients);
    bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
    bool looks = reads || (op->kind == OP_TOUCH && result->removed == 0); /* Nothing is written. */
    bool gone = looks ? !result->found : op->kind == OP_DEL || op->kind == OP_CAUSAL_DEL;
    bool shows = !gone && (op->kind == OP_GET || op->kind == OP_INCREMENT);
    bool plain = looks ? result->plain : op->kind == OP_SET || op->kind == OP_DEL;
    /* A node of an older version does not say it: who has waited for W owners need not hear it. */
    bool held = (result->held || (reads && !op->one_round)) && op->w > view->n / 2;
    bool weak = op->one_round || call->consistency.one_round;

    return (struct seen_event){
        .what = {.key = seen_hash(op->key),
                 .timestamp = result->timestamp,
                 .shown = shows ? seen_shown(result->value, result->expiry_ms) : guard->shown,
                 .flags = (uint8_t)((weak ? SEEN_WEAK : 0U) | (gone ? SEEN_GONE : 0U) |
                                    (plain ? SEEN_PLAIN : 0U) | (held ? SEEN_HELD : 0U))},
        .settled = looks && result->settled,
        .valueless = looks && result->valueless,
        .most = op->r >= most_of(view->n),
        .all = op->r >= view->n,
        .epoch = view->newest_epoch,
    };
}

/* The read again, so that the session sees no less than before, now and later. */
static void read_again(const struct call *call, struct op *op, enum seen_verdict verdict)
{
    unsigned n = clients_view(call->clients)->n;

    op->r = (uint8_t)(verdict == SEEN_OLDER    ? op->r + 1U
                      : verdict == SEEN_UNSURE ? MAX(op->r, most_of(n))
                                               : n);
    if (verdict >= SEEN_UNSURE) {
        op->w = (uint8_t)MAX(op->w, n / 2 + 1);
        op->one_round = false;
    }
}

struct guard *guarantees_op_begin(const struct call *call, struct op *op)
{
    if (call->session == NULL || call->session->guarantees == NULL || op->kind == OP_EXPLAIN) {
        return NULL;
    }
    struct guard *guard = mem_alloc_zero(1, sizeof(*guard) + op->key.size);
    guard->op = *op;
    guard->shown = op->kind == OP_SET ? seen_shown(op->value, op->expiry_ms) : 0;
    memcpy(guard->key, op->key.data, op->key.size);
    guard->op.key = (struct bytes){guard->key, op->key.size};

    bool modifies = op->kind == OP_TOUCH || op->kind == OP_INCREMENT ||
                    (op->kind == OP_SET && (op->want_old || op->keep_expiry));
    unsigned replicas = modifies ? guard_asks(call, op) : 0;
    if (replicas > op->r || (replicas > 0 && op->one_round)) {
        op->r = (uint8_t)MAX(replicas, op->r);
        op->one_round = op->sloppy = false; /* A one-round write has no query phase. */
    }
    return guard;
}

bool guarantees_op_accept(const struct guard *guard, const struct call *call,
                          const struct op_result *result, struct op *retry)
{
    struct seen *seen = call->session == NULL ? NULL : call->session->guarantees;
    const struct op *op = &guard->op;

    if (seen == NULL || result->outcome != OUTCOME_DONE) {
        return true;
    }
    struct seen_event event = event_of(call, guard, result);
    bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
    enum seen_verdict verdict = reads ? seen_judge(seen, &event) : SEEN_ENOUGH;
    if (verdict != SEEN_ENOUGH) {
        *retry = *op;
        read_again(call, retry, verdict);
        return false;
    }
    if (key_is_clear(op->key)) {
        const struct place *place = clients_view(call->clients)->place;
        seen_note_clear(seen, op->key, place->partitions_count, result->timestamp);
    } else {
        seen_note(seen, &event);
    }
    return true;
}
