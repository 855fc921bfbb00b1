/* quorum/replica/lost_record.c - detects that this replica has silently lost a record, from what
 * other replicas hold. */
#include "quorum/replica/lost_record.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/denial.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

/* Return true if the record has no trace of `dot` although the dot set says that it was applied. */
static bool was_here(const struct health *health, uint16_t partition, const struct object *object,
                     struct dot dot)
{
    return object_find(object, dot) == NULL && !object_residual_has(object, dot) &&
           dotset_has(&health->vnodes->partitions[partition].vector, dot);
}

static bool dots_have(const struct dot *dots, uint32_t count, struct dot dot)
{
    bool found = false;

    for (uint32_t i = 0; i < count && !found; i++) {
        found = dot_equal(dots[i], dot);
    }
    return found;
}

/* Return true if `from` knew all versions of `object`, and all writes that led to them, when it
 * sent `write`. None of them can then have replaced a sibling that it still held. */
static bool knew_all(const struct health *health, uint16_t from, const struct message *write,
                     const struct object *object)
{
    const struct vnode *partition = &health->vnodes->partitions[write->partition];
    const struct message_write *body = &write->write;
    int replica = replica_index(health->env, write->partition, from);
    bool knew = body->beside_lasting && !body->has_unapplied &&
                !dotset_has(&partition->vector, body->versions[0].dot);
    /* A write that is sent again can arrive after a later report. */
    bool has_earlier_report = replica >= 0 && partition->report_valid[replica] &&
                              !dotset_has(&partition->reports[replica], body->versions[0].dot);

    for (uint32_t i = 0; i < object->versions_count && knew; i++) {
        struct dot dot = object->versions[i].dot;
        knew = dots_have(body->beside, body->beside_count, dot) ||
               dots_have(body->replaced, body->replaced_count, dot) ||
               (has_earlier_report && dotset_has(&partition->reports[replica], dot));
    }
    return knew;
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
        bool is_empty = object->versions_count == 0;
        if (was_here(health, write->partition, object, write->write.beside[i]) &&
            (is_empty || knew_all(health, from, write, object))) {
            health_suspect_loss(health, write->partition, sure && is_empty);
        }
    }
}

void lost_record_check(struct health *health, uint16_t partition, const struct object *object,
                       const struct version *versions, uint32_t count, const struct dotset *holder)
{
    /* A replica that has applied all local writes cannot hold a version that they replaced. */
    bool sure =
        holder != NULL && dotset_covers(holder, &health->vnodes->partitions[partition].vector);
    const struct message_key copy = {.versions = object->versions,
                                     .versions_count = object->versions_count};

    for (uint32_t i = 0; i < count; i++) {
        if ((versions[i].flags & VERSION_CAUSAL) != 0 && versions[i].kind == VERSION_VALUE &&
            was_here(health, partition, object, versions[i].dot) &&
            version_may_be_lost(&versions[i], &copy, false /* may_lack */, holder)) {
            health_suspect_loss(health, partition,
                                sure && versions[i].expiry_ms == 0 && object->versions_count == 0);
        }
    }
}

void lost_record_on_versions(struct health *health, uint16_t partition, const struct object *object,
                             const struct version *versions, uint32_t count)
{
    lost_record_check(health, partition, object, versions, count, NULL);
}

void lost_record_confirm(struct health *health, uint16_t partition)
{
    if (!health_is_unverified(health, partition) && !MUTANT(silent_loss_not_repaired)) {
        health_suspect_loss(health, partition, true);
    }
}

/* Return true if `repair` keeps or removes the version with this dot. */
static bool repair_lists(const struct message_repair *repair, struct dot dot)
{
    bool listed = dots_have(repair->obsolete, repair->obsolete_count, dot);

    for (uint32_t i = 0; i < repair->versions_count; i++) {
        listed = listed || dot_equal(repair->versions[i].dot, dot);
    }
    return listed;
}

void lost_record_on_repair(struct health *health, const struct message *repair,
                           const struct object *object)
{
    const struct dotset *vector = &health->vnodes->partitions[repair->partition].vector;
    const struct message_key copy = {.versions = object->versions,
                                     .versions_count = object->versions_count};

    ASSERT(repair->type == MESSAGE_REPAIR);
    if (!repair->repair.loss_detected) {
        return;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind != VERSION_TOMBSTONE &&
            !repair_lists(&repair->repair, object->versions[i].dot)) {
            health_suspect_loss(health, repair->partition, false /* sure */);
        }
    }
    for (uint32_t i = 0; i < repair->repair.versions_count; i++) {
        const struct version *version = &repair->repair.versions[i];
        if (!version_is_persistent(version) || !object_covers(object, vector, version->dot)) {
            continue;
        }
        if (version_may_be_lost(version, &copy, false /* may_lack */, NULL)) {
            lost_record_confirm(health, repair->partition);
        } else if (version_may_be_lost(version, &copy, false /* may_lack */, vector)) {
            health_suspect_loss(health, repair->partition, false /* sure */);
        }
    }
}
