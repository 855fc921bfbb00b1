/* tests/unit/ring/membership/test_change.c - membership changes and rebalancing, step by step. */
#include "ring/membership/change.h"

#include "base/prng.h"
#include "ring/placement/place.h"
#include "tests/lib/fakes/change_fake.h"
#include "tests/lib/harnesses/planned.h"
#include "tests/lib/unit.h"

#include <string.h>

static bool awaits(const struct configuration *configuration, uint16_t member)
{
    bool awaited[CONFIGURATION_MEMBERS_MAX];

    change_find_awaited(configuration, awaited);
    return awaited[member];
}

/* Step until nothing changes or the step limit is reached. Members catch up and hand off at random.
 * Return the number of copies started. */
static unsigned go_on(struct configuration *now, struct change_request request, struct prng *prng,
                      unsigned steps_max)
{
    struct change_report reports[PARTITIONS] = {0};
    struct members members = {0};
    unsigned copies = 0;

    memset(members.live, true, sizeof(members.live));
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    for (unsigned step = 0, idle = 0; idle < 20 && step < steps_max; step++) {
        struct configuration next;
        struct buf bytes;
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            bool all = idle > 10;
            reports[p].joined |= all ? 0xff : (uint8_t)prng_next(prng);
            reports[p].drained |= all ? 0xffff : (uint16_t)prng_next(prng);
        }
        if (!change_next(now, &facts, &request, &next)) {
            idle++;
            continue;
        }
        idle = 0;
        request.kind = CHANGE_NONE;
        memset(reports, 0, sizeof(reports));
        ck_assert_uint_eq(next.number, now->number + 1);
        ck_assert_uint_le(change_moving(&next), CHANGE_MOVES_MAX);
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            const struct configured_partition *partition = &next.partitions[p];
            bool began = partition->old.count > 0 && now->partitions[p].old.count == 0;
            for (unsigned i = 0; began && i < partition->new.count; i++) {
                copies += !configured_set_has(&partition->old, partition->new.members[i]);
            }
        }
        buf_init(&bytes, SIZE_MAX);
        configuration_encode(&next, &bytes);
        configuration_release(now);
        configuration_release(&next);
        /* Check the limits on concurrent moves. */
        ck_assert_int_eq(configuration_decode(buf_bytes(&bytes), now), OK);
        buf_release(&bytes);
    }
    return copies;
}

static unsigned settle(struct configuration *now, struct change_request request, struct prng *prng)
{
    unsigned copies = go_on(now, request, prng, STEPS_MAX);

    ck_assert_uint_eq(change_moving(now), 0);
    ck_assert_uint_eq(planned_copies_left(now), 0);
    ck_assert_uint_eq(now->copies, 0);
    return copies;
}

static void check_loads(const struct configuration *now, unsigned active, unsigned n)
{
    for (uint16_t m = 0; m < now->members_count; m++) {
        unsigned load = 0;
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            load += configured_partition_has(&now->partitions[p], m);
        }
        if (now->members[m].status == MEMBER_ACTIVE) {
            ck_assert_uint_ge(load, PARTITIONS * MIN(n, active) / active);
            ck_assert_uint_le(load, PARTITIONS * MIN(n, active) / active + 1);
        } else {
            ck_assert_uint_eq(load, 0);
            ck_assert_int_eq((int)now->members[m].status, MEMBER_GONE);
        }
    }
}

/* Members with varied racks and weights. */
static void first_uneven(struct configuration *made, struct prng *prng)
{
    first(made, 2 + (unsigned)prng_below(prng, 12), (uint8_t)(1 + prng_below(prng, 5)));
    struct ring_member ring[CONFIGURATION_MEMBERS_MAX];
    struct place place;

    for (unsigned i = 0; i < made->members_count; i++) {
        struct ring_member *member = &made->members[i].ring;
        snprintf(member->rack, sizeof(member->rack), "r%u", (unsigned)prng_below(prng, 4));
        member->weight = 1 + (unsigned)prng_below(prng, 4);
        ring[i] = *member;
    }
    place_init(&place, ring, made->members_count, PARTITIONS, made->n, NULL);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        memcpy(made->partitions[p].new.members, place_replicas(&place, p),
               made->partitions[p].new.count * sizeof(uint16_t));
    }
    place_release(&place);
}

TEST(rebalancing_ends_with_any_racks_and_weights)
{
    struct members members = {0};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    const struct change_request none = {.kind = CHANGE_NONE};
    struct prng prng;

    prng_init(&prng, 5);
    for (unsigned i = 0; i < 300; i++) {
        struct configuration now, next;
        first_uneven(&now, &prng);
        ck_assert_msg(!change_next(&now, &facts, &none, &next), "shape %u", i);
        configuration_release(&now);
    }
}

