/* tests/unit/ring/placement/test_direct.c - whole changes in clusters with full members. */
#include "ring/membership/change.h"

#include "base/prng.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/harnesses/planned.h"
#include "tests/lib/unit.h"

enum { MEMBERS_MAX = 32 };
enum layout { NO_RACKS, THREE_RACKS, FOUR_RACKS, TWO_REGIONS, LAYOUTS_COUNT };

static struct configuration now;
static enum layout layout;
static uint32_t full; /* Bit m: member m is full, even after it has handed off partitions. */

static void set_rack(struct ring_member *member, unsigned index)
{
    if (layout == TWO_REGIONS) {
        snprintf(member->rack, sizeof(member->rack), "%s/a", index % 2 == 0 ? "eu" : "us");
    } else if (layout != NO_RACKS) {
        snprintf(member->rack, sizeof(member->rack), "r%u",
                 index % (layout == THREE_RACKS ? 3 : 4));
    }
}

/* Take one step, in which every copy ends unless it goes to a full member. Return false if the
 * configuration stays the same. */
static bool step(struct change_request request)
{
    struct members members = {0};
    struct change_report reports[PARTITIONS];
    uint32_t room[CONFIGURATION_MEMBERS_MAX] = {0};
    bool low[MEMBERS_MAX];
    const struct change_facts facts = {.members_count = MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .partitions_fit = room,
                                       .room = room,
                                       .low = low};
    struct configuration next;
    struct buf encoded;

    for (unsigned m = 0; m < MEMBERS_MAX; m++) {
        members.live[m] = true;
        low[m] = (full >> m & 1) != 0;
        room[m] = low[m] ? 0 : UINT32_MAX;
    }
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        reports[p] = (struct change_report){.drained = UINT16_MAX};
        for (unsigned i = 0; i < now.partitions[p].new.count; i++) {
            reports[p].joined |= (uint16_t)(!low[now.partitions[p].new.members[i]] << i);
        }
    }
    if (!change_next(&now, &facts, &request, &next)) {
        return false;
    }
    buf_init(&encoded, SIZE_MAX);
    configuration_encode(&next, &encoded);
    configuration_release(&next);
    configuration_release(&now);
    ck_assert_int_eq(configuration_decode(buf_bytes(&encoded), &now), OK);
    buf_release(&encoded);
    return true;
}

/* Step until nothing changes, and check the racks. Return whether the change has ended. */
static bool settle(void)
{
    for (unsigned steps = 0; step(wish_of(CHANGE_NONE, 0)); steps++) {
        ck_assert_uint_lt(steps, STEPS_MAX);
    }
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct configured_set *set = &now.partitions[p].new;
        ck_assert_uint_eq(set->count, now.n);
        for (unsigned i = 0; i < set->count; i++) {
            unsigned in_rack = 0;
            for (unsigned j = 0; j < set->count; j++) {
                in_rack += strcmp(now.members[set->members[i]].ring.rack,
                                  now.members[set->members[j]].ring.rack) == 0;
            }
            ck_assert_uint_eq(in_rack, layout == NO_RACKS || layout == TWO_REGIONS ? 3 : 1);
        }
    }
    return now.copies + change_moving(&now) == 0;
}

static void create(unsigned count, enum layout new_layout)
{
    layout = new_layout;
    full = 0;
    first(&now, count, 3);
    for (unsigned m = 0; m < count; m++) {
        set_rack(&now.members[m].ring, m);
    }
    if (layout == TWO_REGIONS) {
        struct region_counts regions;
        ck_assert_ptr_null(region_counts_parse(BYTES_LITERAL("eu=3,us=3"), &regions));
        configuration_set_replication(&now, configured_replication_of(&regions));
    }
    ck_assert(step(wish_of(CHANGE_RESHAPE, 0)));
    ck_assert(settle());
}

static void join(void)
{
    struct change_request request = wish_of(CHANGE_JOIN, now.members_count + 1U);

    set_rack(&request.member.ring, now.members_count);
    ck_assert(step(request));
}

/* Return by how many partitions a member exceeds its share, which is rounded up. */
static int surplus_of(unsigned member)
{
    uint32_t fair[CONFIGURATION_MEMBERS_MAX] = {0};
    int load = 0;

    (void)change_target_shares(&now, fair);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        load += configured_partition_has(&now.partitions[p], (uint16_t)member);
    }
    return load - (int)fair[member];
}

