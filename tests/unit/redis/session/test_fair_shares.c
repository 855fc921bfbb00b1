/* tests/unit/redis/session/test_fair_shares.c - admission control with several users. */
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/account.h"
#include "redis/session/admission.h"
#include "redis/session/inflight.h"
#include "tests/lib/fakes/clients_fake.h"

/* Client 1 is "default", client 2 is "light", and the others are "heavy". */
enum { LIGHT = 2, HEAVY = 3, HEAVY_END = HEAVY + 40 };
enum { TURN_GETS = 25, PAUSE_NS = 400000 }; /* On the default settings. */

static void add_users(struct fake *fake)
{
    fake->users_file = bytes_of("user light on >p ~* +@all\nuser heavy on >p ~* +@all\n");
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    for (uint64_t client = LIGHT; client < HEAVY_END; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
        expect_of(fake, client, client == LIGHT ? "AUTH light p" : "AUTH heavy p", "+OK\r\n");
    }
}

static struct fake *node_with_users(void)
{
    struct fake *fake = fake_new(1);

    add_users(fake);
    return fake;
}

/* Return a node on which "light" is active, and whose operations wait for fake_answer. */
static struct fake *shared_node(void)
{
    struct fake *fake = node_with_users();

    expect_of(fake, LIGHT, "GET k", "$-1\r\n");
    fake->later = true;
    return fake;
}

static void pass(struct fake *fake, uint64_t ns)
{
    fake->now.ns += ns;
    timers_run(fake->clients->timers, fake->now);
}

static void send_gets(struct fake *fake, uint64_t client, unsigned count)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&text, "GET k%u\r\n", i);
    }
    fake_send_bytes(fake, client, buf_bytes(&text));
    buf_release(&text);
}

static void flood(struct fake *fake)
{
    for (uint64_t client = HEAVY; client < HEAVY_END; client++) {
        send_gets(fake, client, 100);
    }
}

static void send_from_all(struct fake *fake, const char *text)
{
    for (uint64_t client = HEAVY; client < HEAVY_END; client++) {
        fake_send(fake, client, text);
    }
}

/* Return the number of replies of `size` bytes that "heavy" has got since the last call. */
static size_t heavy_replies(struct fake *fake, size_t size)
{
    size_t count = 0;

    for (uint64_t client = HEAVY; client < HEAVY_END; client++) {
        count += strlen(fake_read(fake, client)) / size;
    }
    return count;
}

/* ---- Turns ---- */

TEST(a_lone_user_gets_the_whole_window_and_another_user_still_starts_at_once)
{
    struct fake *fake = node_with_users();

    fake->later = true;
    flood(fake);
    ck_assert_uint_eq(inflight_count(fake->clients), admission_window(fake->clients));
    fake_send(fake, LIGHT, "GET k\r\n");
    fake_answer(fake, admission_window(fake->clients));
    ck_assert_str_eq(fake_read(fake, LIGHT), "$-1\r\n");
    fake_free(fake);
}
END_TEST

/* The flood is four times the window, which has shrunk. It does not matter whether its user still
 * counts as active. */
TEST(a_user_keeps_its_part_of_a_window_that_another_user_exceeds)
{
    for (unsigned idle_seconds = 0; idle_seconds <= 3; idle_seconds += 3) {
        struct fake *fake = node_with_users();
        fake->later = true;
        flood(fake);
        unsigned flood_count = inflight_count(fake->clients);
        for (unsigned i = 0; i < 2; i++) {
            pass(fake, fake->options.request_timeout_ms * NS_PER_MS);
            expect(fake, "PING", "+PONG\r\n"); /* An event tells the node the time. */
            admission_on_result(fake->clients, fake->options.request_timeout_ms);
        }
        ck_assert_uint_eq(admission_window(fake->clients), flood_count / 4);
        fake_send(fake, HEAVY_END - 1, "GET k\r\n");
        pass(fake, idle_seconds * NS_PER_SECOND);

        send_gets(fake, LIGHT, 100);
        const struct account *light =
            accounts_open(fake->clients, acl_find(fake->clients->acl, BYTES_LITERAL("light")));
        ck_assert(account_has_rivals(fake->clients, light) == (idle_seconds == 0));
        unsigned part = admission_window(fake->clients) / 4;
        ck_assert_uint_eq(inflight_count(fake->clients), flood_count + part);
        fake_answer(fake, fake->pending_count - part);
        ck_assert_str_eq(fake_read(fake, LIGHT), "$-1\r\n");
        pass(fake, 1);
        ck_assert_uint_eq(inflight_count(fake->clients), flood_count + part);
        fake_free(fake);
    }
}
END_TEST