TEST(dead_routers_block_neither_changes_nor_actor_gc)
{
    struct configuration now, next;
    struct change_report reports[PARTITIONS] = {{0}};
    struct members members = {.live = {true, true, true}};
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    struct prng prng;

    prng_init(&prng, 1);
    first(&now, 3, 3);
    for (unsigned number = 4; number < 9; number++) {
        struct change_request join = wish_of(CHANGE_JOIN, number);
        join.member.ring.weight = 0;
        ck_assert_uint_eq(settle(&now, join, &prng), 0);
    }
    ck_assert_uint_eq(configuration_voters(&now, voters), 3);
    ck_assert(change_request_is_applied(&now, &(struct change_request){.kind = CHANGE_CANCEL}));
    struct change_request leave = wish_of(CHANGE_LEAVE, 1);
    leave.force = false;
    ck_assert_ptr_nonnull(change_request_error(&now, &leave)); /* Routers do not count toward n. */

    const struct change_facts facts = {.members_count = now.members_count,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .generation = {.long_vectors = true}};
    ck_assert(change_next(&now, &facts, &(struct change_request){.kind = CHANGE_NONE}, &next));
    ck_assert_uint_eq(next.generation, 1);
    configuration_release(&next);
    configuration_release(&now);
}

TEST(a_balanced_table_does_not_change)
{
    struct members members = {0};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    const struct change_request none = {.kind = CHANGE_NONE};

    memset(members.live, true, sizeof(members.live));
    for (unsigned count = 1; count <= 12; count++) {
        for (uint8_t n = 1; n <= 5; n++) {
            struct configuration now, next;
            first(&now, count, n);
            ck_assert_msg(!change_next(&now, &facts, &none, &next), "%u members, n = %u", count, n);
            configuration_release(&now);
        }
    }
}

TEST(a_fourth_member_takes_its_share_and_nothing_else_is_copied)
{
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 1);
    first(&now, 3, 3);
    ck_assert_uint_eq(settle(&now, wish_of(CHANGE_JOIN, 4), &prng), PARTITIONS * 3 / 4);
    check_loads(&now, 4, 3);
    ck_assert_uint_eq(settle(&now, wish_of(CHANGE_LEAVE, 2), &prng), PARTITIONS * 3 / 4);
    check_loads(&now, 3, 3);
    ck_assert_ptr_null(change_request_error(
        &now, &(struct change_request){.kind = CHANGE_JOIN,
                                       .feature_level = feature_level_supported(),
                                       .member = now.members[1]}));
    configuration_release(&now);
}

/* Take one step in which `finished` of the joint partitions have caught up, and no drain has ended.
 * Return the partitions that are in a joint epoch afterwards. */
static unsigned finish_moves(struct configuration *now, struct change_request request,
                             unsigned finished)
{
    struct change_report reports[PARTITIONS] = {0};
    struct members members = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    struct configuration next;
    unsigned joint = 0;

    memset(members.live, true, sizeof(members.live));
    for (uint32_t p = 0; p < PARTITIONS && finished > 0; p++) {
        reports[p].joined = now->partitions[p].old.count > 0 ? 0xff : 0;
        finished -= now->partitions[p].old.count > 0;
    }
    ck_assert(change_next(now, &facts, &request, &next));
    configuration_release(now);
    *now = next;
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        joint += now->partitions[p].old.count > 0;
    }
    return joint;
}

TEST(a_member_gets_only_the_moves_that_it_will_soon_finish)
{
    const struct change_request none = {.kind = CHANGE_NONE};
    struct configuration now;

    first(&now, 3, 3);
    (void)finish_moves(&now, wish_of(CHANGE_JOIN, 4), 0);
    ck_assert_uint_eq(finish_moves(&now, none, 0), CHANGE_INCOMING_MIN);
    ck_assert_uint_eq(finish_moves(&now, none, 1), CHANGE_INCOMING_MIN);
    ck_assert_uint_eq(finish_moves(&now, none, CHANGE_INCOMING_MIN / 4), 2 * CHANGE_INCOMING_MIN);
    ck_assert_uint_eq(finish_moves(&now, none, 1), 2 * CHANGE_INCOMING_MIN - 1);
    configuration_release(&now);
}

TEST(of_two_concurrent_leaves_only_one_takes_the_spare_member)
{
    struct change_request one = wish_of(CHANGE_LEAVE, 1), other = wish_of(CHANGE_LEAVE, 2);
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 1);
    first(&now, 4, 3);
    one.force = other.force = false;
    ck_assert_ptr_null(change_request_error(&now, &one));
    ck_assert_ptr_null(change_request_error(&now, &other));
    (void)go_on(&now, one, &prng, 1);
    (void)go_on(&now, other, &prng, 1);
    ck_assert(change_request_is_applied(&now, &one));
    ck_assert(!change_request_is_applied(&now, &other));
    other.kind = CHANGE_REMOVE;
    ck_assert_ptr_nonnull(strstr(change_request_error(&now, &other), "--force"));
    other.force = true;
    ck_assert_ptr_null(change_request_error(&now, &other));
    configuration_release(&now);
}

TEST(a_replacement_gets_the_replaced_members_partitions)
{
    struct change_request request = wish_of(CHANGE_JOIN, 6);
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 6);
    first(&now, 5, 3);
    snprintf(request.replaces, sizeof(request.replaces), "n9");
    ck_assert_ptr_nonnull(change_request_error(&now, &request));
    snprintf(request.replaces, sizeof(request.replaces), "n2");
    ck_assert_uint_le(settle(&now, request, &prng), PARTITIONS * 3 / 5 + 1);
    check_loads(&now, 5, 3);
    ck_assert_int_eq((int)now.members[1].status, MEMBER_GONE);
    configuration_release(&now);
}

