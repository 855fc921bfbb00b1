/* tests/unit/redis/command/test_cluster_mode.c - cluster mode, startup and shutdown, passwords,
 * INFO and CONFIG. */
#include "redis/resp/causal_token.h"
#include "redis/resp/spec.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

TEST(cluster_mode_shows_each_slot_once_with_a_live_primary)
{
    for (unsigned dead = 0; dead <= FAKE_MEMBERS; dead++) {
        struct fake *fake = fake_ready(LISTENER_CLUSTER);
        if (dead < FAKE_MEMBERS) {
            fake->members[dead].live = fake->members[dead].connected = false;
        }
        const char *at = fake_ask(fake, 1, "CLUSTER SLOTS");
        unsigned next = 0;
        unsigned before = 99;
        while ((at = strstr(at, "*3\r\n:")) != NULL) {
            unsigned first, last, port;
            ck_assert_int_eq(sscanf(at, "*3\r\n:%u\r\n:%u\r\n*4\r\n$9\r\n127.0.0.1\r\n:%u", &first,
                                    &last, &port),
                             3);
            ck_assert_uint_eq(first, next);
            ck_assert_uint_ge(last, first);
            ck_assert_uint_ne(port, before); /* Adjacent ranges of one node are merged. */
            ck_assert_uint_ne(port, 7101 + dead);
            before = port;
            next = last + 1;
            at++;
        }
        ck_assert_uint_eq(next, SLOTS_COUNT);
        const char *nodes = fake_ask(fake, 1, "CLUSTER NODES");
        ck_assert_ptr_nonnull(strstr(nodes, "127.0.0.1:7101@8001 myself,master - 0 0 1 connected"));
        ck_assert(dead == 0 || dead == FAKE_MEMBERS || strstr(nodes, " master,fail - ") != NULL);
        expect_prefix(fake, "CLUSTER SHARDS", "*3\r\n*4\r\n$5\r\nslots\r\n");
        expect_prefix(fake, "CLUSTER INFO", "$");
        fake_free(fake);
    }
}
END_TEST

TEST(cluster_mode_follows_the_rules_of_redis_cluster)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    expect(fake, "MGET a b", "-CROSSSLOT Keys in request don't hash to the same slot\r\n");
    expect(fake, "MSET {x}a 1 {x}b 2", "+OK\r\n");
    expect(fake, "MGET {x}a {x}b", "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    expect(fake, "SELECT 1", "-ERR SELECT is not allowed in cluster mode\r\n");
    expect(fake, "SELECT 0", "+OK\r\n");
    expect(fake, "READONLY", "+OK\r\n");
    expect(fake, "SET {x}a 2", "+OK\r\n"); /* A READONLY connection writes, too. */
    expect(fake, "CLUSTER KEYSLOT hello", ":866\r\n");
    unsigned in_slot = 0;
    for (unsigned self = 0; self < FAKE_MEMBERS; self++) { /* Only the primary counts the keys. */
        fake->view.self = self;
        in_slot +=
            (unsigned)strtoul(fake_ask(fake, 1, "CLUSTER COUNTKEYSINSLOT 16287") + 1, NULL, 10);
    }
    ck_assert_uint_eq(in_slot, 2);
    fake->view.self = 0;
    expect(fake, "CLUSTER COUNTKEYSINSLOT 16384", "-ERR Invalid slot\r\n");
    expect(fake, "CLUSTER MEET 1.2.3.4 5",
           "-ERR CLUSTER meet is not possible: Ringfort manages nodes and slots itself; use "
           "RF.JOIN, or 'ringfort join'\r\n");
    expect_prefix(fake, "CLUSTER FAILOVER", "-ERR CLUSTER failover is not possible: ");
    static const char *const SUBCOMMANDS[][2] = {{"ADDSLOTS 1", "RF.REBALANCE"},
                                                 {"SETSLOT 1 STABLE", "RF.REBALANCE"},
                                                 {"FORGET x", "RF.REMOVE"},
                                                 {"REPLICATE x", "RF.SETN"},
                                                 {"RESET", "RF.LEAVE"}};
    for (size_t i = 0; i < ARRAY_COUNT(SUBCOMMANDS); i++) {
        char line[64];
        snprintf(line, sizeof(line), "CLUSTER %s", SUBCOMMANDS[i][0]);
        const char *got = fake_ask(fake, 1, line);
        ck_assert_msg(strstr(got, SUBCOMMANDS[i][1]) != NULL, "%s: %s", line, got);
    }
    fake_free(fake);
}
END_TEST