TEST(a_user_pauses_after_each_turn_in_proportion_to_its_work_in_flight)
{
    struct fake *fake = shared_node();

    flood(fake);
    ck_assert_uint_eq(inflight_count(fake->clients), TURN_GETS);
    pass(fake, PAUSE_NS);
    ck_assert_uint_eq(inflight_count(fake->clients), TURN_GETS);
    pass(fake, 1);
    ck_assert_uint_eq(inflight_count(fake->clients), 2 * TURN_GETS);
    pass(fake, 2 * PAUSE_NS);
    ck_assert_uint_eq(inflight_count(fake->clients), 2 * TURN_GETS);
    fake_free(fake);
}
END_TEST

TEST(a_user_whose_work_is_done_waits_only_for_the_event_loop)
{
    struct fake *fake = shared_node();

    fake->later = false;
    flood(fake);
    for (unsigned i = 0; i < 10; i++) {
        ck_assert_uint_eq(heavy_replies(fake, strlen("$-1\r\n")), TURN_GETS);
        pass(fake, 1);
    }
    fake_free(fake);
}
END_TEST

TEST(spare_time_lengthens_the_turns_and_ends_the_pauses)
{
    struct fake *fake = shared_node();

    fake->spare_us = 800; /* This triples the turn. */
    flood(fake);
    ck_assert_uint_eq(inflight_count(fake->clients), 3 * TURN_GETS);
    fake->spare_us = 1;
    pass(fake, 1);
    ck_assert_uint_eq(inflight_count(fake->clients), 4 * TURN_GETS);
    fake->spare_us = 0;
    pass(fake, PAUSE_NS);
    ck_assert_uint_eq(inflight_count(fake->clients), 4 * TURN_GETS);
    fake_free(fake);
}
END_TEST

