/* quorum/env/placement.h - the replicas of each partition.
 *
 * The state is in struct env. A parameter named `replica` is an index into the partition's struct
 * replica_list. */
#pragma once

#include "base/bytes.h"
#include "quorum/env/env.h"
#include "quorum/record/replicas.h"

/* Compute the initial replicas of all partitions from `options.place`. */
void placement_init(struct env *env);
/* Free the placement tables. */
void placement_release(struct env *env);
/* Return true if this node is in the new replica set of the partition. */
bool placement_is_new_replica(const struct env *env, uint16_t partition);
/* Return true if the partition is moving and this node is in its old replica set. */
bool placement_is_old_replica(const struct env *env, uint16_t partition);
/* Set the replicas of a partition that is still in its first epoch, before recovery. This is needed
 * where `options.place` reflects later changes to other partitions. */
void placement_set_initial(struct env *env, uint16_t partition, const struct replica_sets *sets);
/* Return the current configuration of a partition, borrowed until it changes. */
const struct replica_sets *placement_replica_sets(const struct env *env, uint16_t partition);
/* Apply the options n, r and w. `replicas_max` is the largest replica count of any partition; if
 * it is below `n`, the effective R and W are majorities. */
void placement_set_quorum_sizes(struct env *env, uint8_t replicas_max);
/* Take the regions of all members from racks[member], and update `local` of every replica list. */
void placement_set_racks(struct env *env, const char *const *racks);
/* Return the mask of the replicas that are in the region of `member`, which need not be a replica.
 * For this node, that is `local` of the replica list. */
uint16_t placement_region_mask(const struct env *env, uint16_t partition, uint16_t member);
/* Return true if both sets of a joint epoch have regional majorities of the same sizes. */
bool placement_keeps_regional_quorums(const struct env *env, uint16_t partition);
/* A new or rebuilt copy must meet every majority of this node's region in the authoritative set,
 * and of each region that the new set lacks (model/region_model.py). Return the replicas that can
 * still contribute to that once those in `merged` have, or 0 if nothing is missing or can be
 * obtained. Lost replicas and those in `unable` contribute nothing. */
uint32_t placement_regional_sources(const struct env *env, uint16_t partition, uint32_t merged,
                                    uint32_t unable);
/* Return the partition of an encoded key. */
uint16_t partition_of_key(const struct env *env, struct bytes key);
/* Set [first, end) to the slots of a partition. */
void partition_slots(const struct env *env, uint16_t partition, uint32_t *first, uint32_t *end);
/* Return true if another replica holds all acknowledged writes, so that our copy can be rebuilt. */
bool placement_has_other_copy(const struct env *env, uint16_t partition);
/* Return the replicas that hold all acknowledged writes: the old set while the partition moves. */
const struct replica_set *placement_authoritative_set(const struct env *env, uint16_t partition);
/* Return the number of authoritative replicas other than this node, without the lost ones. */
unsigned placement_other_copies(const struct env *env, uint16_t partition);
/* Replace the replicas of a partition with a copy of `replicas`. */
void placement_set(struct env *env, uint16_t partition, const struct replica_sets *replicas);
/* Remove the leaving members that `update`, of the same epoch, no longer lists. The list only
 * shrinks, so the order of updates does not matter. Return true if a member was removed. */
bool placement_shrink_leaving(struct env *env, uint16_t partition,
                              const struct replica_sets *update);
/* Take the fallbacks and the lost replicas from `update`, of the same epoch. Return true if the
 * set of lost replicas changed. */
bool placement_update(struct env *env, uint16_t partition, const struct replica_sets *update);

/* Return the members of the partition's replica list, and set `count`: N, or more in a joint
 * epoch. */
static inline const uint16_t *replicas_of(const struct env *env, uint16_t partition,
                                          unsigned *count)
{
    *count = env->replicas[partition].count;
    return env->replicas[partition].members;
}

/* Return the replica index of `member`, or -1 if it is not a replica. */
static inline int replica_index(const struct env *env, uint16_t partition, uint16_t member)
{
    const struct replica_list *list = &env->replicas[partition];

    if (member == env->options.self) {
        return list->self;
    }
    for (int i = 0; i < list->count; i++) {
        if (list->members[i] == member) {
            return i;
        }
    }
    return -1;
}

/* Return true if the replica is only in the new set of a joint epoch, and so may lack keys. */
static inline bool replica_is_joining(const struct env *env, uint16_t partition, unsigned replica)
{
    uint16_t old = env->replicas[partition].old;

    return old != 0 && !mask_has(old, replica);
}

/* Return true if the replica was removed for good. */
static inline bool replica_is_lost(const struct env *env, uint16_t partition, unsigned replica)
{
    return mask_has(env->replicas[partition].lost, replica);
}