TEST(a_member_without_a_cluster_port_is_shown_as_noaddr)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake->members[1].cluster_port = 0;
    fake->members[1].cluster_ip[0] = fake->members[1].cluster_host[0] = '\0';
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLUSTER NODES"), " :0@0 master,noaddr - "));
    const char *shards = strstr(fake_ask(fake, 1, "CLUSTER SHARDS"), "$4\r\nport\r\n:0\r\n");
    ck_assert_ptr_nonnull(shards);
    ck_assert_int_eq(strncmp(strstr(shards, "health"), "health\r\n$4\r\nfail\r\n", 18), 0);
    fake->members[1].live = false;
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "CLUSTER NODES"), " :0@0 master,fail,noaddr - "));
    fake_free(fake);
}
END_TEST

TEST(slots_without_a_quorum_are_not_ok)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake->view.lost = fake->view.unserved = fake->place.partitions_count / 4;
    const char *info = fake_ask(fake, 1, "CLUSTER INFO");
    ck_assert_ptr_nonnull(strstr(info, "cluster_slots_assigned:16384\r\ncluster_slots_ok:12288\r\n"
                                       "cluster_slots_pfail:0\r\ncluster_slots_fail:4096\r\n"));
    fake_free(fake);
}
END_TEST

/* Clients such as ioredis refuse to connect if cluster_state is fail. */
TEST(a_node_without_slots_reports_the_state_of_the_cluster)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);

    fake->view.partitions_count = fake->view.partitions_reachable = 0;
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLUSTER INFO"), "cluster_state:ok\r\n"));
    fake->view.lost = fake->view.unserved = fake->place.partitions_count;
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLUSTER INFO"), "cluster_state:fail\r\n"));
    fake_free(fake);
}
END_TEST

TEST(a_node_that_is_not_serving_replies_loading_but_allows_info)
{
    struct fake *fake = fake_ready(LISTENER_CLUSTER);
    fake->view.serving = fake->view.ready = false;
    fake->view.waiting = "waiting for members n2 n3";
    fake->view.place = NULL;
    fake->now.ns += 5000000000;
    expect(fake, "GET k", "-LOADING Ringfort is waiting for members n2 n3\r\n");
    expect(fake, "SCAN 0", "-LOADING Ringfort is waiting for members n2 n3\r\n");
    expect(fake, "PING", "+PONG\r\n");
    expect_prefix(fake, "HELLO", "*14\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO"), "loading:1\r\n"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLUSTER INFO"), "cluster_state:fail\r\n"));
    expect(fake, "CLUSTER SLOTS", "*0\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.STATUS"), "waiting for members n2 n3"));
    ck_assert_uint_eq(fake->started, 0);
    fake_free(fake);
}
END_TEST

TEST(a_command_waits_while_the_node_starts)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->view.serving = fake->view.ready = false;
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO"), "loading:0\r\n"));
    expect(fake, "SET k v", "");
    expect(fake, "PING", ""); /* PING waits behind SET. */
    ck_assert_uint_eq(fake->started, 0);
    fake->now.ns = timers_deadline_ns(fake->clients->timers);
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake->view.serving = fake->view.ready = true;
    fake->now.ns = timers_deadline_ns(fake->clients->timers);
    timers_run(fake->clients->timers, fake->now);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_node_that_is_not_ready_still_attempts_commands)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->view.ready = false;
    fake->view.waiting = "waiting for members n2 n3";
    fake->now.ns += 5000000000;
    expect(fake, "RF.WITH R 1 GET k", "$-1\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO"), "loading:1\r\n"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO"), "serving:0\r\n"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.STATUS"), "waiting for members n2 n3"));
    fake->view.ready = true;
    fake->view.waiting = NULL;
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO"), "loading:0\r\n"));
    fake_free(fake);
}
END_TEST