TEST(a_user_that_only_monitors_causes_no_turns)
{
    struct fake *fake = node_with_users();

    (void)fake_ask(fake, LIGHT, "INFO server");
    expect_of(fake, LIGHT, "PING", "+PONG\r\n");
    fake->later = true;
    flood(fake);
    ck_assert_uint_eq(inflight_count(fake->clients), admission_window(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(turns_end_when_the_other_user_has_become_idle)
{
    struct fake *fake = shared_node();

    pass(fake, 3 * NS_PER_SECOND);
    flood(fake);
    ck_assert_uint_eq(inflight_count(fake->clients), admission_window(fake->clients));
    fake_free(fake);
}
END_TEST

/* Let "light" send a GET every `gap_ms` to `there` for ten seconds. Return for how many
 * milliseconds "heavy" has had to take turns at `here`. */
static unsigned ms_in_turns(bool is_same_node, unsigned gap_ms, unsigned latency_ms)
{
    struct fake *there = node_with_users(), *here = is_same_node ? there : node_with_users();
    const struct account *heavy = NULL;
    unsigned count = 0;

    LIST_FOR (item, accounts_all(here->clients)) {
        const struct account *account = CONTAINER_OF(item, struct account, link);
        if (bytes_equal(account->user->name, BYTES_LITERAL("heavy"))) {
            heavy = account;
        }
    }
    there->second = is_same_node ? NULL : here;
    for (unsigned ms = 0; ms < 10000; ms++) {
        if (ms % gap_ms == 0) {
            there->later = true;
            fake_send(there, LIGHT, "GET k\r\n");
            there->later = false;
        }
        if (ms % gap_ms == latency_ms) {
            fake_answer_all(there);
            ck_assert_str_eq(fake_read(there, LIGHT), "$-1\r\n");
        }
        if (ms % 1000 == 999) {
            clients_on_stats(there->clients, there->now);
        }
        pass(there, NS_PER_MS);
        here->now = there->now;
        count += account_rivals_until_ns(here->clients, heavy) >= here->now.ns;
    }
    fake_free(here);
    if (!is_same_node) {
        fake_free(there);
    }
    return count;
}

TEST(the_time_in_turns_follows_what_the_other_user_asks_for)
{
    for (int is_same_node = 0; is_same_node <= 1; is_same_node++) {
        ck_assert_uint_le(ms_in_turns(is_same_node, 1000, 0), 1300);
        ck_assert_uint_ge(ms_in_turns(is_same_node, 1000, 0), 1000);
        ck_assert_uint_le(ms_in_turns(is_same_node, 250, 0), 4300);
        ck_assert_uint_ge(ms_in_turns(is_same_node, 100, 0), 9000);
        ck_assert_uint_ge(ms_in_turns(is_same_node, 10, 0), 9900);
    }
}
END_TEST

TEST(a_user_that_asks_for_little_because_it_is_delayed_stays_protected)
{
    ck_assert_uint_ge(ms_in_turns(true, 700, 699), 8500);
    ck_assert_uint_ge(ms_in_turns(false, 700, 699), 8500);
}
END_TEST

TEST(one_request_of_another_user_holds_a_flood_back_only_briefly)
{
    struct fake *fake = shared_node();

    flood(fake);
    ck_assert_uint_eq(inflight_count(fake->clients), TURN_GETS);
    pass(fake, 100 * NS_PER_MS);
    ck_assert_uint_eq(inflight_count(fake->clients), admission_window(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(large_commands_pause_only_for_what_exceeds_the_spare_time)
{
    struct fake *fake = shared_node();

    fake->spare_us = 2000; /* The pause after five commands that each cost a turn. */
    for (uint64_t client = HEAVY; client < HEAVY_END; client++) {
        fake_send(fake, client, "MGET");
        for (unsigned i = 0; i < TURN_GETS; i++) {
            fake_send(fake, client, " k");
        }
        fake_send(fake, client, "\r\n");
    }
    for (unsigned i = 0; i < 20; i++) {
        pass(fake, 1);
    }
    ck_assert_uint_eq(admission_queued_count(fake->clients), HEAVY_END - HEAVY - 6);
    fake_free(fake);
}
END_TEST

TEST(a_user_at_another_node_counts_as_soon_as_it_is_active)
{
    struct fake *there = node_with_users(), *here = node_with_users();

    there->second = here;
    expect_of(there, LIGHT, "GET k", "$-1\r\n");
    pass(there, 1);
    here->later = true;
    flood(here);
    ck_assert_uint_eq(inflight_count(here->clients), TURN_GETS);
    fake_free(here);
    fake_free(there);
}
END_TEST

TEST(one_connection_gets_as_much_of_a_full_window_as_forty)
{
    struct fake *fake = node_with_users();

    expect(fake, "CONFIG SET admitted-requests-max 8", "+OK\r\n");
    fake->later = true;
    flood(fake);
    send_gets(fake, LIGHT, 1000);
    for (unsigned i = 0; i < 1000; i++) {
        pass(fake, NS_PER_MS);
        fake_answer(fake, 0);
        ck_assert_uint_le(inflight_count(fake->clients), 16);
    }
    size_t light_count = strlen(fake_read(fake, LIGHT)) / strlen("$-1\r\n");
    ck_assert_uint_ge(light_count, 450);
    ck_assert_uint_le(light_count, 550);
    fake_free(fake);
}
END_TEST

TEST(commands_without_data_share_one_turn_over_all_connections)
{
    struct fake *fake = shared_node();

    for (unsigned i = 0; i < 25; i++) {
        send_from_all(fake, "PING\r\n");
    }
    for (unsigned i = 0; i < 5; i++) {
        expect_of(fake, LIGHT, "PING", "+PONG\r\n");
        ck_assert_uint_eq(heavy_replies(fake, strlen("+PONG\r\n")), 200);
        pass(fake, 1);
    }
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(an_expensive_request_takes_a_whole_turn_and_delays_no_small_one)
{
    static const char *const REQUESTS[][3] = {
        /* The start, a part that is repeated, and the end. */
        {"EVAL return 0\r\n", "", ""},
        {"MULTI\r\n", "INCR n\r\n", "EXEC\r\n"},
        {"MGET", " k", "\r\n"},
        {"SCAN 0\r\n", "", ""},
    };

    for (size_t i = 0; i < ARRAY_COUNT(REQUESTS); i++) {
        struct fake *fake = shared_node();
        for (uint64_t client = HEAVY + 1; client < HEAVY + 5; client++) {
            fake_send(fake, client, REQUESTS[i][0]);
            for (unsigned j = 0; j < TURN_GETS; j++) {
                fake_send(fake, client, REQUESTS[i][1]);
            }
            fake_send(fake, client, REQUESTS[i][2]);
        }
        ck_assert_uint_eq(admission_queued_count(fake->clients), 3);
        unsigned before = inflight_count(fake->clients);
        fake_send(fake, HEAVY, "GET k\r\n");
        ck_assert_uint_eq(inflight_count(fake->clients), before + 1);
        fake_free(fake);
    }
}
END_TEST

TEST(the_cost_of_large_replies_is_learned)
{
    enum { SIZE = 512 * 1024 };
    struct fake *fake = shared_node();
    struct buf set;

    buf_init(&set, SIZE_MAX);
    buf_printf(&set, "*3\r\n$3\r\nSET\r\n$1\r\nv\r\n$%d\r\n%0*d\r\n", SIZE, SIZE, 0);
    fake_send_bytes(fake, LIGHT, buf_bytes(&set));
    fake_answer_all(fake);
    fake_send(fake, HEAVY, "GET v\r\n");
    fake_answer_all(fake);
    ck_assert_uint_eq(heavy_replies(fake, SIZE), 1);
    send_from_all(fake, "GET v\r\n");
    ck_assert_uint_eq(inflight_count(fake->clients), 1);
    buf_release(&set);
    fake_free(fake);
}
END_TEST

/* Each reading of the clock takes `tick_ns`. A script reads it all the time. */
static uint64_t tick_ns;

static uint64_t ticking_clock(void)
{
    static uint64_t now_ns = NS_PER_SECOND;

    return now_ns += tick_ns;
}

TEST(the_time_of_scripts_is_learned)
{
    for (tick_ns = 0; tick_ns <= 1000; tick_ns += 1000) {
        struct fake *fake = fake_new(1);
        fake->clock_ns = ticking_clock;
        add_users(fake);
        expect_of(fake, LIGHT, "GET k", "$-1\r\n");
        expect_of(fake, HEAVY, "EVAL \"for i = 1, 1e6 do end\" 0", "$-1\r\n");
        fake->later = true;
        pass(fake, 1);
        send_from_all(fake, "EVAL \"for i = 1, 1e6 do end\" 0\r\n");
        ck_assert_uint_eq(inflight_count(fake->clients), tick_ns == 0 ? TURN_GETS : 1);
        fake_free(fake);
    }
}
END_TEST

TEST(blocked_clients_are_no_work_in_flight)
{
    struct fake *fake = shared_node();

    fake->later = false;
    for (uint64_t client = HEAVY + 2; client < HEAVY_END; client++) {
        fake_send(fake, client, "BLPOP queue 0\r\n");
        pass(fake, 1);
    }
    send_gets(fake, HEAVY, 100);
    for (unsigned i = 0; i < 6; i++) {
        pass(fake, 1);
    }
    ck_assert_uint_eq(heavy_replies(fake, strlen("$-1\r\n")), 100);
    fake_free(fake);
}
END_TEST

TEST(a_user_can_be_deleted_while_it_waits)
{
    struct fake *fake = shared_node();

    flood(fake);
    fake->later = false;
    expect(fake, "ACL DELUSER heavy", ":1\r\n");
    ck_assert_uint_eq(admission_queued_count(fake->clients), 0);
    clients_on_stats(fake->clients, fake->now);
    fake_answer_all(fake);
    clients_on_stats(fake->clients, fake->now);
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

/* ---- Limits ---- */

TEST(the_connections_of_a_user_share_its_requests_per_second)
{
    struct fake *fake = node_with_users();

    expect(fake, "ACL SETUSER heavy max-requests-per-second=100", "+OK\r\n");
    flood(fake);
    ck_assert_uint_eq(heavy_replies(fake, strlen("$-1\r\n")), 100);
    for (unsigned i = 0; i < 2000; i++) {
        pass(fake, NS_PER_MS);
    }
    ck_assert_uint_eq(heavy_replies(fake, strlen("$-1\r\n")), 200);
    expect(fake, "SLOWLOG LEN", ":0\r\n");
    expect_of(fake, LIGHT, "PING", "+PONG\r\n");

    expect(fake, "ACL SETUSER heavy max-requests-per-second=0", "+OK\r\n");
    for (unsigned i = 0; i < 200; i++) {
        pass(fake, 1);
    }
    ck_assert_uint_eq(heavy_replies(fake, strlen("$-1\r\n")), 3700);
    fake_free(fake);
}
END_TEST

/* Each request waits for a token first, and then for the window. */
TEST(requests_that_have_waited_for_the_limit_enter_a_full_window_in_their_order)
{
    enum { WINDOW = 4, RATE = 10, LATE = HEAVY + RATE, LATE_END = LATE + 3 };
    struct fake *fake = fake_new(1);

    fake->options.admitted_requests_max = WINDOW;
    add_users(fake);
    expect(fake, "ACL SETUSER heavy max-requests-per-second=10", "+OK\r\n");
    for (uint64_t client = HEAVY; client < LATE_END; client++) {
        fake->later = client >= LATE - WINDOW;
        send_gets(fake, client, 1);
    }
    for (uint64_t client = LATE; client < LATE_END; client++) {
        pass(fake, NS_PER_SECOND / RATE);
    }
    for (uint64_t next = LATE; next < LATE_END;) {
        fake_answer(fake, 0);
        for (uint64_t later = next + 1; later < LATE_END; later++) {
            ck_assert_str_eq(fake_read(fake, later), "");
        }
        next += strlen(fake_read(fake, next)) > 0;
    }
    fake_free(fake);
}
END_TEST

/* While another user is active, the first request of each pipeline gets grants for the second. */
TEST(the_ends_of_pipelines_do_not_overtake_a_single_request)
{
    enum { WINDOW = 4, SINGLE = HEAVY_END - 1 };
    struct fake *fake = fake_new(1);

    fake->options.admitted_requests_max = WINDOW;
    add_users(fake);
    expect_of(fake, LIGHT, "GET k", "$-1\r\n");
    fake->later = true;
    for (uint64_t client = HEAVY; client < SINGLE; client++) {
        send_gets(fake, client, 2);
    }
    fake_answer(fake, 0);
    send_gets(fake, SINGLE, 1);
    for (unsigned i = 0; i < 3 * WINDOW; i++) {
        fake_answer(fake, 0);
    }
    ck_assert_str_eq(fake_read(fake, SINGLE), "$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_connection_beyond_the_limit_of_its_user_is_refused)
{
    static const char FULL[] =
        "-ERR max number of clients reached for this user (max-connections)\r\n";
    struct fake *fake = node_with_users();

    expect(fake, "ACL SETUSER light max-connections=1", "+OK\r\n");
    expect_of(fake, LIGHT, "AUTH light p", "+OK\r\n");
    expect_of(fake, HEAVY, "AUTH light p", FULL);
    ck_assert(fake->of[HEAVY].closed);
    expect_of(fake, LIGHT, "AUTH heavy p", "+OK\r\n");
    expect_of(fake, HEAVY + 1, "AUTH light p", "+OK\r\n");
    clients_on_closed(fake->clients, fake->now, HEAVY + 1);
    expect_of(fake, HEAVY + 2, "AUTH light p", "+OK\r\n");

    expect(fake, "ACL SETUSER default max-connections=1", "+OK\r\n");
    fake_open(fake, HEAVY_END, LISTENER_STANDALONE);
    expect_of(fake, HEAVY_END, "PING", FULL);
    ck_assert(fake->of[HEAVY_END].closed);
    fake_free(fake);
}
END_TEST

TEST(the_limits_of_default_do_not_keep_other_users_from_logging_in)
{
    struct fake *fake = node_with_users();

    expect(fake, "ACL SETUSER default max-connections=1 max-requests-per-second=1", "+OK\r\n");
    fake_send(fake, 1, "PING\r\nPING\r\n");
    ck_assert_uint_eq(admission_queued_count(fake->clients), 1);
    fake_open(fake, HEAVY_END, LISTENER_STANDALONE);
    expect_of(fake, HEAVY_END, "AUTH light p\r\nPING", "+OK\r\n+PONG\r\n");
    fake_free(fake);
}
END_TEST

TEST(only_rf_users_shows_the_limits)
{
    struct fake *fake = node_with_users();
    char list[1024], user[1024];

    expect(fake, "ACL SETUSER light (~a +get)", "+OK\r\n");
    snprintf(list, sizeof(list), "%s", fake_ask(fake, 1, "ACL LIST"));
    snprintf(user, sizeof(user), "%s", fake_ask(fake, 1, "ACL GETUSER light"));
    expect(fake, "ACL SETUSER light MAX-CONNECTIONS=7 max-requests-per-second=9", "+OK\r\n");
    expect(fake, "ACL SETUSER light on", "+OK\r\n");
    expect(fake, "ACL LIST", list);
    expect(fake, "ACL GETUSER light", user);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "RF.USERS"),
                                 " max-requests-per-second=9 max-connections=7 ~* resetchannels "
                                 "+@all (~a resetchannels -@all +get)\r\n"));
    expect(fake, "ACL SETUSER light max-connections=-1",
           "-ERR Error in ACL SETUSER modifier 'max-connections=-1': The limit must be a number "
           "up to 1000000000, or 0 for no limit\r\n");
    expect(fake, "ACL SETUSER light reset", "+OK\r\n");
    ck_assert_ptr_null(strstr(fake_ask(fake, 1, "RF.USERS"), "max-"));
    fake_free(fake);
}
END_TEST

UNIT_MAIN(a_lone_user_gets_the_whole_window_and_another_user_still_starts_at_once,
          a_user_keeps_its_part_of_a_window_that_another_user_exceeds,
          a_user_pauses_after_each_turn_in_proportion_to_its_work_in_flight,
          a_user_whose_work_is_done_waits_only_for_the_event_loop,
          spare_time_lengthens_the_turns_and_ends_the_pauses,
          a_user_that_only_monitors_causes_no_turns, turns_end_when_the_other_user_has_become_idle,
          the_time_in_turns_follows_what_the_other_user_asks_for,
          a_user_that_asks_for_little_because_it_is_delayed_stays_protected,
          one_request_of_another_user_holds_a_flood_back_only_briefly,
          large_commands_pause_only_for_what_exceeds_the_spare_time,
          a_user_at_another_node_counts_as_soon_as_it_is_active,
          one_connection_gets_as_much_of_a_full_window_as_forty,
          commands_without_data_share_one_turn_over_all_connections,
          an_expensive_request_takes_a_whole_turn_and_delays_no_small_one,
          the_time_of_scripts_is_learned, the_cost_of_large_replies_is_learned,
          blocked_clients_are_no_work_in_flight, a_user_can_be_deleted_while_it_waits,
          the_connections_of_a_user_share_its_requests_per_second,
          requests_that_have_waited_for_the_limit_enter_a_full_window_in_their_order,
          the_ends_of_pipelines_do_not_overtake_a_single_request,
          a_connection_beyond_the_limit_of_its_user_is_refused,
          the_limits_of_default_do_not_keep_other_users_from_logging_in,
          only_rf_users_shows_the_limits)
