/* Tests of the slot ranges of RF.REPAIR and RF.SCRUB, and of the state that RF.VERIFY reports. */
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

TEST(repair_and_scrub_map_slots_to_partitions_of_the_whole_ring)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake->view.partitions_count = 48; /* Of 64, as with four nodes. */
    ck_assert_str_eq(fake_ask(fake, 1, "RF.REPAIR 0 16383"), ":32\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "RF.REPAIR 0 511"), ":1\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "RF.SCRUB 0 16383"), ":64\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "RF.SCRUB 512"), ":1\r\n");
    fake_free(fake);
}

static void check_state(struct fake *fake, struct verify_result verified, const char *state)
{
    fake->verified = verified;
    const char *reply = fake_ask(fake, 1, "RF.VERIFY");
    const char *found = strstr(reply, state);
    ck_assert_msg(found != NULL && strncmp(found + strlen(state), "\r\n", 2) == 0, "%s", reply);
}

TEST(verify_reports_only_on_local_replicas)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    check_state(fake, (struct verify_result){.identical = 16384}, "$9\r\nidentical");
    check_state(fake, (struct verify_result){.identical = 9, .elsewhere = 7},
                "$14\r\nidentical-here");
    check_state(fake, (struct verify_result){.elsewhere = 7}, "$7\r\nunknown");
    check_state(fake, (struct verify_result){.identical = 9, .unknown = 1}, "$7\r\nunknown");
    check_state(fake, (struct verify_result){.identical = 9, .unknown = 1, .differing = 1},
                "$9\r\ndiffering");
    fake_free(fake);
}

UNIT_MAIN(repair_and_scrub_map_slots_to_partitions_of_the_whole_ring,
          verify_reports_only_on_local_replicas)
