/* tests/unit/ring/placement/test_copysets.c - the partners and the copies of tables with copysets.
 * test_place.c checks that these tables have the guarantees of all others. */
#include "ring/placement/place.h"

#include "base/hash.h"
#include "base/prng.h"
#include "ring/host.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { MEMBERS_MAX = 256, PARTITIONS = 1024 };

static struct world {
    unsigned racks, instances, born, count;
    struct ring_member members[MEMBERS_MAX];
    struct place_rules rules;
    struct place place;
} world;

static void add_host(void)
{
    const struct region_counts *regions = &world.rules.regions;
    char name[16];

    snprintf(name, sizeof(name), "n%u", ++world.born);
    for (unsigned i = 0; i < world.instances; i++) {
        ASSERT(world.count < MEMBERS_MAX);
        struct ring_member *member = &world.members[world.count++];
        *member = (struct ring_member){.weight = 1};
        host_member_name(name, i, member->name);
        snprintf(member->rack, sizeof(member->rack), "%s/r%u",
                 regions->count > 0 && world.born % 2 == 0 ? "us" : "eu", world.born % world.racks);
    }
}

static void remove_host(unsigned host)
{
    world.count -= world.instances;
    memmove(&world.members[host * world.instances], &world.members[world.count],
            world.instances * sizeof(world.members[0]));
}

/* Replace the table with its successor, and return the number of copies. */
static unsigned plan(void)
{
    struct place old = world.place, *new = &world.place;
    unsigned copies = 0;

    place_init_regions(new, world.members, world.count, &world.rules,
                       old.replicas != NULL ? &old : NULL);
    for (uint32_t i = 0; i < PARTITIONS * new->replicas_count; i++) {
        copies++;
        for (unsigned j = 0; j < old.replicas_count; j++) {
            uint16_t member = place_replicas(&old, i / new->replicas_count)[j];
            copies -= strcmp(old.names[member], new->names[new->replicas[i]]) == 0;
        }
    }
    place_release(&old);
    return copies;
}

/* Describe a new cluster, which has no table yet. `regions` may be NULL. */
static void create(unsigned hosts, unsigned instances, unsigned racks, const char *regions)
{
    place_release(&world.place);
    world =
        (struct world){.racks = racks,
                       .instances = instances,
                       .rules = {.partitions_count = PARTITIONS, .n = 3, .uses_copysets = true}};
    ck_assert(regions == NULL || !region_counts_parse(bytes_of(regions), &world.rules.regions));
    while (world.born < hosts) {
        add_host();
    }
}

/* Return the most partners that a member has in its region. */
static unsigned most_partners(void)
{
    bool shares[MEMBERS_MAX][MEMBERS_MAX] = {{false}};
    unsigned counts[MEMBERS_MAX] = {0}, most = 0, n = world.place.replicas_count;

    for (uint32_t i = 0; i < PARTITIONS * n * n; i++) {
        const uint16_t *replicas = place_replicas(&world.place, i / n / n);
        uint16_t a = replicas[i / n % n], b = replicas[i % n];
        counts[a] +=
            a != b && !shares[a][b] && region_is_same(world.members[a].rack, world.members[b].rack);
        shares[a][b] = true;
        most = MAX(most, counts[a]);
    }
    return most;
}

/* Return whether the rack of `host` has at least three quarters of the average size. */
static bool may_leave(unsigned host)
{
    unsigned size = 0;

    for (unsigned m = 0; m < world.count; m++) {
        size += strcmp(strchr(world.members[m].rack, '/'),
                       strchr(world.members[host * world.instances].rack, '/')) == 0;
    }
    return 4 * size * world.racks >= 3 * world.count;
}

/* Let random hosts join and leave. On average, a join may copy `percent_max` of what the host
 * receives. */
static void churn(unsigned changes, unsigned partners_max, unsigned percent_max)
{
    uint32_t loads[MEMBERS_MAX];
    unsigned partners = 0, percent = 0, sum = 0, joins = 0;
    struct prng prng;

    prng_init(&prng, world.count);
    plan();
    for (unsigned i = 0; i < changes; i++) {
        unsigned hosts = world.count / world.instances, received = 0;
        unsigned host = (unsigned)prng_below(&prng, hosts);
        if (hosts > 3 && prng_chance(&prng, 2) && may_leave(host)) {
            remove_host(host);
            plan();
        } else {
            add_host();
            unsigned copies = plan();
            place_loads(&world.place, loads, NULL);
            for (unsigned m = world.count - world.instances; m < world.count; m++) {
                received += loads[m];
            }
            percent = MAX(percent, 100 * copies / received);
            sum += 100 * copies / received;
            joins++;
        }
        unsigned now = most_partners();
        partners = MAX(partners, now);
    }
    printf("%u members, %u racks: at most %u partners, and a join copies %u%% of the minimum (at "
           "most %u%%)\n",
           world.count, world.racks, partners, sum / joins, percent);
    ck_assert_uint_le(partners, partners_max);
    ck_assert_uint_le(sum / joins, percent_max);
    ck_assert_uint_le(percent, 300);
    ck_assert_uint_eq(plan(), 0);
}

