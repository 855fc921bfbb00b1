/* quorum/vnode/watermark.c - the GC watermark: the highest timestamp that may have been removed
 * from a vnode. */
#include "quorum/vnode/watermark.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/vnodes.h"

bool version_hides(const struct version *version, uint64_t stamp)
{
    bool sibling = version->kind == VERSION_STRING && (version->flags & VERSION_CAUSAL) != 0;
    bool counts = version->kind == VERSION_COUNTER || version->kind == VERSION_COUNTER_TTL;

    return !sibling && !counts && version->timestamp >= stamp;
}

uint64_t object_top_timestamp(const struct object *object)
{
    uint64_t top = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        top = version_hides(version, top) || MUTANT(mset_watermark_too_low)
                  ? MAX(top, version->timestamp)
                  : top;
    }
    return top;
}

void watermark_on_change(struct vnodes *vnodes, struct bytes key, const struct object *before,
                         const struct object *now)
{
    uint64_t top = object_top_timestamp(before);

    if (top > object_top_timestamp(now)) {
        struct vnode *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
        partition->watermark = MAX(partition->watermark, top);
    }
}

void watermark_raise(struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    vnodes->partitions[partition].watermark = vnodes->env->hlc;
}