/* All new replicas catch up, but no handoff completes. */
static void go_on_without_drain(struct configuration *now, struct change_request request,
                                const bool *dead)
{
    struct members members = {0};
    struct change_report reports[PARTITIONS];
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .dead = dead};
    struct configuration next;

    memset(members.live, true, sizeof(members.live));
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        reports[p] = (struct change_report){.joined = 0xff};
    }
    for (unsigned step = 0; change_next(now, &facts, &request, &next); step++) {
        ck_assert_uint_lt(step, STEPS_MAX);
        request.kind = CHANGE_NONE;
        configuration_release(now);
        *now = next;
    }
}

TEST(a_replaced_member_hands_off_unless_it_is_dead)
{
    const struct change_request none = {.kind = CHANGE_NONE};
    struct change_request request = wish_of(CHANGE_JOIN, 6);
    bool dead[CONFIGURATION_MEMBERS_MAX] = {false, true, true};
    struct configuration now;

    first(&now, 5, 3);
    snprintf(request.replaces, sizeof(request.replaces), "n2");
    go_on_without_drain(&now, request, NULL);
    ck_assert_int_eq((int)now.members[1].status, MEMBER_LEAVING);
    ck_assert_uint_gt(change_moving(&now), 0);
    go_on_without_drain(&now, none, dead);
    ck_assert_int_eq((int)now.members[1].status, MEMBER_GONE);
    ck_assert_uint_eq(change_moving(&now), 0);
    check_loads(&now, 5, 3);
    go_on_without_drain(&now, wish_of(CHANGE_LEAVE, 3), dead); /* No member replaces it. */
    ck_assert_int_eq((int)now.members[2].status, MEMBER_LEAVING);
    configuration_release(&now);
}

/* A joining member may lack disk space, so it can leave before it has received everything. */
TEST(a_joiner_that_leaves_receives_no_more_partitions)
{
    struct members members = {0};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    const struct change_request leave = wish_of(CHANGE_LEAVE, 4);
    struct configuration now, next;
    struct prng prng;

    prng_init(&prng, 7);
    memset(members.live, true, sizeof(members.live));
    first(&now, 3, 3);
    (void)go_on(&now, wish_of(CHANGE_JOIN, 4), &prng, 3);
    ck_assert(awaits(&now, 3));
    ck_assert(change_next(&now, &facts, &leave, &next));
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct configured_partition *partition = &next.partitions[p];
        ck_assert(partition->old.count == 0 || !configured_set_has(&partition->new, 3));
    }
    configuration_release(&now);
    (void)settle(&next, leave, &prng); /* Its partitions move back. */
    check_loads(&next, 3, 3);
    configuration_release(&next);
}

/* Return the status of n2, which is dead and being replaced, before any new replica has caught
 * up. */
static enum member_status replaced_with(uint8_t r, uint8_t w)
{
    struct members members = {0};
    const struct change_report reports[PARTITIONS] = {0};
    const bool dead[CONFIGURATION_MEMBERS_MAX] = {false, true};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .dead = dead};
    struct change_request request = wish_of(CHANGE_JOIN, 6);
    struct configuration now, next;

    memset(members.live, true, sizeof(members.live));
    first(&now, 5, 3);
    now.r = r;
    now.w = w;
    snprintf(request.replaces, sizeof(request.replaces), "n2");
    for (unsigned step = 0; change_next(&now, &facts, &request, &next); step++) {
        ck_assert_uint_lt(step, STEPS_MAX);
        request.kind = CHANGE_NONE;
        configuration_release(&now);
        now = next;
    }
    enum member_status status = now.members[1].status;
    configuration_release(&now);
    return status;
}

TEST(only_an_operator_removes_a_member_that_could_serve_reads)
{
    ck_assert_int_eq((int)replaced_with(2, 2), MEMBER_REMOVED);
    ck_assert_int_eq((int)replaced_with(1, 3), MEMBER_LEAVING);
}

/* Member `dead` is unreachable or full: it never catches up, and no handoff to it completes. */
static void go_on_without(struct configuration *now, struct change_request request, uint16_t dead)
{
    struct members members = {0};
    bool full[CONFIGURATION_MEMBERS_MAX] = {false};
    struct change_report reports[PARTITIONS];
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports,
                                       .full = full};
    struct configuration next;

    memset(members.live, true, sizeof(members.live));
    full[dead] = true;
    for (unsigned step = 0;; step++) {
        ck_assert_uint_lt(step, STEPS_MAX);
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            const struct configured_set *replicas = &now->partitions[p].new;
            reports[p] = (struct change_report){
                .joined = 0xff, .drained = configured_set_has(replicas, dead) ? 0 : 0xffff};
            for (unsigned i = 0; i < replicas->count; i++) {
                reports[p].joined &= (uint8_t)~((replicas->members[i] == dead) << i);
            }
        }
        if (!change_next(now, &facts, &request, &next)) {
            return;
        }
        request.kind = CHANGE_NONE;
        configuration_release(now);
        *now = next;
    }
}

/* `end` is the request that takes out the first member and so unblocks the change of `who`. */
static void check_removal(unsigned members_count, uint8_t n, enum change_kind kind, unsigned who,
                          enum change_kind end)
{
    struct configuration now;
    unsigned left = members_count - 1 + (kind == CHANGE_JOIN) - (kind == CHANGE_LEAVE);

