/* tests/unit/redis/session/test_admission.c - the queues and the window of admission control. */
#include "base/time_units.h"
#include "redis/info/alerts.h"
#include "redis/session/admission.h"
#include "redis/session/env.h"
#include "tests/lib/fakes/clients_fake.h"

/* A pipelining client and a client with one request both progress, and PING never queues. */
TEST(a_full_window_admits_sessions_round_robin)
{
    struct fake *fake = fake_new(1);
    fake->options.admitted_requests_max = 2;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_open(fake, 3, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET b\r\nGET c\r\nGET d\r\n");
    fake_send(fake, 2, "GET e\r\n");
    fake_send(fake, 1, "GET f\r\n"); /* More input does not change the queue position. */
    ck_assert_str_eq(fake_ask(fake, 3, "PING"), "+PONG\r\n");
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer(fake, 0); /* GET c starts. */
    fake_answer(fake, 0); /* GET e starts before GET d. */
    ck_assert_uint_eq(fake->pending_count, 2);
    fake_answer(fake, 1);
    ck_assert_str_eq(fake_read(fake, 2), "$-1\r\n");
    fake_send(fake, 2, "GET e\r\n"); /* Closing a queued session removes it from the queue. */
    clients_on_closed(fake->clients, fake->now, 2);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n");
    ck_assert(clients_are_idle(fake->clients));
    ck_assert_uint_eq(timers_deadline_ns(fake->clients->timers), UINT64_MAX);
    fake_free(fake);
}
END_TEST

/* Fill a window of four with the requests of client 1, and let the clients 2 and 3 each send
 * `count` requests at once. */
static struct fake *queue_two_pipelines(unsigned count)
{
    struct fake *fake = fake_new(1);
    char line[32];

    fake->options.admitted_requests_max = 4;
    fake_start(fake);
    fake->later = true;
    for (uint64_t client = 1; client <= 3; client++) {
        char pipeline[2048] = "";
        for (unsigned i = 0; i < (client == 1 ? 4 : count); i++) {
            snprintf(line, sizeof(line), "GET k%u\r\n", i);
            strcat(pipeline, line);
        }
        fake_open(fake, client, LISTENER_STANDALONE);
        fake_send(fake, client, pipeline);
    }
    return fake;
}

static size_t count_nulls(struct fake *fake, uint64_t client)
{
    return strlen(fake_read(fake, client)) / strlen("$-1\r\n");
}

/* The requests of a pipeline share a commit only if they start together. */
TEST(a_full_window_admits_a_pipeline_in_rows_of_64_requests)
{
    static const unsigned COUNTS[] = {4, 64, 100};

    for (size_t i = 0; i < ARRAY_COUNT(COUNTS); i++) {
        struct fake *fake = queue_two_pipelines(COUNTS[i]);
        unsigned row = MIN(COUNTS[i], 64U);
        for (unsigned answered = 0; answered < 4 + row + 1; answered++) {
            fake_answer(fake, 0);
        }
        ck_assert_uint_eq(count_nulls(fake, 2), row);
        ck_assert_uint_eq(count_nulls(fake, 3), 1);
        fake_answer_all(fake);
        fake_free(fake);
    }
}
END_TEST

TEST(config_set_narrows_and_widens_the_window)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->later = true;
    fake_open(fake, 2, LISTENER_STANDALONE);
    for (unsigned max = 2; max <= 3; max++) {
        char command[64];
        snprintf(command, sizeof(command), "CONFIG SET admitted-requests-max %u", max);
        expect(fake, command, "+OK\r\n");
        fake_send(fake, 2, "GET a\r\nGET b\r\nGET c\r\nGET d\r\n");
        ck_assert_uint_eq(fake->pending_count, max);
        fake_answer_all(fake);
    }
    fake_free(fake);
}
END_TEST

