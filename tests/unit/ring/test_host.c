/* tests/unit/ring/test_host.c - hosts with several members: their names, placement over random
 * clusters, and membership changes of a whole host. */
#include "ring/host.h"

#include "base/prng.h"
#include "ring/membership/fallbacks.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/unit.h"

#include <math.h>

TEST(a_name_says_on_which_host_a_member_runs)
{
    char name[64], address[16];

    ck_assert(host_is_same("a", "a+12") && host_is_same("a+1", "a+2") && host_is_same("a", "a"));
    ck_assert(!host_is_same("a", "ab") && !host_is_same("ab+1", "a+1"));
    ck_assert(host_name_covers("a", "a+1") && host_name_covers("a+1", "a+1"));
    ck_assert(!host_name_covers("a+1", "a") && !host_name_covers("a+1", "a+12"));
    ck_assert_int_eq(host_member_index("a"), 0);
    ck_assert_int_eq(host_member_index("a+63"), 63);
    const char *const malformed[] = {"a+", "a+0", "a+01", "a+64", "a+-1", "a+1+1", "+1"};
    for (size_t i = 0; i < ARRAY_COUNT(malformed); i++) {
        ck_assert_int_eq(host_member_index(malformed[i]), -1);
    }
    ck_assert(host_member_name("a+1", 2, name));
    ck_assert_str_eq(name, "a+2");
    ck_assert(host_shift_address("[::1]:999", 1, address, sizeof(address)));
    ck_assert_str_eq(address, "[::1]:1000");
    ck_assert(!host_shift_address("[::1]:999", 1, address, 10));
    ck_assert(!host_shift_address("a:65535", 1, address, sizeof(address)));
    ck_assert(!host_shift_address("a:1", -1, address, sizeof(address)));
}

/* -- Placement. */

enum { HOSTS_MAX = 7, SIZE_MAX_OF_HOST = 4, RACKS_MAX = 4 };

/* A host with no members is not in the cluster. */
struct cluster {
    struct {
        unsigned size, rack, weight;
    } hosts[HOSTS_MAX];
    unsigned n;
    uint32_t partitions_count;
    /* Derived by list_members. */
    struct ring_member members[HOSTS_MAX * SIZE_MAX_OF_HOST];
    unsigned host_of[HOSTS_MAX * SIZE_MAX_OF_HOST], count, replicas, host_limit, rack_limit;
};

/* Return how many replicas of a partition fit within the limits. */
static unsigned count_fitting(const struct cluster *cluster, unsigned host_limit,
                              unsigned rack_limit)
{
    unsigned in_rack[RACKS_MAX] = {0}, sum = 0;

    for (unsigned h = 0; h < HOSTS_MAX; h++) {
        in_rack[cluster->hosts[h].rack] += MIN(cluster->hosts[h].size, host_limit);
    }
    for (unsigned r = 0; r < RACKS_MAX; r++) {
        sum += MIN(in_rack[r], rack_limit);
    }
    return sum;
}

static void list_members(struct cluster *cluster)
{
    cluster->count = 0;
    for (unsigned h = 0; h < HOSTS_MAX; h++) {
        for (unsigned i = 0; i < cluster->hosts[h].size; i++) {
            struct ring_member *member = &cluster->members[cluster->count];
            *member = (struct ring_member){.rack = {(char)('p' + cluster->hosts[h].rack)},
                                           .weight = cluster->hosts[h].weight};
            host_member_name((char[]){(char)('a' + h), 0}, i, member->name);
            cluster->host_of[cluster->count++] = h;
        }
    }
    cluster->replicas = MIN(cluster->n, cluster->count);
    for (cluster->host_limit = 1;
         count_fitting(cluster, cluster->host_limit, 99) < cluster->replicas;) {
        cluster->host_limit++;
    }
    for (cluster->rack_limit = 1;
         count_fitting(cluster, cluster->host_limit, cluster->rack_limit) < cluster->replicas;) {
        cluster->rack_limit++;
    }
}

