/* quorum/txn/op.c - an operation of a replica on one key: one step of a transaction. */
#include "quorum/txn/op.h"

#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/intent.h"
#include "quorum/record/key.h"
#include "quorum/vnode/layer.h"

static const struct round_owner OWNER;

static void begin_round(struct txn_op *op, const struct object *object);
static void end_round(struct txn_op *op, const struct object *object);

static struct txn_op *op_of(struct round *round)
{
    return round != NULL ? CONTAINER_OF(round, struct txn_op, round) : NULL;
}

/* -- Operations. */

void *txn_op_new(struct txn_ops *ops, size_t size, struct bytes key, uint64_t deadline_ns,
                 void (*fail)(struct txn_op *op, enum outcome outcome))
{
    struct txn_op *op = mem_alloc_zero(1, size);

    ASSERT(size >= sizeof(*op));
    arena_init(&op->arena, 960);
    op->ops = ops;
    op->key = arena_copy_bytes(&op->arena, key);
    op->partition = partition_of_key(ops->env, key);
    op->fail = fail;
    const struct round_options options = {
        .owner = &OWNER, .arena = &op->arena, .key = op->key, .partition = op->partition};
    round_init(&op->round, ops->rounds, &options, deadline_ns);
    ops->count++;
    return op;
}

void txn_op_free(struct txn_op *op)
{
    ASSERT(op->ops->count > 0);
    op->ops->count--;
    round_leave(&op->round);
    arena_release(&op->arena);
    mem_free(op);
}

uint32_t txn_op_charge_wait(struct txn_op *op)
{
    struct round *round = &op->round;
    bool excluded = round->kind != ROUND_NONE && (round_self_bit(round) & ~round->counted) != 0;

    stopwatch_charge(&round->stopwatch, op->ops->env->now.ns,
                     op->loading || excluded ? WAIT_DISK : WAIT_REPLICA);
    return round->stopwatch.waits.us[WAIT_DISK];
}

static void load(struct txn_op *op);

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct txn_op *op = op_of(rounds_find(context, &OWNER, waiter->id));

    (void)key;
    if (op != NULL && err != OK) {
        op->fail(op, OUTCOME_UNREADABLE);
    } else if (op != NULL) {
        load(op);
    }
}

static void on_loaded(struct txn_op *op, const struct object *object)
{
    op->loading = false;
    if (!op->in_round) {
        op->next(op, object);
    } else if (op->round.kind == ROUND_NONE) {
        begin_round(op, object);
    } else {
        end_round(op, object);
    }
}

static void load(struct txn_op *op)
{
    struct vnode_layer *layer = op->ops->layer;
    struct object object;

    (void)txn_op_charge_wait(op);
    /* A proposal that was sent must be seen through, or its outcome would be uncertain. */
    if (op->in_round && op->kind == TXN_ROUND_VOTE && !op->discarded &&
        op->ops->env->replicas[op->partition].self < 0) {
        object_init(&object);
        on_loaded(op, &object);
    } else if (op->discarded || !rounds_can_run(op->ops->rounds, op->partition)) {
        op->fail(op, OUTCOME_NO_QUORUM);
    } else if (store_peek(&layer->store, op->key, &object, &op->sequence)) {
        if (intent_is_present(&object)) {
            intent_index_note(&layer->intents, op->key, &object);
        }
        on_loaded(op, &object);
    } else {
        const struct load_waiter waiter = {
            .on_load = on_load, .context = op->ops->rounds, .id = op->round.pending.id};
        enum load_result result =
            store_load(&layer->store, op->key, waiter, &object, &op->sequence);
        ASSERT(result == LOAD_WAITING);
        op->loading = true;
    }
}

void txn_op_load(struct txn_op *op, txn_step *next)
{
    ASSERT(!op->in_round);
    op->next = next;
    load(op);
}

void txn_op_load_later(struct txn_op *op, uint64_t delay_ns, txn_step *next)
{
    ASSERT(!op->in_round);
    op->next = next;
    round_wake_at(&op->round, op->ops->env->now.ns + delay_ns);
}