TEST(large_requests_are_weighted_and_do_not_delay_small_ones)
{
    static const char *const SETS[][2] = {
        {"SET a %0*d\r\n", "+OK\r\n"},
        {"MULTI\r\nSET a %0*d\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(SETS); i++) {
        struct fake *fake = fake_new(1);
        char set[17 * 1024];
        fake->options.admitted_requests_max = 5;
        fake_start(fake);
        snprintf(set, sizeof(set), SETS[i][0], 16 * 1024, 0);
        fake->later = true;
        for (uint64_t client = 1; client <= 4; client++) {
            fake_open(fake, client, LISTENER_STANDALONE);
        }
        for (uint64_t client = 1; client <= 3; client++) {
            fake_send(fake, client, set);
        }
        ck_assert_uint_eq(fake->pending_count, 2); /* Each SET has weight 3. */
        fake_send(fake, 4, "GET b\r\n");
        ck_assert_uint_eq(fake->pending_count, 3);
        fake_answer(fake, 0);
        ck_assert_uint_eq(fake->pending_count, 3);
        fake_answer_all(fake);
        ck_assert_str_eq(fake_read(fake, 3), SETS[i][1]);
        ck_assert_str_eq(fake_read(fake, 4), "$-1\r\n");
        fake_free(fake);
    }
}
END_TEST

TEST(timeouts_halve_the_window_once_per_round)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct clients *clients = fake->clients;
    uint32_t timeout_ms = fake->options.request_timeout_ms;
    static const uint32_t WINDOWS[] = {64, 32, 32};

    ck_assert_uint_eq(admission_window(clients), 128);
    for (size_t i = 0; i < ARRAY_COUNT(WINDOWS); i++) {
        clients->now.ns += timeout_ms * 1000000ULL;
        admission_on_result(clients, timeout_ms);
        admission_on_result(clients, timeout_ms);
        ck_assert_uint_eq(admission_window(clients), WINDOWS[i]);
    }
    fake_free(fake);
}
END_TEST

TEST(fast_results_widen_the_window_only_while_sessions_wait)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    char line[32];

    for (unsigned i = 0; i < 80; i++) {
        expect(fake, "GET k", "$-1\r\n");
    }
    ck_assert_uint_eq(admission_window(fake->clients), 128);
    fake->later = true;
    for (unsigned i = 0; i < 200; i++) {
        snprintf(line, sizeof(line), "GET k%u\r\n", i);
        fake_send(fake, 1, line);
    }
    ck_assert_uint_eq(admission_queued_count(fake->clients), 1);
    for (unsigned i = 0; i < 16; i++) {
        admission_on_result(fake->clients, 1);
    }
    ck_assert_uint_eq(admission_window(fake->clients), 130);
    fake_free(fake);
}
END_TEST

static void advance(struct fake *fake, uint64_t ms)
{
    fake->now.ns += ms * NS_PER_MS;
    timers_run(fake->clients->timers, fake->now);
}

/* Return a node whose window of one operation client 1 has filled. Clients 2 to 8 are idle. */
static struct fake *full_node(void)
{
    struct fake *fake = fake_new(1);

    fake->options.admitted_requests_max = 1;
    fake_start(fake);
    for (uint64_t client = 1; client <= 8; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
    }
    fake->later = true;
    fake_send(fake, 1, "GET first\r\n");
    return fake;
}

/* The small requests that start beside GET a keep the weight above the window. */
TEST(a_large_request_gets_its_turn_while_operations_wait_for_a_link)
{
    struct fake *fake = fake_new(1);
    char set[9 * 1024];

    fake->options.admitted_requests_max = 2;
    fake_start(fake);
    for (uint64_t client = 1; client <= 3; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
    }
    fake->later = true;
    fake_send(fake, 1, "GET a\r\n");
    for (unsigned i = 0; i < 2; i++) {
        advance(fake, 100);
        clients_on_transit(fake->clients, fake->now);
    }
    fake_send(fake, 2, "GET b\r\nGET c\r\nGET d\r\nGET e\r\nGET f\r\nGET g\r\nGET h\r\nGET i\r\n");
    snprintf(set, sizeof(set), "SET k %0*d\r\n", 8 * 1024, 0);
    fake_send(fake, 3, set);
    ck_assert_uint_eq(fake->pending_count, 3);
    for (unsigned i = 0; i < 5; i++) {
        fake_answer(fake, 1);
    }
    ck_assert_str_eq(fake_read(fake, 3), "+OK\r\n");
    fake_answer_all(fake);
    fake_free(fake);
}
END_TEST