/* These return the replicas per partition that are held at `level` replicas per unit of weight. */
static double host_holds(const struct cluster *cluster, unsigned host, double level)
{
    return fmin(level * cluster->hosts[host].weight,
                MIN(cluster->hosts[host].size, cluster->host_limit));
}

static double racks_hold(const struct cluster *cluster, unsigned first, unsigned end, double level)
{
    double in_rack[RACKS_MAX] = {0}, sum = 0;

    for (unsigned h = 0; h < HOSTS_MAX; h++) {
        in_rack[cluster->hosts[h].rack] += host_holds(cluster, h, level);
    }
    for (unsigned r = first; r < end; r++) {
        sum += fmin(in_rack[r], cluster->rack_limit);
    }
    return sum;
}

/* Return the lowest level at which some racks hold `wanted` replicas, by bisection. */
static double find_level(const struct cluster *cluster, unsigned first, unsigned end, double wanted)
{
    double low = 0, high = 16;

    for (int i = 0; i < 50; i++) {
        double level = (low + high) / 2;
        *(racks_hold(cluster, first, end, level) < wanted - 1e-12 ? &low : &high) = level;
    }
    return high;
}

static void check_loads(const struct cluster *cluster, const struct place *place)
{
    uint32_t loads[ARRAY_COUNT(cluster->members)];
    double level = find_level(cluster, 0, RACKS_MAX, cluster->replicas), levels[RACKS_MAX];

    for (unsigned r = 0; r < RACKS_MAX; r++) {
        levels[r] = fmin(level, find_level(cluster, r, r + 1, cluster->rack_limit));
    }
    place_loads(place, loads, NULL);
    for (unsigned m = 0; m < cluster->count; m++) {
        unsigned h = cluster->host_of[m];
        double share = cluster->partitions_count *
                       host_holds(cluster, h, levels[cluster->hosts[h].rack]) /
                       cluster->hosts[h].size;
        ck_assert_msg(fabs(loads[m] - share) < 1 - 1e-6, "%u vnodes for a share of %f", loads[m],
                      share);
    }
}

static void check_limits(const struct cluster *cluster, const struct place *place)
{
    for (uint32_t p = 0; p < cluster->partitions_count; p++) {
        unsigned on_host[HOSTS_MAX] = {0}, in_rack[RACKS_MAX] = {0};
        for (unsigned i = 0; i < cluster->replicas; i++) {
            unsigned h = cluster->host_of[place_replicas(place, p)[i]];
            on_host[h]++;
            in_rack[cluster->hosts[h].rack]++;
            ck_assert_uint_le(on_host[h], cluster->host_limit);
            ck_assert_uint_le(in_rack[cluster->hosts[h].rack], cluster->rack_limit);
        }
    }
}

TEST(replicas_share_a_host_only_if_there_are_too_few)
{
    for (uint64_t seed = 1; seed <= 1500; seed++) {
        struct prng prng;
        struct place place, next;
        prng_init(&prng, seed);
        uint64_t racks = 1 + prng_below(&prng, RACKS_MAX), weights = 1 + prng_below(&prng, 5);
        struct cluster cluster = {.n = 1 + (unsigned)prng_below(&prng, 5),
                                  .partitions_count = 1U << prng_below(&prng, 7)};
        for (unsigned h = 0; h < HOSTS_MAX; h++) {
            cluster.hosts[h].size = h == 0 || prng_chance(&prng, 2)
                                        ? 1 + (unsigned)prng_below(&prng, SIZE_MAX_OF_HOST)
                                        : 0;
            cluster.hosts[h].rack = (unsigned)prng_below(&prng, racks);
            cluster.hosts[h].weight = 1 + (unsigned)prng_below(&prng, weights);
        }
        for (unsigned step = 0; step < 6; step++) {
            list_members(&cluster);
            const struct place_rules rules = {.partitions_count = cluster.partitions_count,
                                              .n = cluster.n,
                                              .uses_copysets = seed % 2 == 0 && step >= seed % 3};
            place_init_regions(&next, cluster.members, cluster.count, &rules,
                               step > 0 ? &place : NULL);
            check_limits(&cluster, &next);
            check_loads(&cluster, &next);
            if (step > 0) {
                place_release(&place);
            }
            place = next;
            cluster.hosts[1 + prng_below(&prng, HOSTS_MAX - 1)].size =
                (unsigned)prng_below(&prng, SIZE_MAX_OF_HOST + 1);
        }
        place_release(&place);
    }
}