    first(&now, members_count, n);
    struct change_request request = wish_of(kind, who);
    request.replication = (struct configured_replication){.n = 5, .r = 3, .w = 3};
    go_on_without(&now, request, 0);
    ck_assert_uint_gt(change_moving(&now), 0);
    ck_assert(awaits(&now, 0));
    go_on_without(&now, wish_of(end, 1), 0);
    ck_assert_int_eq((int)now.members[0].status, MEMBER_GONE);
    ck_assert_uint_eq(change_moving(&now), 0);
    ck_assert(!awaits(&now, 0));
    check_loads(&now, left, MIN(now.n, left));
    configuration_release(&now);
}

TEST(no_move_waits_for_a_removed_member)
{
    check_removal(5, 3, CHANGE_LEAVE, 5, CHANGE_REMOVE);
    check_removal(7, 5, CHANGE_LEAVE, 2, CHANGE_REMOVE);
    check_removal(4, 5, CHANGE_JOIN, 5, CHANGE_REMOVE); /* Raising N makes all replicas catch up. */
    check_removal(6, 3, CHANGE_REPLICATION, 0, CHANGE_REMOVE);
}

/* Otherwise it would block handoffs forever. */
TEST(a_leaving_member_with_a_full_disk_gets_no_handoff)
{
    check_removal(5, 3, CHANGE_LEAVE, 5, CHANGE_LEAVE);
    check_removal(7, 5, CHANGE_LEAVE, 2, CHANGE_LEAVE);
    check_removal(4, 5, CHANGE_JOIN, 5, CHANGE_LEAVE);
    check_removal(6, 3, CHANGE_REPLICATION, 0, CHANGE_LEAVE);
}

/* One of two replicas was removed, which blocks handoffs, and the other leaves too. */
TEST(the_last_replica_may_leave_during_a_handoff)
{
    struct configuration now;

    first(&now, 6, 2);
    struct configured_partition *partition = &now.partitions[0];
    uint16_t leaves = partition->new.members[0], dead = partition->new.members[1];
    for (uint16_t i = 0; partition->leaving_count == 0; i++) {
        if (!configured_set_has(&partition->new, i)) {
            partition->leaving[partition->leaving_count++] = i;
        }
    }
    now.members[leaves].status = MEMBER_LEAVING;
    now.members[dead].status = MEMBER_REMOVED;
    go_on_without(&now, (struct change_request){.kind = CHANGE_NONE}, dead);
    ck_assert_int_eq((int)now.members[leaves].status, MEMBER_GONE);
    ck_assert_int_eq((int)now.members[dead].status, MEMBER_GONE);
    ck_assert_uint_eq(change_moving(&now), 0);
    check_loads(&now, 4, 2);
    configuration_release(&now);
}

TEST(from_one_member_to_seven_and_back_to_one)
{
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 2);
    first(&now, 1, 3);
    for (unsigned i = 2; i <= 7; i++) {
        (void)settle(&now, wish_of(CHANGE_JOIN, i), &prng);
        check_loads(&now, i, 3);
    }
    for (unsigned i = 1; i <= 6; i++) {
        (void)settle(&now, wish_of(CHANGE_LEAVE, i), &prng);
        check_loads(&now, 7 - i, 3);
    }
    ck_assert_ptr_nonnull(change_request_error(
        &now, &(struct change_request){.kind = CHANGE_LEAVE,
                                       .member = now.members[6]})); /* The last member. */
    configuration_release(&now);
}

TEST(an_unreachable_joiner_gets_no_partition_and_no_vote)
{
    struct members members = {.live = {true, true, true, false}};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    const struct change_request request = wish_of(CHANGE_JOIN, 4), none = {.kind = CHANGE_NONE};
    struct configuration now, next, more;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];

    first(&now, 3, 3);
    ck_assert(change_next(&now, &facts, &request, &next));
    ck_assert_uint_eq(next.members_count, 4);
    ck_assert_uint_eq(configuration_voters(&next, voters), 3);
    ck_assert_uint_eq(change_moving(&next), 0);
    ck_assert(!change_next(&next, &facts, &none, &more));
    members.live[3] = true;
    members.epochs[3] = 1;
    ck_assert(change_next(&next, &facts, &none, &more));
    ck_assert_uint_eq(configuration_voters(&more, voters), 4);
    ck_assert_uint_eq(more.members[3].epoch, 1);
    ck_assert_uint_gt(change_moving(&more), 0);
    configuration_release(&now);
    configuration_release(&next);
    configuration_release(&more);
}

TEST(a_dead_member_is_replaced_without_its_cooperation)
{
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 3);
    first(&now, 5, 3);
    ck_assert_uint_le(settle(&now, wish_of(CHANGE_REMOVE, 3), &prng), PARTITIONS * 3 / 5 + 1);
    check_loads(&now, 4, 3);
    configuration_release(&now);
}

