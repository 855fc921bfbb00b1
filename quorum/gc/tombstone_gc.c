/* quorum/gc/tombstone_gc.c - tombstone GC: removes the tombstones that every replica has. */
#include "quorum/gc/tombstone_gc.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/gc/sweep.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/vnodes.h"

enum {
    /* The bytes that an empty queue keeps. There can be 16384 queues. */
    TOMBSTONES_KEEP_SIZE = 256,
    /* So many keys take less time than the pause that follows them. */
    KEYS_PER_TURN = 128,
    PAUSE_MS = 1,
};

uint32_t tombstone_gc(struct sweep *sweep, uint16_t index, uint32_t budget)
{
    struct vnode *partition = &sweep->vnodes->partitions[index];
    uint32_t count;
    /* Take the keys out first: a tombstone that must stay is queued again. */
    struct bytes keys = vnode_take_tombstones(
        partition, budget, settling_collectable(sweep->env->hlc), &sweep->env->step, &count);

    ASSERT(count <= budget);
    for (struct reader in = reader_of(keys); reader_left(&in) > 0;) {
        sweep_key(sweep, vnode_next_tombstone(&in));
    }
    if (partition->tombstones_count == 0) { /* Shrink the queue after a burst of deletes. */
        vnode_clear_tombstones(partition, TOMBSTONES_KEEP_SIZE);
    }
    return count;
}

static bool may_collect(struct sweep *sweep, uint16_t index)
{
    struct vnode *partition = &sweep->vnodes->partitions[index];
    const struct replica_list *replicas = &sweep->env->replicas[index];

    return replicas->self >= 0 && !handoff_keeps_tombstones(sweep->vnodes, index) &&
           vnode_may_collect_tombstones(partition, replicas->count, (unsigned)replicas->self);
}

/* Move on to the next partition with keys to examine. Return false at the end of the pass. */
static bool find_partition(struct tombstone_pass *pass)
{
    struct sweep *sweep = pass->sweep;

    while (pass->partitions_left > 0) {
        pass->partitions_left--;
        pass->partition = (uint16_t)((pass->partition + 1U) % sweep->env->options.partitions_count);
        const struct vnode *partition = &sweep->vnodes->partitions[pass->partition];
        if (partition->tombstones_count > 0 && partition->tombstones_due &&
            may_collect(sweep, pass->partition)) {
            pass->partition_keys_left = partition->tombstones_count;
            return true;
        }
    }
    return false;
}

/* Examine up to `keys_max` keys of the current partition, and return their number.
 *
 * A key leaves the queue only once for each delete, so the limit of the pass counts only the keys
 * that are queued again. A limit on all keys would let faster deletes fill the queues, and their
 * records would leave the cache before their visit. While the store stalls writes, all keys count.
 */
static uint32_t examine(struct tombstone_pass *pass, uint32_t keys_max)
{
    const struct vnode *partition = &pass->sweep->vnodes->partitions[pass->partition];
    uint32_t queued_count = partition->tombstones_count;
    uint32_t budget = MIN(keys_max, pass->partition_keys_left);
    uint32_t count = tombstone_gc(pass->sweep, pass->partition, budget);
    uint32_t requeued_count = partition->tombstones_count + count - queued_count;
    uint32_t cost = pass->sweep->env->write_stall == WRITE_STALL_NONE ? requeued_count : count;

    pass->keys_left -= MIN(cost, pass->keys_left);
    pass->partition_keys_left -= count;
    if (count < budget) { /* The other tombstones are too recent. */
        pass->partition_keys_left = 0;
    }
    return count;
}

/* Continue with the partition in which the previous turn has ended, and return the number of keys
 * examined. If a report has arrived during the pause, the earlier keys need another pass. */
static uint32_t resume_partition(struct tombstone_pass *pass)
{
    struct vnode *partition = &pass->sweep->vnodes->partitions[pass->partition];
    bool was_due = partition->tombstones_due;

    if (!may_collect(pass->sweep, pass->partition)) {
        pass->partition_keys_left = 0;
        vnode_recheck_tombstones(partition);
        return 0;
    }
    uint32_t count = examine(pass, KEYS_PER_TURN);
    if (was_due) {
        vnode_recheck_tombstones(partition);
    }
    return count;
}

static void run_turn(void *context, struct timer *timer)
{
    struct tombstone_pass *pass = context;
    struct env *env = pass->sweep->env;
    uint32_t turn_left = KEYS_PER_TURN;

    if (pass->partition_keys_left > 0) {
        turn_left -= resume_partition(pass);
    }
    while (turn_left > 0 && pass->keys_left > 0 && find_partition(pass)) {
        turn_left -= examine(pass, turn_left);
    }
    if (turn_left == 0 && pass->keys_left > 0) {
        timer_set(env->background, timer, env->now.ns + PAUSE_MS * NS_PER_MS);
    }
}

void tombstone_pass_init(struct tombstone_pass *pass, struct sweep *sweep)
{
    *pass = (struct tombstone_pass){
        .sweep = sweep, .timer = {.fire = run_turn, .context = pass, .rank = TIMER_RANK_SWEEP}};
}

void tombstone_pass_begin(struct tombstone_pass *pass, uint32_t keys_max)
{
    pass->partitions_left = pass->sweep->env->options.partitions_count;
    pass->keys_left = keys_max;
    run_turn(pass, &pass->timer);
}
