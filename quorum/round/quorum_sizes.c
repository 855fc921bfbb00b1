#include "quorum/round/quorum_sizes.h"

#include "base/mutant.h"
#include "quorum/env/placement.h"
#include "quorum/round/round.h"

struct sizes {
    uint8_t r, w;
};

/* Return R and W for one replica set. The set's own values are the minimum unless the operation
 * asks for less than the defaults, because the set may have another size than the current N. */
static struct sizes sizes_in(const struct replica_set *set, const struct options *config,
                             const struct round_options *options)
{
    bool below_n = set->count < config->n;
    uint8_t r = options->r != 0 ? options->r : (uint8_t)config->r;
    uint8_t w = options->w != 0 ? options->w : (uint8_t)config->w;
    struct sizes sizes = {set->r, set->w};

    if (!options->may_lower || r >= config->r) {
        r = MAX(r, set->r);
    }
    if (!options->may_lower || w >= config->w) {
        w = MAX(w, set->w);
    }
    if (!below_n || r == ROUND_ALL_REPLICAS) {
        sizes.r = MIN(r, set->count);
    }
    if (!below_n) {
        sizes.w = MIN(w, set->count);
    }
    if (options->needs_majority) {
        uint8_t majority = (uint8_t)tally_majority_size(set->count);
        sizes = (struct sizes){MAX(sizes.r, majority), MAX(sizes.w, majority)};
    }
    if (options->w_includes_r) {
        sizes.w = MAX(sizes.w, sizes.r);
    }
    return sizes;
}

/* The coordinator is in another region than the client only while that has no complete replica. */
static void apply_scope(const struct env *env, const struct round_options *options, struct tally *r,
                        struct tally *w)
{
    uint32_t region = placement_region_mask(env, options->partition, options->client_member);

    if (options->scope == ROUND_REGIONAL) {
        *r = tally_of_regional_read(*r, &env->replica_sets[options->partition], region, options->r);
        *w = tally_in_region(*w, region, options->w);
    } else {
        *r = tally_with_region(*r, region);
        *w = tally_with_region(*w, region);
    }
}

void quorum_sizes_compute(const struct env *env, const struct round_options *options,
                          struct tally *r, struct tally *w)
{
    const struct replica_list *list = &env->replicas[options->partition];
    const struct replica_sets *sets = &env->replica_sets[options->partition];
    struct sizes new = sizes_in(&sets->new, env->config, options);

    *r = *w = (struct tally){.sets = {list->new, list->old}};
    r->needed[0] = new.r;
    w->needed[0] = new.w;
    if (list->old != 0 && !MUTANT(no_joint)) {
        struct sizes old = sizes_in(&sets->old, env->config, options);
        r->needed[1] = old.r;
        w->needed[1] = old.w;
        if (MUTANT(joint_reads_old)) {
            r->needed[0] = 0;
        }
        if (MUTANT(joint_writes_old)) {
            w->needed[0] = 0;
        }
    }
    if (options->scope != ROUND_GLOBAL) {
        apply_scope(env, options, r, w);
    }
}
