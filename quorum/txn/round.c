/* quorum/txn/round.c - an operation of a replica on one key, and its quorum rounds. */
#include "quorum/txn/round.h"

#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/status.h"

enum {
    TICK_NS = 50000000, /* Replicas that refused a round or lacked its write are asked again. */
    RESEND_TICKS = 20,  /* Replicas that did not respond are asked again. */
};

static void round_begin(struct txn_op *op, const struct object *object);
static void round_check(struct txn_op *op);
static void on_timer(void *context, struct timer *timer);

/* -- Operations. */

static void renumber(struct txn_op *op)
{
    (void)map_remove(&op->ops->by_id, op->id);
    op->id = env_next_id(op->ops->env);
    (void)map_set(&op->ops->by_id, op->id, op);
}

static void arm(struct txn_op *op, uint64_t at_ns)
{
    struct env *env = op->ops->env;

    timer_set(env->timers, &op->timer, MIN(at_ns, MIN(op->deadline_ns, env->drain_ns)));
}

void *txn_op_new(struct txn_ops *ops, size_t size, struct bytes key, uint64_t deadline_ns,
                 void (*fail)(struct txn_op *op, enum outcome outcome))
{
    struct txn_op *op = mem_alloc_zero(1, size);

    ASSERT(size >= sizeof(*op));
    arena_init(&op->arena, 960);
    op->ops = ops;
    op->key = arena_copy_bytes(&op->arena, key);
    op->partition = partition_of_key(ops->env, key);
    op->deadline_ns = deadline_ns;
    op->fail = fail;
    op->stopwatch = stopwatch_start(ops->env->now.ns);
    op->timer = (struct timer){.fire = on_timer, .context = op};
    list_push_back(&ops->all, &op->link);
    return op;
}

void txn_op_free(struct txn_op *op)
{
    timer_cancel(op->ops->env->timers, &op->timer);
    (void)map_remove(&op->ops->by_id, op->id);
    list_remove(&op->link);
    arena_release(&op->arena);
    mem_free(op);
}

bool txn_ops_is_ready(const struct txn_ops *ops, uint16_t partition)
{
    const struct vnodes *vnodes = &ops->layer->vnodes;

    return ops->env->replicas[partition].self >= 0 && !vnode_is_syncing(vnodes, partition) &&
           !handoff_is_joining(vnodes, partition);
}

static void load(struct txn_op *op);

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct txn_ops *ops = context;
    struct txn_op *op = map_get(&ops->by_id, waiter->id);

    (void)key;
    if (op != NULL && err != OK) {
        op->fail(op, OUTCOME_UNREADABLE);
    } else if (op != NULL) {
        load(op);
    }
}

static void round_end(struct txn_op *op, const struct object *object);

