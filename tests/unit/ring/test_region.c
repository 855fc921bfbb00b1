/* tests/unit/ring/test_region.c - counts per region: their syntax, placement, voters and changes.
 */
#include "ring/region.h"

#include "ring/membership/change_target.h"
#include "ring/membership/forced_reconfig.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/harnesses/planned.h"
#include "tests/lib/unit.h"

static struct region_counts counts_of(const char *text)
{
    struct region_counts counts;

    ck_assert_ptr_null(region_counts_parse(bytes_of(text), &counts));
    return counts;
}

static struct change_request set_n(const char *text)
{
    const struct region_counts counts = counts_of(text);

    return (struct change_request){.kind = CHANGE_REPLICATION,
                                   .replication = configured_replication_of(&counts)};
}

/* Make a cluster with one member for each letter of `layout`, in the region of that name. */
static void first_in(struct configuration *made, const char *layout, const char *counts)
{
    struct place place;

    first(made, (unsigned)strlen(layout), 1);
    for (unsigned i = 0; layout[i] != '\0'; i++) {
        snprintf(made->members[i].ring.rack, 64, "%c/r%u", layout[i], i % 3);
    }
    configuration_set_replication(made, set_n(counts).replication);
    change_target(made, NULL, &place);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        struct configured_set *set = &made->partitions[p].new;
        *set = (struct configured_set){.count = (uint8_t)place_replicas_count(&place)};
        memcpy(set->members, place_replicas(&place, p), set->count * sizeof(uint16_t));
    }
    place_release(&place);
    configuration_set_baseline(made);
}

/* Take one step, in which the replicas in `joined` have caught up. The result passes through its
 * encoding, which checks the limits. */
static bool step(struct configuration *now, const struct change_request *request, uint16_t joined)
{
    static struct members members;
    struct change_report reports[PARTITIONS];
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    struct configuration next;
    struct buf bytes;

    memset(members.live, true, sizeof(members.live));
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        reports[p] = (struct change_report){joined, 0xffff};
    }
    if (!change_next(now, &facts, request, &next)) {
        return false;
    }
    buf_init(&bytes, SIZE_MAX);
    configuration_encode(&next, &bytes);
    configuration_release(now);
    configuration_release(&next);
    ck_assert_int_eq(configuration_decode(buf_bytes(&bytes), now), OK);
    buf_release(&bytes);
    return true;
}

static const struct change_request NONE = {.kind = CHANGE_NONE};

static void settle(struct configuration *now, struct change_request request)
{
    ck_assert_ptr_null(change_request_error(now, &request));
    (void)step(now, &request, 0);
    for (unsigned steps = 0; step(now, &NONE, 0xffff); steps++) {
        ck_assert_uint_lt(steps, STEPS_MAX);
    }
    ck_assert_uint_eq(change_moving(now) + planned_copies_left(now), 0);
    ck_assert_uint_eq(change_replication_copies_left(now), 0);
}

static unsigned count_in(const struct configuration *now, const uint16_t *members, unsigned count,
                         char region)
{
    unsigned found = 0;

    for (unsigned i = 0; i < count; i++) {
        found += now->members[members[i]].ring.rack[0] == region;
    }
    return found;
}

/* Check that every partition has exactly these counts, and that only the members of these regions
 * have partitions. */
static void check_counts(const struct configuration *now, const char *text)
{
    const struct region_counts counts = counts_of(text);
    unsigned loads[CONFIGURATION_MEMBERS_MAX] = {0};

    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct configured_set *set = &now->partitions[p].new;
        ck_assert_uint_eq(set->count, region_counts_total(&counts));
        for (unsigned i = 0; i < counts.count; i++) {
            ck_assert_uint_eq(count_in(now, set->members, set->count, counts.items[i].name[0]),
                              counts.items[i].n);
        }
        for (unsigned i = 0; i < set->count; i++) {
            loads[set->members[i]]++;
        }
    }
    for (unsigned m = 0; m < now->members_count; m++) {
        const char *rack = now->members[m].ring.rack;
        bool has_share =
            now->members[m].status == MEMBER_ACTIVE && region_counts_find(&counts, rack) >= 0;
        ck_assert_int_eq(loads[m] > 0, has_share);
    }
}

