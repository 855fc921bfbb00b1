#include "txn/commit/read_quorum.h"

#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/read_targets.h"
#include "quorum/vnode/vnodes.h"
#include "txn/commit/plan.h"

struct choosing {
    struct env *env;
    const struct attempt_header *header;
    uint8_t *votes;
    uint8_t *counts;     /* By voter: it has said yes, or its yes is expected. */
    uint8_t *is_unready; /* By voter: it is known to refuse the attempt. */
};

/* A voter that rebuilds any one of its partitions says no for all its keys. */
static void find_unready(struct choosing *choosing, const struct vnodes *vnodes)
{
    const struct attempt_header *header = choosing->header;

    for (unsigned i = 0; i < header->groups_count; i++) {
        uint16_t partition = header->groups[i].partition;
        const struct replica_list *list = &choosing->env->replicas[partition];
        for (unsigned replica = 0; replica < list->count; replica++) {
            int voter = replica_is_ready(vnodes, partition, replica)
                            ? -1
                            : attempt_voter_index(header, list->members[replica]);
            if (voter >= 0) {
                choosing->is_unready[voter] = true;
            }
        }
    }
}

static void take_standby(struct choosing *choosing, unsigned voter)
{
    ASSERT(choosing->votes[voter] == IS_STANDBY);
    choosing->votes[voter] = IS_AWAITED | IS_DUE;
}

static void choose_in(struct choosing *choosing, uint16_t partition, unsigned extra)
{
    struct env *env = choosing->env;
    const struct replica_list *list = &env->replicas[partition];
    struct read_targets targets = {.partition = partition,
                                   .need = tally_of_r_and_w(list, &env->replica_sets[partition])};
    int voters[QUORUM_REPLICAS_MAX] = {0};

    for (unsigned i = 0; i < list->count; i++) {
        int voter = voters[i] = attempt_voter_index(choosing->header, list->members[i]);
        if (voter < 0) { /* It has become a replica since the attempt began. */
            continue;
        }
        if (choosing->counts[voter]) {
            mask_add(&targets.chosen, i);
        } else if (choosing->votes[voter] == IS_STANDBY && !choosing->is_unready[voter]) {
            mask_add(&targets.usable, i);
        }
        if (choosing->votes[voter] == IS_AWAITED) {
            mask_add(&targets.awaited, i);
        }
        /* A replica with a full disk misses writes, and would often say no. */
        if (!disk_space_at(env, list->members[i], false /* deletes */)) {
            mask_add(&targets.avoided, i);
        }
    }
    targets.usable |= targets.chosen;
    struct read_choice choice = read_targets_choose(env, &targets, extra);
    uint32_t probed =
        read_targets_probe(env, partition, choice.slow & ~choice.added & ~targets.chosen);
    for (unsigned i = 0; i < list->count; i++) {
        if (mask_has(choice.added | probed, i)) {
            take_standby(choosing, (unsigned)voters[i]);
            /* The other partitions must not rely on a slow voter that is only probed. */
            choosing->counts[voters[i]] = mask_has(choice.added, i);
        }
    }
}

void txn_read_quorum_choose(const struct vnodes *vnodes, const struct attempt_header *header,
                            uint8_t *votes, unsigned extra)
{
    struct env *env = vnodes->env;
    struct choosing choosing = {.env = env,
                                .header = header,
                                .votes = votes,
                                .counts = arena_alloc(&env->step, header->voters_count),
                                .is_unready = arena_alloc_zero(&env->step, header->voters_count)};

    for (unsigned i = 0; i < header->voters_count; i++) {
        bool is_own = header->voters[i].member == env->options.self;
        choosing.counts[i] = (votes[i] & (is_own ? SAID_YES : SAID_YES | IS_AWAITED)) != 0;
    }
    find_unready(&choosing, vnodes);
    for (unsigned i = 0; i < header->groups_count; i++) {
        const struct attempt_group *group = &header->groups[i];
        if (extra > 0 ? attempt_group_has_quorum(group, votes, SAID_YES)
                      : attempt_group_has_quorum(group, choosing.counts, 1)) {
            continue;
        }
        choose_in(&choosing, group->partition, extra);
        if (attempt_group_has_quorum(group, votes, SAID_YES | IS_AWAITED)) {
            continue;
        }
        /* Too few standbys are ready, or the replicas have changed. Their votes will tell. */
        for (unsigned voter = 0; voter < header->voters_count; voter++) {
            if (votes[voter] == IS_STANDBY && attempt_group_has(group, voter)) {
                take_standby(&choosing, voter);
            }
        }
    }
}

bool txn_read_quorum_can_grow(const struct attempt_header *header, const uint8_t *votes)
{
    for (unsigned i = 0; i < header->groups_count; i++) {
        const struct attempt_group *group = &header->groups[i];
        if (!attempt_group_has_quorum(group, votes, SAID_YES) &&
            (attempt_set_mask(&group->sets[0], votes, IS_STANDBY) != 0 ||
             attempt_set_mask(&group->sets[1], votes, IS_STANDBY) != 0)) {
            return true;
        }
    }
    return false;
}