TEST(a_member_of_a_new_cluster_has_at_most_eight_partners)
{
    for (unsigned hosts = 6; hosts <= 104; hosts++) {
        for (unsigned racks = 1; racks <= 5; racks++) {
            create(hosts, 1, racks, NULL);
            plan();
            ck_assert_uint_le(most_partners(), 8);
        }
    }
}

TEST(joins_and_leaves_keep_the_shape_and_copy_little)
{
    create(96, 1, 1, NULL);
    churn(100, 8, 180);
    create(1, 1, 1, NULL);
    churn(40, 8, 180);
    create(48, 1, 8, NULL);
    churn(40, 8, 180);
    create(48, 1, 1, "eu=3,us=3");
    churn(20, 8, 180);
}

/* Each rack holds every partition, so a join lowers the shares of only one rack. Whole partitions
 * cannot carry that difference, and it passes from partner to partner. */
TEST(exactly_n_racks_cost_more_copies)
{
    create(24, 1, 3, NULL);
    churn(100, 8, 180);
    create(96, 1, 3, NULL);
    churn(100, 8, 230);
}

TEST(a_cluster_that_grows_from_one_node_has_few_partners)
{
    for (unsigned n = 2; n <= 5; n++) {
        for (unsigned racks = 1; racks <= 5; racks += 2) {
            create(0, 1, racks, NULL);
            world.rules.n = n;
            while (world.count < 40) {
                add_host();
                world.members[world.count - 1].weight += racks == 5 && world.count % 2 == 0;
                plan();
                ck_assert_uint_le(most_partners(), 4 * (n - 1));
            }
        }
    }
}

TEST(a_replacement_or_a_new_member_in_each_rack_copies_the_minimum)
{
    create(45, 1, 3, NULL);
    plan();
    for (unsigned rack = 0; rack < 3; rack++) {
        add_host();
    }
    ck_assert_uint_le(plan(), 3 * 64 + 3);
    strcpy(world.members[7].name, "replacement");
    ck_assert_uint_eq(plan(), 64);
}

TEST(a_member_with_too_many_partners_loses_some_at_the_next_change)
{
    create(24, 1, 1, NULL);
    world.rules.uses_copysets = false;
    plan();
    world.rules.uses_copysets = world.place.uses_copysets = true;
    add_host();
    plan();
    ck_assert_uint_le(most_partners(), 8);
}

static unsigned count_across_lanes(const uint16_t *table)
{
    unsigned count = 0;

    for (unsigned i = 0; i < 3 * PARTITIONS; i++) {
        count += host_member_index(world.members[table[i]].name) !=
                 host_member_index(world.members[table[i - i % 3]].name);
    }
    return count;
}

TEST(the_members_of_equal_hosts_lie_in_lanes)
{
    /* A cluster begins with the first members, and the others join host by host. */
    create(7, 1, 1, NULL);
    plan();
    for (unsigned host = 0; host < 7; host++) {
        for (unsigned i = 1; i < 4; i++) {
            world.members[world.count] = world.members[host];
            host_member_name(world.members[host].name, i, world.members[world.count++].name);
        }
        plan();
    }
    ck_assert_uint_eq(count_across_lanes(world.place.replicas), 0);
    ck_assert_uint_le(most_partners(), 8);

    create(12, 8, 1, NULL);
    churn(30, 8, 180);
    ck_assert_uint_eq(count_across_lanes(world.place.replicas), 0);
}

TEST(a_scattered_table_can_be_reshaped)
{
    for (unsigned hosts = 12; hosts <= 96; hosts *= 2) {
        create(hosts, 1, 1, NULL);
        world.rules.uses_copysets = false;
        plan();
        ck_assert_uint_gt(most_partners(), 8);
        world.rules.uses_copysets = true;
        unsigned copies = plan();
        printf("%u members: reshaping copies %u%% of the vnodes\n", hosts,
               copies * 100 / 3 / PARTITIONS);
        ck_assert_uint_le(copies, 2 * PARTITIONS);
        ck_assert_uint_le(most_partners(), 8);
    }
}

/* Each start computes the first table again, so a release must never change it. */
TEST(the_first_table_is_part_of_the_format)
{
    uint8_t table[3 * PARTITIONS];
    uint64_t digest = 0;

    for (unsigned hosts = 6; hosts < 30; hosts++) {
        create(hosts, 1 + (hosts % 7 == 0), 1 + hosts % 4, NULL);
        world.members[0].weight = 1 + hosts % 5;
        plan();
        for (size_t i = 0; i < sizeof(table); i++) {
            table[i] = (uint8_t)world.place.replicas[i];
        }
        digest ^= hash_xxh3((struct bytes){table, sizeof(table)});
    }
    ck_assert_uint_eq(digest, 546948495576664749U);
}

UNIT_MAIN(a_cluster_that_grows_from_one_node_has_few_partners,
          a_replacement_or_a_new_member_in_each_rack_copies_the_minimum,
          a_member_with_too_many_partners_loses_some_at_the_next_change,
          a_member_of_a_new_cluster_has_at_most_eight_partners,
          joins_and_leaves_keep_the_shape_and_copy_little, exactly_n_racks_cost_more_copies,
          the_members_of_equal_hosts_lie_in_lanes, a_scattered_table_can_be_reshaped,
          the_first_table_is_part_of_the_format)
