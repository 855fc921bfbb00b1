/* quorum/scan/scan_targets.c - SCAN: chooses the replicas that list a page. */
#include "quorum/scan/scan_targets.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/snitch.h"
#include "quorum/scan/scan.h"
#include "quorum/scan/scan_request.h"
#include "quorum/vnode/status.h"

static unsigned read_quorum(const struct replica_set *set, unsigned r)
{
    return r == 0 ? set->r : MIN(r, (unsigned)set->count);
}

/* Return true if `member` has refused the partition, or was too slow. */
static bool is_excluded(const struct scan_request *request, uint16_t partition, uint16_t member)
{
    if (request->slow_member == member) {
        return true;
    }
    for (unsigned i = 0; i < request->refusers_count && request->refused == partition; i++) {
        if (request->refusers[i] == member) {
            return true;
        }
    }
    return false;
}

unsigned key_scan_choose_targets(struct key_scans *scans, struct scan_request *request,
                                 uint16_t partition)
{
    struct env *env = scans->env;
    const struct replica_list *replicas = &env->replicas[partition];
    const struct replica_sets *sets = &env->replica_sets[partition];
    unsigned r_new = read_quorum(&sets->new, request->query.r),
             r_old = read_quorum(&sets->old, request->query.r);
    uint32_t usable = 0, old = replicas->old, new = replicas->new;

    ASSERT(partition < env->options.partitions_count);
    for (unsigned i = 0; i < replicas->count; i++) {
        bool ready = replica_is_ready(scans->vnodes, partition, i) &&
                     !is_excluded(request, partition, replicas->members[i]);
        usable |= (uint32_t)ready << i;
    }
    request->joining = 0;
    if (old == 0) {
        request->targets_count = snitch_choose(env, partition, usable, r_new, request->targets);
        return r_new - request->targets_count;
    }
    unsigned both =
        snitch_choose(env, partition, usable & old & new, MAX(r_old, r_new), request->targets);
    unsigned missing_old = r_old - MIN(r_old, both), missing_new = r_new - MIN(r_new, both);
    unsigned old_only =
        snitch_choose(env, partition, usable & old & ~new, missing_old, request->targets + both);
    unsigned joining = snitch_choose(env, partition, usable & new & ~old, missing_new,
                                     request->targets + both + old_only);
    request->targets_count = both + old_only + joining;
    ASSERT(request->targets_count <= QUORUM_REPLICAS_MAX);
    request->joining = ((1U << joining) - 1) << (both + old_only);
    return missing_old - old_only + missing_new - joining;
}

bool key_scan_targets_cover(const struct key_scans *scans, const struct scan_request *request,
                            uint16_t partition)
{
    const struct env *env = scans->env;
    const struct replica_list *replicas = &env->replicas[partition];
    const struct replica_sets *sets = &env->replica_sets[partition];
    unsigned old = 0, new = 0;

    ASSERT(request->targets_count > 0);
    for (unsigned i = 0; i < request->targets_count; i++) {
        int replica = replica_index(env, partition, request->targets[i]);
        if (replica < 0 || !replica_is_ready(scans->vnodes, partition, (unsigned)replica) ||
            replica_is_joining(env, partition, (unsigned)replica) != (request->joining >> i & 1)) {
            return false;
        }
        old += replicas->old >> replica & 1;
        new += replicas->new >> replica & 1;
    }
    return old >= read_quorum(&sets->old, request->query.r) &&
           new >= read_quorum(&sets->new, request->query.r);
}
