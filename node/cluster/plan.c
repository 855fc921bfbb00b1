/* node/cluster/plan.c - what a change of the members would come to, in words; nothing is changed.
 */
#include "node/env/state.h"
#include "ring/change_target.h"

#include "ring/fair_share.h"

#include <string.h>

typedef unsigned long long ull;

enum { MEGABYTE = 1024 * 1024 };

/* A configuration as it would be, and the partitions of each member: now, then, and by its weight.
 */
struct outlook {
    const struct configuration *now;
    struct configuration then;
    struct place target;
    uint32_t owned[CONFIGURATION_MEMBERS_MAX], wanted[CONFIGURATION_MEMBERS_MAX];
    uint32_t fair[CONFIGURATION_MEMBERS_MAX];     /* Rounded up; 0: it is to have none. */
    uint32_t fair_now[CONFIGURATION_MEMBERS_MAX]; /* The fair shares before the change. */
    unsigned active;
};

static uint16_t rack_of(const struct configuration *configuration, unsigned member)
{
    uint16_t first = 0;

    while (strcmp(configuration->members[first].ring.rack,
                  configuration->members[member].ring.rack) != 0) {
        first++;
    }
    return first;
}

/* The shares that ring/place.h keeps to. */
static unsigned fair_shares(const struct configuration *configuration, uint32_t *fair)
{
    uint32_t weights[CONFIGURATION_MEMBERS_MAX], low[CONFIGURATION_MEMBERS_MAX];
    uint32_t high[CONFIGURATION_MEMBERS_MAX];
    uint16_t racks[CONFIGURATION_MEMBERS_MAX];
    struct fair_share_input input = {.weights = weights,
                                     .racks = racks,
                                     .racks_count = configuration->members_count,
                                     .partitions_count = configuration->partitions_count};

    for (unsigned i = 0; i < configuration->members_count; i++) {
        if (configuration->members[i].status == MEMBER_ACTIVE) {
            weights[input.members_count] = configuration->members[i].ring.weight;
            racks[input.members_count++] = rack_of(configuration, i);
        }
    }
    input.replicas_count = MIN(configuration->n, input.members_count);
    input.rack_limit = fair_share_rack_limit(&input);
    fair_share_bounds(&input, low, high);
    for (unsigned i = 0, m = 0; i < configuration->members_count; i++) {
        fair[i] = configuration->members[i].status == MEMBER_ACTIVE ? high[m++] : 0;
    }
    return input.members_count;
}

static void look_ahead(const struct configuration *now, const struct change_request *wish,
                       struct outlook *outlook)
{
    outlook->now = now;
    change_preview(now, wish, &outlook->then);
    change_target(&outlook->then, &outlook->target);
    for (uint32_t p = 0; p < now->partitions_count; p++) {
        const struct configured_set *set = &now->partitions[p].new;
        for (unsigned i = 0; i < set->count; i++) {
            outlook->owned[set->members[i]]++;
        }
        for (unsigned i = 0; i < place_replicas_count(&outlook->target); i++) {
            outlook->wanted[place_replicas(&outlook->target, p)[i]]++;
        }
    }
    fair_shares(now, outlook->fair_now);
    outlook->active = fair_shares(&outlook->then, outlook->fair);
}

/* -- What it costs. */

/* Whoever joins old owners reads so many of them, and each member sends at most at its own rate. */
static void put_copies(const struct node *node, const struct outlook *outlook, struct buf *out)
{
    const struct configuration *now = outlook->now;
    uint32_t copies = change_copies_left(&outlook->then);
    uint64_t each = share_partition_bytes(node);
    uint64_t sources = 1U + now->n - MIN(now->r, now->w);
    uint64_t rate = MAX(node->options.transfer_bytes_per_second, (uint64_t)1) * outlook->active;

    buf_printf(out,
               "copies:%u partitions, about %llu MB, %llu s at least, longer while clients have "
               "much to do\n",
               copies, (ull)(copies * each / MEGABYTE), (ull)(copies * each * sources / rate));
}

static void put_spread(const uint32_t *loads, const uint32_t *fair, const char *when,
                       struct buf *out)
{
    double least = 1e9, most = 0;

    for (unsigned i = 0; i < CONFIGURATION_MEMBERS_MAX; i++) {
        if (fair[i] > 0) {
            double share = (double)loads[i] / fair[i];
            least = MIN(least, share);
            most = MAX(most, share);
        }
    }
    buf_printf(out, "%.2f to %.2f %s", least, most, when);
}

/* -- What would be violated. */