static void load(struct txn_op *op)
{
    struct vnode_layer *layer = op->ops->layer;
    struct object object;

    (void)txn_op_charge_wait(op);
    /* A proposal that was sent must be seen through, or its outcome would be uncertain. */
    if (op->in_round && op->round == TXN_ROUND_VOTE && !op->rebuilt &&
        op->ops->env->replicas[op->partition].self < 0) {
        object_init(&object);
        op->loading = false;
        (op->restart ? round_begin : round_end)(op, &object);
        return;
    }
    if (op->rebuilt || !txn_ops_is_ready(op->ops, op->partition)) {
        op->fail(op, OUTCOME_NO_QUORUM);
        return;
    }
    if (!store_peek(&layer->store, op->key, &object, &op->sequence)) {
        if (op->id == 0) {
            renumber(op);
        }
        arm(op, UINT64_MAX);
        const struct load_waiter waiter = {.on_load = on_load, .context = op->ops, .id = op->id};
        enum load_result result =
            store_load(&layer->store, op->key, waiter, &object, &op->sequence);
        ASSERT(result == LOAD_WAITING);
        op->loading = true;
        return;
    }
    op->loading = false;
    if (intent_is_present(&object)) {
        intent_index_note(&layer->intents, op->key, &object);
    }
    if (!op->in_round) {
        op->next(op, &object);
    } else if (op->restart) {
        round_begin(op, &object);
    } else {
        round_end(op, &object);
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
    arm(op, op->ops->env->now.ns + delay_ns);
}

/* -- Quorums. */

static unsigned needed_of(const struct replica_set *set, enum txn_round round, bool expires)
{
    switch (round) {
    case TXN_ROUND_READ:
        return MAX((unsigned)set->r, expires ? set->count / 2U + 1 : 0);
    case TXN_ROUND_INTENT:
        return MUTANT(txn_intent_min_quorum) ? 1 : MAX(set->r, set->w);
    case TXN_ROUND_VOTE:
        return MAX(set->r, set->w);
    default:
        return set->w;
    }
}

static bool is_quorum(const struct txn_op *op, enum txn_round round, uint32_t mask)
{
    const struct replica_list *replicas = &op->ops->env->replicas[op->partition];
    const struct replica_sets *sets = &op->ops->env->replica_sets[op->partition];

    return replica_count(mask & replicas->new) >= needed_of(&sets->new, round, op->expires) &&
           (replicas->old == 0 ||
            replica_count(mask & replicas->old) >= needed_of(&sets->old, round, op->expires));
}

/* Return the replicas that are ready. `or_silent` adds those that may be in a moment. */
static uint32_t ready_mask(const struct txn_op *op, bool or_silent)
{
    const struct env *env = op->ops->env;
    const struct replica_list *replicas = &env->replicas[op->partition];
    uint32_t mask = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        bool ready = replica_is_ready(&op->ops->layer->vnodes, op->partition, i) ||
                     (or_silent && env->members[replicas->members[i]].silent);
        mask |= (uint32_t)ready << i;
    }
    return mask;
}

static uint32_t self_bit(const struct txn_op *op)
{
    int self = op->ops->env->replicas[op->partition].self;

    return self >= 0 ? 1U << self : 0;
}

uint32_t txn_op_charge_wait(struct txn_op *op)
{
    bool syncing = op->in_round && !op->restart && (self_bit(op) & ~op->counted) != 0;
    enum wait_cause cause = op->loading || syncing ? WAIT_DISK : WAIT_REPLICA;

    stopwatch_charge(&op->stopwatch, op->ops->env->now.ns, cause);
    return op->stopwatch.waits.us[WAIT_DISK];
}

enum outcome txn_op_admit(const struct txn_op *op, bool small)
{
    const struct env *env = op->ops->env;
    const struct replica_list *replicas = &env->replicas[op->partition];
    uint32_t ready = ready_mask(op, false), writable = 0;

    if (!is_quorum(op, TXN_ROUND_VOTE, ready)) {
        return is_quorum(op, TXN_ROUND_VOTE, ready_mask(op, true)) ? OUTCOME_CONFLICT
                                                                   : OUTCOME_NO_QUORUM;
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        writable |= (uint32_t)disk_space_at(env, replicas->members[i], small) << i;
    }
    if ((writable & self_bit(op)) == 0 || !is_quorum(op, TXN_ROUND_VOTE, ready & writable)) {
        return OUTCOME_DISK_FULL;
    }
    return write_stall_refuses(env) ? OUTCOME_BUSY : OUTCOME_DONE;
}

bool txn_op_is_stable(const struct txn_op *op, const struct object *object)
{
    uint32_t holders = op->sequence <= op->ops->layer->commit.durable ? self_bit(op) : 0;

    for (unsigned i = 0; i < op->ops->env->replicas[op->partition].count; i++) {
        bool holds = op->answers[i].answered && !op->answers[i].left_out, spoken;
        for (uint32_t j = 0; j < object->versions_count && holds; j++) {
            holds = response_status(&op->answers[i], object->versions[j].dot, &spoken) == DOT_HELD;
        }
        holders |= (uint32_t)holds << i;
    }
    return object->versions_count == 0 || is_quorum(op, TXN_ROUND_WRITE_BACK, holders);
}

/* -- Writes. */

