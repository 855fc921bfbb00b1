/* quorum/coordinator/orphan.c - the last step of orphan resolution (vnode/orphan_set.h). */
#include "quorum/coordinator/orphan.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/counter_compact.h"
#include "quorum/env/env.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

/* Return true if every replica has reported its dot set, and none of the sets contains `dot`. */
static bool is_orphan(const struct coordinator *coordinator, const struct request *request,
                      struct dot dot)
{
    bool known = dotset_has(&coordinator->vnodes->partitions[request->partition].clock, dot);

    for (unsigned i = 0; i < request->replicas_count; i++) {
        const struct dotset *dots = request->query.responses[i].clock;
        known = known || (i != request->self && (dots == NULL || dotset_has(dots, dot)));
    }
    return !known;
}

/* Return true if `dot` was an orphan, and is now in the local dot set. */
static bool resolve_dot(struct coordinator *coordinator, const struct request *request,
                        struct dot dot)
{
    if (!is_orphan(coordinator, request, dot) ||
        !vnode_add_dot(coordinator->vnodes, request->partition, dot, request->op.key)) {
        return false;
    }
    coordinator->env->stats.orphan_writes_resolved++;
    return true;
}

static void resolve_record(struct coordinator *coordinator, struct request *request,
                           const struct object *local, bool with_residual)
{
    struct env *env = coordinator->env;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct object updated = object_clone(local, &env->step);
    bool moving = env->replicas[request->partition].old != 0 ||
                  env->replica_sets[request->partition].leaving_count > 0;
    bool changed = false;

    ASSERT(request->self != REQUEST_NOT_REPLICA);
    orphan_set_prune(coordinator->orphans, request->op.key, local);
    if (moving || MUTANT(orphans_not_recorded)) {
        return; /* A former replica may still hand off the dot. */
    }
    for (uint32_t i = 0; i < updated.versions_count; i++) {
        bool implied = (updated.versions[i].flags & VERSION_IMPLIED) != 0;
        changed =
            (!implied && resolve_dot(coordinator, request, updated.versions[i].dot)) || changed;
    }
    for (uint32_t i = 0; i < updated.residual_count && with_residual; i++) {
        changed = resolve_dot(coordinator, request, updated.residual[i]) || changed;
    }
    if (changed) {
        vnode_recheck_tombstones(partition);
        object_prune_residual(&updated, &partition->clock);
        store_save(coordinator->store, request->op.key, &updated, local);
    }
}

enum decision orphan_decide(struct coordinator *coordinator, struct request *request,
                            const struct query_result *found)
{
    ASSERT(request_queries_all(request));
    /* Read repair removes no range tombstone, so the replicas may never agree on that key. Once its
     * dot is known, it is replicated and collected as usual. */
    if (found->merged.same || key_is_range_tombstone(request->op.key)) {
        resolve_record(coordinator, request, found->local.object, found->merged.same);
    }
    bool compacts = counter_compact_prepare(coordinator, request, &found->merged);
    return compacts ? DECISION_WRITE_ADMITTED : DECISION_READ;
}