/* Partitions with two owners in one rack. */
static uint32_t crowded(const struct outlook *outlook)
{
    uint32_t count = 0;

    for (uint32_t p = 0; p < outlook->then.partitions_count; p++) {
        const uint16_t *owners = place_replicas(&outlook->target, p);
        bool same = false;
        for (unsigned i = 1; i < place_replicas_count(&outlook->target); i++) {
            for (unsigned j = 0; j < i; j++) {
                same = same ||
                       rack_of(&outlook->then, owners[i]) == rack_of(&outlook->then, owners[j]);
            }
        }
        count += same;
    }
    return count;
}

uint32_t plan_stuck(const struct node *node)
{
    const struct configuration *known = &node->topology.known;
    uint32_t count = 0;

    for (uint32_t p = 0; p < known->partitions_count; p++) {
        const struct configured_partition *partition = &known->partitions[p];
        const struct configured_set *set =
            partition->old.count > 0 ? &partition->old : &partition->new;
        unsigned live = 0, needed;
        uint8_t r, w;
        configuration_quorums(known, set, &r, &w);
        for (unsigned i = 0; i < set->count; i++) {
            live += set->members[i] == node->self || node->members[set->members[i]].live;
        }
        needed = 1U + set->count - MIN(r, w);
        count += live < needed;
    }
    return count;
}

/* Whose disk is too small for what it would get. `newcomer`: what there is on that of who is to
 * join.
 */
static void put_disks(const struct node *node, const struct outlook *outlook, uint64_t newcomer,
                      struct buf *out)
{
    const struct configuration *then = &outlook->then;
    uint32_t incoming[CONFIGURATION_MEMBERS_MAX];

    change_incoming(then, incoming);
    for (uint16_t i = 0; i < then->members_count; i++) {
        bool is_new = i >= node->members_count;
        bool is_here = is_new ? newcomer > 0 : i == node->self || node->members[i].live;
        uint64_t room = is_new ? newcomer : share_room(node, i);
        uint64_t needed = incoming[i] * share_partition_bytes(node);
        if (is_here && needed > room) {
            buf_printf(out,
                       "violates:disk: %s would get about %llu MB, and %llu MB above disk-reserve "
                       "are free there: it takes what fits, and the others keep the rest\n",
                       then->members[i].ring.name, (ull)needed / MEGABYTE + 1,
                       (ull)room / MEGABYTE);
        }
    }
}

static void put_violations(const struct node *node, const struct outlook *outlook,
                           const struct change_request *wish, struct buf *out)
{
    const struct configuration *then = &outlook->then;
    uint32_t cannot = plan_stuck(node), in_one_rack = crowded(outlook);
    size_t before = out->size;
    bool has_racks = false;

    for (unsigned i = 0; i < then->members_count; i++) {
        has_racks = has_racks || (outlook->fair[i] > 0 && rack_of(then, i) != rack_of(then, 0));
    }
    if (outlook->active < then->n) {
        buf_printf(out,
                   "violates:n: there are %u members, so every key has %u copies instead of %u\n",
                   outlook->active, outlook->active, then->n);
    }
    if (has_racks && in_one_rack > 0) {
        buf_printf(out, "violates:racks: %u partitions have two copies in one rack\n", in_one_rack);
    }
    if (outlook->active == 2) {
        buf_printf(out, "violates:majority: of two members none may lose its disk, or members can "
                        "change no more\n");
    }
    if (cannot > 0) {
        buf_printf(out,
                   "violates:quorum: %u partitions cannot move while so many of their owners are "
                   "down\n",
                   cannot);
    }
    put_disks(node, outlook, wish->capacity_bytes, out);
    if (out->size == before) {
        buf_printf(out, "violates:nothing\n");
    }
}

void plan_put(struct node *node, const struct change_request *wish, struct buf *out)
{
    struct outlook *outlook = arena_alloc_zero(&node->step, sizeof(*outlook));

    look_ahead(&node->topology.known, wish, outlook);
    put_copies(node, outlook, out);
    buf_printf(out, "balance:members have ");
    put_spread(outlook->owned, outlook->fair_now, "of their fair share now, ", out);
    put_spread(outlook->wanted, outlook->fair, "then\n", out);
    put_violations(node, outlook, wish, out);
    buf_printf(out, "\n%-16s %10s %6s\n", "member", "partitions", "then");
    for (unsigned i = 0; i < outlook->then.members_count; i++) {
        if (outlook->then.members[i].status != MEMBER_GONE) {
            buf_printf(out, "%-16s %10u %6u\n", outlook->then.members[i].ring.name,
                       outlook->owned[i], outlook->wanted[i]);
        }
    }
    place_release(&outlook->target);
    configuration_release(&outlook->then);
}