struct message *txn_op_issue(struct txn_op *op, const struct object *before, struct version version,
                             const struct dot *replaced, uint32_t count)
{
    struct env *env = op->ops->env;
    struct vnode_layer *layer = op->ops->layer;
    struct vnode *partition = &layer->vnodes.partitions[op->partition];
    struct object object = object_clone(before, &env->step);
    struct message *write = arena_alloc_zero(&op->arena, sizeof(*write));

    version.dot = vnode_next_dot(partition, env->options.actor);
    version.payload_size = version.payload.size;
    hlc_observe(env, version.timestamp);
    bool fresh = vnode_apply(partition, &object, &version, replaced, count, &env->step);
    ASSERT(fresh);
    store_save(&layer->store, op->key, &object, before);
    vnode_log(&layer->vnodes, op->partition, version.dot, op->key);
    write->type = MESSAGE_WRITE;
    write->partition = op->partition;
    write->key = op->key;
    write->write.versions = arena_copy(&op->arena, &version, sizeof(version));
    write->write.versions_count = 1;
    write->write.replaced = replaced;
    write->write.replaced_count = count;
    return write;
}

struct message *txn_op_repair(struct txn_op *op, const struct object *object)
{
    struct version *versions = ARENA_ARRAY(&op->arena, struct version, object->versions_count);
    struct message *repair = arena_alloc_zero(&op->arena, sizeof(*repair));
    uint32_t count = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind != VERSION_INTENT) {
            versions[count] = object->versions[i];
            versions[count].payload = arena_copy_bytes(&op->arena, versions[count].payload);
            count++;
        }
    }
    repair->type = MESSAGE_REPAIR;
    repair->partition = op->partition;
    repair->key = op->key;
    repair->repair.versions = versions;
    repair->repair.versions_count = count;
    return repair;
}

void txn_op_broadcast(struct txn_op *op, struct message *write)
{
    struct env *env = op->ops->env;
    const struct replica_list *replicas = &env->replicas[op->partition];

    ASSERT(write->request == 0);
    for (unsigned i = 0; i < replicas->count; i++) {
        if ((int)i != replicas->self && member_is_live(env, replicas->members[i])) {
            send_message(env, replicas->members[i], write);
        }
    }
}

/* -- Rounds. */

/* A replica that is catching up is sent the write, but is not asked. */
static void round_send(struct txn_op *op)
{
    struct env *env = op->ops->env;
    const struct replica_list *replicas = &env->replicas[op->partition];
    uint32_t done = op->sent | op->counted | op->failed | self_bit(op);
    uint32_t ready = ready_mask(op, false);
    struct message read = {
        .type = MESSAGE_READ,
        .partition = op->partition,
        .request = op->id,
        .question = (uint8_t)(1 + op->ticks % UINT8_MAX),
        .key = op->key,
        .read = {op->dots, op->dots_count, wall_clock_reported_ms(env), .want_payloads = true},
    };

    if (op->write == NULL && is_quorum(op, op->round, op->counted)) {
        return;
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        bool asks = (ready >> i & 1) != 0;
        if ((done >> i & 1) != 0 || !member_is_live(env, replicas->members[i]) ||
            (!asks && op->ticks > 0)) {
            continue;
        }
        op->sent |= (uint32_t)asks << i;
        if (op->write != NULL) {
            op->write->request = op->round == TXN_ROUND_ACKS ? op->id : 0;
            send_message(env, replicas->members[i], op->write);
        }
        if (asks && op->round != TXN_ROUND_ACKS) {
            send_message(env, replicas->members[i], &read);
        }
    }
}

/* Return the operation if it awaits responses to `id`. */
static struct txn_op *find_round(const struct txn_ops *ops, uint64_t id)
{
    struct txn_op *op = ops->by_id.count > 0 ? map_get(&ops->by_id, id) : NULL;

    return op != NULL && op->in_round && !op->restart && !op->loading ? op : NULL;
}

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    struct txn_op *op = find_round(context, waiter->id);

    if (op != NULL) {
        (void)txn_op_charge_wait(op);
        op->counted |= self_bit(op);
        round_check(op);
    }
}