static void check_shares(void)
{
    for (unsigned m = 0; m < now.members_count; m++) {
        int surplus = surplus_of(m);
        ck_assert_msg(surplus == 0 || surplus == -1, "layout %d: member %u of %u is off by %d",
                      layout, m, now.members_count, surplus);
    }
}

/* With more than N racks, all partitions of a member may have another replica in the rack of the
 * joiner. Only a move between old members could then relieve it. */
static void check_only_racks_keep_a_surplus(unsigned joiner)
{
    if (surplus_of(joiner) >= 0) {
        return;
    }
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct configured_set *set = &now.partitions[p].new;
        bool has_rack = false, has_surplus = false;
        for (unsigned i = 0; i < set->count; i++) {
            has_rack |= set->members[i] % 4 == joiner % 4;
            has_surplus |= surplus_of(set->members[i]) > 0;
        }
        ck_assert(has_rack || !has_surplus);
    }
}

/* Once all disks have space, the shares must become even without a request. */
static void free_space_and_release(void)
{
    full = 0;
    ck_assert(settle());
    check_shares();
    ck_assert_uint_eq(planned_copies_left(&now), 0);
    configuration_release(&now);
}

TEST(every_full_member_hands_its_part_to_the_new_ones)
{
    for (enum layout each = 0; each < LAYOUTS_COUNT; each++) {
        for (unsigned count = 6; count <= 16; count++) {
            create(count, each);
            full = (1U << count) - 1;
            for (unsigned joiners = 0; joiners <= count / 2 % 2; joiners++) {
                join();
            }
            ck_assert(settle());
            if (each == FOUR_RACKS) {
                check_only_racks_keep_a_surplus(count);
            } else {
                check_shares();
            }
            free_space_and_release();
        }
    }
}

TEST(a_join_ends_whichever_members_become_full_during_it)
{
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        unsigned count = 6 + (unsigned)prng_below(&prng, 12);
        create(count, (enum layout)(seed % LAYOUTS_COUNT));
        join();
        for (uint64_t steps = prng_below(&prng, 6); steps > 0; steps--) {
            (void)step(wish_of(CHANGE_NONE, 0));
            full = (uint32_t)prng_below(&prng, 1U << count);
        }
        ck_assert_msg(settle(), "seed %u", (unsigned)seed);
        ck_assert_int_ge(surplus_of(count), -1);
        free_space_and_release();
    }
}

TEST(a_full_joiner_waits_but_does_not_hold_back_another)
{
    create(6, NO_RACKS);
    join();
    ck_assert(step(wish_of(CHANGE_NONE, 0)));
    full = 0x7f;
    ck_assert(!settle());
    join();
    ck_assert(!settle());
    ck_assert_int_eq(surplus_of(7), 0);
    for (unsigned m = 0; m < 6; m++) {
        ck_assert_int_eq(surplus_of(m), surplus_of(0));
    }
    free_space_and_release();
}

TEST(a_departure_goes_to_the_members_with_space_unless_the_racks_forbid_it)
{
    for (enum change_kind kind = CHANGE_LEAVE; kind <= CHANGE_REMOVE; kind++) {
        for (unsigned count = 6; count <= 9; count += 3) {
            create(count, THREE_RACKS);
            full = 1U << 3; /* Of six members, it is the only other one in the rack of n1. */
            ck_assert(step(wish_of(kind, 1)));
            ck_assert(settle() == (count == 9));
            ck_assert((now.members[0].status == MEMBER_GONE) == (count == 9));
            free_space_and_release();
        }
    }
}

TEST(a_greater_weight_waits_only_for_the_member_that_gets_it)
{
    struct change_request request = {.kind = CHANGE_WEIGHTS, .weights = {2}};

    for (unsigned is_full = 0; is_full < 2; is_full++) {
        create(9, NO_RACKS);
        full = 0x1fe | is_full;
        ck_assert(step(request));
        ck_assert(settle() == !is_full);
        free_space_and_release();
    }
}

UNIT_MAIN(every_full_member_hands_its_part_to_the_new_ones,
          a_join_ends_whichever_members_become_full_during_it,
          a_full_joiner_waits_but_does_not_hold_back_another,
          a_departure_goes_to_the_members_with_space_unless_the_racks_forbid_it,
          a_greater_weight_waits_only_for_the_member_that_gets_it)
