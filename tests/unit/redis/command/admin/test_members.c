/* Tests of the membership commands, and of how CLUSTER shows members during a change. */
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

TEST(a_change_reports_null_then_progress_then_ok)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.LEAVE n2", "$-1\r\n");
    ck_assert_int_eq((int)fake->wished.kind, CHANGE_LEAVE);
    ck_assert_str_eq(fake->wished.member.ring.name, "n2");
    fake->change = (struct change_result){.agreed = true, .left = 17};
    expect(fake, "RF.LEAVE n2", ":17\r\n");
    fake->change = (struct change_result){.agreed = true, .done = true};
    expect(fake, "RF.REMOVE n2", "+OK\r\n");
    ck_assert_int_eq((int)fake->wished.kind, CHANGE_REMOVE);
    fake->change = (struct change_result){.problem = "no member has this name"};
    expect(fake, "RF.LEAVE n9", "-ERR n9: no member has this name\r\n");
    fake_free(fake);
}

TEST(a_joining_node_receives_the_configuration)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.JOIN n4 127.0.0.1:8004 dc1/r1 2 LEVEL 4", "$-1\r\n");
    ck_assert_str_eq(fake->wished.member.address, "127.0.0.1:8004");
    ck_assert_str_eq(fake->wished.member.ring.rack, "dc1/r1");
    ck_assert_uint_eq(fake->wished.member.ring.weight, 2);
    fake->change = (struct change_result){
        .agreed = true, .done = true, .configuration = BYTES_LITERAL("all of it")};
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 dc1/r1 2 LEVEL 4", "$9\r\nall of it\r\n");
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 REPLACE n2 LEVEL 4", "$9\r\nall of it\r\n");
    ck_assert_str_eq(fake->wished.replaces, "n2");
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 LEVEL 4 REPLACE", "-ERR syntax error\r\n");
    const char *wrong = "-ERR RF.JOIN needs a node name, a peer address (host:port), a rack and "
                        "a weight from 0 to 1000\r\n";
    expect(fake, "RF.JOIN n4 127.0.0.1 r1 2", wrong);
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 -1", wrong);
    expect(fake, "RF.JOIN n/4 127.0.0.1:8004 r1 1",
           "-ERR the name may contain only letters, digits and any of ._-+\r\n");
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 <b>\033 1",
           "-ERR the rack may contain only letters, digits and any of ._-/\r\n");
    fake_free(fake);
}

TEST(a_node_of_another_major_version_may_not_join)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    const char *refusal = "-ERR n4: the cluster runs version " RINGFORT_VERSION ", and the joining "
                          "node has another major version: install the cluster's version on it\r\n";

    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 PROOF 0123abcd VERSION 20.0.0 LEVEL 4", refusal);
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 VERSION 4.0.0 LEVEL 4 PLAN", refusal);
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 VERSION 3.0.0 LEVEL 4", "$-1\r\n");
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 VERSION 2.9.1 LEVEL 4", "$-1\r\n");
    fake_free(fake);
}

TEST(the_slow_log_hides_the_proof_of_a_join)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "CONFIG SET slowlog-log-slower-than 0", "+OK\r\n");
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 PROOF 0123abcd LEVEL 4 PLAN",
           "$9\r\ncopies:1\n\r\n");
    const char *entry = fake_ask(fake, 1, "SLOWLOG GET 1");
    ck_assert_ptr_nonnull(strstr(entry, "PROOF\r\n$10\r\n(redacted)\r\n$5\r\nLEVEL"));
    fake_free(fake);
}
END_TEST

TEST(a_plan_changes_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->change = (struct change_result){.problem = "the change is not allowed"};
    expect(fake, "RF.LEAVE n2 PLAN", "$9\r\ncopies:1\n\r\n");
    expect(fake, "RF.JOIN n4 127.0.0.1:8004 r1 2 LEVEL 4 plan", "$9\r\ncopies:1\n\r\n");
    expect(fake, "RF.REMOVE n9 PLAN", "-ERR n9: no member has this name\r\n");
    expect(fake, "RF.LEAVE n2 now", "-ERR syntax error\r\n");
    fake_free(fake);
}

TEST(a_change_in_progress_can_be_paused_resumed_and_cancelled)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.PAUSE", "$-1\r\n");
    ck_assert_int_eq((int)fake->wished.kind, CHANGE_PAUSE);
    fake->change = (struct change_result){.agreed = true, .paused = true, .left = 9};
    expect(fake, "RF.LEAVE n2", "+PAUSED\r\n");
    fake->change = (struct change_result){.agreed = true, .done = true};
    expect(fake, "RF.RESUME", "+OK\r\n");
    ck_assert_int_eq((int)fake->wished.kind, CHANGE_RESUME);
    expect(fake, "RF.CANCEL", "+OK\r\n");
    ck_assert_int_eq((int)fake->wished.kind, CHANGE_CANCEL);
    expect(fake, "RF.CANCEL n2", "-ERR syntax error\r\n");
    fake->change = (struct change_result){.problem = "too late"};
    expect(fake, "RF.CANCEL", "-ERR too late\r\n");
    fake_free(fake);
}

