/* tests/unit/ring/membership/test_redundancy.c - which changes let the loss of one host lose data.
 */
#include "ring/membership/redundancy.h"

#include "ring/host.h"
#include "ring/membership/change_target.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/unit.h"

/* Make a cluster with one member for each letter of `hosts`, on the host of that name. */
static void first_on(struct configuration *made, const char *hosts,
                     struct configured_replication replication)
{
    unsigned counts[26] = {0};
    struct place place;

    first(made, (unsigned)strlen(hosts), 1);
    for (unsigned i = 0; hosts[i] != '\0'; i++) {
        struct ring_member *member = &made->members[i].ring;
        ck_assert(
            host_member_name((char[]){hosts[i], '\0'}, counts[hosts[i] - 'a']++, member->name));
        member->rack[0] = '\0';
    }
    configuration_set_replication(made, replication);
    change_target(made, NULL, &place);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        struct configured_set *set = &made->partitions[p].new;
        *set = (struct configured_set){.count = (uint8_t)place_replicas_count(&place)};
        memcpy(set->members, place_replicas(&place, p), set->count * sizeof(uint16_t));
    }
    place_release(&place);
    configuration_set_baseline(made);
}

static const struct configured_replication THREE = {.n = 3, .r = 2, .w = 2};

TEST(the_forecast_agrees_with_the_placement)
{
    static const char *const LAYOUTS[] = {"a",    "aaa",    "ab",       "abc",    "aab",
                                          "aabb", "aaaaab", "aaabbbcc", "aaaabc", "abcde"};

    for (size_t i = 0; i < ARRAY_COUNT(LAYOUTS); i++) {
        for (uint8_t n = 1; n <= MIN(strlen(LAYOUTS[i]), (size_t)6); n++) {
            for (uint8_t w = 1; w <= n; w++) {
                struct configuration now;
                first_on(&now, LAYOUTS[i], (struct configured_replication){.n = n, .r = n, .w = w});
                ck_assert_msg((redundancy_single_copy(&now) != NULL) ==
                                  redundancy_has_single_copy(&now),
                              "%s with n %u, w %u", LAYOUTS[i], n, w);
                configuration_release(&now);
            }
        }
    }
}

static bool needs_force(const char *hosts, uint8_t n, uint8_t r, uint8_t w)
{
    const struct change_request request = {.kind = CHANGE_REPLICATION,
                                           .replication = {.n = n, .r = r, .w = w}};
    struct configuration now;

    first_on(&now, hosts, THREE);
    bool needs = change_request_needs_force(&now, &request);
    configuration_release(&now);
    return needs;
}

TEST(quorums_that_fit_on_one_host_need_force)
{
    ck_assert(needs_force("aabbcc", 4, 3, 2));
    ck_assert(!needs_force("aabbcc", 4, 3, 3));
    ck_assert(!needs_force("abcd", 4, 3, 2));
    ck_assert(needs_force("abc", 5, 5, 1)); /* W applies as soon as two more nodes join. */
    ck_assert(!needs_force("abc", 2, 2, 2));
    ck_assert(!needs_force("a", 5, 3, 3));
    ck_assert(needs_force("aaa", 1, 1, 1));
}

TEST(a_cancel_that_leaves_one_member_needs_force_once_all_data_has_two_copies)
{
    const struct change_request cancel = {.kind = CHANGE_CANCEL};
    struct configuration now;

    first_on(&now, "ab", THREE);
    now.members[1].settled = 0; /* It has joined during the change. */
    ck_assert(change_request_needs_force(&now, &cancel));
    now.partitions[0].new = (struct configured_set){.count = 1, .members = {0}};
    ck_assert_ptr_null(change_request_error(&now, &cancel));
    configuration_release(&now);
}

static bool counts_need_force(const char *from, const char *to, uint16_t quorum_databases)
{
    struct change_request request = {.kind = CHANGE_REPLICATION};
    struct region_counts counts;
    struct configuration now;

    first(&now, 9, 1);
    for (unsigned i = 0; i < 9; i++) {
        snprintf(now.members[i].ring.rack, 64, "%c/r", 'a' + i % 3);
    }
    now.quorum_databases = quorum_databases;
    ck_assert_ptr_null(region_counts_parse(bytes_of(from), &counts));
    configuration_set_replication(&now, configured_replication_of(&counts));
    ck_assert_ptr_null(region_counts_parse(bytes_of(to), &counts));
    request.replication = configured_replication_of(&counts);
    bool needs = change_request_needs_force(&now, &request);
    configuration_release(&now);
    return needs;
}

TEST(a_region_with_one_replica_needs_force_if_it_can_acknowledge_writes)
{
    ck_assert(counts_need_force("a=3,b=3,c=1", "c=1", 0));
    ck_assert(counts_need_force("a=3,b=3,c=3", "a=3,b=3,c=1", 1));
    ck_assert(!counts_need_force("a=3,b=3,c=3", "a=3,b=3,c=1", 0));
    ck_assert(counts_need_force("a=3", "a=3,b=1", 1));
    ck_assert(!counts_need_force("a=3", "a=3,b=3,c=1", 1));
    ck_assert(!counts_need_force("a=3,b=3", "a=3", 1));
}

TEST(a_host_with_two_of_three_replicas_is_needed)
{
    struct configuration now;

    first_on(&now, "aab", THREE);
    ck_assert_uint_eq(redundancy_count_needing_host(&now, "a+1"), PARTITIONS);
    ck_assert_uint_eq(redundancy_count_needing_host(&now, "b"), 0);
    configuration_release(&now);
}

UNIT_MAIN(the_forecast_agrees_with_the_placement, quorums_that_fit_on_one_host_need_force,
          a_cancel_that_leaves_one_member_needs_force_once_all_data_has_two_copies,
          a_region_with_one_replica_needs_force_if_it_can_acknowledge_writes,
          a_host_with_two_of_three_replicas_is_needed)