TEST(requirepass_requires_authentication)
{
    struct fake *fake = fake_new(1);
    snprintf(fake->options.requirepass, sizeof(fake->options.requirepass), "secret");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "GET k", "-NOAUTH Authentication required.\r\n");
    expect(fake, "PING", "-NOAUTH Authentication required.\r\n");
    expect(fake, "nosuch", "-ERR unknown command 'nosuch', with args beginning with: \r\n");
    expect(fake, "MULTI", "-NOAUTH Authentication required.\r\n");
    expect(fake, "HSET h f v", "-NOAUTH Authentication required.\r\n");
    expect_prefix(fake, "HELLO 3", "-NOAUTH HELLO must be called with the client already");
    expect_prefix(fake, "HELLO 3 AUTH default wrong foo",
                  "-WRONGPASS"); /* The first error is reported. */
    expect(fake, "AUTH wrong",
           "-WRONGPASS invalid username-password pair or user is disabled.\r\n");
    expect(fake, "AUTH nobody secret",
           "-WRONGPASS invalid username-password pair or user is disabled.\r\n");
    expect_prefix(fake, "HELLO 3 AUTH default secret", "%7\r\n");
    expect(fake, "GET k", "_\r\n");
    expect(fake, "RESET", "+RESET\r\n");
    expect(fake, "GET k", "-NOAUTH Authentication required.\r\n");
    expect(fake, "AUTH secret", "+OK\r\n");
    expect(fake, "GET k", "$-1\r\n");
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "CONFIG GET requirepass"), "secret"));
    fake_free(fake);
}
END_TEST

TEST(info_has_the_fields_that_tools_read)
{
    static const char *const FIELDS[] = {
        "redis_version:8.4.0",
        "ringfort_version:",
        "redis_mode:standalone",
        "uptime_in_seconds:",
        "connected_clients:1",
        "blocked_clients:0",
        "used_memory:",
        "maxmemory_policy:noeviction",
        "number_of_cached_scripts:0",
        "loading:0",
        "rdb_bgsave_in_progress:0",
        "aof_rewrite_in_progress:0",
        "aof_delayed_fsync:0",
        "total_commands_processed:",
        "total_connections_received:1",
        "instantaneous_ops_per_sec:",
        "keyspace_hits:",
        "keyspace_misses:",
        "role:master",
        "master_repl_offset:0",
        "used_cpu_sys:",
        "cluster_enabled:0",
        "db0:keys=2,expires=1,",
        "db5:keys=1,expires=0,",
        "# Ringfort",
        "hedges_sent:0",
        "run_id:0000",
    };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "MSET a 1 b 2", "+OK\r\n");
    expect(fake, "SET b 2 EX 100", "+OK\r\n");
    expect(fake, "SELECT 5", "+OK\r\n");
    expect(fake, "SET c 3", "+OK\r\n");
    char info[65536];
    snprintf(info, sizeof(info), "%s", fake_ask(fake, 1, "INFO"));
    for (unsigned i = 0; i < ARRAY_COUNT(FIELDS); i++) {
        ck_assert_msg(strstr(info, FIELDS[i]) != NULL, "%s", FIELDS[i]);
    }
    const char *two = fake_ask(fake, 1, "INFO cluster commandstats");
    ck_assert_ptr_nonnull(strstr(two, "cmdstat_set:calls=2,usec="));
    ck_assert_ptr_null(strstr(two, "# Server"));
    expect(fake, "GET", "-ERR wrong number of arguments for 'get' command\r\n");
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "INFO errorstats"), "errorstat_ERR:count=1\r\n"));
    fake_free(fake);
}
END_TEST

