#include "base/mutant.h"
#include "node/command/dispatch.h"
#include "node/session/guarantees.h"

#include <string.h>

/* RF.SESSION: a client sees its own writes and never less than it has seen, at any node and any R.
 */

/* An operation of such a connection in flight. */
struct guard {
    struct op op;   /* A read can be made again: it borrows nothing but its key. */
    uint16_t shown; /* Of what a SET writes. */
    uint8_t key[];
};

struct guard *guard_new(const struct call *call, const struct op *op)
{
    if (call->session == NULL || call->session->seen == NULL || op->kind == OP_EXPLAIN) {
        return NULL;
    }
    struct guard *guard = mem_alloc_zero(1, sizeof(*guard) + op->key.size);
    guard->op = *op;
    guard->shown = op->kind == OP_SET ? seen_shown(op->value, op->expiry_ms) : 0;
    memcpy(guard->key, op->key.data, op->key.size);
    guard->op.key = (struct bytes){guard->key, op->key.size};
    return guard;
}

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
    switch (seen_asks(call->session->seen, seen_hash(op->key), op->one_round, view->newest_epoch)) {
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

const struct op *guard_terms(const struct call *call, const struct op *op, struct op *room)
{
    bool goes_on = op->kind == OP_TOUCH || op->kind == OP_INCREMENT ||
                   (op->kind == OP_SET && (op->want_old || op->keep_expiry));

    if (call->session == NULL || call->session->seen == NULL || !goes_on) {
        return op;
    }
    unsigned asks = guard_asks(call, op);
    if (asks == 0 || (asks <= op->r && !op->one_round)) {
        return op;
    }
    *room = *op;
    room->r = (uint8_t)MAX(asks, op->r);
    room->one_round = room->sloppy = false; /* Else a SET would not look. */
    return room;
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
    bool weak = op->one_round || call->terms.one_round;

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
static void read_again(struct call *call, uint32_t part, struct op *op, enum seen_verdict verdict)
{
    unsigned n = clients_view(call->clients)->n;

    op->r = (uint8_t)(verdict == SEEN_OLDER    ? op->r + 1U
                      : verdict == SEEN_UNSURE ? MAX(op->r, most_of(n))
                                               : n);
    if (verdict >= SEEN_UNSURE) {
        op->w = (uint8_t)MAX(op->w, n / 2 + 1);
        op->one_round = false;
    }
    call_start(call, part, op);
}

bool guard_end(struct guard *guard, struct call *call, uint32_t part,
               const struct op_result *result)
{
    struct seen *seen = guard == NULL || call->session == NULL ? NULL : call->session->seen;
    bool good = true;

    if (seen != NULL && result->outcome == OUTCOME_DONE) {
        struct op *op = &guard->op;
        struct seen_event event = event_of(call, guard, result);
        bool reads = op->kind == OP_GET || op->kind == OP_CAUSAL_GET;
        enum seen_verdict verdict = reads ? seen_judge(seen, &event) : SEEN_ENOUGH;
        if (verdict != SEEN_ENOUGH) {
            good = false;
            read_again(call, part, op, verdict);
        } else if (key_is_clear(op->key)) {
            const struct place *place = clients_view(call->clients)->place;
            seen_note_clear(seen, op->key, place->partitions_count, result->timestamp);
        } else {
            seen_note(seen, &event);
        }
    }
    mem_free(guard);
    return good;
}

static const char *words_of(enum causal_token_result result)
{
    switch (result) {
    case CAUSAL_TOKEN_OTHER_CLUSTER:
        return "the session is of another cluster";
    case CAUSAL_TOKEN_OTHER_KEY:
        return "that is the context of a key, not a session";
    case CAUSAL_TOKEN_FORGED:
        return "the session was not made by this cluster";
    case CAUSAL_TOKEN_IN_FUTURE:
        return "the session is far ahead of this node's clock";
    case CAUSAL_TOKEN_OK:
    case CAUSAL_TOKEN_MALFORMED:
        break;
    }
    return "the session is damaged: hand back exactly what RF.SESSION gave";
}

/* RF.SESSION begins one, if need be, and gives its token; RF.SESSION token goes on with one. */
enum run run_rf_session(struct invocation *in)
{
    struct session *session = in->session;
    struct causal_token_binding cluster = command_binding(in->clients, (struct bytes){NULL, 0});
    struct seen seen = {.count = 0};

    if (in->argc > 2) {
        reply_error(&in->reply, "ERR wrong number of arguments for 'rf.session' command");
        return RUN_REPLIED;
    }
    if (in->argc == 2) {
        enum causal_token_result result =
            seen_decode(cluster, in->argv[1], &in->clients->arena, &seen);
        if (result != CAUSAL_TOKEN_OK) {
            reply_error_printf(&in->reply, "ERR %s", words_of(result));
            return RUN_REPLIED;
        }
    }
    bool begins = session->seen == NULL;
    if (begins) {
        session->seen = mem_alloc_zero(1, sizeof(*session->seen));
    }
    if (begins || in->argc == 2) {
        *session->seen = seen;
    }
    if (in->clients->io.quorum != NULL) { /* What it writes here ranks above what it wrote there. */
        quorum_hear_hlc(in->clients->io.quorum(in->clients->io.context), seen_newest(&seen));
    }
    if (in->argc == 2) {
        reply_ok(&in->reply);
        return RUN_REPLIED;
    }
    struct buf token;
    buf_init(&token, CAUSAL_TOKEN_SIZE_MAX);
    seen_encode(session->seen, cluster, &in->clients->arena, &token);
    reply_bulk(&in->reply, buf_bytes(&token));
    buf_release(&token);
    return RUN_REPLIED;
}
