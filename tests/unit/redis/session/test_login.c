/* tests/unit/redis/session/test_login.c - unauthenticated clients, password guessing, and commands
 * that must not claim or show too much. */
#include "redis/session/login.h"
#include "redis/session/symptoms.h"
#include "tests/lib/fakes/clients_fake.h"

enum { IDS = 128 };

static struct fake *given(uint32_t max_clients)
{
    struct fake *fake = fake_new(1);

    snprintf(fake->options.requirepass, sizeof(fake->options.requirepass), "secret");
    fake->options.max_clients = max_clients;
    fake_start(fake);
    return fake;
}

static void pass_ms(struct fake *fake, unsigned ms)
{
    for (unsigned i = 0; i < ms; i++) {
        fake->now.ns += 1000000;
        if (timers_deadline_ns(fake->clients->timers) <= fake->now.ns) {
            timers_run(fake->clients->timers, fake->now);
        }
    }
}

static unsigned refusals(struct fake *fake, uint64_t client)
{
    unsigned count = 0;

    for (const char *at = fake_read(fake, client); (at = strstr(at, "-WRONGPASS")) != NULL; at++) {
        count++;
    }
    return count;
}

TEST(unauthenticated_clients_displace_only_each_other)
{
    struct fake *fake = given(2);

    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "AUTH secret", "+OK\r\n");
    for (uint64_t id = 2; id < 100; id++) {
        fake_open(fake, id, LISTENER_STANDALONE);
    }
    ck_assert(fake->of[2].closed && !fake->of[1].closed);
    expect_of(fake, 90, "AUTH secret", "+OK\r\n");
    expect_of(fake, 91, "AUTH secret", "-ERR max number of clients reached\r\n");
    fake_open(fake, 100, LISTENER_STANDALONE);
    expect_of(fake, 100, "AUTH secret", "-ERR max number of clients reached\r\n");
    ck_assert(fake->of[91].closed && fake->of[100].closed);
    ck_assert_uint_eq(fake->logged, 0);
    fake_free(fake);
}

static const char FULL[] = "-ERR max number of clients reached\r\n";

/* Open a connection and send `command`. Return true unless the reply is an error. */
static bool logs_in(struct fake *fake, uint64_t id, const char *command)
{
    fake_open(fake, id, LISTENER_STANDALONE);
    return fake_ask(fake, id, command)[0] != '-';
}

TEST(operators_have_eight_slots_beyond_the_limit_even_if_it_is_lowered)
{
    static const char HELLO[] = "HELLO 2 AUTH default secret SETNAME " LOGIN_OPERATOR_NAME;
    struct fake *fake = given(20);

    for (uint64_t id = 1; id <= 20; id++) {
        ck_assert(logs_in(fake, id, "AUTH secret"));
    }
    fake->options.max_clients = 2;
    ck_assert(!logs_in(fake, 21, "HELLO 2 AUTH default secret SETNAME shop"));
    ck_assert(!logs_in(fake, 22, "HELLO 2 AUTH default wrong SETNAME " LOGIN_OPERATOR_NAME));
    clients_on_closed(fake->clients, fake->now, 22);
    for (uint64_t id = 30; id < 30 + LOGIN_CLI_SLOTS; id++) {
        ck_assert(logs_in(fake, id, HELLO));
    }
    ck_assert(!logs_in(fake, 40, HELLO));
    clients_on_closed(fake->clients, fake->now, 30);
    ck_assert(logs_in(fake, 41, HELLO));
    fake_free(fake);
}

TEST(only_a_user_who_may_see_the_status_gets_the_slot_of_an_operator)
{
    struct fake *fake = given(1);

    ck_assert(logs_in(fake, 1, "AUTH secret"));
    expect(fake, "ACL SETUSER shop on >pw ~* +@read", "+OK\r\n");
    expect(fake, "ACL SETUSER monitor on >pw +rf.status", "+OK\r\n");
    ck_assert(!logs_in(fake, 2, "HELLO 2 AUTH shop pw SETNAME " LOGIN_OPERATOR_NAME));
    ck_assert(!logs_in(fake, 3, "HELLO 2 AUTH shop wrong SETNAME " LOGIN_OPERATOR_NAME));
    expect_of(fake, 3, "AUTH shop pw", FULL);
    ck_assert(logs_in(fake, 4, "HELLO 2 AUTH monitor pw SETNAME " LOGIN_OPERATOR_NAME));
    fake_free(fake);
}

#define AS_OPERATOR " SETNAME " LOGIN_OPERATOR_NAME

