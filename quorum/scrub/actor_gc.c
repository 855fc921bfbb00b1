/* quorum/scrub/actor_gc.c - checks the conditions for actor GC. */
#include "quorum/scrub/actor_gc.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/hints/hint_store.h"
#include "quorum/scrub/compare.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/vnodes.h"

enum { COMPARE_COUNT = 64 };

void actor_gc_init(struct actor_gc *actor_gc, struct vnode_layer *layer, struct hints *hints,
                   struct scrub *scrub)
{
    *actor_gc = (struct actor_gc){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .hints = hints,
        .scrub = scrub,
    };
}

/* Return true if all replicas are stable, and have the same dots of the generations before
 * `generation`. */
static bool replicas_agree(const struct actor_gc *actor_gc, uint16_t index, unsigned generation)
{
    const struct vnode *partition = &actor_gc->vnodes->partitions[index];
    const struct replica_list *replicas = &actor_gc->env->replicas[index];

    ASSERT(replicas->self >= 0);
    if (partition->transfer != NULL || (partition->peers_excluded | partition->peers_behind) != 0 ||
        replicas->old != 0 || actor_gc->env->replica_sets[index].leaving_count > 0) {
        return false;
    }
    for (int i = 0; i < replicas->count; i++) {
        if (i != replicas->self &&
            (!partition->report_valid[i] ||
             !dotset_equal_before(&partition->vector, &partition->reports[i], generation))) {
            return false;
        }
    }
    return true;
}

bool actor_gc_is_ready(struct actor_gc *actor_gc, unsigned generation)
{
    struct env *env = actor_gc->env;
    uint32_t partitions_count = env->options.partitions_count, first_unverified = partitions_count;

    ASSERT(actor_gc->next < partitions_count);
    if ((actor_gc->hints->count > 0 && !MUTANT(actor_gc_with_hints)) ||
        (orphan_set_has_any(actor_gc->orphans) && !MUTANT(actor_gc_with_orphans))) {
        return false;
    }
    for (uint32_t i = 0; i < partitions_count; i++) {
        uint32_t p = (actor_gc->next + i) % partitions_count;
        const struct partition_health *health = &actor_gc->health->partitions[p];
        const struct comparison *comparison = &actor_gc->scrub->comparisons[p];
        bool replica = env->replicas[p].self >= 0;
        if (replica ? !replicas_agree(actor_gc, (uint16_t)p, generation)
                    : actor_gc->vnodes->handoffs[p].keeps ||
                          actor_gc->vnodes->partitions[p].transfer != NULL) {
            return false;
        }
        bool identical = !health->corrupt &&
                         ((comparison->persistent_identical && comparison->compared_ns != 0) ||
                          env->replicas[p].count == 1 || MUTANT(actor_gc_with_orphans));
        if (replica && !identical) {
            first_unverified = MIN(first_unverified, i);
        }
    }
    if (first_unverified < partitions_count) {
        uint32_t first = (actor_gc->next + first_unverified) % partitions_count;
        scrub_expedite(actor_gc->scrub, first, COMPARE_COUNT);
        /* Move on, because constant writes may keep this partition from being compared. */
        actor_gc->next = (first + 1) % partitions_count;
        return false;
    }
    return true;
}
