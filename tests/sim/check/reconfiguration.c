#include "tests/sim/check/reconfiguration.h"

#include <stdio.h>
#include <string.h>

#include "base/prng.h"
#include "ring/membership/change.h"
#include "ring/placement/place.h"

enum { PARTITIONS = 8, BEGIN_MAX = 4, MEMBERS_MAX = 12, STEPS = 30 };

struct steps {
    struct prng prng;
    struct configuration now;
    struct change_report reports[PARTITIONS];
    bool holds[PARTITIONS][MEMBERS_MAX], drained[PARTITIONS][MEMBERS_MAX];
    uint32_t takes[MEMBERS_MAX]; /* Number of partitions that fit on each member's disk. */
    char *detail;
    size_t detail_size;
};

static struct ring_member member_of(unsigned index)
{
    struct ring_member member = {.weight = 1};

    (void)snprintf(member.name, sizeof(member.name), "n%02u", index + 1);
    return member;
}

static void begin(struct steps *steps)
{
    unsigned count = 1 + (unsigned)prng_below(&steps->prng, BEGIN_MAX);
    struct configuration *now = &steps->now;
    struct ring_member ring[BEGIN_MAX];
    struct place place;

    configuration_init(now, count, PARTITIONS);
    now->number = 1;
    now->n = (uint8_t)(1 + prng_below(&steps->prng, 3));
    now->r = now->w = (uint8_t)(now->n / 2 + 1);
    for (unsigned i = 0; i < count; i++) {
        ring[i] = now->members[i].ring = member_of(i);
        now->members[i].status = MEMBER_ACTIVE;
        now->members[i].replaces = CONFIGURATION_NO_MEMBER;
    }
    place_init(&place, ring, count, PARTITIONS, now->n, NULL);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        struct configured_set *set = &now->partitions[p].new;
        now->partitions[p].epoch = 1;
        set->count = (uint8_t)place_replicas_count(&place);
        for (unsigned i = 0; i < set->count; i++) {
            set->members[i] = place_replicas(&place, p)[i];
            steps->holds[p][set->members[i]] = true;
        }
    }
    place_release(&place);
}

static struct change_request draw_change(struct steps *steps)
{
    struct change_request change = {.kind = CHANGE_NONE, .force = true};
    unsigned count = steps->now.members_count;

    if (prng_chance(&steps->prng, 3)) {
        bool joins = count < MEMBERS_MAX && prng_chance(&steps->prng, 2);
        change.kind = joins                          ? CHANGE_JOIN
                      : prng_chance(&steps->prng, 4) ? CHANGE_REMOVE
                                                     : CHANGE_LEAVE;
        change.member.ring = member_of(joins ? count : (unsigned)prng_below(&steps->prng, count));
    }
    return change;
}

/* Let some new replicas finish their transfer and some leaving replicas finish their handoff. */
static void work(struct steps *steps, uint32_t p)
{
    const struct configured_partition *partition = &steps->now.partitions[p];

    for (unsigned i = 0; i < partition->new.count && partition->old.count > 0; i++) {
        if (prng_chance(&steps->prng, 2)) {
            steps->reports[p].joined |= (uint16_t)(1U << i);
            steps->holds[p][partition->new.members[i]] = true;
        }
    }
    for (unsigned i = 0; i < partition->leaving_count && partition->old.count == 0; i++) {
        if (prng_chance(&steps->prng, 2)) {
            steps->reports[p].drained |= (uint16_t)(1U << i);
            steps->drained[p][partition->leaving[i]] = true;
        }
    }
}

/* Choose at random which disks are full. */
static void draw_capacity(struct steps *steps)
{
    for (unsigned m = 0; m < MEMBERS_MAX; m++) {
        steps->takes[m] = prng_chance(&steps->prng, 4) ? 0 : PARTITIONS;
    }
}

static bool check_capacity(const struct steps *steps, const struct configuration *next, uint32_t p)
{
    const struct configured_partition *is = &next->partitions[p];
    bool begins = is->old.count > 0 && is->epoch == next->number;

    for (unsigned i = 0; i < is->new.count &&begins; i++) {
        uint16_t m = is->new.members[i];
        if (steps->takes[m] == 0 && !configured_set_has(&is->old, m)) {
            (void)snprintf(steps->detail, steps->detail_size,
                           "configuration %u: n%u has a full disk but is assigned partition %u",
                           (unsigned)next->number, m + 1, p);
            return false;
        }
    }
    return true;
}

