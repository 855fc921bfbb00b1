/* quorum/multikey/scan_targets.c - SCAN: chooses the replicas that list a page. */
#include "quorum/multikey/scan_targets.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/snitch.h"
#include "quorum/multikey/listing.h"
#include "quorum/multikey/scan.h"
#include "quorum/vnode/status.h"

static unsigned r_of(const struct replica_set *set, unsigned r)
{
    return r == 0 ? set->r : MIN(r, (unsigned)set->count);
}

static bool has_refused(const struct listing *list, uint16_t partition, uint16_t member)
{
    if (list->silent == member) {
        return true;
    }
    for (unsigned i = 0; i < list->refusers_count && list->refused == partition; i++) {
        if (list->refusers[i] == member) {
            return true;
        }
    }
    return false;
}

unsigned key_scan_choose_targets(struct key_scans *scans, struct listing *list, uint16_t partition)
{
    struct env *env = scans->env;
    const struct replica_list *holders = &env->replicas[partition];
    const struct replica_sets *owners = &env->replica_sets[partition];
    unsigned r_new = r_of(&owners->new, list->query.r), r_old = r_of(&owners->old, list->query.r);
    uint32_t able = 0, old = holders->old, new = holders->new;

    for (unsigned i = 0; i < holders->count; i++) {
        bool can = replica_is_ready(scans->vnodes, partition, i) &&
                   !has_refused(list, partition, holders->members[i]);
        able |= (uint32_t)can << i;
    }
    list->newcomers = 0;
    if (old == 0) {
        list->targets_count = snitch_choose(env, partition, able, r_new, list->targets);
        return r_new - list->targets_count;
    }
    unsigned both =
        snitch_choose(env, partition, able & old & new, MAX(r_old, r_new), list->targets);
    unsigned lacks_old = r_old - MIN(r_old, both), lacks_new = r_new - MIN(r_new, both);
    unsigned more =
        snitch_choose(env, partition, able & old & ~new, lacks_old, list->targets + both);
    unsigned newcomers =
        snitch_choose(env, partition, able & new & ~old, lacks_new, list->targets + both + more);
    list->targets_count = both + more + newcomers;
    list->newcomers = ((1U << newcomers) - 1) << (both + more);
    return lacks_old - more + lacks_new - newcomers;
}

bool key_scan_targets_cover(const struct key_scans *scans, const struct listing *list,
                            uint16_t partition)
{
    const struct env *env = scans->env;
    const struct replica_list *holders = &env->replicas[partition];
    const struct replica_sets *owners = &env->replica_sets[partition];
    unsigned old = 0, new = 0;

    for (unsigned i = 0; i < list->targets_count; i++) {
        int owner = replica_index(env, partition, list->targets[i]);
        if (owner < 0 || !replica_is_ready(scans->vnodes, partition, (unsigned)owner) ||
            replica_is_joining(env, partition, (unsigned)owner) != (list->newcomers >> i & 1)) {
            return false;
        }
        old += holders->old >> owner & 1;
        new += holders->new >> owner & 1;
    }
    return old >= r_of(&owners->old, list->query.r) && new >= r_of(&owners->new, list->query.r);
}
