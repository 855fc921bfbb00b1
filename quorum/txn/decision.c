/* quorum/txn/decision.c - the decision records that this node uses as a coordinator. */
#include "quorum/txn/decision.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/txn/paxos.h"
#include "quorum/txn/round.h"
#include "quorum/txn/watch.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/status.h"
#include "ring/slot.h"

enum { IDLE_NS = 1000000000, VALUE_KEEP_SIZE = 1024 };

void txn_decisions_init(struct txn_decisions *decisions, struct txn_ops *ops,
                        struct txn_watches *watches)
{
    uint32_t partitions = ops->env->options.partitions_count;

    *decisions = (struct txn_decisions){.env = ops->env, .ops = ops, .watches = watches};
    map_init(&decisions->by_id);
    decisions->idle = mem_alloc(partitions * sizeof(decisions->idle[0]));
    for (uint32_t i = 0; i < partitions; i++) {
        list_init(&decisions->idle[i]);
    }
}

void txn_decisions_release(struct txn_decisions *decisions)
{
    MAP_FOR (i, &decisions->by_id) {
        struct txn_decision *decision = decisions->by_id.slots[i].value;
        buf_release(&decision->value);
        mem_free(decision);
    }
    map_release(&decisions->by_id);
    mem_free(decisions->idle);
}

int txn_decisions_partition(const struct txn_decisions *decisions, uint16_t preferred)
{
    const struct vnode_layer *layer = decisions->ops->layer;
    uint32_t count = decisions->env->options.partitions_count;
    int fallback = -1;

    ASSERT(preferred < count);
    for (uint32_t i = 0; i < count; i++) {
        uint16_t partition = (uint16_t)((preferred + i) % count);
        if (!txn_ops_is_ready(decisions->ops, partition) ||
            !vnode_has_quorum(&layer->vnodes, partition)) {
            continue;
        }
        /* A new epoch or a rebuild would interrupt the decision. */
        if (decisions->env->replicas[partition].old == 0 &&
            !health_is_unverified(&layer->health, partition)) {
            return partition;
        }
        fallback = fallback < 0 ? partition : fallback;
    }
    return fallback;
}

static void decision_free(struct txn_decisions *decisions, struct txn_decision *decision)
{
    list_remove(&decision->link);
    (void)map_remove(&decisions->by_id, decision->name.id);
    buf_release(&decision->value);
    mem_free(decision);
}

static void retire(void *context, struct timer *timer)
{
    struct txn_decisions *decisions = context;
    struct txn_decision *decision = CONTAINER_OF(timer, struct txn_decision, timer);

    ASSERT(!decision->in_use);
    if (decision->written) {
        txn_paxos_delete(decisions->ops, &decision->name);
    }
    decision_free(decisions, decision);
}

static struct txn_decision *decision_new(struct txn_decisions *decisions, uint16_t partition)
{
    struct env *env = decisions->env;
    struct txn_decision *decision = mem_alloc_zero(1, sizeof(*decision));

    decision->timer = (struct timer){.fire = retire, .context = decisions};
    decision->name = (struct decision_name){
        .slot = (uint16_t)slot_partition_first(partition, env->options.partitions_count),
        .member = env->options.self,
        .id = env_next_id(env),
    };
    list_init(&decision->link);
    buf_init(&decision->value, SIZE_MAX);
    (void)map_set(&decisions->by_id, decision->name.id, decision);
    return decision;
}

struct txn_decision *txn_decision_begin(struct txn_decisions *decisions, uint16_t partition)
{
    struct list *idle = &decisions->idle[partition];
    struct txn_decision *decision = list_empty(idle)
                                        ? decision_new(decisions, partition)
                                        : CONTAINER_OF(idle->next, struct txn_decision, link);

    ASSERT(!decision->in_use);
    ASSERT(decision->name.sequence < DECISION_SEQUENCE_MAX);
    list_remove(&decision->link);
    timer_cancel(&decisions->env->timers, &decision->timer);
    decision->name.sequence++;
    decision->in_use = true;
    decision->known = decision->abandoned = false;
    struct bytes key = decision_key(&decision->name, &decisions->env->step);
    decision->watch = txn_watch_begin(decisions->watches, key, RANK_BOTTOM, UINT64_MAX);
    return decision;
}

const struct txn_decision *txn_decision_find(const struct txn_decisions *decisions,
                                             const struct decision_name *name)
{
    const struct txn_decision *decision = map_get(&decisions->by_id, name->id);

    if (decision == NULL || !decision->in_use || !decision_name_equal(&decision->name, name)) {
        return NULL;
    }
    return decision->known || !decision->abandoned ? decision : NULL;
}

void txn_decision_abandon(struct txn_decision *decision)
{
    ASSERT(decision->in_use);
    ASSERT(!decision->known);
    decision->abandoned = true;
}

/* A tombstone is collected only once every replica has stored it, and this node is one of them. */
bool txn_decision_is_intact(const struct txn_decisions *decisions,
                            const struct txn_decision *decision)
{
    uint32_t partition =
        slot_partition(decision->name.slot, decisions->env->options.partitions_count);
    struct rank highest;

    ASSERT(decision->in_use);
    return txn_ops_is_ready(decisions->ops, (uint16_t)partition) &&
           txn_watch_highest(decisions->watches, decision->watch, &highest) &&
           highest.timestamp < decision_ballot(&decision->name, DECISION_ROUND_DELETED);
}

void txn_decision_add(struct txn_decision *decision, struct bytes key, struct dot dot)
{
    ASSERT(!decision->known);
    txn_chosen_encode(&(struct txn_chosen){key, dot}, &decision->value);
    decision->written = true;
}

void txn_decision_settle(struct txn_decision *decision, bool committed)
{
    ASSERT(decision->in_use);
    decision->known = true;
    if (!committed) {
        buf_clear(&decision->value);
    }
}

void txn_decision_end(struct txn_decisions *decisions, struct txn_decision *decision, bool resolved)
{
    struct env *env = decisions->env;

    ASSERT(decision->in_use);
    decision->in_use = false;
    txn_watch_end(decisions->watches, decision->watch);
    buf_clear_shrink(&decision->value, VALUE_KEEP_SIZE);
    if (!resolved) {
        decision_free(decisions, decision);
    } else if (decision->name.sequence == DECISION_SEQUENCE_MAX) {
        retire(decisions, &decision->timer);
    } else {
        uint32_t partition = slot_partition(decision->name.slot, env->options.partitions_count);
        list_push_front(&decisions->idle[partition], &decision->link);
        timer_set(&env->timers, &decision->timer, env->now.ns + IDLE_NS);
    }
}