static bool check(struct steps *steps, const struct configuration *next, uint32_t p)
{
    const struct configured_partition *was = &steps->now.partitions[p], *is = &next->partitions[p];

    for (uint16_t m = 0; m < next->members_count; m++) {
        bool is_sole_replica = is->old.count == 0 && configured_set_has(&is->new, m);
        bool let_go = configured_partition_has(was, m) && !configured_partition_has(is, m);
        bool dead = next->members[m].status >= MEMBER_REMOVED;
        if (is_sole_replica && !steps->holds[p][m]) {
            (void)snprintf(steps->detail, steps->detail_size,
                           "configuration %u: n%u is a replica of partition %u without a copy",
                           (unsigned)next->number, m + 1, p);
            return false;
        }
        /* A node that never completed its copy may be released, because the old replicas remain. */
        if (let_go && !dead && steps->holds[p][m] && !steps->drained[p][m]) {
            (void)snprintf(steps->detail, steps->detail_size,
                           "configuration %u: n%u is released before its handoff of partition %u",
                           (unsigned)next->number, m + 1, p);
            return false;
        }
        if (next->members[m].status == MEMBER_GONE && configured_partition_has(is, m)) {
            (void)snprintf(steps->detail, steps->detail_size,
                           "configuration %u: n%u is removed but still holds partition %u",
                           (unsigned)next->number, m + 1, p);
            return false;
        }
        steps->holds[p][m] = steps->holds[p][m] && configured_partition_has(is, m);
    }
    if (memcmp(was, is, sizeof(*is)) != 0) { /* The reports refer to the previous assignment. */
        steps->reports[p] = (struct change_report){0};
        memset(steps->drained[p], 0, sizeof(steps->drained[p]));
    }
    return true;
}

/* Check that actor GC closes a generation only after all nodes have new actors, and that such a
 * step moves no partition. */
static bool check_renewal(const struct steps *steps, const struct configuration *next,
                          const struct generation_facts *facts)
{
    const struct configuration *now = &steps->now;
    bool closes = next->closed != now->closed, begins = next->generation != now->generation;
    bool right = !closes || (facts->all_promised && now->generation == now->closed + 1 &&
                             next->closed == now->generation && !begins);

    for (uint32_t p = 0; p < PARTITIONS && (closes || begins); p++) {
        right = right && next->partitions[p].epoch == next->number &&
                next->partitions[p].old.count + next->partitions[p].leaving_count == 0 &&
                memcmp(&next->partitions[p].new, &now->partitions[p].new,
                       sizeof(now->partitions[p].new)) == 0;
    }
    if (!right) {
        (void)snprintf(steps->detail, steps->detail_size,
                       "configuration %u: invalid actor GC step to generation %u with %u closed",
                       (unsigned)next->number, next->generation, next->closed);
    }
    return right;
}

bool reconfiguration_check(uint64_t seed, char *detail, size_t detail_size)
{
    struct steps steps = {.detail = detail, .detail_size = detail_size};
    bool live[MEMBERS_MAX];
    const uint32_t epochs[MEMBERS_MAX] = {0};
    bool kept = true;

    prng_init(&steps.prng, seed ^ 0x5354455053ULL);
    memset(live, true, sizeof(live));
    begin(&steps);
    for (unsigned step = 0; step < STEPS && kept; step++) {
        const struct change_request change = draw_change(&steps);
        struct generation_facts renewal = {.long_vectors = prng_chance(&steps.prng, 2),
                                           .all_promised = prng_chance(&steps.prng, 2)};
        const struct change_facts facts = {.members_count = MEMBERS_MAX,
                                           .live = live,
                                           .epochs = epochs,
                                           .reports = steps.reports,
                                           .partitions_fit = steps.takes,
                                           .generation = renewal};
        struct configuration next;
        draw_capacity(&steps);
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            work(&steps, p);
        }
        if (!change_next(&steps.now, &facts, &change, &next)) {
            continue;
        }
        for (uint32_t p = 0; p < PARTITIONS && kept; p++) {
            kept = check_capacity(&steps, &next, p) && check(&steps, &next, p);
        }
        kept = kept && check_renewal(&steps, &next, &renewal);
        configuration_release(&steps.now);
        steps.now = next;
    }
    configuration_release(&steps.now);
    return kept;
}