/* -- Membership changes. */

static struct change_request request_for(enum change_kind kind, const char *name, uint8_t instances)
{
    struct change_request request = {.kind = kind,
                                     .instances = instances,
                                     .feature_level = feature_level_supported(),
                                     .member.ring.weight = 1};

    snprintf(request.member.ring.name, sizeof(request.member.ring.name), "%s", name);
    snprintf(request.member.address, sizeof(request.member.address), "h:%d",
             100 + host_member_index(name));
    return request;
}

static void check_hosts_differ(const struct configuration *now, const uint16_t *members,
                               unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        for (unsigned j = 0; j < i; j++) {
            ck_assert(!host_is_same(now->members[members[i]].ring.name,
                                    now->members[members[j]].ring.name));
        }
    }
}

/* Take one step, in which every member but `absent` is live and every move advances. */
static bool step(struct configuration *now, const struct change_request *request,
                 const char *absent)
{
    struct change_report reports[PARTITIONS];
    struct members members = {0};
    const struct change_facts facts = {.members_count = now->members_count,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    struct configuration next;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];

    memset(reports, 0xff, sizeof(reports));
    for (unsigned i = 0; i < now->members_count; i++) {
        members.live[i] = strcmp(now->members[i].ring.name, absent) != 0;
    }
    if (!change_next(now, &facts, request, &next)) {
        return false;
    }
    configuration_release(now);
    *now = next;
    check_hosts_differ(now, voters, configuration_voters(now, voters));
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        check_hosts_differ(now, now->partitions[p].old.members, now->partitions[p].old.count);
        check_hosts_differ(now, now->partitions[p].new.members, now->partitions[p].new.count);
    }
    return true;
}

static void settle(struct configuration *now, struct change_request request)
{
    ck_assert_ptr_null(change_request_error(now, &request));
    while (step(now, &request, "")) {
    }
    ck_assert(change_request_is_applied(now, &request));
    ck_assert_uint_eq(now->copies + change_moving(now), 0);
}

/* Return the number of members of `host` that have `status`. */
static unsigned count_with(const struct configuration *now, const char *host,
                           enum member_status status)
{
    unsigned count = 0;

    for (unsigned i = 0; i < now->members_count; i++) {
        count += host_is_same(host, now->members[i].ring.name) && now->members[i].status == status;
    }
    return count;
}

TEST(a_host_joins_and_leaves_as_a_whole)
{
    const struct change_request join = request_for(CHANGE_JOIN, "n4", 3);
    const struct change_request leave = request_for(CHANGE_LEAVE, "n4", 0);
    struct configuration now;

    first(&now, 3, 3);
    ck_assert(step(&now, &join, ""));
    ck_assert_uint_eq(count_with(&now, "n4", MEMBER_JOINING), 3);
    ck_assert_str_eq(now.members[configuration_find(&now, "n4+2")].address, "h:102");
    ck_assert(!step(&now, &join, "n4+2"));
    ck_assert(step(&now, &join, ""));
    ck_assert_uint_eq(count_with(&now, "n4", MEMBER_ACTIVE), 3);
    ck_assert_uint_eq(now.copies, PARTITIONS * 3 / 4); /* The share of one host. */
    settle(&now, join);
    while (step(&now, &leave, "")) {
        ck_assert_uint_eq(count_with(&now, "n4", MEMBER_GONE) % 3, 0);
    }
    ck_assert_uint_eq(count_with(&now, "n4", MEMBER_GONE), 3);
    configuration_release(&now);
}