static unsigned overload_alerts(struct fake *fake)
{
    (void)fake_ask(fake, 8, "PING"); /* An event gives the node the time. */
    return alerts_count(alerts_list(fake->clients), ALERT_OVERLOAD);
}

TEST(the_wait_is_bounded_and_a_refusal_applies_nothing)
{
    struct fake *fake = full_node();

    fake_send(fake, 2, "SET k v\r\n");
    fake_send(fake, 3, "MULTI\r\nSET k v\r\nEXEC\r\n");
    fake_send(fake, 4, "WATCH k\r\n");
    advance(fake, 4999);
    ck_assert_str_eq(fake_read(fake, 2), "");
    ck_assert_uint_eq(overload_alerts(fake), 0);
    advance(fake, 1);
    ck_assert_str_eq(fake_read(fake, 2), "-" ERROR_OVERLOADED "\r\n");
    ck_assert_str_eq(fake_read(fake, 3), "+OK\r\n+QUEUED\r\n-" ERROR_OVERLOADED "\r\n");
    ck_assert_str_eq(fake_read(fake, 4), "-" ERROR_OVERLOADED "\r\n");
    ck_assert_uint_eq(fake->clients->stats.shed, 3);
    ck_assert_uint_eq(overload_alerts(fake), 1);

    fake_answer_all(fake);
    fake->later = false;
    fake_send(fake, 4, "MULTI\r\nSET k v\r\nEXEC\r\n"); /* The write would be unguarded. */
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 4), "-EXECABORT"));
    expect_of(fake, 3, "GET k", "$-1\r\n");
    advance(fake, 60000);
    ck_assert_uint_eq(overload_alerts(fake), 0);
    fake_free(fake);
}
END_TEST

TEST(large_requests_may_wait_longer)
{
    struct fake *fake = full_node();
    char set[17 * 1024];

    snprintf(set, sizeof(set), "SET k %0*d\r\n", 16 * 1024, 0);
    fake_send(fake, 2, set);
    fake_send(fake, 3, set);
    advance(fake, 29999);
    ck_assert_str_eq(fake_read(fake, 2), "");
    advance(fake, 1);
    ck_assert_str_eq(fake_read(fake, 2), "-" ERROR_OVERLOADED "\r\n");
    fake_free(fake);
}
END_TEST

TEST(an_overload_refuses_no_pipeline_and_no_silent_command)
{
    struct fake *fake = full_node();

    fake_send(fake, 1, "GET a\r\n");
    fake_send(fake, 2, "GET b\r\n");
    fake_send(fake, 2, "GET c\r\n");
    fake_send(fake, 3, "GET d\r\nGET e\r\n");
    fake_send(fake, 4, "GET f\r\nGET g\r\n");
    clients_on_ended(fake->clients, fake->now, 4);
    fake_send(fake, 5, "CLIENT REPLY OFF\r\nSET k v\r\n");
    fake_send(fake, 6, "GET h\r\n");
    advance(fake, 5000);
    ck_assert_str_eq(fake_read(fake, 6), "-" ERROR_OVERLOADED "\r\n");
    fake_answer_all(fake);
    for (uint64_t client = 1; client <= 4; client++) {
        ck_assert_str_eq(fake_read(fake, client), "$-1\r\n$-1\r\n");
    }
    ck_assert_uint_eq(fake->clients->stats.shed, 1);
    ck_assert(clients_are_idle(fake->clients));
    fake_free(fake);
}
END_TEST