TEST(the_region_is_the_rack_up_to_its_first_slash)
{
    ck_assert(bytes_equal(region_of("eu/a/7"), BYTES_LITERAL("eu")));
    ck_assert(bytes_equal(region_of("eu/"), BYTES_LITERAL("eu")));
    ck_assert(bytes_equal(region_of("eu"), BYTES_LITERAL("default")));
    ck_assert(region_is_same("", "default/a"));
    ck_assert(region_is_same("/a", "b"));
    ck_assert(!region_is_same("eu/a", "eu2/a"));
}

TEST(counts_are_sorted_and_malformed_ones_are_refused)
{
    static const char *const BAD[] = {"",      "eu",        "=3",        "eu=0",     "eu=10",
                                      "eu=x",  "eu=3,",     ",eu=3",     "eu/a=3",   "e u=3",
                                      "eu==3", "eu=3,eu=3", "eu=5,us=5", "eu=3;us=3"};
    struct region_counts counts = counts_of("us=3,eu=3,tie=1"), same = counts;
    char text[REGION_COUNTS_TEXT_SIZE], longest[REGION_COUNTS_TEXT_SIZE] = "";

    ck_assert_str_eq(region_counts_format(&counts, text), "eu=3,tie=1,us=3");
    for (unsigned i = 0; i < ARRAY_COUNT(BAD); i++) {
        ck_assert_msg(region_counts_parse(bytes_of(BAD[i]), &counts) != NULL, "%s", BAD[i]);
        ck_assert(region_counts_equal(&counts, &same));
    }
    for (unsigned i = 0; i < REGION_REPLICAS_MAX; i++) {
        sprintf(longest + strlen(longest), "%s%063u=1", i == 0 ? "" : ",", i);
    }
    counts = counts_of(longest);
    ck_assert_str_eq(region_counts_format(&counts, text), longest);
    sprintf(longest, "%064u=1", 0);
    ck_assert_ptr_nonnull(region_counts_parse(bytes_of(longest), &counts));
}

TEST(a_global_quorum_is_a_majority_that_no_region_has_alone)
{
    static const struct {
        const char *counts;
        unsigned quorum;
    } CASES[] = {{"a=3", 2},         {"a=1,b=1,c=1", 2}, {"a=3,b=3", 4},    {"a=3,b=3,c=1", 4},
                 {"a=3,b=3,c=3", 5}, {"a=3,b=1", 4},     {"a=2,b=2,c=1", 3}};

    for (unsigned i = 0; i < ARRAY_COUNT(CASES); i++) {
        const struct region_counts counts = counts_of(CASES[i].counts);
        ck_assert_uint_eq(region_counts_quorum(&counts), CASES[i].quorum);
    }
}

TEST(counts_without_a_spare_replica_or_region_are_reported)
{
    static const struct {
        const char *counts, *reason;
    } CASES[] = {{"a=1", NULL},
                 {"a=3,b=3", NULL},
                 {"a=1,b=1,c=1", NULL},
                 {"a=3,b=3,c=1", NULL},
                 {"a=4,b=3,c=2", NULL},
                 {"a=1,b=1", "all replicas"},
                 {"a=3,b=1", "all replicas"},
                 {"a=3,b=2,c=1", "at least half"},
                 {"a=1,b=1,c=5", "at least half"}};

    for (unsigned i = 0; i < ARRAY_COUNT(CASES); i++) {
        const struct region_counts counts = counts_of(CASES[i].counts);
        const char *weakness = region_counts_weakness(&counts);
        ck_assert_int_eq(weakness != NULL, CASES[i].reason != NULL);
        ck_assert(weakness == NULL || strstr(weakness, CASES[i].reason) != NULL);
    }
}

TEST(naming_the_only_region_moves_nothing)
{
    struct configuration now, before;
    const struct change_request request = set_n("default=3");

    first(&now, 7, 3);
    configuration_copy(&before, &now, 0);
    ck_assert(step(&now, &request, 0));
    ck_assert_uint_eq(now.regions.count, 1);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        ck_assert_uint_eq(now.partitions[p].epoch, 1);
        ck_assert_mem_eq(&now.partitions[p].new, &before.partitions[p].new,
                         sizeof(struct configured_set));
    }
    configuration_release(&now);
    configuration_release(&before);
}