TEST(connections_without_a_login_take_no_slot_of_an_operator)
{
    struct fake *fake = given(20);

    for (uint64_t id = 1; id <= 20; id++) {
        ck_assert(logs_in(fake, id, "AUTH secret"));
    }
    fake->options.max_clients = 2;
    for (uint64_t id = 30; id < 30 + LOGIN_CLI_SLOTS; id++) {
        ck_assert(!logs_in(fake, id, "HELLO 2" AS_OPERATOR));
        clients_on_open(fake->clients, fake->now, id + 10, LISTENER_STANDALONE,
                        LOGIN_CLI_ADDRESS ":1");
    }
    for (uint64_t id = 50; id < 50 + LOGIN_CLI_SLOTS; id++) {
        ck_assert(logs_in(fake, id, "HELLO 2 AUTH default secret" AS_OPERATOR));
    }
    expect_of(fake, 30, "AUTH secret", FULL);
    fake_free(fake);
}

TEST(an_open_default_user_passes_no_slot_of_an_operator_to_another_user)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.max_clients = 1;
    expect(fake, "ACL SETUSER shop on >pw ~* +@read +ping", "+OK\r\n");
    expect(fake, "ACL SETUSER monitor on >pw +rf.status +ping", "+OK\r\n");
    ck_assert(!logs_in(fake, 2, "HELLO 2 AUTH shop pw" AS_OPERATOR));
    ck_assert(logs_in(fake, 3, "HELLO 2" AS_OPERATOR));
    expect_of(fake, 3, "AUTH monitor pw", "+OK\r\n");
    expect_of(fake, 3, "AUTH shop pw", FULL);
    clients_on_open(fake->clients, fake->now, 4, LISTENER_STANDALONE, LOGIN_CLI_ADDRESS ":1");
    expect_of(fake, 4, "AUTH shop pw", FULL);

    expect(fake, "ACL SETUSER default -rf.status", "+OK\r\n");
    (void)logs_in(fake, 5, "HELLO 2" AS_OPERATOR);
    expect_of(fake, 5, "PING", FULL);
    ck_assert(logs_in(fake, 6, "HELLO 2 AUTH monitor pw" AS_OPERATOR));
    pass_ms(fake, 600);
    expect_of(fake, 6, "PING", "+PONG\r\n");
    expect_of(fake, 6, "RESET", "+RESET\r\n");
    expect_of(fake, 6, "PING", FULL);
    expect(fake, "AUTH shop pw", "+OK\r\n"); /* An ordinary slot stays with its connection. */
    fake_free(fake);
}

TEST(a_client_that_is_refused_at_its_first_command_is_a_symptom)
{
    struct fake *fake = given(1);

    ck_assert(logs_in(fake, 1, "AUTH secret"));
    ck_assert(!logs_in(fake, 2, "PING") && !logs_in(fake, 3, "PING"));
    pass_ms(fake, 1000);
    clients_on_stats(fake->clients, fake->now);
    ck_assert_uint_eq(clients_symptoms(fake->clients, fake->now), 1U << SYMPTOM_NO_CONNECTION);
    fake_free(fake);
}

TEST(a_silent_client_waits_half_a_second_for_a_slot)
{
    struct fake *fake = given(1);

    ck_assert(logs_in(fake, 1, "AUTH secret"));
    for (uint64_t id = 2; id < 2 + 33; id++) {
        fake_open(fake, id, LISTENER_STANDALONE);
    }
    ck_assert_str_eq(fake_read(fake, 2), FULL); /* Only 32 may wait. */
    pass_ms(fake, 499);
    ck_assert(!fake->of[3].closed);
    pass_ms(fake, 1);
    ck_assert_str_eq(fake_read(fake, 3), FULL);
    ck_assert(fake->of[3].closed && fake->of[34].closed);

    fake_open(fake, 40, LISTENER_STANDALONE);
    clients_on_closed(fake->clients, fake->now, 1);
    pass_ms(fake, 500);
    expect_of(fake, 40, "AUTH secret", "+OK\r\n");
    fake_free(fake);
}

TEST(a_node_is_full_until_five_seconds_after_a_refusal)
{
    struct fake *fake = given(2);

    ck_assert(logs_in(fake, 1, "AUTH secret"));
    ck_assert(logs_in(fake, 2, "HELLO 2 AUTH default secret SETNAME " LOGIN_OPERATOR_NAME));
    ck_assert(!login_is_full(fake->clients));
    clients_on_closed(fake->clients, fake->now, 2);
    ck_assert(logs_in(fake, 3, "AUTH secret"));
    ck_assert(login_is_full(fake->clients));
    ck_assert(!logs_in(fake, 4, "AUTH secret"));
    clients_on_closed(fake->clients, fake->now, 3);
    pass_ms(fake, 4999);
    (void)fake_ask(fake, 1, "PING");
    ck_assert(login_is_full(fake->clients));
    pass_ms(fake, 1);
    (void)fake_ask(fake, 1, "PING");
    ck_assert(!login_is_full(fake->clients));
    fake_free(fake);
}

