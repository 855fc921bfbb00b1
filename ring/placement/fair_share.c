#include "ring/placement/fair_share.h"

#include "base/groups.h"
#include "ring/host.h"

#include <string.h>

/* The members of a host divide its weight. This multiple of 1 to 16 keeps the parts whole. */
enum { WEIGHT_SCALE = 720720 };

/* -- Domains. */

static bool in_same_domain(const struct ring_member *a, const struct ring_member *b,
                           enum domain_level level)
{
    return (level == DOMAIN_RACK || host_is_same(a->name, b->name)) &&
           strcmp(a->rack, b->rack) == 0;
}

static void number_domains(struct domains *domains, const struct ring_member *const *members,
                           unsigned members_count, enum domain_level level)
{
    struct bytes names[RING_MEMBERS_MAX] = {{0}};
    uint16_t firsts[RING_MEMBERS_MAX];

    for (unsigned m = 0; m < members_count; m++) {
        names[m] =
            level == DOMAIN_RACK ? bytes_of(members[m]->rack) : host_name_of(members[m]->name);
    }
    (void)groups_find(names, members_count, firsts);
    *domains = (struct domains){.of = mem_alloc_zero(members_count, sizeof(uint16_t))};
    for (unsigned m = 0; m < members_count; m++) {
        unsigned same = level == DOMAIN_MEMBER ? m : firsts[m];
        while (!in_same_domain(members[same], members[m], level)) {
            same++;
        }
        domains->of[m] = same == m ? (uint16_t)domains->count++ : domains->of[same];
    }
}

/* Return the most replicas that a partition can have within the limits. A limit of 0 is none. */
static unsigned count_possible_replicas(const struct fair_share *share)
{
    const struct domains *racks = &share->domains[DOMAIN_RACK];
    const struct domains *hosts = &share->domains[DOMAIN_HOST];
    uint16_t in_rack[RING_MEMBERS_MAX] = {0}, in_host[RING_MEMBERS_MAX] = {0};
    unsigned count = 0;

    for (unsigned m = 0; m < share->domains[DOMAIN_MEMBER].count; m++) {
        if (in_host[hosts->of[m]] < hosts->limit &&
            (racks->limit == 0 || in_rack[racks->of[m]] < racks->limit)) {
            in_host[hosts->of[m]]++;
            in_rack[racks->of[m]]++;
            count++;
        }
    }
    return count;
}

/* -- Water filling. */

/* The division of some replicas of every partition among a set of members. */
struct filling {
    struct fair_share *share;
    const uint32_t *weights; /* Per member of the cluster. */
    uint64_t partitions_count;
    unsigned replicas_count;
    enum domain_level top; /* The highest level whose limits apply within the set. */
    uint16_t members[RING_MEMBERS_MAX];
    unsigned members_count;
    bool is_full[DOMAIN_LEVELS_COUNT][RING_MEMBERS_MAX]; /* Per domain: capped at its limit. */
    uint64_t left, weight; /* An uncapped member's share is left * weights[m] / weight. */
};

static uint16_t domain_of(const struct filling *filling, unsigned level, unsigned member)
{
    return filling->share->domains[level].of[member];
}

/* Return the highest level at which the domain of `member` is capped, or DOMAIN_LEVELS_COUNT. */
static unsigned capped_level(const struct filling *filling, unsigned member)
{
    unsigned level = filling->top;

    while (level < DOMAIN_LEVELS_COUNT &&
           !filling->is_full[level][domain_of(filling, level, member)]) {
        level++;
    }
    return level;
}

/* Return the vnodes of the capped domain of `member`, or 0 if it is `seen` already. */
static uint64_t take_capped(const struct filling *filling, unsigned member,
                            bool seen[DOMAIN_LEVELS_COUNT][RING_MEMBERS_MAX])
{
    unsigned level = capped_level(filling, member);
    bool *is_seen = &seen[level][domain_of(filling, level, member)];
    uint64_t limit = *is_seen ? 0 : filling->share->domains[level].limit;

    *is_seen = true;
    return limit * filling->partitions_count;
}

/* Compute the vnodes and the total weight that remain for the uncapped members. */
static void filling_level(struct filling *filling)
{
    bool seen[DOMAIN_LEVELS_COUNT][RING_MEMBERS_MAX] = {{false}};

    filling->left = filling->partitions_count * filling->replicas_count;
    filling->weight = 0;
    for (unsigned i = 0; i < filling->members_count; i++) {
        unsigned m = filling->members[i];
        if (capped_level(filling, m) == DOMAIN_LEVELS_COUNT) {
            filling->weight += filling->weights[m];
        } else {
            filling->left -= take_capped(filling, m, seen);
        }
    }
    ASSERT(filling->left <= filling->partitions_count * filling->replicas_count);
    ASSERT(filling->weight > 0); /* The limits allow all replicas, so not all can be exceeded. */
}

/* Cap the domains of one level whose share exceeds their limit, and return whether there were any.
 * Capping only raises the other shares, so a cap never has to be undone. */
