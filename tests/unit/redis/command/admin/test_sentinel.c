/* tests/unit/redis/command/admin/test_sentinel.c - the choice of the master, and what
 * sentinel-listen reveals. */
#include "redis/pubsub/pubsub.h"
#include "tests/lib/fakes/clients_fake.h"

#define ADDRESS(port) "*2\r\n$9\r\n127.0.0.1\r\n$4\r\n" #port "\r\n"

static const char ASK[] = "SENTINEL GET-MASTER-ADDR-BY-NAME any";

/* Let the node notice a change of its view. */
static void pass_time(struct fake *fake)
{
    fake->now.ns += 200000000;
    timers_run(fake->clients->timers, fake->now);
}

TEST(the_master_is_the_first_member_that_is_ready_and_stays)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, ASK, ADDRESS(7001));
    fake->members[0].weight = 0;
    expect(fake, ASK, ADDRESS(7002));
    fake->members[1].rebuilding = true;
    expect(fake, ASK, ADDRESS(7003));
    fake->members[2].status = MEMBER_LEAVING;
    expect(fake, ASK, ADDRESS(7001));
    fake->view.ready = false;
    expect(fake, ASK, ADDRESS(7003));
    fake->members[2].stopping = true;
    expect(fake, ASK, "*-1\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "SENTINEL MASTERS"), "s_down"));
    fake_free(fake);
}
END_TEST

TEST(a_host_with_several_members_is_named_by_its_shared_port)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    snprintf(fake->members[1].name, sizeof(fake->members[1].name), "n1+1");
    expect(fake, ASK, ADDRESS(7000));
    fake->members[0].stopping = true;
    expect(fake, ASK, ADDRESS(7000));
    expect_prefix(fake, "SENTINEL SENTINELS any", "*1\r\n");
    fake_free(fake);
}
END_TEST

TEST(masters_lists_the_configured_names_and_none_hides_the_command)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect_prefix(fake, "SENTINEL MASTERS", "*1\r\n*40\r\n$4\r\nname\r\n$8\r\nmymaster\r\n");
    expect(fake, "CONFIG SET sentinel-master-names \"a, b\"", "+OK\r\n");
    expect_prefix(fake, "SENTINEL MASTERS", "*2\r\n*40\r\n$4\r\nname\r\n$1\r\na\r\n");
    expect(fake, "CONFIG SET sentinel-master-names \"\"", "+OK\r\n");
    expect_prefix(fake, "SENTINEL MASTERS", "-ERR unknown command");
    fake_free(fake);
}
END_TEST

TEST(sentinel_listen_needs_no_password_and_reveals_no_data)
{
    static const char *const REFUSED[] = {"GET k",
                                          "PUBLISH +switch-master x",
                                          "CLIENT LIST",
                                          "CONFIG GET *",
                                          "RF.WITH R 1 GET k",
                                          "MULTI",
                                          "MONITOR",
                                          "SSUBSCRIBE c",
                                          "SELECT 1"};
    struct fake *fake = fake_new(1);

    snprintf(fake->options.requirepass, sizeof(fake->options.requirepass), "secret");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_SENTINEL);
    fake_open(fake, 2, LISTENER_STANDALONE);
    expect_of(fake, 2, ASK, "-NOAUTH Authentication required.\r\n");
    expect(fake, ASK, ADDRESS(7001));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "HELLO 2"), "mode\r\n$8\r\nsentinel"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO"), "redis_mode:sentinel\r\n"));
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "INFO everything"), "Keyspace"));
    expect(fake, "ROLE", "*2\r\n$8\r\nsentinel\r\n*1\r\n$8\r\nmymaster\r\n");
    for (unsigned i = 0; i < 2 * ARRAY_COUNT(REFUSED); i++) {
        expect_prefix(fake, REFUSED[i % ARRAY_COUNT(REFUSED)], "-ERR unknown command");
        if (i + 1 == ARRAY_COUNT(REFUSED)) {
            expect(fake, "AUTH secret", "+OK\r\n");
        }
    }
    fake_ask(fake, 1, "HELLO 3\r\nCLIENT TRACKING ON BCAST\r\nPSUBSCRIBE *\r\nSUBSCRIBE c");
    expect_of(fake, 2, "AUTH secret\r\nPUBLISH c m\r\nSET k v", "+OK\r\n:0\r\n+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "");
    for (unsigned i = 2; i <= 32; i++) {
        expect_prefix(fake, arena_printf(&fake->kept, "SUBSCRIBE %u", i), i < 32 ? ">3" : "-ERR");
    }
    fake_free(fake);
}
END_TEST