/* -- Writes. */

/* A replica below disk-reserve stores a value only if there is no quorum without it. */
static bool may_use_reserve(const struct txn_op *op, bool has_value)
{
    return !has_value || !vnode_has_space(&op->ops->layer->vnodes, op->partition, DISK_SPACE_OK);
}

enum outcome txn_op_admit(const struct txn_op *op, bool has_value)
{
    const struct round *round = &op->round;
    struct tally need = tally_max(round->r, round->w);
    uint32_t ready = round_ready(round);
    uint32_t writable = round_with_space(round, may_use_reserve(op, has_value));

    if (!tally_is_met(need, ready)) {
        return tally_is_met(need, ready | round_suspects(round)) ? OUTCOME_CONFLICT
                                                                 : OUTCOME_NO_QUORUM;
    }
    if ((writable & round_self_bit(round)) == 0 || !tally_is_met(need, ready & writable)) {
        return OUTCOME_DISK_FULL;
    }
    return write_stall_refuses(op->ops->env) ? OUTCOME_BUSY : OUTCOME_DONE;
}

struct message *txn_op_issue(struct txn_op *op, const struct object *before, struct version version,
                             const struct dot *replaced, uint32_t count)
{
    struct env *env = op->ops->env;
    struct vnode_layer *layer = op->ops->layer;
    struct vnode *partition = &layer->vnodes.partitions[op->partition];
    struct object object = object_clone(before, &env->step);

    version.dot = vnode_next_dot(partition, env->options.actor);
    version.payload_size = version.payload.size;
    hlc_observe(env, version.timestamp);
    struct message *write = round_issue(&op->round, &object, &version, replaced, count);
    write->write.deferred = op->defers && env->drain_ns == UINT64_MAX;
    bool defers = group_commit_defer(&layer->commit, write->write.deferred);
    store_save(&layer->store, op->key, &object, before);
    vnode_log(&layer->vnodes, op->partition, version.dot, op->key);
    (void)group_commit_defer(&layer->commit, defers);
    return write;
}

/* -- Rounds. */

static struct tally quorum_of(const struct txn_op *op, const struct object *object)
{
    const struct round *round = &op->round;

    if (op->kind == TXN_ROUND_READ) {
        /* An intent does not show when its value expires. */
        bool tells_time = round_expires_soon(round, object) || intent_is_present(object);
        return tells_time ? tally_max(round->r, tally_of_majority(round->r)) : round->r;
    }
    return op->kind == TXN_ROUND_WRITE_BACK ? round->w : tally_max(round->r, round->w);
}

/* Return true if the round writes a value of a key, or the intent of one. */
static bool writes_value(const struct txn_op *op)
{
    struct intent intent;

    if (op->write == NULL || op->write->type != MESSAGE_WRITE || key_is_decision(op->key)) {
        return false;
    }
    const struct version *version = &op->write->write.versions[0];
    return version->kind == VERSION_VALUE || (intent_decode(version, &intent) && intent.live);
}

static void begin_round(struct txn_op *op, const struct object *object)
{
    static const struct object EMPTY;
    struct round *round = &op->round;
    const struct round_write write = {.message = op->write,
                                      .short_form =
                                          op->kind == TXN_ROUND_ACKS ? op->short_form : NULL,
                                      .sequence = op->sequence,
                                      .small = may_use_reserve(op, writes_value(op))};

    if (op->has_sent) {
        round_renumber(round);
    }
    op->has_sent = true;
    op->wall_ms = op->ops->env->now.wall_ms;
    if (op->kind == TXN_ROUND_ACKS) {
        round_write(round, &write);
    } else if (op->kind != TXN_ROUND_READ) {
        /* A vote must list every other version, so that no higher ballot is missed. */
        round_write_and_query(round, &write, op->kind == TXN_ROUND_VOTE ? &EMPTY : object,
                              quorum_of(op, object));
    } else if (round_query(
                   round, object,
                   &(struct round_query){.need = quorum_of(op, object), .want_payloads = true})) {
        end_round(op, object);
    }
}