TEST(a_long_queue_starts_nothing_for_clients_that_have_left)
{
    struct fake *fake = full_node();

    fake_send(fake, 2, "SET k v\r\n");
    fake_send(fake, 3, "SET k v\r\nSET l v\r\n");
    fake_send(fake, 4, "GET k\r\n");
    fake_send(fake, 5, "GET k\r\nGET l\r\n");
    advance(fake, 300);
    clients_on_ended(fake->clients, fake->now, 2);
    clients_on_ended(fake->clients, fake->now, 3);
    ck_assert(fake->of[2].closed);
    ck_assert(fake->of[3].closed);
    ck_assert_uint_eq(overload_alerts(fake), 0);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 4), "$-1\r\n");
    ck_assert_str_eq(fake_read(fake, 5), "$-1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_short_queue_survives_a_stall_and_a_late_half_close)
{
    struct fake *fake = full_node();

    fake_send(fake, 2, "GET k\r\n");
    advance(fake, 300);
    clients_on_ended(fake->clients, fake->now, 2);
    advance(fake, 9000);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 2), "$-1\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_queued_client_that_half_closes_after_a_silence_gets_its_replies)
{
    struct fake *fake = full_node();

    fake_send(fake, 2, "GET k\r\nSET k v\r\n");
    advance(fake, 1500);
    clients_on_ended(fake->clients, fake->now, 2);
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "$-1\r\n-TRYAGAIN the client has closed"));
    ck_assert(fake->of[2].closed);
    fake_free(fake);
}
END_TEST

#define REFUSED "-" ERROR_OVERLOADED "\r\n"

TEST(the_limit_on_the_wait_refuses_each_command_of_a_pipeline_in_its_time)
{
    struct fake *fake = full_node();

    fake->options.queue_max_time_ms = 300;
    for (unsigned i = 0; i < 3; i++) {
        fake_send(fake, 2, "SET k v\r\n");
        advance(fake, i < 2 ? 100 : 99);
    }
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_str_eq(fake_read(fake, 2), "");
        advance(fake, 1);
        ck_assert_str_eq(fake_read(fake, 2), REFUSED);
        advance(fake, 99);
    }
    fake_answer_all(fake);
    fake->later = false;
    expect_of(fake, 2, "GET k", "$-1\r\n");
    ck_assert_uint_eq(fake->clients->stats.shed, 3);
    ck_assert_uint_eq(timers_deadline_ns(fake->clients->timers), UINT64_MAX);
    clients_on_stats(fake->clients, fake->now);
    ck_assert_uint_eq(overload_alerts(fake), 1);
    fake_free(fake);
}
END_TEST

TEST(the_limit_on_the_wait_keeps_the_state_of_a_connection)
{
    struct fake *fake = full_node();

    fake->options.queue_max_time_ms = 300;
    fake_send(fake, 2, "MULTI\r\nSET k v\r\nEXEC\r\nSELECT 1\r\nGET k\r\nPING\r\nEXEC\r\n");
    fake_send(fake, 3, "WATCH k\r\n");
    fake_send(fake, 4, "MULTI\r\nSELECT 1\r\nGET k\r\nEXEC\r\n");
    fake_send(fake, 5, "RF.SESSION\r\n");
    advance(fake, 300);
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n+QUEUED\r\n" REFUSED "+OK\r\n" REFUSED
                                         "+PONG\r\n-ERR EXEC without MULTI\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 3), "+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 4), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$-1\r\n");
    ck_assert_int_eq(fake_read(fake, 5)[0], '$');
    fake_free(fake);
}
END_TEST