TEST(regions_are_added_resized_and_removed)
{
    /* The fourth change replaces all nine replicas, which takes two moves. */
    static const char *const CHANGES[] = {"a=3,b=3", "a=3,b=3,c=1", "a=3,b=3,c=3", "d=3,e=3,f=3",
                                          "d=3,e=1", "d=1,e=3",     "e=3"};
    struct configuration now;

    first_in(&now, "aaaabbbbbcccdddeeefff", "a=3");
    check_counts(&now, "a=3");
    for (unsigned i = 0; i < ARRAY_COUNT(CHANGES); i++) {
        settle(&now, set_n(CHANGES[i]));
        check_counts(&now, CHANGES[i]);
        ck_assert_uint_eq(now.w, region_counts_quorum(&now.regions));
    }
    configuration_release(&now);
}

TEST(a_join_moves_replicas_only_within_its_region)
{
    struct configuration now, before;
    struct change_request join = wish_of(CHANGE_JOIN, 9);

    first_in(&now, "aaabbbbc", "a=3,b=3,c=1");
    configuration_copy(&before, &now, 0);
    strcpy(join.member.ring.rack, "a/r0");
    settle(&now, join);
    check_counts(&now, "a=3,b=3,c=1");
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        for (uint16_t m = 3; m < 8; m++) {
            ck_assert_int_eq(configured_set_has(&now.partitions[p].new, m),
                             configured_set_has(&before.partitions[p].new, m));
        }
    }
    configuration_release(&now);
    configuration_release(&before);
}

TEST(a_change_of_regions_is_not_done_early_and_can_be_cancelled)
{
    struct configuration now;
    const struct change_request request = set_n("a=3,c=3");

    first_in(&now, "aaabbbccc", "a=3,b=3");
    ck_assert(step(&now, &request, 0));
    ck_assert_uint_eq(change_replication_copies_left(&now), 6 * PARTITIONS);
    const struct change_request second = set_n("b=3,c=3");
    ck_assert_ptr_nonnull(change_request_blocker(&now, &second));
    settle(&now, (struct change_request){.kind = CHANGE_CANCEL});
    check_counts(&now, "a=3,b=3");
    configuration_release(&now);
}

TEST(the_replicas_that_stay_catch_up_if_a_regional_majority_changes)
{
    for (uint16_t quorum_databases = 0; quorum_databases < 2; quorum_databases++) {
        struct configuration now;
        const struct change_request request = set_n("a=2,b=3");
        first_in(&now, "aaabbb", "a=3,b=2");
        now.quorum_databases = quorum_databases;
        ck_assert(step(&now, &request, 0));
        const struct configured_partition *partition = &now.partitions[0];
        struct change_report report = {0};
        for (unsigned i = 0; i < partition->new.count; i++) {
            bool is_new = !configured_set_has(&partition->old, partition->new.members[i]);
            report.joined |= (uint16_t)(is_new << i);
        }
        ck_assert_uint_eq(partition->old.count, 5);
        ck_assert_int_eq(change_is_caught_up(&now, partition, &report), quorum_databases == 0);
        configuration_release(&now);
    }
}

TEST(a_majority_of_the_voters_survives_the_loss_of_any_of_three_regions)
{
    for (unsigned sizes = 0; sizes < 6 * 6 * 6; sizes++) {
        char layout[32];
        struct configuration now;
        uint16_t voters[CONFIGURATION_VOTERS_MAX];
        snprintf(layout, sizeof(layout), "dd%.*s%.*s%.*s", (int)(1 + sizes % 6), "aaaaaa",
                 (int)(1 + sizes / 6 % 6), "bbbbbb", (int)(1 + sizes / 36), "cccccc");
        configuration_init(&now, (unsigned)strlen(layout), 1);
        for (unsigned i = 0; i < now.members_count; i++) {
            now.members[i] = (struct configured_member){.ring.weight = 1, .status = MEMBER_ACTIVE};
            snprintf(now.members[i].ring.name, 64, "n%u", i);
            snprintf(now.members[i].ring.rack, 64, "%c/r%u", layout[i], i % 3);
        }
        configuration_set_replication(&now, set_n("a=1,b=1,c=1").replication);
        unsigned count = configuration_voters(&now, voters);
        ck_assert_uint_eq(count_in(&now, voters, count, 'd'), 0);
        for (char region = 'a'; region <= 'c'; region++) {
            ck_assert_msg(2 * count_in(&now, voters, count, region) < count, "%s", layout);
        }
        ck_assert(sizes != 2 + 2 * 6 || count == 7); /* 3 + 3 + 1 */
        configuration_release(&now);
    }
}