TEST(further_members_take_their_partitions_from_their_own_host)
{
    struct change_request join = request_for(CHANGE_JOIN, "n2+1", 4);
    struct configuration now, before;

    first(&now, 4, 3);
    configuration_copy(&before, &now, 0);
    join.member.ring.weight = 9; /* The host's weight applies. */
    settle(&now, join);
    ck_assert_uint_eq(count_with(&now, "n2", MEMBER_ACTIVE), 4);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        for (uint16_t m = 0; m < 4; m++) {
            ck_assert(m == 1 || configured_partition_has(&now.partitions[p], m) ==
                                    configured_partition_has(&before.partitions[p], m));
        }
    }
    settle(&now, request_for(CHANGE_LEAVE, "n2+1", 0));
    settle(&now, request_for(CHANGE_JOIN, "n2+4", 5));
    ck_assert_int_eq((int)now.members[configuration_find(&now, "n2+1")].status, MEMBER_GONE);
    configuration_release(&before);
    configuration_release(&now);
}

TEST(the_name_of_a_host_stands_for_its_members)
{
    struct change_request replace = request_for(CHANGE_JOIN, "n5", 2);
    const struct change_request leave = request_for(CHANGE_LEAVE, "n1", 0);
    const struct change_request stray = request_for(CHANGE_JOIN, "n9+1", 2);
    struct configuration now;

    first(&now, 3, 3);
    settle(&now, request_for(CHANGE_JOIN, "n1+1", 3));
    settle(&now, request_for(CHANGE_JOIN, "n2+1", 3));
    ck_assert_ptr_nonnull(strstr(change_request_error(&now, &leave), "fewer than n hosts"));
    ck_assert_ptr_nonnull(strstr(change_request_error(&now, &stray), "its host is not a member"));
    snprintf(replace.replaces, sizeof(replace.replaces), "n1");
    settle(&now, replace);
    ck_assert_uint_eq(count_with(&now, "n1", MEMBER_GONE), 3);
    settle(&now, request_for(CHANGE_JOIN, "n6", 2));
    settle(&now, request_for(CHANGE_REMOVE, "n2", 0));
    ck_assert_uint_eq(count_with(&now, "n2", MEMBER_GONE), 3);
    ck_assert_uint_eq(configuration_count_hosts(&now, 7), 3);
    configuration_release(&now);
}

TEST(a_fallback_for_hints_has_a_host_to_itself)
{
    struct configuration now;
    uint16_t chosen[CONFIGURATION_REPLICAS_MAX];

    first(&now, 3, 3);
    settle(&now, request_for(CHANGE_JOIN, "n1+1", 3));
    struct fallback_index index;
    fallbacks_index(&now, &index);
    ck_assert_uint_eq(fallbacks_choose(&index, 0, chosen, ARRAY_COUNT(chosen)), 0);
    settle(&now, request_for(CHANGE_JOIN, "n4", 3));
    settle(&now, request_for(CHANGE_JOIN, "n5", 2));
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        unsigned hosts = 0;
        fallbacks_index(&now, &index);
        ck_assert_uint_eq(fallbacks_choose(&index, p, chosen + 3, 4), 2);
        memcpy(chosen, now.partitions[p].new.members, 3 * sizeof(chosen[0]));
        for (unsigned i = 0; i < 5; i++) {
            hosts |= 1U << (now.members[chosen[i]].ring.name[1] - '1');
        }
        ck_assert_uint_eq(hosts, 0x1f);
    }
    configuration_release(&now);
}

UNIT_MAIN(a_name_says_on_which_host_a_member_runs, replicas_share_a_host_only_if_there_are_too_few,
          a_host_joins_and_leaves_as_a_whole,
          further_members_take_their_partitions_from_their_own_host,
          the_name_of_a_host_stands_for_its_members, a_fallback_for_hints_has_a_host_to_itself)
