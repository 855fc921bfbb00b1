/* quorum/replica/lost_record.c - detects that this replica has silently lost a record, from what
 * other replicas hold. */
#include "quorum/replica/lost_record.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/merge.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

/* Not where it has just been healed: what it holds is known once it has been read to its end. */
static bool disk_tells(const struct health *health, uint16_t partition)
{
    uint32_t slots = SLOTS_COUNT / health->env->options.partitions_count;

    return memchr(health->summary->unreliable + partition * slots, true, slots) == NULL;
}

/* Was there something, as far as our clock knows, where nothing is now? */
static bool was_here(const struct health *health, uint16_t partition, const struct object *object,
                     struct dot dot)
{
    return object->versions_count == 0 && !object_residual_has(object, dot) &&
           dotset_has(&health->vnodes->partitions[partition].clock, dot);
}

/* Has `member` applied all that is here? It has told what it had, and has that still. */
static bool has_all_of_ours(const struct health *health, uint16_t index, uint16_t member)
{
    const struct vnode *partition = &health->vnodes->partitions[index];
    int owner = replica_index(health->env, index, member);

    return owner >= 0 && partition->report_valid[owner] &&
           dotset_covers(&partition->reports[owner], &partition->clock);
}

void lost_record_on_write(struct health *health, uint16_t from, const struct message *delta,
                          const struct object *object)
{
    const struct vnode *partition = &health->vnodes->partitions[delta->partition];
    /* Who lacks a write may hold what it has replaced, and that write be gone here. Reading the
     * disk tells; but not where something has vanished that this process has never seen. */
    bool sure = !dotset_has(&partition->clock, delta->write.versions[0].dot) &&
                partition->range_tombstones_held == 0 &&
                (delta->write.beside_lasting || !disk_tells(health, delta->partition)) &&
                (health_is_unverified(health, delta->partition) ||
                 has_all_of_ours(health, delta->partition, from));

    for (uint32_t i = 0; i < delta->write.beside_count; i++) {
        if (was_here(health, delta->partition, object, delta->write.beside[i])) {
            health_suspect_loss(health, delta->partition, sure);
        }
    }
}

void lost_record_check(struct health *health, uint16_t partition, const struct object *object,
                       const struct version *versions, uint32_t count, bool sure)
{
    for (uint32_t i = 0; i < count; i++) {
        if ((versions[i].flags & VERSION_CAUSAL) != 0 && versions[i].kind == VERSION_STRING &&
            was_here(health, partition, object, versions[i].dot)) {
            health_suspect_loss(health, partition, sure && versions[i].expiry_ms == 0);
        }
    }
}

void lost_record_on_versions(struct health *health, uint16_t partition, const struct object *object,
                             const struct version *versions, uint32_t count)
{
    lost_record_check(health, partition, object, versions, count, false);
}

void lost_record_confirm(struct health *health, uint16_t partition)
{
    if (!health_is_unverified(health, partition) && !MUTANT(silent_loss_not_repaired)) {
        health_suspect_loss(health, partition, true);
    }
}

void lost_record_on_repair(struct health *health, const struct message *repair,
                           const struct object *object)
{
    const struct dotset *clock = &health->vnodes->partitions[repair->partition].clock;

    for (uint32_t i = 0; i < repair->repair.versions_count && repair->repair.loss_detected; i++) {
        const struct version *version = &repair->repair.versions[i];
        if (version_is_persistent(version) && object_find(object, version->dot) == NULL &&
            object_covers(object, clock, version->dot) && !object_explains(object, version)) {
            lost_record_confirm(health, repair->partition);
        }
    }
}