static bool filling_mark(struct filling *filling, enum domain_level level)
{
    const struct domains *domains = &filling->share->domains[level];
    bool seen[DOMAIN_LEVELS_COUNT][RING_MEMBERS_MAX] = {{false}}, marked = false;
    uint64_t asked[RING_MEMBERS_MAX] = {0}; /* Per domain: its share, times filling->weight. */

    for (unsigned i = 0; i < filling->members_count; i++) {
        unsigned m = filling->members[i], capped = capped_level(filling, m);
        if (capped == DOMAIN_LEVELS_COUNT) {
            asked[domains->of[m]] += filling->left * filling->weights[m];
        } else if (capped > level) {
            asked[domains->of[m]] += take_capped(filling, m, seen) * filling->weight;
        }
    }
    for (unsigned d = 0; d < domains->count; d++) {
        if (asked[d] > domains->limit * filling->partitions_count * filling->weight) {
            filling->is_full[level][d] = marked = true;
        }
    }
    return marked;
}

static void filling_run(struct filling *filling);

/* Divide the replicas of the capped domain of `member` among the members in it. */
static void filling_divide_capped(const struct filling *outer, unsigned member)
{
    unsigned level = capped_level(outer, member);
    struct filling inner = {.share = outer->share,
                            .weights = outer->weights,
                            .partitions_count = outer->partitions_count,
                            .replicas_count = outer->share->domains[level].limit,
                            .top = (enum domain_level)(level + 1)};

    for (unsigned i = 0; i < outer->members_count; i++) {
        if (domain_of(outer, level, outer->members[i]) == domain_of(outer, level, member)) {
            inner.members[inner.members_count++] = outer->members[i];
        }
    }
    filling_run(&inner);
}

/* Write the bounds of the members in the set. */
static void filling_run(struct filling *filling)
{
    bool seen[DOMAIN_LEVELS_COUNT][RING_MEMBERS_MAX] = {{false}};

    /* Lower levels go first, because their caps may bring the domain above within its limit. */
    filling_level(filling);
    for (unsigned level = DOMAIN_LEVELS_COUNT; level > filling->top;) {
        if (filling_mark(filling, (enum domain_level)(--level))) {
            filling_level(filling);
            level = DOMAIN_LEVELS_COUNT;
        }
    }
    for (unsigned i = 0; i < filling->members_count; i++) {
        unsigned m = filling->members[i];
        if (capped_level(filling, m) == DOMAIN_LEVELS_COUNT) {
            uint64_t wanted = filling->left * filling->weights[m];
            filling->share->low[m] = (uint32_t)(wanted / filling->weight);
            filling->share->high[m] = filling->share->low[m] + (wanted % filling->weight != 0);
            ASSERT(filling->share->high[m] <= filling->partitions_count);
        } else if (take_capped(filling, m, seen) > 0) {
            filling_divide_capped(filling, m);
        }
    }
}

void fair_share_init(struct fair_share *share, const struct ring_member *const *members,
                     unsigned members_count, uint32_t partitions_count, unsigned replicas_count)
{
    uint32_t weights[RING_MEMBERS_MAX];
    uint16_t host_sizes[RING_MEMBERS_MAX] = {0};
    struct filling filling = {.share = share,
                              .weights = weights,
                              .partitions_count = partitions_count,
                              .replicas_count = replicas_count,
                              .top = DOMAIN_RACK,
                              .members_count = members_count};

    ASSERT(replicas_count > 0);
    ASSERT(replicas_count <= members_count);
    ASSERT(members_count <= RING_MEMBERS_MAX);
    share->low = mem_alloc_zero(members_count, sizeof(uint32_t));
    share->high = mem_alloc_zero(members_count, sizeof(uint32_t));
    for (enum domain_level level = DOMAIN_RACK; level < DOMAIN_LEVELS_COUNT; level++) {
        number_domains(&share->domains[level], members, members_count, level);
    }
    share->domains[DOMAIN_MEMBER].limit = 1;
    do {
        share->domains[DOMAIN_HOST].limit++;
    } while (count_possible_replicas(share) < replicas_count);
    do {
        share->domains[DOMAIN_RACK].limit++;
    } while (count_possible_replicas(share) < replicas_count);

    const uint16_t *hosts = share->domains[DOMAIN_HOST].of;
    for (unsigned m = 0; m < members_count; m++) {
        host_sizes[hosts[m]]++;
    }
    for (uint16_t m = 0; m < members_count; m++) {
        weights[m] = members[m]->weight * WEIGHT_SCALE / host_sizes[hosts[m]];
        filling.members[m] = m;
    }
    filling_run(&filling);
}

void fair_share_release(struct fair_share *share)
{
    for (enum domain_level level = DOMAIN_RACK; level < DOMAIN_LEVELS_COUNT; level++) {
        mem_free(share->domains[level].of);
    }
    mem_free(share->low);
    mem_free(share->high);
}