void txn_op_round(struct txn_op *op, enum txn_round kind, struct message *write, txn_step *next)
{
    ASSERT(!op->in_round);
    ASSERT((write == NULL) == (kind == TXN_ROUND_READ));
    op->kind = kind;
    op->write = write;
    op->next = next;
    op->in_round = true;
    load(op);
}

/* Merge the responses. Return false if the operation must fail. */
static bool merge(struct txn_op *op, const struct object *object, struct merged *merged)
{
    struct round *round = &op->round;

    *merged = (struct merged){.same = true};
    if (round->self == ROUND_NOT_REPLICA) { /* No copy here can vouch for a response. */
        for (unsigned i = 0; i < round->responses_count; i++) {
            merged->unverified |= (uint32_t)round->responses[i].may_lack << i & round->counted;
        }
        return true;
    }
    return op->kind == TXN_ROUND_ACKS || (round_merge(round, object, op->wall_ms, merged) &&
                                          !merged->own_unverified && !merged->own_loss_detected);
}

static void end_round(struct txn_op *op, const struct object *object)
{
    struct merged merged;
    struct object repaired;

    if (!merge(op, object, &merged)) {
        op->fail(op, OUTCOME_NO_QUORUM);
        return;
    }
    if (round_replace_untrusted(&op->round, &merged)) {
        return;
    }
    round_stop(&op->round);
    op->in_round = false;
    if (!merged.same && op->kind != TXN_ROUND_VOTE &&
        round_repair_local(&op->round, object, &merged, &repaired)) {
        load(op);
    } else {
        op->next(op, object);
    }
}

bool txn_op_is_stable(const struct txn_op *op, const struct object *object)
{
    const struct round *round = &op->round;
    struct vnode_layer *layer = op->ops->layer;
    bool is_durable =
        store_read_sequence(&layer->store, op->key, op->sequence) <= layer->commit.durable;
    uint32_t holders = is_durable ? round_self_bit(round) : 0;

    for (unsigned i = 0; i < round->responses_count; i++) {
        const struct response *response = &round->responses[i];
        bool holds = response->answered && !response->left_out, reported;
        for (uint32_t j = 0; j < object->versions_count && holds; j++) {
            holds = response_status(response, object->versions[j].dot, &reported) == DOT_HELD;
        }
        holders |= (uint32_t)holds << i;
    }
    return object->versions_count == 0 || tally_is_met(round->w, holders);
}

/* -- The events of an operation's rounds. */

static void on_complete(struct round *round)
{
    load(op_of(round));
}

static void on_failed(struct round *round, enum outcome outcome)
{
    (void)outcome;
    op_of(round)->fail(op_of(round), OUTCOME_NO_QUORUM);
}

/* These two continue from the timer, because the node is still handling the event. */
static void on_restart(struct round *round)
{
    if (op_of(round)->in_round) {
        round_wake_at(round, round->rounds->env->now.ns);
    }
}

static void on_discard(struct round *round)
{
    op_of(round)->discarded = true;
    round_wake_at(round, round->rounds->env->now.ns);
}

static void on_wake(struct round *round)
{
    if (!op_of(round)->loading || op_of(round)->discarded) {
        load(op_of(round));
    }
}

static const struct round_owner OWNER = {
    .on_complete = on_complete,
    .on_failed = on_failed,
    .on_restart = on_restart,
    .on_discard = on_discard,
    .on_wake = on_wake,
    .retries = true,
};

/* -- All operations. */

void txn_ops_init(struct txn_ops *ops, struct rounds *rounds)
{
    *ops = (struct txn_ops){.env = rounds->env, .layer = rounds->layer, .rounds = rounds};
    map_init(&ops->learners);
}

void txn_ops_release(struct txn_ops *ops)
{
    struct pending_iterator all = pending_iterate(ops->env, NULL);

    for (struct round *round; (round = rounds_next(ops->rounds, &OWNER, &all)) != NULL;) {
        txn_op_free(op_of(round));
    }
    map_release(&ops->learners);
    ASSERT(ops->count == 0);
}
