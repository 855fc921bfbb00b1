/* quorum/vnode/handoff_state.c - the durable record of what this node has done for a partition
 * whose replicas changed. */
#include "quorum/vnode/handoff_state.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/hint_wait.h"
#include "quorum/vnode/vnodes.h"

enum {
    HANDOFF_FORMAT = 1,
};

static void put_members(struct buf *out, const uint16_t *members, unsigned count)
{
    ASSERT(count <= REPLICAS_LEAVING_MAX);
    buf_put_u8(out, (uint8_t)count);
    for (unsigned i = 0; i < count; i++) {
        buf_put_be16(out, members[i]);
    }
}

static void put_set(struct buf *out, const struct replica_set *set)
{
    buf_put_u8(out, set->r);
    buf_put_u8(out, set->w);
    put_members(out, set->members, set->count);
}

/* The key is "o" and the partition (be16). The value is: format u8, epoch u64, the old and the new
 * set (r u8, w u8, members), leaving members, joined epoch u64, drained members, keeps u8, log
 * floor u64, the last issued dot (u64, u64), and the copied epoch u64, unless it is 0. A
 * list of members is a count u8 and u16 indexes. */
void handoff_state_save(struct vnodes *vnodes, uint16_t partition)
{
    const struct replica_sets *sets = &vnodes->env->replica_sets[partition];
    const struct handoff_state *state = &vnodes->handoffs[partition];
    uint8_t name[3] = {'o'};
    struct buf value;

    ASSERT(partition < vnodes->env->options.partitions_count);
    ASSERT(state->drained_count <= REPLICAS_LEAVING_MAX);
    be16_set(name + 1, partition);
    buf_init(&value, SIZE_MAX);
    buf_put_u8(&value, HANDOFF_FORMAT);
    buf_put_be64(&value, sets->epoch);
    put_set(&value, &sets->old);
    put_set(&value, &sets->new);
    put_members(&value, sets->leaving, sets->leaving_count);
    buf_put_be64(&value, state->joined_epoch);
    put_members(&value, state->drained, state->drained_count);
    buf_put_u8(&value, state->keeps);
    buf_put_be64(&value, state->log_floor);
    buf_put_be64(&value, vnodes->partitions[partition].issued.actor);
    buf_put_be64(&value, vnodes->partitions[partition].issued.counter);
    if (state->copied_epoch != 0) {
        buf_put_be64(&value, state->copied_epoch);
    }
    group_commit_set_meta(vnodes->commit, (struct bytes){name, sizeof(name)}, buf_bytes(&value));
    buf_release(&value);
}

static uint8_t get_members(struct reader *in, uint16_t *members, unsigned count_max)
{
    uint8_t count = reader_u8(in);

    in->failed = in->failed || count > count_max;
    for (unsigned i = 0; i < count && !in->failed; i++) {
        members[i] = reader_be16(in);
    }
    return in->failed ? 0 : count;
}

static void get_set(struct reader *in, struct replica_set *set)
{
    set->r = reader_u8(in);
    set->w = reader_u8(in);
    set->count = get_members(in, set->members, REPLICA_SET_MAX);
}

enum err handoff_state_recover(struct vnodes *vnodes, uint16_t index, struct bytes value)
{
    struct env *env = vnodes->env;
    struct reader in = reader_of(value);
    struct replica_sets sets = {0};
    struct handoff_state state = {0};

    if (index >= env->options.partitions_count) {
        return ERR_MALFORMED;
    }
    if (reader_u8(&in) != HANDOFF_FORMAT) {
        return ERR_UNSUPPORTED;
    }
    sets.epoch = reader_be64(&in);
    get_set(&in, &sets.old);
    get_set(&in, &sets.new);
    sets.leaving_count = get_members(&in, sets.leaving, REPLICAS_LEAVING_MAX);
    state.joined_epoch = reader_be64(&in);
    state.drained_count = get_members(&in, state.drained, REPLICAS_LEAVING_MAX);
    state.keeps = reader_u8(&in) != 0;
    state.log_floor = reader_be64(&in);
    struct dot issued = {reader_be64(&in), 0};
    issued.counter = reader_be64(&in);
    state.copied_epoch = reader_left(&in) > 0 ? reader_be64(&in) : 0;
    for (unsigned i = 0; i < state.drained_count; i++) {
        in.failed = in.failed || state.drained[i] >= env->options.members_count;
    }
    if (!reader_done(&in) || !replica_sets_are_valid(&sets, env->options.members_count)) {
        return ERR_MALFORMED;
    }
    placement_set(env, index, &sets); /* The node supplies the fallbacks later. */
    vnodes->handoffs[index] = state;
    vnodes->partitions[index].issued = issued;
    return OK;
}

/* The joined replicas must intersect every write quorum of the old set, and every read quorum that
 * is still attainable, so that no read of the old epoch can run beside writes of the new one. A
 * member of both sets joins no other replica, unless the sets differ in size, R or W, or in the
 * count of a region. */
unsigned handoff_joins_needed(const struct vnodes *vnodes, uint16_t partition)
{
    const struct env *env = vnodes->env;
    const struct replica_set *old = &env->replica_sets[partition].old;
    const struct replica_set *new = &env->replica_sets[partition].new;
    bool alike = old->count == new->count && old->r == new->r &&
                 old->w == new->w &&placement_keeps_regional_quorums(env, partition);

    if (old->count == 0 || !placement_is_new_replica(env, partition) ||
        (alike && placement_is_old_replica(env, partition))) {
        return 0;
    }
    int lost = __builtin_popcount(env->replica_sets[partition].lost);
    int unread = old->count - old->r - lost;
    unsigned needed = (unsigned)MAX(old->count - old->w, unread) + 1;
    /* A move needs as many sources as a transaction needs votes (rule 12 of model/txn_model.py).
     * This is more only if R + W > N + 1. */
    needed = MAX(needed, (unsigned)MIN(MAX(old->r, old->w), old->count - lost));
    ASSERT(needed <= old->count);
    if (placement_is_old_replica(env, partition)) {
        uint32_t self = mask_of((unsigned)env->replicas[partition].self);
        needed =
            MAX(needed - 1, (unsigned)(placement_regional_sources(env, partition, self, 0) != 0));
    }
    return MUTANT(handoff_from_one_replica) ? 1 : needed;
}

