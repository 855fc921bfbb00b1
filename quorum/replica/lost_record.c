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

/* Return true if the record is empty although the dot set says that `dot` was applied. */
static bool was_here(const struct health *health, uint16_t partition, const struct object *object,
                     struct dot dot)
{
    return object->versions_count == 0 && !object_residual_has(object, dot) &&
           dotset_has(&health->vnodes->partitions[partition].vector, dot);
}

/* Return true if the report of `member` covers the local dot set. */
static bool has_all_of_ours(const struct health *health, uint16_t index, uint16_t member)
{
    const struct vnode *partition = &health->vnodes->partitions[index];
    int replica = replica_index(health->env, index, member);

    return replica >= 0 && partition->report_valid[replica] &&
           dotset_covers(&partition->reports[replica], &partition->vector);
}

void lost_record_on_write(struct health *health, uint16_t from, const struct message *write,
                          const struct object *object)
{
    const struct vnode *partition = &health->vnodes->partitions[write->partition];
    /* A coordinator that lacks a write may still hold the sibling that the write replaced. The
     * scrub can tell the cases apart, unless a rebuild has made the checksums unreliable. */
    bool sure = !dotset_has(&partition->vector, write->write.versions[0].dot) &&
                partition->range_tombstones_held == 0 &&
                (write->write.beside_lasting ||
                 summary_has_unreliable(health->summary, write->partition)) &&
                (health_is_unverified(health, write->partition) ||
                 has_all_of_ours(health, write->partition, from));

    ASSERT(write->type == MESSAGE_WRITE);
    ASSERT(write->write.versions_count > 0);
    for (uint32_t i = 0; i < write->write.beside_count; i++) {
        if (was_here(health, write->partition, object, write->write.beside[i])) {
            health_suspect_loss(health, write->partition, sure);
        }
    }
}

void lost_record_check(struct health *health, uint16_t partition, const struct object *object,
                       const struct version *versions, uint32_t count, bool sure)
{
    for (uint32_t i = 0; i < count; i++) {
        if ((versions[i].flags & VERSION_CAUSAL) != 0 && versions[i].kind == VERSION_VALUE &&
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
    const struct dotset *vector = &health->vnodes->partitions[repair->partition].vector;
    const struct message_key copy = {.versions = object->versions,
                                     .versions_count = object->versions_count};

    ASSERT(repair->type == MESSAGE_REPAIR);
    for (uint32_t i = 0; i < repair->repair.versions_count && repair->repair.loss_detected; i++) {
        const struct version *version = &repair->repair.versions[i];
        if (version_is_persistent(version) && object_covers(object, vector, version->dot) &&
            version_may_be_lost(version, &copy, false /* may_lack */)) {
            lost_record_confirm(health, repair->partition);
        }
    }
}
