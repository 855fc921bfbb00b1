/* quorum/request.c - one operation at its coordinator: its life, its time, and who passes it on.
 *
 * Attiya, Bar-Noy, Dolev 1995: a read asks R owners and writes back what it found where fewer than
 * W hold it; a write asks R owners, then writes one version above all that they hold to W of them.
 * The rounds are in ask.c and decide.c, what is passed on in forward.c. */
#include "quorum/request.h"

#include "quorum/hint.h"
#include "quorum/stamp.h"

#include <string.h>

enum { REQUEST_ARENA_SIZE = 1024, REQUESTS_FREE_MAX = 4096 };

/* -- Life. */

static struct request *request_new(struct quorum *quorum)
{
    struct request *request;

    if (list_empty(&quorum->requests_free)) {
        request = mem_alloc_zero(1, sizeof(*request));
        arena_init(&request->arena, REQUEST_ARENA_SIZE);
    } else {
        struct list *link = quorum->requests_free.next;
        list_remove(link);
        quorum->requests_free_count--;
        request = CONTAINER_OF(link, struct request, free_link);
        struct arena arena = request->arena;
        memset(request, 0, offsetof(struct request, answers));
        request->arena = arena;
    }
    request->id = ++quorum->request_next;
    request->forwarded_to = request->forwarded_before = QUORUM_MEMBER_NONE;
    for (unsigned i = 0; i < QUORUM_OWNERS_MAX; i++) {
        request->fallbacks[i] = QUORUM_MEMBER_NONE;
    }
    (void)map_set(&quorum->requests, request->id, request);
    return request;
}

static void request_free(struct quorum *quorum, struct request *request)
{
    request_leave_pieces(quorum, request);
    if (quorum->requests_free_count >= REQUESTS_FREE_MAX) {
        arena_release(&request->arena);
        mem_free(request);
        return;
    }
    arena_reset(&request->arena);
    list_push_front(&quorum->requests_free, &request->free_link);
    quorum->requests_free_count++;
}

void requests_release(struct quorum *quorum)
{
    MAP_FOR (i, &quorum->requests) {
        struct request *request = quorum->requests.slots[i].value;
        arena_release(&request->arena);
        mem_free(request);
    }
    while (!list_empty(&quorum->requests_free)) {
        struct list *link = quorum->requests_free.next;
        list_remove(link);
        struct request *request = CONTAINER_OF(link, struct request, free_link);
        arena_release(&request->arena);
        mem_free(request);
    }
}

struct request *request_find(struct quorum *quorum, uint64_t id)
{
    struct request *request = map_get(&quorum->requests, id);

    if (MUTANT(stale_answer) && request == NULL) {
        request = map_get(&quorum->requests, quorum->request_next);
    }
    return request;
}

bool request_op_is_write(enum op_kind kind)
{
    return kind == OP_SET || kind == OP_DEL || kind == OP_CAUSAL_SET || kind == OP_CAUSAL_DEL ||
           kind == OP_TOUCH || kind == OP_INCREMENT || kind == OP_REAP;
}

bool request_writes(const struct request *request)
{
    return request_op_is_write(request->op.kind) && !request->idle;
}

bool request_is_causal(const struct request *request)
{
    return request->op.kind == OP_CAUSAL_SET || request->op.kind == OP_CAUSAL_DEL;
}

bool request_ends(const struct request *request)
{
    return request->op.kind == OP_TOUCH && (request->op.touch & TOUCH_ENDS) != 0;
}

bool request_looks(const struct request *request)
{
    const struct op *op = &request->op;

    return op->kind != OP_SET || op->want_old || op->keep_expiry;
}

/* A write that takes part in the total order of its key: two rounds. */
bool request_two_rounds(const struct request *request)
{
    enum op_kind kind = request->op.kind;

    if ((kind == OP_SET && MUTANT(blind_set)) || (kind == OP_DEL && MUTANT(blind_del))) {
        return false;
    }
    if (kind == OP_TOUCH || kind == OP_INCREMENT || kind == OP_REAP) {
        return true; /* They go by what there is, and one owner alone may not know that. */
    }
    return (kind == OP_SET || kind == OP_DEL) && !request->op.one_round;
}

bool request_suffices(const struct request *request, uint32_t mask, unsigned spare, int need,
                      unsigned *needed, unsigned *got)
{
    *needed = *got = 0;
    for (unsigned i = 0; i < 2 && request->sets[i] != 0; i++) {
        unsigned r = (need & NEED_R) != 0 ? request->r[i] : 0;
        unsigned w = (need & NEED_W) != 0 ? request->w[i] : 0;
        *needed = MAX(r, w);
        *got = MIN(owner_bits(mask & request->sets[i]) + spare, owner_bits(request->sets[i]));
        if (*got < *needed) {
            return false;
        }
    }
    return true;
}