TEST(a_new_limit_on_the_wait_applies_to_the_commands_that_wait)
{
    struct fake *fake = full_node();

    fake_send(fake, 2, "GET a\r\nGET b\r\n");
    advance(fake, 2000);
    fake->options.queue_max_time_ms = 300;
    expect_of(fake, 8, "CONFIG SET admitted-requests-max 1", "+OK\r\n");
    ck_assert_str_eq(fake_read(fake, 2), REFUSED REFUSED);
    fake_free(fake);
}
END_TEST

TEST(the_limit_on_the_wait_applies_behind_a_command_on_the_same_key_but_not_during_a_pause)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);

    fake->options.queue_max_time_ms = 300;
    fake_send(fake, 1, "CLIENT PAUSE 1000 LOCAL\r\nGET k\r\n");
    advance(fake, 1000);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n$-1\r\n");
    fake->later = true;
    fake_send(fake, 1, "GET k\r\nSET k v\r\n");
    advance(fake, 1000);
    fake_send(fake, 1, "SET k w\r\n"); /* The client keeps sending. */
    advance(fake, 300);
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n" REFUSED REFUSED);
    fake_free(fake);
}
END_TEST

/* Each read has 80 KB, and ends within a request, as when the socket holds more. */
TEST(a_backlog_beyond_the_read_ahead_is_refused_until_the_node_has_caught_up)
{
    enum { READ_COMMANDS = 80 };
    struct fake *fake = full_node();
    struct buf read;

    fake->options.queue_max_time_ms = 300;
    fake->options.client_pause_bytes = 100 * 1024;
    fake->options.max_request_bytes = 400 * 1024;
    buf_init(&read, SIZE_MAX);
    for (unsigned i = 0; i < READ_COMMANDS; i++) {
        buf_printf(&read, "T k %01000d\r\nSE", 0);
    }
    fake_send(fake, 2, "SE");
    fake_send_bytes(fake, 2, buf_bytes(&read));
    ck_assert(!fake->of[2].paused);
    fake_send_bytes(fake, 2, buf_bytes(&read));
    ck_assert(fake->of[2].paused);
    advance(fake, 300);
    ck_assert(!fake->of[2].paused);
    fake_send_bytes(fake, 2, buf_bytes(&read));
    fake_send(fake, 2, "T k v\r\n");
    ck_assert_uint_eq(strlen(fake_read(fake, 2)), (3 * READ_COMMANDS + 1) * strlen(REFUSED));
    fake_send(fake, 2, "GET k\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 2), "$-1\r\n");
    buf_release(&read);
    fake_free(fake);
}
END_TEST

TEST(a_long_backlog_that_is_admitted_in_time_runs_in_order)
{
    enum { COMMANDS_COUNT = 300 };
    struct fake *fake = full_node();
    char text[1100];

    fake->options.queue_max_time_ms = 300;
    for (unsigned i = 0; i < COMMANDS_COUNT; i++) {
        snprintf(text, sizeof(text), "SET k %01000u\r\n", i);
        fake_send(fake, 2, text);
    }
    fake_answer_all(fake);
    ck_assert_uint_eq(strlen(fake_read(fake, 2)), COMMANDS_COUNT * strlen("+OK\r\n"));
    fake->later = false;
    snprintf(text, sizeof(text), "$1000\r\n%01000u\r\n", COMMANDS_COUNT - 1U);
    expect_of(fake, 2, "GET k", text);
    fake_free(fake);
}
END_TEST

/* Return a node that runs one operation at a time, and has nothing to do. */
static struct fake *idle_node(void)
{
    struct fake *fake = full_node();

    fake->options.queue_max_time_ms = 300;
    fake_answer_all(fake);
    return fake;
}

/* Let each operation take 400 ms until none is left. Return the number of refused commands. */
static uint64_t answer_slowly(struct fake *fake)
{
    while (fake->pending_count > 0) {
        advance(fake, 400);
        fake_answer(fake, 0);
    }
    return fake->clients->stats.shed;
}

TEST(one_batch_is_not_refused_for_its_own_wait)
{
    struct fake *fake = idle_node();

    for (unsigned batch = 0; batch < 2; batch++) {
        fake_send(fake, 2, "GET a\r\nSET a 1\r\nMULTI\r\nSET b 1\r\nEXEC\r\nGET c\r\nGET d\r\n");
        ck_assert_uint_eq(answer_slowly(fake), 0);
        ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "*1\r\n+OK\r\n$-1\r\n$-1\r\n"));
    }
    fake_free(fake);
}
END_TEST