TEST(a_member_that_dies_while_joining_can_be_removed)
{
    struct members members = {.live = {true, true, true, true}};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    const struct change_request join = wish_of(CHANGE_JOIN, 4), remove = wish_of(CHANGE_REMOVE, 4);
    struct configuration now, next, more;
    struct prng prng;

    prng_init(&prng, 4);
    first(&now, 3, 3);
    (void)go_on(&now, join, &prng, 1);
    ck_assert(change_next(&now, &facts, &join, &next)); /* This activates the member. */
    ck_assert_uint_gt(change_moving(&next), 0);
    ck_assert(change_next(&next, &facts, &remove, &more));
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        ck_assert_uint_eq(more.partitions[p].old.count, 0);
        ck_assert(!configured_set_has(&more.partitions[p].new, 3));
    }
    (void)settle(&more, remove, &prng);
    check_loads(&more, 3, 3);
    configuration_release(&now);
    configuration_release(&next);
    configuration_release(&more);
}

TEST(the_limit_on_concurrent_moves_is_respected)
{
    struct members members = {.live = {true, true, true, true, true}};
    struct change_report reports[PARTITIONS] = {0};
    struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                 .live = members.live,
                                 .epochs = members.epochs,
                                 .reports = reports};
    const struct change_request join = wish_of(CHANGE_JOIN, 5), none = {.kind = CHANGE_NONE};
    struct configuration now, next;
    unsigned steps = 0;

    first(&now, 4, 3);
    for (const struct change_request *request = &join; change_next(&now, &facts, request, &next);
         request = &none) {
        configuration_release(&now);
        now = next;
        ck_assert_uint_le(change_moving(&now), PARTITIONS / 2);
        ck_assert_uint_lt(steps++, STEPS_MAX);
        memset(reports, 0xff, sizeof(reports)); /* Every catch-up and handoff completes at once. */
    }
    ck_assert_uint_eq(planned_copies_left(&now), 0);
    ck_assert_uint_ge(steps, 4); /* Two rounds of two epochs. */
    configuration_release(&now);
}

static void check_sets(const struct configuration *now, unsigned count, unsigned r, unsigned w)
{
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        uint8_t got_r, got_w;
        configuration_quorums(now, &now->partitions[p].new, &got_r, &got_w);
        ck_assert_uint_eq(now->partitions[p].new.count, count);
        ck_assert_uint_eq(got_r, r);
        ck_assert_uint_eq(got_w, w);
    }
}

TEST(no_move_starts_while_rebalancing_is_paused)
{
    struct change_request pause = {.kind = CHANGE_PAUSE}, resume = {.kind = CHANGE_RESUME};
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 7);
    first(&now, 3, 3);
    (void)go_on(&now, pause, &prng, STEPS_MAX);
    ck_assert(change_request_is_applied(&now, &pause));
    ck_assert_uint_eq(go_on(&now, wish_of(CHANGE_JOIN, 4), &prng, STEPS_MAX), 0);
    ck_assert_uint_eq(now.copies, PARTITIONS * 3 / 4);
    ck_assert_int_eq((int)now.members[3].status, MEMBER_ACTIVE);
    ck_assert_uint_eq(settle(&now, resume, &prng), PARTITIONS * 3 / 4);
    check_loads(&now, 4, 3);
    configuration_release(&now);
}

TEST(a_change_that_is_cancelled_half_way_leaves_nothing)
{
    const struct change_request cancel = {.kind = CHANGE_CANCEL};
    struct prng prng;

    prng_init(&prng, 8);
    for (unsigned steps = 1; steps < 5; steps++) {
        struct configuration now;
        first(&now, 4, 3);
        ck_assert(change_request_is_applied(&now, &cancel));
        (void)go_on(&now, wish_of(CHANGE_JOIN, 5), &prng, steps);
        ck_assert_uint_eq(now.members[4].settled, 0);
        (void)go_on(&now, wish_of(CHANGE_LEAVE, 2), &prng, 1);
        struct change_request more = {.kind = CHANGE_REPLICATION, .replication = {4, 3, 2}};
        (void)go_on(&now, more, &prng, steps);
        ck_assert(!change_request_is_applied(&now, &cancel));
        ck_assert_ptr_null(change_request_error(&now, &cancel));
        (void)settle(&now, cancel, &prng);
        ck_assert(change_request_is_applied(&now, &cancel));
        ck_assert_int_eq((int)now.members[1].status, MEMBER_ACTIVE);
        ck_assert_int_eq((int)now.members[4].status, MEMBER_GONE);
        check_loads(&now, 4, 3);
        check_sets(&now, 3, 2, 2);
        configuration_release(&now);
    }
}

TEST(a_new_weight_changes_the_members_share)
{
    struct change_request request = {.kind = CHANGE_WEIGHTS, .weights = {0, 3}};
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 9);
    first(&now, 4, 1);
    ck_assert_uint_eq(settle(&now, request, &prng), PARTITIONS / 2 - PARTITIONS / 4);
    for (uint16_t m = 0; m < 4; m++) {
        unsigned load = 0;
        for (uint32_t p = 0; p < PARTITIONS; p++) {
            load += configured_set_has(&now.partitions[p].new, m);
        }
        ck_assert_uint_ge(load, m == 1 ? PARTITIONS / 2 : PARTITIONS / 6);
    }
    ck_assert(change_request_is_applied(&now, &request));
    request.weights[9] = 1;
    ck_assert_ptr_nonnull(change_request_error(&now, &request));
    configuration_release(&now);
}