TEST(the_subscriptions_of_sentinel_listen_have_a_limit_of_their_own)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.pubsub_max_bytes = pubsub_cost(BYTES_LITERAL("a"));
    fake_open(fake, 2, LISTENER_SENTINEL);
    fake_open(fake, 3, LISTENER_SENTINEL);
    expect_prefix(fake, "SUBSCRIBE a", "*3");
    ck_assert_int_eq(fake_ask(fake, 2, "SUBSCRIBE b")[0], '*');
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 3, "SUBSCRIBE c"), "pubsub-max-bytes"));
    fake_free(fake);
}
END_TEST

TEST(a_switch_does_not_reach_an_application_that_subscribes_to_everything)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_SENTINEL);
    fake_open(fake, 3, LISTENER_STANDALONE);
    fake_ask(fake, 1, "PSUBSCRIBE *");
    fake_ask(fake, 2, "PSUBSCRIBE *");
    fake_ask(fake, 3, "SENTINEL MASTER mine\r\nPSUBSCRIBE [-+]sdown");
    fake->view.ready = false;
    pass_time(fake);
    ck_assert_str_eq(fake_read(fake, 1), "");
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "\nmine 127.0.0.1 7001 127.0.0.1 7002\r\n"));
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 3), "\nmaster mymaster 127.0.0.1 7001\r\n"));
    pass_time(fake);
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake_free(fake);
}
END_TEST

TEST(the_other_hosts_that_are_ready_are_the_replicas)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect_prefix(fake, "SENTINEL REPLICAS any",
                  "*2\r\n*42\r\n$4\r\nname\r\n$14\r\n127.0.0.1:7202");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "SENTINEL MASTERS"), "num-slaves\r\n$1\r\n2"));
    expect_prefix(fake, "ROLE", "*3\r\n$6\r\nmaster");
    fake->members[1].live = false;
    expect_prefix(fake, "SENTINEL SLAVES any", "*1\r\n*42\r\n$4\r\nname\r\n$14\r\n127.0.0.1:7203");
    fake->members[2].replica_port = 0;
    expect_prefix(fake, "SENTINEL REPLICAS any", "*0\r\n");
    fake_free(fake);
}
END_TEST

/* All connections of the fake come from one address, as from one machine or through a NAT. */
TEST(a_question_for_replicas_changes_nothing_for_the_clients_of_client_listen)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->members[0].weight = 0; /* n2 is the master. */
    expect_prefix(fake, "SENTINEL REPLICAS any", "*1\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 2, "INFO replication"), "role:master"));
    expect_prefix(fake, "ROLE", "*3\r\n$6\r\nmaster");
    fake_free(fake);
}
END_TEST

TEST(replica_listen_is_a_replica_whichever_node_is_the_master)
{
    struct fake *fake = fake_ready(LISTENER_REPLICA);

    fake->members[0].weight = 0; /* n2 is the master. */
    expect_prefix(fake, "ROLE", "*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:7002\r\n");
    const char *info = fake_ask(fake, 1, "INFO replication");
    ck_assert_ptr_nonnull(strstr(info, "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:7002"));
    const char *hello = fake_ask(fake, 1, "HELLO 2");
    ck_assert_ptr_nonnull(strstr(hello, "standalone\r\n$4\r\nrole\r\n$7\r\nreplica"));
    expect_of(fake, 1, "SET key value", "+OK\r\n");

    fake->members[0].weight = 1;
    pass_time(fake);
    expect_prefix(fake, "ROLE", "*5\r\n$5\r\nslave\r\n$9\r\n127.0.0.1\r\n:7001\r\n");
    fake_free(fake);
}
END_TEST

TEST(the_master_is_the_choice_of_most_members)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (unsigned i = 0; i < 3; i++) {
        fake->members[i].named_master = i == 0 ? 1 : 2;
    }
    expect(fake, ASK, ADDRESS(7002));
    fake->members[1].live = fake->members[1].has_pong = false; /* It has not been reached yet. */
    fake->members[0].named_master = 0;
    expect(fake, ASK, "*-1\r\n");
    fake->members[1].has_pong = true;
    expect(fake, ASK, ADDRESS(7001));
    fake_free(fake);
}
END_TEST

UNIT_MAIN(the_master_is_the_first_member_that_is_ready_and_stays,
          a_host_with_several_members_is_named_by_its_shared_port,
          masters_lists_the_configured_names_and_none_hides_the_command,
          sentinel_listen_needs_no_password_and_reveals_no_data,
          the_subscriptions_of_sentinel_listen_have_a_limit_of_their_own,
          a_switch_does_not_reach_an_application_that_subscribes_to_everything,
          the_other_hosts_that_are_ready_are_the_replicas,
          a_question_for_replicas_changes_nothing_for_the_clients_of_client_listen,
          replica_listen_is_a_replica_whichever_node_is_the_master,
          the_master_is_the_choice_of_most_members)