/* An operation that was started here, for a list or a timestamp. */
static void on_own_op(struct quorum *quorum, uint64_t token, const struct op_result *result)
{
    if (!list_on_op(quorum, token, result)) {
        stamp_on_op(quorum, token, result);
    }
}

void request_finish(struct quorum *quorum, struct request *request, enum outcome outcome)
{
    struct op_result *result = &request->result;

    if (request->overtaken) { /* As a write: it shows nothing of what it read. */
        result->value = (struct bytes){NULL, 0};
        result->large = false;
    }
    heap_remove(&quorum->timers, &request->timer);
    (void)map_remove(&quorum->requests, request->id);
    quorum->hoping_count -= request->state == REQUEST_HOPING;
    result->outcome = outcome;
    result->stale = request->stale && outcome == OUTCOME_NO_QUORUM;
    result->slot = key_slot(request->op.key);
    result->epoch = quorum->partitions[request->partition].epoch;
    result->partition = request->partition;
    result->waited_ms = (uint32_t)((quorum->now.ns - request->start_ns) / 1000000);
    quorum->stats.no_quorum += outcome == OUTCOME_NO_QUORUM;
    quorum->stats.uncertain += outcome == OUTCOME_UNCERTAIN;
    quorum->stats.busy += outcome == OUTCOME_BUSY;
    if (request->from != QUORUM_MEMBER_NONE) {
        struct message message = {
            .type = MESSAGE_RESULT,
            .partition = request->partition,
            .request = request->from_request,
            .key = request->op.key,
            .result = *result,
        };
        send_message(quorum, request->from, &message);
    } else if (request->op.kind == OP_REAP) {
        if (outcome == OUTCOME_DONE && result->dot.counter != 0 && !result->found) {
            quorum->stats.versions_expired++;
            quorum->options.io.expired(quorum->options.io.context, request->op.key);
        }
    } else if (request->token >> 63 != 0) {
        on_own_op(quorum, request->token, result);
    } else {
        quorum->options.io.done(quorum->options.io.context, request->token, result);
    }
    request_free(quorum, request);
}

void request_fail(struct quorum *quorum, struct request *request, enum outcome outcome,
                  unsigned needed, unsigned got)
{
    if (outcome == OUTCOME_NO_QUORUM && patience_waits(quorum, request)) {
        return;
    }
    request->result.needed = (uint8_t)needed;
    request->result.got = (uint8_t)got;
    request_finish(quorum, request, outcome);
}

void request_fail_short(struct quorum *quorum, struct request *request, enum outcome outcome,
                        int need, uint32_t mask)
{
    unsigned needed, got;

    (void)request_suffices(request, mask, 0, need, &needed, &got);
    request_fail(quorum, request, outcome, needed, got);
}

/* Bit i: owner i is this node or connected. */
uint32_t request_live(const struct quorum *quorum, const struct request *request)
{
    uint32_t live = 0;

    for (unsigned i = 0; i < request->owners_count; i++) {
        live |= (uint32_t)quorum_member_live(quorum, request->owners[i]) << i;
    }
    return live;
}

uint32_t request_ready(const struct quorum *quorum, const struct request *request)
{
    uint32_t ready = 0;

    for (unsigned i = 0; i < request->owners_count; i++) {
        ready |= (uint32_t)owner_ready(quorum, request->partition, i) << i;
    }
    return ready;
}

uint32_t request_self_bit(const struct request *request)
{
    return 1U << request->self;
}

static uint64_t request_until_ns(const struct quorum *quorum, const struct request *request)
{
    return request->state == REQUEST_HOPING ? patience_until_ns(quorum, request)
                                            : MIN(request->deadline_ns, quorum->drain_ns);
}

void request_arm(struct quorum *quorum, struct request *request, uint64_t at_ns)
{
    heap_remove(&quorum->timers, &request->timer);
    heap_insert(&quorum->timers, &request->timer, MIN(at_ns, request_until_ns(quorum, request)));
}

/* -- Start. */

/* Defaults where the operation says 0; never more than there are owners. What is linearizable needs
 * the set's own R and W at least: it may have another size than when the operation was made. */