TEST(config_set_cannot_exceed_limits_fixed_at_startup)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE); /* 10000 clients, values of 64 MB. */
    expect(fake, "CONFIG SET max-clients 9999", "+OK\r\n");
    expect(fake, "CONFIG SET max-clients 10000", "+OK\r\n");
    expect(fake, "CONFIG SET max-clients 10001",
           "-ERR CONFIG SET failed (possibly related to argument 'max-clients') - the maximum is "
           "10000, the value at startup; restart each node with a higher value to raise it\r\n");
    expect_prefix(fake, "CONFIG SET maxclients 10001", "-ERR CONFIG SET failed");
    expect(fake, "CONFIG SET max-value-bytes 67108863", "+OK\r\n");
    expect(fake, "CONFIG SET max-value-bytes 67108864", "+OK\r\n");
    expect(
        fake, "CONFIG SET max-value-bytes 67108865",
        "-ERR CONFIG SET failed (possibly related to argument 'max-value-bytes') - the maximum is "
        "67108864, the value at startup; restart each node with a higher value to raise it\r\n");
    expect(fake, "CONFIG SET peer-queue-max-bytes 1mb",
           "-ERR CONFIG SET failed (possibly related to argument 'peer-queue-max-bytes') - "
           "can't set immutable config; changing it needs a restart\r\n");
    /* Output limits can be raised at any time. */
    expect(fake, "CONFIG SET client-output-max-bytes 1mb", "+OK\r\n");
    expect(fake, "CONFIG SET client-output-buffer-limit \"normal 1mb 1mb 1\"",
           "-ERR CONFIG SET failed (possibly related to argument 'client-output-buffer-limit') - "
           "normal clients have no soft limit; use 0 0\r\n");
    expect(fake, "CONFIG SET client-output-buffer-limit \"normal 0 0 0\"", "+OK\r\n");
    ck_assert_uint_eq(fake->options.client_output_max_bytes, OPTIONS_OUTPUT_MAX);
    ck_assert_uint_eq(fake->options.max_clients, 10000);
    ck_assert_uint_eq(fake->options.max_value_bytes, 67108864);
    fake_free(fake);
}
END_TEST