/* The read requests carry the dots of our record and of the write, which we may have dropped. */
static void note_dots(struct txn_op *op, const struct object *object)
{
    const struct env *env = op->ops->env;
    int64_t apart_ms = 2 * (int64_t)env->config->max_clock_drift_ms;
    uint32_t count = 0;
    const struct version *written = op->write != NULL ? message_versions(op->write, &count) : NULL;

    op->dots = ARENA_ARRAY(&op->arena, struct dot, object->versions_count + count);
    op->dots_count = 0;
    op->expires = false;
    /* A vote must list every other version, so that no higher ballot is missed. */
    for (uint32_t i = 0; i < object->versions_count && op->round != TXN_ROUND_VOTE; i++) {
        int64_t expiry_ms = object->versions[i].expiry_ms;
        op->dots[op->dots_count++] = object->versions[i].dot;
        op->expires |= expiry_ms != 0 && expiry_ms >= env->now.wall_ms - apart_ms &&
                       expiry_ms <= env->now.wall_ms + apart_ms;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (op->round == TXN_ROUND_VOTE || object_find(object, written[i].dot) == NULL) {
            op->dots[op->dots_count++] = written[i].dot;
        }
    }
}

static void round_begin(struct txn_op *op, const struct object *object)
{
    struct env *env = op->ops->env;
    struct commit *commit = &op->ops->layer->commit;

    renumber(op);
    note_dots(op, object);
    op->restart = false;
    op->wall_ms = env->now.wall_ms;
    op->ticks = op->sent = op->counted = op->failed = 0;
    op->answers =
        arena_alloc_zero(&op->arena, env->replicas[op->partition].count * sizeof(struct response));
    if (op->write == NULL || op->sequence <= commit->durable) {
        op->counted = self_bit(op);
    } else {
        commit_wait(
            commit, op->sequence,
            (struct durable_waiter){.on_durable = on_durable, .context = op->ops, .id = op->id});
    }
    arm(op, env->now.ns + TICK_NS);
    round_send(op);
    round_check(op);
}

void txn_op_round(struct txn_op *op, enum txn_round round, struct message *write, txn_step *next)
{
    ASSERT(!op->in_round);
    ASSERT((write == NULL) == (round == TXN_ROUND_READ));
    op->round = round;
    op->write = write;
    op->next = next;
    op->in_round = op->restart = true;
    load(op);
}

static void round_check(struct txn_op *op)
{
    ASSERT(op->in_round);
    if (is_quorum(op, op->round, op->counted)) {
        load(op);
    } else if (!is_quorum(op, op->round, op->counted | (ready_mask(op, true) & ~op->failed))) {
        op->fail(op, OUTCOME_NO_QUORUM);
    }
}

static void merge(struct txn_op *op, const struct object *object, struct merged *merged)
{
    struct env *env = op->ops->env;
    struct vnode_layer *layer = op->ops->layer;
    struct dotset scratch;
    const struct merge_own own = {
        .object = object,
        .clock = vnode_covered_dots(&layer->vnodes, op->key, &scratch),
        .applied = &layer->vnodes.partitions[op->partition].clock,
        .wall_ms = op->wall_ms,
        .may_lack = health_may_lack(&layer->health, op->partition, object),
    };

    merge_read_responses(&own, op->answers, env->replicas[op->partition].count, &env->step, merged);
    dotset_release(&scratch);
    /* A late ballot can reach replicas that have collected the decision's tombstone. Here the
     * tombstone has hidden that ballot, so its absence proves no loss. */
    merged->own_loss_detected &= !key_is_decision(op->key);
    if (merged->own_loss_detected) {
        lost_record_confirm(&layer->health, op->partition);
    }
}

static uint32_t may_lack_mask(const struct txn_op *op)
{
    uint32_t mask = 0;

    for (unsigned i = 0; i < op->ops->env->replicas[op->partition].count; i++) {
        mask |= (uint32_t)op->answers[i].may_lack << i;
    }
    return mask & op->counted;
}

/* A replica that may have silently lost the record counts in no quorum. */
static void discount(struct txn_op *op, uint32_t replicas)
{
    for (unsigned i = 0; i < op->ops->env->replicas[op->partition].count; i++) {
        op->answers[i].left_out |= (replicas >> i & 1) != 0;
    }
    op->counted &= ~replicas;
    op->failed |= replicas;
}