bool handoff_must_join(const struct vnodes *vnodes, uint16_t partition)
{
    return vnodes->handoffs[partition].joined_epoch != vnodes->env->replica_sets[partition].epoch &&
           handoff_joins_needed(vnodes, partition) > 0;
}

bool handoff_is_joining(const struct vnodes *vnodes, uint16_t partition)
{
    return vnodes->env->replica_sets[partition].old.count > 0 &&
           !placement_is_old_replica(vnodes->env, partition) &&
           handoff_must_join(vnodes, partition);
}

bool handoff_is_joined(const struct vnodes *vnodes, uint16_t partition)
{
    return placement_is_new_replica(vnodes->env, partition) &&
           !vnode_is_excluded(vnodes, partition) && !handoff_must_join(vnodes, partition) &&
           vnodes->handoffs[partition].joined_sequence <= vnodes->commit->durable;
}

bool handoff_has_drained(const struct vnodes *vnodes, uint16_t partition, uint16_t leaver)
{
    const struct handoff_state *state = &vnodes->handoffs[partition];

    for (unsigned i = 0; i < state->drained_count; i++) {
        if (state->drained[i] == leaver) {
            return true;
        }
    }
    return false;
}

bool handoff_must_drain(const struct vnodes *vnodes, uint16_t partition)
{
    const struct replica_sets *sets = &vnodes->env->replica_sets[partition];

    for (unsigned i = 0; i < sets->leaving_count; i++) {
        if (!handoff_has_drained(vnodes, partition, sets->leaving[i])) {
            return true;
        }
    }
    return false;
}

bool handoff_keeps_tombstones(const struct vnodes *vnodes, uint16_t partition)
{
    return (vnodes->env->replica_sets[partition].leaving_count > 0 ||
            hint_wait_keeps_tombstones(vnodes, partition)) &&
           !MUTANT(gc_during_handoff);
}

bool handoff_is_released(const struct vnodes *vnodes, uint16_t partition)
{
    const struct handoff_state *state = &vnodes->handoffs[partition];

    return vnodes->env->replicas[partition].self < 0 && !state->keeps &&
           state->dropped_sequence <= vnodes->commit->durable;
}

void handoff_state_reset(struct vnodes *vnodes, uint16_t partition, bool had_data)
{
    struct handoff_state *state = &vnodes->handoffs[partition];

    state->drained_count = 0;
    state->holders = 0;
    state->keeps = vnodes->env->replicas[partition].self < 0 && (had_data || state->keeps);
    ASSERT(!state->keeps || !placement_is_new_replica(vnodes->env, partition));
}

void handoff_state_set_joined(struct vnodes *vnodes, uint16_t partition)
{
    struct handoff_state *state = &vnodes->handoffs[partition];

    state->joined_epoch = vnodes->env->replica_sets[partition].epoch;
    state->joined_sequence = vnodes->commit->sequence;
    handoff_state_save(vnodes, partition);
}

void handoff_state_set_copied(struct vnodes *vnodes, uint16_t partition, uint64_t epoch)
{
    if (vnodes->handoffs[partition].copied_epoch != epoch) {
        vnodes->handoffs[partition].copied_epoch = epoch;
        handoff_state_save(vnodes, partition);
    }
}

void handoff_state_clear_joined(struct vnodes *vnodes, uint16_t partition)
{
    vnodes->handoffs[partition].joined_epoch = 0;
}

void handoff_state_add_drained(struct vnodes *vnodes, uint16_t partition, uint16_t leaver)
{
    struct handoff_state *state = &vnodes->handoffs[partition];

    ASSERT(leaver < vnodes->env->options.members_count);
    ASSERT(state->drained_count < REPLICAS_LEAVING_MAX);
    state->drained[state->drained_count++] = leaver;
    handoff_state_save(vnodes, partition);
}

bool handoff_state_confirm(struct vnodes *vnodes, uint16_t partition, unsigned replica)
{
    const struct replica_list *replicas = &vnodes->env->replicas[partition];
    struct handoff_state *state = &vnodes->handoffs[partition];

    ASSERT(replica < replicas->count);
    ASSERT(state->keeps);
    state->holders |= (uint16_t)mask_of(replica);
    return state->holders == (replicas->new | replicas->old);
}

void handoff_state_set_dropped(struct vnodes *vnodes, uint16_t partition)
{
    vnodes->handoffs[partition].keeps = false;
    vnodes->handoffs[partition].dropped_sequence = vnodes->commit->sequence;
}

void handoff_state_keep_last_dot(struct vnodes *vnodes, uint16_t index)
{
    struct vnode *partition = &vnodes->partitions[index];
    uint64_t actor = vnodes->env->options.actor;

    partition->issued = (struct dot){actor, vnode_next_dot(partition, actor).counter - 1};
    ASSERT(partition->issued.counter >= dotset_last(&partition->vector, actor));
}

void handoff_state_void_log(struct vnodes *vnodes, uint16_t partition)
{

    vnodes->handoffs[partition].log_floor = vnodes->commit->sequence;
    handoff_state_save(vnodes, partition);
}