TEST(unauthenticated_clients_lose_their_buffers_first_and_log_nothing)
{
    static char filler[60000];
    struct fake *fake = given(100);

    fake->options.clients_max_bytes = 256 * 1024;
    memset(filler, 'x', sizeof(filler) - 1);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "AUTH secret", "+OK\r\n");
    fake_send(fake, 1, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$100000\r\n");
    fake_send(fake, 1, filler);
    for (uint64_t id = 2; id < 40; id++) {
        fake_open(fake, id, LISTENER_STANDALONE);
        fake_send(fake, id, filler + 40000);
    }
    ck_assert(fake->of[2].closed && !fake->of[1].closed);
    clients_on_blocked(fake->clients, fake->now, 39, 1); /* The client does not read its replies. */
    fake_open(fake, 40, LISTENER_STANDALONE);
    fake_send(fake, 40, "POST / HTTP/1.1\r\n");
    ck_assert(fake->of[39].closed && fake->of[40].closed);
    ck_assert_uint_eq(fake->logged, 0);
    fake_free(fake);
}

TEST(pipelined_guesses_are_slowed_and_other_clients_are_served)
{
    struct fake *fake = given(100);

    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "AUTH secret", "+OK\r\n");
    fake_open(fake, 2, LISTENER_STANDALONE);
    for (int i = 0; i < 50; i++) {
        fake_send(fake, 2, "AUTH a\r\nHELLO 2 AUTH default b\r\n");
    }
    ck_assert_uint_eq(refusals(fake, 2), 10);
    expect(fake, "PING", "+PONG\r\n");
    clients_on_open(fake->clients, fake->now, 3, LISTENER_STANDALONE, "10.0.0.2:1");
    expect_of(fake, 3, "AUTH secret", "+OK\r\n");
    fake_open(fake, 4, LISTENER_STANDALONE);
    expect_of(fake, 4, "AUTH secret", ""); /* A fast reply would reveal the right password. */
    pass_ms(fake, 120);
    ck_assert_str_eq(fake_read(fake, 4), "+OK\r\n");
    pass_ms(fake, 5000);
    unsigned count = refusals(fake, 2);
    ck_assert(count >= 5 && count <= 12);
    fake_free(fake);
}

TEST(guesses_over_many_connections_share_one_rate)
{
    struct fake *fake = given(IDS);
    unsigned count = 0;

    for (uint64_t id = 1; id < IDS; id++) {
        fake_open(fake, id, LISTENER_STANDALONE);
        fake_send(fake, id, "AUTH a\r\n");
    }
    pass_ms(fake, 300);
    for (uint64_t id = 1; id < IDS; id++) {
        count += refusals(fake, id);
    }
    ck_assert(count > 10 && count <= 10 + 21);
    pass_ms(fake, 62000);
    expect(fake, "AUTH secret", "+OK\r\n"); /* The bucket of the address has emptied. */
    fake_free(fake);
}

TEST(save_and_reload_commands_report_no_success)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect_prefix(fake, "SAVE", "-ERR Ringfort writes no RDB snapshot");
    expect_prefix(fake, "BGSAVE SCHEDULE", "-ERR Ringfort writes no RDB snapshot");
    expect_prefix(fake, "BGREWRITEAOF", "-ERR Ringfort has no append-only file");
    expect(fake, "LASTSAVE", ":0\r\n");
    snprintf(fake->options.users_file, sizeof(fake->options.users_file), "users");
    expect_prefix(fake, "ACL LOAD", "-ERR nothing was loaded or saved");
    fake_free(fake);
}

TEST(the_slow_log_shows_no_password)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "CONFIG SET slowlog-log-slower-than 0", "+OK\r\n");
    fake_ask(fake, 1, "CONFIG SET requirepass two hunter2");
    fake_ask(fake, 1, "CONFIG SET tls-key-file-pass hunter2");
    fake_ask(fake, 1, "ACL DRYRUN default AUTH hunter2");
    const char *log = fake_ask(fake, 1, "SLOWLOG GET");
    ck_assert_ptr_nonnull(strstr(log, "DRYRUN"));
    ck_assert_ptr_null(strstr(log, "hunter2"));
    fake_free(fake);
}

UNIT_MAIN(connections_without_a_login_take_no_slot_of_an_operator,
          an_open_default_user_passes_no_slot_of_an_operator_to_another_user,
          unauthenticated_clients_displace_only_each_other,
          operators_have_eight_slots_beyond_the_limit_even_if_it_is_lowered,
          only_a_user_who_may_see_the_status_gets_the_slot_of_an_operator,
          a_client_that_is_refused_at_its_first_command_is_a_symptom,
          a_silent_client_waits_half_a_second_for_a_slot,
          a_node_is_full_until_five_seconds_after_a_refusal,
          unauthenticated_clients_lose_their_buffers_first_and_log_nothing,
          pipelined_guesses_are_slowed_and_other_clients_are_served,
          guesses_over_many_connections_share_one_rate, save_and_reload_commands_report_no_success,
          the_slow_log_shows_no_password)