static void round_end(struct txn_op *op, const struct object *before)
{
    struct env *env = op->ops->env;
    struct vnode_layer *layer = op->ops->layer;
    struct merged merged = {.same = true};

    if (self_bit(op) == 0) {
        merged.unverified = may_lack_mask(op);
    } else if (op->round != TXN_ROUND_ACKS) {
        merge(op, before, &merged);
    }
    if (merged.own_unverified || merged.own_loss_detected ||
        (op->ops->fence->promised > 0 && !merged.same &&
         !actor_fence_admits(op->ops->fence, op->partition, &merged.object))) {
        op->fail(op, OUTCOME_NO_QUORUM);
        return;
    }
    if (merged.unverified != 0) {
        discount(op, merged.unverified);
        op->sent = 0; /* Responses that arrived during the load were dropped. */
        arm(op, env->now.ns + TICK_NS);
        round_check(op);
        return;
    }
    op->in_round = false;
    if (!merged.same && op->round != TXN_ROUND_VOTE) {
        struct object object = object_clone(before, &env->step);
        hlc_observe(env, merged.timestamp_max);
        if (vnode_repair(&layer->vnodes.partitions[op->partition], &object, merged.object.versions,
                         merged.object.versions_count, merged.lost, merged.lost_count,
                         &env->step)) {
            store_save(&layer->store, op->key, &object, before);
            load(op);
            return;
        }
    }
    op->next(op, before);
}

static void on_timer(void *context, struct timer *timer)
{
    struct txn_op *op = context;
    struct env *env = op->ops->env;

    ASSERT(timer == &op->timer);
    if (env->now.ns >= MIN(op->deadline_ns, env->drain_ns) || op->rebuilt) {
        op->fail(op, OUTCOME_NO_QUORUM);
    } else if (op->loading) {
        arm(op, UINT64_MAX);
    } else if (!op->in_round || op->restart) {
        load(op);
    } else {
        op->sent = ++op->ticks % RESEND_TICKS == 0 ? 0 : op->sent;
        arm(op, env->now.ns + TICK_NS);
        round_send(op);
        round_check(op);
    }
}

/* -- Events. */

/* Return true if `answer` shows that the replica has applied the round's write. */
static bool has_applied(const struct txn_op *op, const struct response *answer)
{
    uint32_t count = 0;
    const struct version *written = op->write != NULL ? message_versions(op->write, &count) : NULL;
    struct rank highest = rank_highest(answer->versions, answer->versions_count);

    for (uint32_t i = 0; i < count; i++) {
        bool spoken;
        /* A replica does not remember an implied tombstone that it has outranked. */
        bool outranked = (written[i].flags & VERSION_IMPLIED) != 0 &&
                         rank_compare(highest, rank_of(&written[i])) > 0;
        if (response_status(answer, written[i].dot, &spoken) == DOT_UNKNOWN && !outranked) {
            return false;
        }
    }
    return true;
}

static bool is_valid_response(const struct txn_op *op, const struct message_read_response *response)
{
    bool valid = response->statuses.size == 0 || response->statuses.size == op->dots_count;

    /* With little disk space, a response arrives without a fetch of its large values. */
    for (uint32_t i = 0; i < response->versions_count; i++) {
        struct blob_ref ref;
        bool is_large = version_blob(&response->versions[i], &ref);
        const struct blob *blob = is_large ? blob_find(op->ops->blobs, &ref) : NULL;
        valid = valid && !response->versions[i].payload_absent &&
                (!is_large || (blob != NULL && blob->complete));
    }
    return valid;
}

static void on_response(struct txn_op *op, unsigned replica, const struct message *message)
{
    if (op->round == TXN_ROUND_ACKS || !is_valid_response(op, &message->read_response)) {
        return;
    }
    const struct message_read_response *response =
        &message_copy(message, &op->arena)->read_response;
    const struct response answer = {
        .answered = true,
        .asked = op->dots,
        .asked_count = op->dots_count,
        .statuses = response->statuses,
        .versions = response->versions,
        .versions_count = response->versions_count,
        .clock = response->clock != NULL ? &response->clock->clock : NULL,
        .may_lack = response->may_lack,
    };
    if (has_applied(op, &answer)) {
        op->answers[replica] = answer;
        op->counted |= 1U << replica;
        round_check(op);
    } else {
        op->sent &= ~(1U << replica); /* The write was refused, or waits for a large value. */
    }
}