TEST(config_set_is_all_or_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "CONFIG SET maxclients 7 request-timeout-ms 300", "+OK\r\n");
    ck_assert_uint_eq(fake->options.max_clients, 7);
    expect(fake, "CONFIG GET maxclients", "*2\r\n$10\r\nmaxclients\r\n$1\r\n7\r\n");
    expect(fake, "CONFIG SET maxmemory-clients 2gb", "+OK\r\n");
    expect(fake, "CONFIG GET maxmemory-clients",
           "*2\r\n$17\r\nmaxmemory-clients\r\n$10\r\n2147483648\r\n");
    expect_prefix(fake, "CONFIG SET maxclients 8 request-timeout-ms 1",
                  "-ERR CONFIG SET failed (possibly related to argument 'request-timeout-ms') - ");
    ck_assert_uint_eq(fake->options.max_clients, 7);
    expect(fake, "CONFIG SET max-clients 5 maxclients 6",
           "-ERR CONFIG SET failed (possibly related to argument 'maxclients') - duplicate "
           "parameter\r\n");
    expect(fake, "CONFIG SET maxclients 5 MAX-clients 6",
           "-ERR CONFIG SET failed (possibly related to argument 'max-clients') - duplicate "
           "parameter\r\n");
    ck_assert_uint_eq(fake->options.max_clients, 7);
    expect(fake, "CONFIG SET requirepass \"abc\\x00def\"",
           "-ERR CONFIG SET failed (possibly related to argument 'requirepass') - the value must "
           "not contain a NUL byte\r\n");
    expect(fake, "CONFIG SET n 3 port 6379 hash-max-ziplist-entries 20",
           "+OK\r\n"); /* An immutable option accepts its current value. */
    expect(fake, "CONFIG GET hash-max-listpack-entries",
           "*2\r\n$25\r\nhash-max-listpack-entries\r\n$2\r\n20\r\n");
    expect(
        fake, "CONFIG SET hash-max-listpack-entries 1 daemonize yes",
        "-ERR CONFIG SET failed (possibly related to argument 'daemonize') - can't set immutable "
        "config\r\n");
    expect(fake, "CONFIG GET hash-max-ziplist-entries",
           "*2\r\n$24\r\nhash-max-ziplist-entries\r\n$2\r\n20\r\n");
    expect(fake, "CONFIG SET n 5",
           "-ERR CONFIG SET failed (possibly related to argument 'n') - can't set immutable "
           "config\r\n");
    expect(fake, "CONFIG SET save \"\"", "+OK\r\n");
    expect_prefix(fake, "CONFIG SET hz 20 maxmemory-policy lru", "-ERR CONFIG SET failed");
    expect_prefix(fake, "CONFIG SET appendonly maybe", "-ERR CONFIG SET failed");
    expect(fake, "CONFIG GET save appendonly",
           "*4\r\n$4\r\nsave\r\n$0\r\n\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n");
    expect(fake, "CONFIG SET appendonly YES appendfsync always", "+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(config_set_accepts_what_frameworks_ask_for_but_no_more_durability)
{
    struct fake *fake = fake_new(1);

    fake->options.sync = SYNC_INTERVAL;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "CONFIG SET maxmemory 1mb maxmemory-policy allkeys-lru save \"900 1\"", "+OK\r\n");
    expect(fake, "CONFIG GET maxmemory", "*2\r\n$9\r\nmaxmemory\r\n$7\r\n1048576\r\n");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO memory"), "policy:allkeys-lru"));
    expect(fake, "CONFIG SET appendonly no appendfsync no", "+OK\r\n");
    expect(fake, "CONFIG GET appendfsync", "*2\r\n$11\r\nappendfsync\r\n$8\r\neverysec\r\n");
    expect_prefix(fake, "CONFIG SET appendfsync always", "-ERR CONFIG SET failed");
    expect(fake, "CONFIG REWRITE", "+OK\r\n");
    expect(fake, "CONFIG SET loglevel verbose", "+OK\r\n");
    ck_assert_int_eq(fake->options.log_level, OPTION_LOG_DEBUG);
    expect_prefix(fake, "CONFIG REWRITE", "-ERR Rewriting config file");
    expect(fake, "CONFIG SET loglevel notice\r\nCONFIG REWRITE", "+OK\r\n+OK\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_setting_of_the_cluster_applies_only_after_its_commit)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->txn_outcome = OUTCOME_NO_QUORUM;
    expect_prefix(fake, "CONFIG SET timeout 5", "-TRYAGAIN");
    expect_prefix(fake, "CONFIG SET timeout 5 hedge-ms 7", "-TRYAGAIN");
    ck_assert_uint_eq(fake->options.client_idle_s, 0);
    fake->txn_outcome = OUTCOME_DONE;
    expect(fake, "CONFIG SET client-output-buffer-limit \"normal 256mb 0 0\" masterauth p",
           "+OK\r\n");
    expect(fake, "RF.CONFIG LIST",
           "*4\r\n$23\r\nclient-output-max-bytes\r\n$5\r\n256mb\r\n"
           "$10\r\nmasterauth\r\n$5\r\n(set)\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_draining_node_only_finishes_running_commands)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "SET k v\r\n");
    clients_drain(fake->clients, fake->now, true);
    ck_assert(!clients_are_idle(fake->clients));
    fake_send(fake, 1, "GET other\r\nPING\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n"); /* The later commands get no reply. */
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(a_key_or_value_over_its_limit_is_refused)
{
    struct fake *fake = fake_new(1);
    struct buf in;
    fake->options.max_value_bytes = 1024;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    buf_init(&in, 8 << 20);
    for (int size = 1023; size <= 1025; size++) {
        buf_clear(&in);
        buf_printf(&in, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n", size, size, 0);
        fake_send_bytes(fake, 1, buf_bytes(&in));
        ck_assert_str_eq(fake_read(fake, 1), size <= 1024
                                                 ? "+OK\r\n"
                                                 : "-ERR string exceeds maximum allowed size "
                                                   "(max-value-bytes)\r\n");
    }
    for (int size = KEY_USER_MAX - 1; size <= KEY_USER_MAX; size++) {
        buf_clear(&in);
        buf_printf(&in, "*2\r\n$3\r\nGET\r\n$%d\r\n", size);
        memset(buf_reserve(&in, (size_t)size), 'k', (size_t)size);
        buf_printf(&in, "\r\n");
        fake_send_bytes(fake, 1, buf_bytes(&in));
        ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n");
    }
    buf_release(&in);
    fake_free(fake);
}
END_TEST

TEST(client_list_id_shows_each_connection_once)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    for (unsigned client = 1; client <= 3; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
    }
    fake_ask(fake, 2, "QUIT");
    const char *listed = fake_ask(fake, 1, "CLIENT LIST ID 3 -1 2 1 99 3");
    for (const char *number = "13"; *number != 0; number++) {
        listed = strstr(listed, "id=");
        ck_assert_ptr_nonnull(listed);
        ck_assert_int_eq(listed[3], *number);
        listed += 3;
    }
    ck_assert_ptr_null(strstr(listed, "\nid="));
    fake_free(fake);
}

TEST(unread_output_appears_in_client_list_and_info)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    clients_on_blocked(fake->clients, fake->now, 2, 70000);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLIENT LIST"), " omem=70000 "));
    ck_assert_ptr_nonnull(
        strstr(fake_ask(fake, 1, "INFO clients"), "client_recent_max_output_buffer:70000\r"));
    fake_free(fake);
}

TEST(expensive_commands_limit_their_arguments)
{
    static const char *const EXPENSIVE[] = {"COMMAND INFO", "COMMAND DOCS",
                                            "CONFIG GET",   "CLIENT LIST ID 1",
                                            "INFO",         "LATENCY HISTOGRAM"};
    struct fake *fake = fake_new(1);
    char line[3 * COMMAND_EXPENSIVE_ARGS_MAX];

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    for (size_t i = 0; i < ARRAY_COUNT(EXPENSIVE); i++) {
        size_t size = (size_t)snprintf(line, sizeof(line), "%s", EXPENSIVE[i]);
        for (unsigned count = 0; count < COMMAND_EXPENSIVE_ARGS_MAX; count++) {
            line[size++] = ' ';
            line[size++] = '1';
        }
        line[size] = 0;
        ck_assert_ptr_nonnull(
            strstr(fake_ask(fake, 1, line), "takes at most 1024 arguments at a time\r\n"));
    }
    fake_free(fake);
}

UNIT_MAIN(expensive_commands_limit_their_arguments, unread_output_appears_in_client_list_and_info,
          client_list_id_shows_each_connection_once,
          cluster_mode_shows_each_slot_once_with_a_live_primary,
          cluster_mode_follows_the_rules_of_redis_cluster, a_command_waits_while_the_node_starts,
          a_member_without_a_cluster_port_is_shown_as_noaddr, slots_without_a_quorum_are_not_ok,
          a_node_without_slots_reports_the_state_of_the_cluster,
          a_node_that_is_not_serving_replies_loading_but_allows_info,
          requirepass_requires_authentication, info_has_the_fields_that_tools_read,
          config_set_accepts_what_frameworks_ask_for_but_no_more_durability,
          a_setting_of_the_cluster_applies_only_after_its_commit, config_set_is_all_or_nothing,
          config_set_cannot_exceed_limits_fixed_at_startup,
          a_node_that_is_not_ready_still_attempts_commands,
          a_draining_node_only_finishes_running_commands, a_key_or_value_over_its_limit_is_refused)