TEST(a_replica_set_keeps_its_quorums_until_it_has_the_new_n)
{
    struct change_request request = {.kind = CHANGE_REPLICATION, .replication = {5, 3, 3}};
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 10);
    first(&now, 5, 3);
    (void)go_on(&now, request, &prng, 1);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const struct configured_partition *partition = &now.partitions[p];
        uint8_t r, w;
        const struct configured_set *is =
            partition->old.count > 0 ? &partition->old : &partition->new;
        configuration_quorums(&now, is, &r, &w);
        ck_assert_uint_eq(is->count, 3);
        ck_assert_uint_eq(r, 2);
        ck_assert_uint_eq(w, 2);
    }
    (void)settle(&now, request, &prng);
    check_sets(&now, 5, 3, 3);
    request.replication = (struct configured_replication){
        .n = 5, .r = 2, .w = 4}; /* Same replicas: all catch up with each other. */
    ck_assert_uint_eq(settle(&now, request, &prng), 0);
    check_sets(&now, 5, 2, 4);
    request.replication = (struct configured_replication){.n = 1, .r = 1, .w = 1};
    request.force = true;
    (void)settle(&now, request, &prng);
    check_sets(&now, 1, 1, 1);
    configuration_release(&now);
}

TEST(only_a_conflicting_request_waits_for_the_current_change)
{
    const struct change_request five = {.kind = CHANGE_REPLICATION, .replication = {5, 3, 3}};
    const struct change_request four = {.kind = CHANGE_REPLICATION, .replication = {4, 3, 3}};
    const struct change_request heavy = {.kind = CHANGE_WEIGHTS, .weights = {2}};
    const struct change_request heavier = {.kind = CHANGE_WEIGHTS, .weights = {3}};
    const struct change_request other = {.kind = CHANGE_WEIGHTS, .weights = {0, 3}};
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 11);
    first(&now, 5, 3);
    (void)go_on(&now, five, &prng, 2);
    (void)go_on(&now, heavy, &prng, 1);
    ck_assert_ptr_null(change_request_blocker(&now, &five));
    ck_assert_ptr_nonnull(change_request_blocker(&now, &four));
    ck_assert_ptr_nonnull(change_request_blocker(&now, &heavier));
    ck_assert_ptr_null(change_request_blocker(&now, &other));
    (void)go_on(&now, four, &prng, 1); /* The request must not be applied. */
    ck_assert(change_request_is_applied(&now, &five));
    ck_assert_uint_gt(change_replication_copies_left(&now), 0);
    (void)settle(&now, other, &prng);
    ck_assert_uint_eq(change_replication_copies_left(&now), 0);
    ck_assert(change_request_is_applied(&now, &heavy) && change_request_is_applied(&now, &other));
    ck_assert_ptr_null(change_request_blocker(&now, &four));
    ck_assert_ptr_null(change_request_blocker(&now, &heavier));
    configuration_release(&now);
}

/* Pass the configuration through one change in which all moves finish at once. */
static void change_quickly(struct configuration *now, struct change_request request)
{
    static struct members members;
    struct change_report reports[PARTITIONS];
    const struct change_facts facts = {.members_count = CONFIGURATION_MEMBERS_MAX,
                                       .live = members.live,
                                       .epochs = members.epochs,
                                       .reports = reports};
    struct configuration next;

    memset(members.live, true, sizeof(members.live));
    memset(reports, 0xff, sizeof(reports));
    ck_assert_ptr_null(change_request_error(now, &request));
    for (; change_next(now, &facts, &request, &next); request.kind = CHANGE_NONE) {
        configuration_release(now);
        *now = next;
    }
}

TEST(the_member_table_stays_small_through_300_joins)
{
    struct configuration now;

    first(&now, 3, 3);
    for (unsigned i = 4; i < 304; i++) {
        change_quickly(&now, wish_of(CHANGE_JOIN, i));
        change_quickly(&now, wish_of(i % 2 == 0 ? CHANGE_LEAVE : CHANGE_REMOVE, i - 3));
        ck_assert_uint_le(now.members_count, 3 + CONFIGURATION_FORMER_MAX);
    }
    check_loads(&now, 3, 3);
    ck_assert_int_lt(configuration_find(&now, "n1"), 0);
    configuration_release(&now);
}

TEST(a_joiner_is_not_activated_because_the_former_member_is_live)
{
    struct members members = {.live = {true, true, true, true}, .epochs = {0, 7}};
    struct change_report reports[PARTITIONS] = {0};
    const struct change_facts facts = {
        .members_count = 4, .live = members.live, .epochs = members.epochs, .reports = reports};
    const struct change_request join = wish_of(CHANGE_JOIN, 2);
    struct configuration now, next;
    struct prng prng;

    prng_init(&prng, 7);
    first(&now, 4, 3);
    (void)settle(&now, wish_of(CHANGE_LEAVE, 2), &prng);
    ck_assert(change_next(&now, &facts, &join, &next));
    ck_assert_int_eq((int)next.members[1].status, MEMBER_JOINING);
    ck_assert_uint_eq(next.members[1].epoch, 0);
    ck_assert_uint_eq(change_moving(&next), 0);
    configuration_release(&now);
    configuration_release(&next);
}