/* Return the index of `member` if the round awaits its response, else -1. */
static int awaited_replica(const struct txn_op *op, uint16_t member)
{
    int replica = replica_index(op->ops->env, op->partition, member);

    return replica >= 0 && ((op->counted | op->failed) >> replica & 1) == 0 ? replica : -1;
}

bool txn_ops_on_message(struct txn_ops *ops, uint16_t from, const struct message *message)
{
    struct txn_op *op = find_round(ops, message->request);
    int replica = op != NULL ? awaited_replica(op, from) : -1;

    if (replica < 0) {
        return op != NULL;
    }
    if (message->type == MESSAGE_READ_RESPONSE) {
        on_response(op, (unsigned)replica, message);
        return true;
    }
    ASSERT(message->type == MESSAGE_REFUSE);
    op->sent &= ~(1U << replica);
    op->failed |= (uint32_t)(message->refusal.reason == REFUSE_UNREADABLE) << replica;
    round_check(op);
    return true;
}

bool txn_ops_on_ack(struct txn_ops *ops, uint16_t from, uint64_t id)
{
    struct txn_op *op = find_round(ops, id);
    int replica = op != NULL ? awaited_replica(op, from) : -1;

    if (replica >= 0 && op->round == TXN_ROUND_ACKS) {
        op->counted |= 1U << replica;
        round_check(op);
    }
    return op != NULL;
}

void txn_ops_on_member(struct txn_ops *ops, uint16_t member)
{
    LIST_FOR (link, &ops->all) {
        struct txn_op *op = CONTAINER_OF(link, struct txn_op, link);
        int replica = replica_index(ops->env, op->partition, member);
        op->sent &= replica >= 0 ? ~(1U << replica) : UINT32_MAX;
    }
}

void txn_ops_on_resume(struct txn_ops *ops, uint64_t paused_ns)
{
    LIST_FOR (link, &ops->all) {
        CONTAINER_OF(link, struct txn_op, link)->deadline_ns += paused_ns;
    }
}

/* The operations continue from their timers, because the event is still being handled. */
static void interrupt(struct txn_ops *ops, uint16_t partition, bool rebuilt)
{
    LIST_FOR (link, &ops->all) {
        struct txn_op *op = CONTAINER_OF(link, struct txn_op, link);
        if (op->partition == partition && (op->in_round || rebuilt)) {
            op->restart = op->in_round;
            op->rebuilt |= rebuilt;
            arm(op, ops->env->now.ns);
        }
    }
}

static void on_replicas(void *context, uint16_t partition)
{
    interrupt(context, partition, false);
}

static void on_replica_reset(void *context, uint16_t partition, unsigned replica)
{
    (void)replica;
    interrupt(context, partition, false);
}

static void on_rebuilt(void *context, uint16_t partition)
{
    interrupt(context, partition, true);
}

void txn_ops_init(struct txn_ops *ops, struct vnode_layer *layer, struct blobs *blobs,
                  struct fence *fence)
{
    *ops = (struct txn_ops){.env = layer->env, .layer = layer, .blobs = blobs, .fence = fence};
    list_init(&ops->all);
    map_init(&ops->by_id);
    vnodes_observe(&layer->vnodes, (struct vnode_observer){.context = ops,
                                                           .on_replicas = on_replicas,
                                                           .on_replica_reset = on_replica_reset,
                                                           .on_rebuilt = on_rebuilt});
}

void txn_ops_release(struct txn_ops *ops)
{
    LIST_FOR_SAFE (link, after, &ops->all) {
        struct txn_op *op = CONTAINER_OF(link, struct txn_op, link);
        arena_release(&op->arena);
        mem_free(op);
    }
    map_release(&ops->by_id);
}
