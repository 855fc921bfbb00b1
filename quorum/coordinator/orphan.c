/* quorum/coordinator/orphan.c - the last step of orphan resolution (vnode/orphan_set.c): adopts
 * dots that no replica has. */
#include "quorum/coordinator/orphan.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

/* Every owner has answered, and nobody's clock has it. */
static bool nobody_has(const struct coordinator *coordinator, const struct request *request,
                       struct dot dot)
{
    bool known = dotset_has(&coordinator->vnodes->partitions[request->partition].clock, dot);

    for (unsigned i = 0; i < request->owners_count; i++) {
        const struct dotset *clock = request->query.answers[i].clock;
        known = known || (i != request->self && (clock == NULL || dotset_has(clock, dot)));
    }
    return !known;
}

static bool adopt(struct coordinator *coordinator, const struct request *request, struct dot dot)
{
    if (!nobody_has(coordinator, request, dot) ||
        !vnode_add_dot(coordinator->vnodes, request->partition, dot, request->op.key)) {
        return false;
    }
    coordinator->env->stats.orphan_writes_resolved++;
    return true;
}

void orphan_decide(struct coordinator *coordinator, struct request *request,
                   const struct object *before)
{
    struct env *env = coordinator->env;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    const struct replica_list *holders = &env->replicas[request->partition];
    struct object object = object_clone(before, &env->step);
    bool moves = holders->old != 0 || env->replica_sets[request->partition].leaving_count > 0;
    bool adopted = false;

    orphan_set_prune(coordinator->orphans, request->op.key, before);
    if (moves || MUTANT(orphans_not_recorded)) {
        return; /* Who owns it no more may still bring what it knows. */
    }
    for (uint32_t i = 0; i < object.versions_count; i++) {
        bool implied = (object.versions[i].flags & VERSION_IMPLIED) != 0;
        adopted = (!implied && adopt(coordinator, request, object.versions[i].dot)) || adopted;
    }
    for (uint32_t i = 0; i < object.residual_count; i++) {
        adopted = adopt(coordinator, request, object.residual[i]) || adopted;
    }
    if (adopted) {
        vnode_recheck_tombstones(partition);
        object_prune_residual(&object, &partition->clock);
        store_save(coordinator->store, request->op.key, &object, before);
    }
}