TEST(members_are_given_weights_by_name)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->change = (struct change_result){.agreed = true, .left = 5};
    expect(fake, "RF.REBALANCE n3 7 n1 2", ":5\r\n");
    ck_assert_uint_eq(fake->wished.weights[2], 7);
    ck_assert_uint_eq(fake->wished.weights[0], 2);
    ck_assert_uint_eq(fake->wished.weights[1], 0);
    expect(fake, "RF.REBALANCE", ":5\r\n");
    expect(fake, "RF.REBALANCE n3 0",
           "-ERR n3: the weight must be from 1 to 1000, not 0; to make it "
           "a router, let it leave and join with weight 0\r\n");
    expect(fake, "RF.REBALANCE n9 1", "-ERR n9: no member has this name\r\n");
    expect(fake, "RF.REBALANCE n3", "-ERR syntax error\r\n");
    fake_free(fake);
}

TEST(setn_defaults_r_and_w_to_majorities)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.SETN 5", "$-1\r\n");
    ck_assert_uint_eq(fake->wished.replication.n, 5);
    ck_assert_uint_eq(fake->wished.replication.r, 3);
    expect(fake, "RF.SETN 3 1 3", "$-1\r\n");
    ck_assert_uint_eq(fake->wished.replication.r, 1);
    ck_assert_uint_eq(fake->wished.replication.w, 3);
    expect(fake, "RF.SETN 10", "-ERR N must be from 1 to 9\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.SETN 3 1 1"), "needs r + w above n"));
    expect(fake, "RF.SETN 5 3", "-ERR syntax error\r\n");
    fake_free(fake);
}

TEST(the_words_for_r_and_w_refer_to_the_new_n)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.SETN 5 one ALL", "$-1\r\n");
    ck_assert_uint_eq(fake->wished.replication.r, 1);
    ck_assert_uint_eq(fake->wished.replication.w, 5);
    expect(fake, "RF.SETN 6 quorum 5", "$-1\r\n");
    ck_assert_uint_eq(fake->wished.replication.r, 4);
    ck_assert_uint_eq(fake->wished.replication.w, 5);
    expect(fake, "RF.SETN 5 most 3", "-ERR R must be one, quorum, all or a number from 1 to 5\r\n");
    expect(fake, "RF.SETN 5 3 6",
           "-ERR W must be from 1 to 5 (the replication factor N), not 6\r\n");
    fake_free(fake);
}

TEST(follow_does_not_propose_a_change)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->change = (struct change_result){.waits = "n is being changed already"};
    expect(fake, "RF.SETN 5",
           "-TRYAGAIN n is being changed already; retry when that change has finished\r\n");
    ck_assert(!fake->wished.follows);
    fake->change = (struct change_result){.agreed = true, .left = 5};
    expect(fake, "RF.SETN 5 FOLLOW", ":5\r\n");
    ck_assert(fake->wished.follows);
    expect(fake, "RF.REBALANCE n3 7 follow", ":5\r\n");
    ck_assert(fake->wished.follows);
    expect(fake, "RF.LEAVE n3 FOLLOW PLAN", "-ERR syntax error\r\n");
    fake_free(fake);
}

TEST(recover_requires_accepting_data_loss)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RF.RECOVER", "$12\r\nlost: n2 n3\n\r\n");
    expect(fake, "RF.RECOVER yes", "-ERR syntax error\r\n");
    ck_assert_uint_eq(fake->accepted, 0);
    fake->later = true; /* The reply waits until the new configuration is durable. */
    expect(fake, "RF.RECOVER i-accept-data-loss", "");
    fake_answer_all(fake);
    const char *reply = fake_read(fake, 1);
    ck_assert_str_eq(reply, "$12\r\nlost: n2 n3\n\r\n");
    fake->later = false;
    ck_assert_uint_eq(fake->accepted, 1);
    fake->change.problem = "no member is lost";
    expect(fake, "RF.RECOVER", "-ERR no member is lost\r\n");
    fake_free(fake);
}