TEST(a_client_keeps_sending_if_it_pauses_for_a_second_between_its_requests)
{
    static const struct {
        const char *first, *next;
        unsigned pause_ms;
        bool is_shed;
    } CASES[] = {{"GET a\r\n", "GET b\r\n", 99, false},
                 {"GET a\r\n", "GET b\r\n", 100, true},
                 {"GET a\r\nGE", "T b\r\nGE", 500, false}}; /* As on a slow link. */

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = idle_node();
        fake_send(fake, 2, CASES[i].first);
        for (unsigned sent = 0; sent < 10; sent++) {
            advance(fake, CASES[i].pause_ms);
            fake_send(fake, 2, CASES[i].next);
        }
        ck_assert_int_eq(answer_slowly(fake) > 0, CASES[i].is_shed);
        fake_free(fake);
    }
}
END_TEST

TEST(a_batch_is_read_to_its_end_unless_it_exceeds_a_limit_on_memory)
{
    static const struct {
        uint64_t request_kb, clients_kb;
        bool is_shed;
    } CASES[] = {{1300, 0, false}, {1100, 0, true}, {9000, 9000, false}, {9000, 1100, true}};
    char text[1100];

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = idle_node();
        fake->options.client_pause_bytes = 100 * 1024;
        fake->options.max_request_bytes = CASES[i].request_kb * 1024;
        fake->options.clients_max_bytes = CASES[i].clients_kb * 1024;
        for (unsigned sent = 0; sent < 300 && !fake->of[2].paused; sent++) {
            snprintf(text, sizeof(text), "SET k%u %01000u\r\n", sent % 8, sent);
            fake_send(fake, 2, text);
        }
        ck_assert_int_eq(fake->of[2].paused, CASES[i].is_shed);
        ck_assert_int_eq(answer_slowly(fake) > 0, CASES[i].is_shed);
        fake_free(fake);
    }
}
END_TEST

UNIT_MAIN(one_batch_is_not_refused_for_its_own_wait,
          a_client_keeps_sending_if_it_pauses_for_a_second_between_its_requests,
          a_batch_is_read_to_its_end_unless_it_exceeds_a_limit_on_memory,
          the_limit_on_the_wait_refuses_each_command_of_a_pipeline_in_its_time,
          the_limit_on_the_wait_keeps_the_state_of_a_connection,
          a_new_limit_on_the_wait_applies_to_the_commands_that_wait,
          the_limit_on_the_wait_applies_behind_a_command_on_the_same_key_but_not_during_a_pause,
          a_backlog_beyond_the_read_ahead_is_refused_until_the_node_has_caught_up,
          a_long_backlog_that_is_admitted_in_time_runs_in_order,
          a_full_window_admits_sessions_round_robin,
          a_full_window_admits_a_pipeline_in_rows_of_64_requests,
          config_set_narrows_and_widens_the_window,
          large_requests_are_weighted_and_do_not_delay_small_ones,
          a_large_request_gets_its_turn_while_operations_wait_for_a_link,
          timeouts_halve_the_window_once_per_round,
          fast_results_widen_the_window_only_while_sessions_wait,
          the_wait_is_bounded_and_a_refusal_applies_nothing, large_requests_may_wait_longer,
          an_overload_refuses_no_pipeline_and_no_silent_command,
          a_long_queue_starts_nothing_for_clients_that_have_left,
          a_short_queue_survives_a_stall_and_a_late_half_close,
          a_queued_client_that_half_closes_after_a_silence_gets_its_replies)