static void request_shape(const struct quorum *quorum, struct request *request, unsigned i,
                          const struct owner_set *set)
{
    bool shrunk = set->count < quorum->options.n;
    uint8_t r = request->op.r, w = request->op.w;

    if (!request->op.one_round) {
        r = MAX(r, set->r);
        w = MAX(w, set->w);
    }
    request->r[i] = r == 0 || shrunk ? set->r : MIN(r, set->count);
    request->w[i] = w == 0 || shrunk ? set->w : MIN(w, set->count);
}

void request_take_owners(struct quorum *quorum, struct request *request)
{
    const struct holders *holders = &quorum->holders[request->partition];

    request->owners = owners_of(quorum, request->partition, &request->owners_count);
    request->self = holders->self >= 0 ? (unsigned)holders->self : (unsigned)REQUEST_NO_OWNER;
    request->sets[0] = holders->new;
    request->sets[1] = MUTANT(no_joint) ? 0 : holders->old;
    request->alone_at_ns = 0; /* Its R is the owners' again. */
    request_shape(quorum, request, 0, &quorum->owners[request->partition].new);
    if (holders->old != 0) {
        request_shape(quorum, request, 1, &quorum->owners[request->partition].old);
        request->r[0] = MUTANT(joint_reads_old) ? 0 : request->r[0];
        request->w[0] = MUTANT(joint_writes_old) ? 0 : request->w[0];
    }
}

static void request_copy_op(struct request *request, const struct op *op)
{
    request->op = *op;
    request->op.key = arena_copy_bytes(&request->arena, op->key);
    request->op.value = arena_copy_bytes(&request->arena, op->value);
    request->op.context =
        arena_copy(&request->arena, op->context, op->context_count * sizeof(struct seen_dot));
}

/* Load the key's record; request_on_loaded goes on, now or later. */
void request_load(struct quorum *quorum, struct request *request, enum request_state state)
{
    struct object object;
    uint64_t sequence = 0;

    request->state = state;
    if (store_load(quorum, request->op.key, waiter_for_request(request->id), &object, &sequence) ==
        LOAD_READY) {
        request_on_loaded(quorum, request->id, OK, &object, sequence);
    }
}

void request_leave(struct quorum *quorum, struct request *request, enum refuse_reason reason)
{
    if (request->from == QUORUM_MEMBER_NONE) {
        request_forward(quorum, request);
        return;
    }
    struct message message = {
        .type = MESSAGE_REFUSE,
        .partition = request->partition,
        .request = request->from_request,
        .reason = reason,
    };
    send_message(quorum, request->from, &message);
    heap_remove(&quorum->timers, &request->timer);
    (void)map_remove(&quorum->requests, request->id);
    request_free(quorum, request);
}

/* Enough owners can answer, or acknowledge, as far as is known. Else the request has ended. */
static bool request_has_owners(struct quorum *quorum, struct request *request)
{
    bool writes = request_op_is_write(request->op.kind);
    int need = !writes ? NEED_R : request_two_rounds(request) ? NEED_R | NEED_W : NEED_W;
    unsigned needed, got;

    if (request->op.kind == OP_EXPLAIN ||
        request_suffices(request, request_ready(quorum, request), sloppy_spare(quorum, request),
                         need, &needed, &got)) {
        return true;
    }
    request_fail(quorum, request, OUTCOME_NO_QUORUM, needed, got);
    return false;
}

void request_begin(struct quorum *quorum, struct request *request)
{
    if (MUTANT(forward_loop) && request->from != QUORUM_MEMBER_NONE) {
        request_forward(quorum, request);
        return;
    }
    request->epoch = quorum->partitions[request->partition].epoch;
    if (request->self == REQUEST_NO_OWNER) {
        /* Passed on once is enough: the sender learns which owners there are now. */
        request_leave(quorum, request, REFUSE_EPOCH);
        return;
    }
    if ((syncing(quorum, request->partition) && !MUTANT(sync_serves_reads)) ||
        moving_joins_anew(quorum, request->partition)) {
        request_leave(quorum, request, REFUSE_SYNCING);
        return;
    }
    if (!request_has_owners(quorum, request)) {
        return;
    }
    bool writes = request_op_is_write(request->op.kind);
    if (writes && strain_refuses_write(quorum)) {
        request_fail(quorum, request, OUTCOME_BUSY, request->w[0], 0);
        return;
    }
    if (writes && !request_has_room(quorum, request)) {
        return;
    }
    request_load(quorum, request, REQUEST_BEGINNING);
}