static void check_error(const struct configuration *now, struct change_request request,
                        const char *words)
{
    request.force = false;
    const char *error = change_request_error(now, &request);

    ck_assert_msg(words == NULL ? error == NULL : error != NULL && strstr(error, words) != NULL,
                  "%s", error == NULL ? "accepted" : error);
}

TEST(requests_that_would_leave_a_region_short_are_refused)
{
    struct configuration now;
    struct change_request replace = wish_of(CHANGE_JOIN, 20);

    first_in(&now, "aaaabbbc", "a=3,b=3");
    check_error(&now, set_n("a=3,x=1"), "no active member is in this region");
    check_error(&now, set_n("a=3,c=2"), "fewer active members than replicas");
    check_error(&now, (struct change_request){CHANGE_REPLICATION, .replication = {.n = 3}},
                "give a count per region");
    check_error(&now, wish_of(CHANGE_LEAVE, 1), NULL);
    check_error(&now, wish_of(CHANGE_LEAVE, 5), "its region would have fewer hosts");
    check_error(&now, wish_of(CHANGE_REMOVE, 5), "its region would have fewer hosts");
    check_error(&now, wish_of(CHANGE_LEAVE, 8), NULL);
    strcpy(replace.replaces, "n5");
    strcpy(replace.member.ring.rack, "a/r0");
    check_error(&now, replace, "its own region");
    replace.member.ring.rack[0] = 'b';
    check_error(&now, replace, NULL);
    configuration_release(&now);
}

TEST(data_stays_somewhere_when_every_region_with_replicas_is_forced_out)
{
    struct configuration now;

    first_in(&now, "ab", "a=1");
    settle(&now, wish_of(CHANGE_LEAVE, 1));
    check_counts(&now, "b=1");
    configuration_release(&now);
}

TEST(one_of_two_regions_recovers_alone_and_the_other_can_be_rebuilt)
{
    struct configuration before, now;
    struct forced_reconfig_loss loss;
    const bool lost[6] = {true, true, true};
    const uint32_t epochs[6] = {0};

    first_in(&before, "aaabbb", "a=3,b=3");
    forced_reconfig_build(&before, lost, epochs, 1, &now, &loss);
    ck_assert_uint_eq(loss.empty + loss.at_risk, 0);
    settle(&now, NONE);
    check_counts(&now, "b=3");
    for (unsigned i = 0; i < 3; i++) {
        struct change_request join = wish_of(CHANGE_JOIN, 10 + i);
        strcpy(join.member.ring.rack, "a/r0");
        settle(&now, join);
    }
    check_counts(&now, "a=3,b=3");
    configuration_release(&now);
    configuration_release(&before);
}

UNIT_MAIN(the_region_is_the_rack_up_to_its_first_slash,
          counts_are_sorted_and_malformed_ones_are_refused,
          a_global_quorum_is_a_majority_that_no_region_has_alone,
          counts_without_a_spare_replica_or_region_are_reported,
          naming_the_only_region_moves_nothing, regions_are_added_resized_and_removed,
          a_join_moves_replicas_only_within_its_region,
          a_change_of_regions_is_not_done_early_and_can_be_cancelled,
          the_replicas_that_stay_catch_up_if_a_regional_majority_changes,
          a_majority_of_the_voters_survives_the_loss_of_any_of_three_regions,
          requests_that_would_leave_a_region_short_are_refused,
          data_stays_somewhere_when_every_region_with_replicas_is_forced_out,
          one_of_two_regions_recovers_alone_and_the_other_can_be_rebuilt)