TEST(a_name_is_reused_once_its_member_holds_nothing)
{
    const struct change_request join = wish_of(CHANGE_JOIN, 2), none = {.kind = CHANGE_NONE};
    struct change_request replace = wish_of(CHANGE_JOIN, 5);
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 7);
    first(&now, 4, 3);
    (void)go_on(&now, wish_of(CHANGE_REMOVE, 2), &prng, 1);
    ck_assert_ptr_nonnull(change_request_blocker(&now, &join));
    ck_assert(!change_request_is_applied(&now, &join));
    (void)settle(&now, none, &prng);
    uint64_t number = now.number;
    (void)settle(&now, join, &prng);
    ck_assert_uint_eq(now.members_count, 4);
    ck_assert_uint_eq(now.members[1].admitted, number + 1);
    check_loads(&now, 4, 3);

    /* The member that replaced the old n2 has no claim on the new one. */
    snprintf(replace.replaces, sizeof(replace.replaces), "n2");
    (void)settle(&now, replace, &prng);
    (void)settle(&now, join, &prng);
    check_loads(&now, 5, 3);
    (void)go_on(&now, wish_of(CHANGE_LEAVE, 2), &prng, 1);
    ck_assert(!change_is_replaced(&now, 1));
    configuration_release(&now);
}

static void check_racks_differ(const struct configuration *now, const struct configured_set *set)
{
    for (unsigned i = 0; i < set->count; i++) {
        for (unsigned j = 0; j < i; j++) {
            ck_assert(strcmp(now->members[set->members[i]].ring.rack,
                             now->members[set->members[j]].ring.rack) != 0);
        }
    }
}

/* Each rack stands for a host. The hosts have very different numbers of nodes at times. */
TEST(no_host_has_two_replicas_of_a_key_in_any_step_of_a_change)
{
    static const struct {
        enum change_kind kind;
        unsigned node, host;
    } CHANGES[] = {{CHANGE_JOIN, 4, 1},   {CHANGE_JOIN, 5, 1}, {CHANGE_JOIN, 6, 1},
                   {CHANGE_JOIN, 7, 2},   {CHANGE_JOIN, 8, 4}, {CHANGE_REMOVE, 3, 0},
                   {CHANGE_LEAVE, 1, 0},  {CHANGE_JOIN, 1, 4}, {CHANGE_JOIN, 3, 5},
                   {CHANGE_REMOVE, 2, 0}, {CHANGE_LEAVE, 7, 0}};
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 8);
    first(&now, 3, 3);
    for (unsigned i = 0; i < 3; i++) {
        snprintf(now.members[i].ring.rack, sizeof(now.members[i].ring.rack), "host%u", i + 1);
    }
    for (size_t i = 0; i < ARRAY_COUNT(CHANGES); i++) {
        struct change_request request = wish_of(CHANGES[i].kind, CHANGES[i].node);
        snprintf(request.member.ring.rack, sizeof(request.member.ring.rack), "host%u",
                 CHANGES[i].host);
        for (uint64_t before = 0; before != now.number; request.kind = CHANGE_NONE) {
            before = now.number;
            (void)go_on(&now, request, &prng, 1);
            for (uint32_t p = 0; p < PARTITIONS; p++) {
                check_racks_differ(&now, &now.partitions[p].old);
                check_racks_differ(&now, &now.partitions[p].new);
            }
            if (change_moving(&now) + now.copies > 0) {
                before = 0;
            }
        }
        ck_assert_uint_eq(configuration_count_racks(&now, NULL, 3), 3);
    }
    (void)settle(&now, wish_of(CHANGE_LEAVE, 3), &prng);
    ck_assert_uint_eq(configuration_count_racks(&now, NULL, 3), 2);
    configuration_release(&now);
}

TEST(racks_that_are_set_during_other_changes_end_with_a_replica_in_each)
{
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 9);
    first(&now, 5, 3);
    (void)go_on(&now, wish_of(CHANGE_JOIN, 6), &prng, 3);
    for (unsigned node = 1; node <= 6; node++) {
        struct change_request request = wish_of(CHANGE_RACK, node);
        snprintf(request.member.ring.rack, sizeof(request.member.ring.rack), "far/r%u", node % 3);
        ck_assert_ptr_nonnull(change_request_error(&now, &request));
        snprintf(request.member.ring.rack, sizeof(request.member.ring.rack), "r%u", node % 3);
        ck_assert(!change_request_is_applied(&now, &request));
        (void)go_on(&now, request, &prng, 2);
        ck_assert(change_request_is_applied(&now, &request));
    }
    (void)settle(&now, (struct change_request){.kind = CHANGE_NONE}, &prng);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        check_racks_differ(&now, &now.partitions[p].new);
    }
    check_loads(&now, 6, 3);
    configuration_release(&now);
}

TEST(a_full_cluster_admits_a_node_only_after_a_member_has_left)
{
    const struct change_request join = wish_of(CHANGE_JOIN, 5000);
    struct configuration now;

    configuration_init(&now, CONFIGURATION_MEMBERS_MAX, 1);
    ck_assert_str_eq(change_request_error(&now, &join),
                     "the cluster has reached its limit of 1024 members");
    now.members[700].status = MEMBER_GONE;
    ck_assert(change_request_apply(&now, &join));
    ck_assert_int_eq(configuration_find(&now, "n5000"), 700);
    configuration_release(&now);
}

