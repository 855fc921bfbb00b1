/* quorum/vnode/hint_wait.c - keeps tombstones for the hints that no dot set may know of. */
#include "quorum/vnode/hint_wait.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/feature_level.h"

static const uint64_t NO_EPOCH = UINT64_MAX;

bool hint_wait_is_running(const struct vnodes *vnodes, uint16_t partition)
{
    const struct env *env = vnodes->env;
    uint64_t ended = vnodes->partitions[partition].hint_wait_epoch;

    if (ended == 0) {
        ended = env->members[env->options.self].store_epoch == 0 ? 1 : NO_EPOCH;
    }
    return ended != env->replicas[partition].epoch && env->replicas[partition].self >= 0 &&
           env_feature_level(env) >= FEATURE_LEVEL_3_0 &&
           (ended != NO_EPOCH || !MUTANT(no_hint_wait_after_loss)) &&
           (ended == NO_EPOCH || !MUTANT(no_hint_wait_after_move));
}

bool hint_wait_keeps_tombstones(const struct vnodes *vnodes, uint16_t partition)
{
    return (vnodes->partitions[partition].peers_awaiting_hints != 0 &&
            !MUTANT(hint_wait_not_reported)) ||
           hint_wait_is_running(vnodes, partition);
}

static void save(struct vnodes *vnodes, uint16_t partition, uint64_t epoch)
{
    uint8_t name[3] = {'w'}, value[8];

    vnode_set_hint_wait_epoch(&vnodes->partitions[partition], epoch);
    be16_set(name + 1, partition);
    be64_set(value, epoch);
    if (epoch != NO_EPOCH || !MUTANT(hint_wait_not_stored)) {
        group_commit_set_meta(vnodes->commit, (struct bytes){name, sizeof(name)},
                              (struct bytes){value, sizeof(value)});
    }
}

void hint_wait_begin(struct vnodes *vnodes, uint16_t partition)
{
    save(vnodes, partition, NO_EPOCH);
}

void hint_wait_end(struct vnodes *vnodes, uint16_t partition)
{
    save(vnodes, partition, vnodes->env->replicas[partition].epoch);
}

void hint_wait_recover(struct vnodes *vnodes, uint16_t partition, struct bytes value)
{
    if (partition < vnodes->env->options.partitions_count) {
        vnode_set_hint_wait_epoch(&vnodes->partitions[partition],
                                  value.size == 8 ? be64_at(value.data) : NO_EPOCH);
    }
}
