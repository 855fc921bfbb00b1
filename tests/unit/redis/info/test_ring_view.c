/* tests/unit/redis/info/test_ring_view.c - the text, JSON and SVG output of RF.RING. */
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

static unsigned count_of(const char *text, const char *needle)
{
    unsigned count = 0;

    for (const char *at = strstr(text, needle); at != NULL; at = strstr(at + 1, needle)) {
        count++;
    }
    return count;
}

TEST(the_drawing_has_a_bar_for_each_current_member)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    const char *text = fake_ask(fake, 1, "RF.RING");
    ck_assert_ptr_nonnull(strstr(text, " a n1               self          ######"));
    ck_assert_ptr_nonnull(strstr(text, " c n3               live          ######"));
    ck_assert_ptr_null(strstr(text, "are moving"));
    fake->agreed.members[1].status = MEMBER_GONE;
    for (uint32_t p = 0; p < 64; p++) {
        fake->agreed.partitions[p].new = (struct configured_set){.count = 2, .members = {2, 0}};
    }
    text = fake_ask(fake, 1, "RF.RING");
    ck_assert_ptr_null(strstr(text, "n2"));
    ck_assert_ptr_nonnull(strstr(text, "      b b b b b b b\n")); /* n3 is the primary. */
    ck_assert_ptr_nonnull(strstr(text, "64       64\n"));
    ck_assert_str_eq(fake_ask(fake, 1, "RF.RING PNG"), "-ERR syntax error\r\n");
    fake_free(fake);
}

TEST(a_moving_partition_is_shown_with_its_old_replicas)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct configured_partition *moves = &fake->agreed.partitions[63];

    moves->old = (struct configured_set){.count = 2, .members = {0, 1}};
    moves->new = (struct configured_set){.count = 2, .members = {2, 1}};
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.RING"), "\n1 partitions are moving"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.RING JSON"),
                                 "{\"slots\":[16128,16383],\"replicas\":[\"n1\",\"n2\"],"
                                 "\"new_replicas\":[\"n3\",\"n2\"]}]}"));
    ck_assert_uint_eq(count_of(fake_ask(fake, 1, "RF.RING JSON"), "\"slots\""), 64);
    fake_free(fake);
}

TEST(an_svg_has_an_arc_for_each_run_of_partitions)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint32_t p = 0; p < 64; p++) {
        fake->agreed.partitions[p].new =
            (struct configured_set){.count = 1, .members = {p % 8 == 0 ? 1 : 0}};
    }
    const char *text = fake_ask(fake, 1, "RF.RING SVG");
    ck_assert_ptr_nonnull(strstr(text, "<svg xmlns="));
    ck_assert_ptr_nonnull(strstr(text, "</svg>"));
    ck_assert_uint_eq(count_of(text, " 0 0 1 "), 16);
    fake_free(fake);
}

UNIT_MAIN(the_drawing_has_a_bar_for_each_current_member,
          a_moving_partition_is_shown_with_its_old_replicas,
          an_svg_has_an_arc_for_each_run_of_partitions)