TEST(a_removed_member_is_not_shown)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);

    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.STATUS"), "\nn2 "));
    fake->members[1].status = MEMBER_GONE;
    fake->members[2].status = MEMBER_LEAVING;
    fake->view.present_count = 2;
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "RF.STATUS"), "\nn2 "));
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "RF.STATUS JSON"), "\"n2\""));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.STATUS"), "n3      leaving"));
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "CLUSTER NODES"), fake->members[1].id));
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "INFO ringfort"), "name=n2,"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.STATUS"), "members:2, 2 live\n"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO ringfort"), "members_live:2\r\n"));
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "INFO ringfort"), "member2:name=n3,state=leaving,"));
    ck_assert_int_eq(strncmp(fake_ask(fake, 1, "CLUSTER SHARDS"), "*2\r\n", 4), 0);
    struct buf page;
    buf_init(&page, SIZE_MAX);
    ck_assert_uint_eq(clients_page(fake->clients, fake->now, BYTES_LITERAL("/metrics"), &page),
                      200);
    buf_put_u8(&page, '\0');
    ck_assert_ptr_null(strstr((const char *)page.data, "member=\"n2\""));
    ck_assert_ptr_nonnull(strstr((const char *)page.data, "_live{member=\"n3\"}"));
    buf_release(&page);
    fake_free(fake);
}

TEST(a_removed_node_redirects_its_cluster_clients)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);

    expect(fake, "CLUSTER KEYSLOT foo", ":12182\r\n");
    fake->members[0].status = MEMBER_GONE;
    fake->members[1].live = false;
    expect(fake, "GET foo", "-MOVED 12182 127.0.0.1:7103\r\n");
    expect(fake, "PING", "+PONG\r\n");
    fake->members[2].cluster_port = 0; /* No node is left to redirect to. */
    clients_drain(fake->clients, fake->now, true);
    expect(fake, "GET foo", ""); /* The connection ends with the process. */
    fake_free(fake);
}

TEST(a_member_is_shown_with_its_hostname)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    struct view_member *named = &fake->members[1];

    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "CLUSTER SHARDS"), "hostname"));
    snprintf(named->cluster_host, sizeof(named->cluster_host), "n2.example");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLUSTER SHARDS"),
                                 "$2\r\nip\r\n$9\r\n127.0.0.1\r\n"
                                 "$8\r\nendpoint\r\n$10\r\nn2.example\r\n"
                                 "$8\r\nhostname\r\n$10\r\nn2.example\r\n$4\r\nrole"));
    const char *slots = fake_ask(fake, 1, "CLUSTER SLOTS");
    ck_assert_ptr_nonnull(strstr(slots, "$10\r\nn2.example\r\n:7102\r\n"));
    ck_assert_ptr_nonnull(strstr(slots, "\r\n*2\r\n$2\r\nip\r\n$9\r\n127.0.0.1\r\n"));
    const char *nodes = fake_ask(fake, 1, "CLUSTER NODES");
    ck_assert_ptr_nonnull(strstr(nodes, " 127.0.0.1:7102@8002,n2.example master"));
    ck_assert_ptr_nonnull(strstr(nodes, " 127.0.0.1:7103@8003 master"));
    snprintf(named->cluster_ip, sizeof(named->cluster_ip),
             "n2.example"); /* The name is unresolved. */
    nodes = fake_ask(fake, 1, "CLUSTER NODES");
    ck_assert_ptr_nonnull(strstr(nodes, " n2.example:7102@8002,n2.example master"));
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "CLUSTER SLOTS"), "ip"));
    fake_free(fake);
}
END_TEST

TEST(fewer_racks_than_replicas_raise_an_alert)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);

    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "RF.STATUS"), "\ntoo_few_racks:"));
    strcpy(fake->agreed.members[0].ring.rack, "host-a");
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "RF.STATUS"), "\ntoo_few_racks: the members are in only 2"));
    strcpy(fake->agreed.members[1].ring.rack, "host-b");
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "RF.STATUS"), "\ntoo_few_racks:"));
    fake_free(fake);
}
END_TEST

UNIT_MAIN(fewer_racks_than_replicas_raise_an_alert, follow_does_not_propose_a_change,
          recover_requires_accepting_data_loss,
          a_change_in_progress_can_be_paused_resumed_and_cancelled,
          members_are_given_weights_by_name, setn_defaults_r_and_w_to_majorities,
          the_words_for_r_and_w_refer_to_the_new_n, a_node_of_another_major_version_may_not_join,
          the_slow_log_hides_the_proof_of_a_join, a_plan_changes_nothing,
          a_change_reports_null_then_progress_then_ok, a_joining_node_receives_the_configuration,
          a_removed_member_is_not_shown, a_removed_node_redirects_its_cluster_clients,
          a_member_is_shown_with_its_hostname)
