/* quorum/vnode/gc_watermark.c - the highest rank that tombstone GC has removed from a vnode. */
#include "quorum/vnode/gc_watermark.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

struct rank gc_watermark_of(const struct vnodes *vnodes, uint16_t partition)
{
    ASSERT(partition < vnodes->env->options.partitions_count);
    return rank_max(vnodes->partitions[partition].gc_watermark, RANK_BOTTOM);
}

static void write_watermark(struct vnodes *vnodes, uint16_t index)
{
    struct vnode *partition = &vnodes->partitions[index];
    uint8_t name[3] = {'w'}, value[RANK_SIZE];

    be16_set(name + 1, index);
    rank_encode(partition->gc_watermark, value);
    group_commit_set_meta(vnodes->commit, (struct bytes){name, sizeof(name)},
                          (struct bytes){value, sizeof(value)});
}

void gc_watermark_raise(struct vnodes *vnodes, uint16_t index, struct rank rank)
{
    struct vnode *partition = &vnodes->partitions[index];

    if (rank_compare(rank, gc_watermark_of(vnodes, index)) <= 0) {
        return;
    }
    partition->gc_watermark = rank;
    write_watermark(vnodes, index);
}

void gc_watermark_on_collected(struct vnodes *vnodes, struct bytes key, const struct object *before,
                               const struct object *after)
{
    ASSERT(after->versions_count <= before->versions_count);
    if (key_is_decision(key) || MUTANT(txn_no_watermark)) {
        return;
    }
    for (uint32_t i = 0; i < before->versions_count; i++) {
        if (object_find(after, before->versions[i].dot) == NULL) {
            gc_watermark_raise(vnodes, partition_of_key(vnodes->env, key),
                               rank_of(&before->versions[i]));
            vnodes_notify_collected(vnodes, key, &before->versions[i]);
        }
    }
}

enum err gc_watermark_recover(struct vnodes *vnodes, uint16_t partition, struct bytes value)
{
    bool valid = partition < vnodes->env->options.partitions_count &&
                 rank_decode(value, &vnodes->partitions[partition].gc_watermark);

    return valid ? OK : ERR_MALFORMED;
}