TEST(a_change_with_copysets_copies_what_its_plan_has_announced)
{
    const struct change_request reshape = {.kind = CHANGE_RESHAPE},
                                cancel = {.kind = CHANGE_CANCEL};
    struct configuration now, then;
    struct prng prng;

    prng_init(&prng, 1);
    first(&now, 12, 3);
    go_on(&now, reshape, &prng, 1);
    ck_assert(now.uses_copysets);
    ck_assert_uint_eq(settle(&now, cancel, &prng), 0);
    ck_assert(!now.uses_copysets);
    for (unsigned i = 0; i <= 10; i++) {
        struct change_request request = i == 0       ? reshape
                                        : i % 2 == 1 ? wish_of(CHANGE_JOIN, 20 + i)
                                                     : wish_of(CHANGE_LEAVE, i);
        change_preview(&now, &request, &then);
        ck_assert_uint_eq(settle(&now, request, &prng), planned_copies_left(&then));
        configuration_release(&then);
        check_loads(&now, 12 + i % 2, 3);
    }
    go_on(&now, wish_of(CHANGE_LEAVE, 1), &prng, 1);
    ck_assert_uint_eq(settle(&now, cancel, &prng), 0);
    ck_assert(now.uses_copysets);
    configuration_release(&now);
}

TEST(reshaping_ends_whatever_interrupts_it)
{
    static const enum change_kind KINDS[] = {CHANGE_RESHAPE, CHANGE_CANCEL, CHANGE_REMOVE,
                                             CHANGE_LEAVE,   CHANGE_JOIN,   CHANGE_PAUSE};
    struct prng prng;

    prng_init(&prng, 2);
    for (unsigned round = 0; round < 40; round++) {
        unsigned n = 2 + round % 4, active = 0;
        struct configuration now;
        first(&now, 12, (uint8_t)n);
        for (unsigned i = 0; i < 5; i++) {
            enum change_kind kind = KINDS[i == 0 ? 0 : prng_below(&prng, ARRAY_COUNT(KINDS))];
            struct change_request request = wish_of(kind, kind == CHANGE_JOIN ? 20 + i : 1 + i);
            go_on(&now, request, &prng, 1 + (unsigned)prng_below(&prng, 8));
        }
        settle(&now, (struct change_request){.kind = CHANGE_RESUME}, &prng);
        ck_assert(now.uses_copysets == now.settled_uses_copysets);
        for (unsigned m = 0; m < now.members_count; m++) {
            active += now.members[m].status == MEMBER_ACTIVE;
        }
        check_loads(&now, active, n);
        configuration_release(&now);
    }
}

TEST(a_recorded_target_that_names_a_leaving_member_is_planned_again)
{
    const struct change_request leave = wish_of(CHANGE_LEAVE, 1);
    struct configuration now;
    struct prng prng;

    prng_init(&prng, 3);
    first(&now, 12, 3);
    now.uses_copysets = true;
    go_on(&now, leave, &prng, 1);
    now.partitions[0].target.members[0] =
        (uint16_t)configuration_find(&now, leave.member.ring.name);
    settle(&now, leave, &prng);
    check_loads(&now, 11, 3);
    configuration_release(&now);
}

UNIT_MAIN(
    a_recorded_target_that_names_a_leaving_member_is_planned_again,
    reshaping_ends_whatever_interrupts_it,
    a_change_with_copysets_copies_what_its_plan_has_announced,
    racks_that_are_set_during_other_changes_end_with_a_replica_in_each,
    a_joiner_is_not_activated_because_the_former_member_is_live,
    no_host_has_two_replicas_of_a_key_in_any_step_of_a_change,
    the_member_table_stays_small_through_300_joins, a_name_is_reused_once_its_member_holds_nothing,
    a_full_cluster_admits_a_node_only_after_a_member_has_left,
    of_two_concurrent_leaves_only_one_takes_the_spare_member,
    dead_routers_block_neither_changes_nor_actor_gc, the_limit_on_concurrent_moves_is_respected,
    a_joiner_that_leaves_receives_no_more_partitions,
    a_leaving_member_with_a_full_disk_gets_no_handoff, the_last_replica_may_leave_during_a_handoff,
    no_move_waits_for_a_removed_member, only_a_conflicting_request_waits_for_the_current_change,
    no_move_starts_while_rebalancing_is_paused, a_change_that_is_cancelled_half_way_leaves_nothing,
    a_new_weight_changes_the_members_share, a_replica_set_keeps_its_quorums_until_it_has_the_new_n,
    a_replacement_gets_the_replaced_members_partitions,
    a_replaced_member_hands_off_unless_it_is_dead,
    only_an_operator_removes_a_member_that_could_serve_reads,
    rebalancing_ends_with_any_racks_and_weights, a_dead_member_is_replaced_without_its_cooperation,
    a_member_that_dies_while_joining_can_be_removed, a_balanced_table_does_not_change,
    a_fourth_member_takes_its_share_and_nothing_else_is_copied,
    a_member_gets_only_the_moves_that_it_will_soon_finish, from_one_member_to_seven_and_back_to_one,
    an_unreachable_joiner_gets_no_partition_and_no_vote)