static struct request *request_start(struct quorum *quorum, const struct op *op, uint16_t from,
                                     uint64_t token)
{
    struct request *request = request_new(quorum);
    struct blob_ref ref;

    request->from = from;
    request->token = token;
    request_copy_op(request, op);
    if (op->large && blob_ref_decode(op->value, &ref)) {
        request_keep_pieces(quorum, request, &ref);
    }
    request->key_hash = cache_hash(&quorum->cache, op->key);
    request->partition = partition_of_key(quorum, op->key);
    request_take_owners(quorum, request);
    memset(request->answers, 0, request->owners_count * sizeof(request->answers[0]));
    request->start_ns = quorum->now.ns;
    request->deadline_ns = quorum->now.ns + (uint64_t)op->timeout_ms * 1000000;
    quorum->stats.ops[op->kind]++;
    heap_insert(&quorum->timers, &request->timer, request_until_ns(quorum, request));
    return request;
}

void quorum_start(struct quorum *quorum, struct now now, const struct op *op, uint64_t token)
{
    quorum->now = now;
    quorum->asked_ns = now.ns;
    bool stopped = now.ns >= quorum->drain_ns; /* It would end at once, or be uncertain. */
    if (stopped || quorum->requests.count >= quorum->options.requests_max) {
        struct op_result busy = {.outcome = OUTCOME_BUSY, .slot = key_slot(op->key)};
        quorum->stats.busy++;
        if (token >> 63 != 0) {
            on_own_op(quorum, token, &busy);
        } else {
            quorum->options.io.done(quorum->options.io.context, token, &busy);
        }
        return;
    }
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    request_begin(quorum, request_start(quorum, op, QUORUM_MEMBER_NONE, token));
    quorum->depth--;
}

void request_on_forward(struct quorum *quorum, uint16_t from, const struct message *message)
{
    struct op op = message->op;

    op.key = message->key;
    if (quorum->requests.count >= quorum->options.requests_max) {
        struct message busy = {
            .type = MESSAGE_RESULT,
            .partition = message->partition,
            .request = message->request,
            .key = message->key,
            .result = {.outcome = OUTCOME_BUSY, .slot = key_slot(op.key)},
        };
        send_message(quorum, from, &busy);
        return;
    }
    struct request *request = request_start(quorum, &op, from, 0);
    request->from_request = message->request;
    request->begins_until_ns = forward_until_ns(quorum, from, message);
    request_begin(quorum, request);
}

/* -- Time. */

void request_give_up(struct quorum *quorum, struct request *request)
{
    bool write = request_writes(request);
    uint32_t answered = request->answered | request_self_bit(request);

    switch (request->state) {
    case REQUEST_BEGINNING:
    case REQUEST_ASKING:
    case REQUEST_DECIDING:
        request_fail_short(quorum, request, OUTCOME_NO_QUORUM, NEED_R, answered);
        return;
    case REQUEST_REVEALING:
    case REQUEST_REPAIRING:
        /* Only reads, and deletes of what is not there, come here: nothing was applied. */
        request_fail_short(quorum, request, OUTCOME_NO_QUORUM, NEED_W, answered);
        return;
    case REQUEST_WRITING:
        request_fail_short(quorum, request,
                           write && !MUTANT(timeout_means_failed) ? OUTCOME_UNCERTAIN
                                                                  : OUTCOME_NO_QUORUM,
                           NEED_W, request->acked | request->hinted);
        return;
    case REQUEST_FORWARDED:
        request_fail_short(quorum, request, write ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                           write ? NEED_W : NEED_R, 0);
        return;
    case REQUEST_WAITING:
        request_fail_short(quorum, request, OUTCOME_NO_QUORUM, write ? NEED_W : NEED_R, 0);
        return;
    case REQUEST_HOPING:
        request_fail_short(quorum, request, OUTCOME_NO_QUORUM, write ? NEED_R | NEED_W : NEED_R,
                           request_ready(quorum, request));
        return;
    }
}

void request_hold(struct quorum *quorum, uint64_t id, uint64_t until_ns)
{
    struct request *request = request_find(quorum, id);

    if (request != NULL) { /* Its timer looks at the deadline anew. */
        request->deadline_ns = MAX(request->deadline_ns, until_ns);
    }
}

void request_on_timer(struct quorum *quorum, struct heap_item *item)
{
    struct request *request = CONTAINER_OF(item, struct request, timer);

    if (quorum->now.ns >= request_until_ns(quorum, request)) {
        request_give_up(quorum, request);
        return;
    }
    heap_insert(&quorum->timers, &request->timer, request_until_ns(quorum, request));
    if (absence_on_timer(quorum, request)) {
        return;
    }
    if (request->state == REQUEST_ASKING) {
        request_hedge(quorum, request);
    } else if (!request->hedged && request->state == REQUEST_FORWARDED) {
        forward_hedge(quorum, request);
    }
}
