/* tests/unit/redis/session/test_symptoms.c - which failures and waits raise an alert. */
#include "base/time_units.h"
#include "redis/info/alerts.h"
#include "redis/session/admission.h"
#include "redis/session/symptoms.h"
#include "tests/lib/fakes/clients_fake.h"

static void advance(struct fake *fake, uint64_t ms)
{
    fake->now.ns += ms * NS_PER_MS;
    timers_run(fake->clients->timers, fake->now);
}

/* Let time pass, and return the symptoms after the last second. */
static uint32_t after_s(struct fake *fake, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        advance(fake, 1000);
        clients_on_stats(fake->clients, fake->now);
    }
    return clients_symptoms(fake->clients, fake->now);
}

static struct fake *failing_node(void)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->outcome = fake->txn_outcome = OUTCOME_NO_QUORUM;
    return fake;
}

TEST(the_second_failure_within_a_span_raises_the_alert_for_a_span)
{
    struct fake *fake = failing_node();

    expect_prefix(fake, "GET k", "-TRYAGAIN");
    ck_assert_uint_eq(after_s(fake, 15), 0);
    expect_prefix(fake, "INCR k", "-TRYAGAIN");
    ck_assert_uint_eq(after_s(fake, 14), 0);
    expect_prefix(fake, "SET k v", "-TRYAGAIN");
    ck_assert_uint_eq(after_s(fake, 1), 1U << SYMPTOM_TRYAGAIN);
    ck_assert_uint_eq(alerts_count(alerts_list(fake->clients), ALERT_REQUESTS_FAILING), 1);
    ck_assert_ptr_null(alerts_why_not_ready(fake->clients));
    ck_assert_uint_ne(after_s(fake, 14), 0);
    ck_assert_uint_eq(after_s(fake, 1), 0);
    fake_free(fake);
}
END_TEST

TEST(a_failed_transaction_counts_once)
{
    struct fake *fake = failing_node();

    for (unsigned count = 1; count <= 2; count++) {
        fake_send(fake, 1, "MULTI\r\nSET a 1\r\nSET b 2\r\nEXEC\r\n");
        ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "TRYAGAIN"));
        ck_assert_uint_eq(after_s(fake, 1), count == 2 ? 1U << SYMPTOM_TRYAGAIN : 0);
    }
    fake_free(fake);
}
END_TEST

TEST(the_errors_of_clients_raise_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (unsigned i = 0; i < 3; i++) {
        fake->outcome = OUTCOME_DONE;
        expect_prefix(fake, "SET k", "-ERR");
        expect_prefix(fake, "EVAL \"return redis.error_reply('TRYAGAIN x')\" 0", "-TRYAGAIN");
        expect_prefix(fake, "EVAL \"error({err='BUSY x'})\" 0", "-BUSY");
        expect_prefix(fake, "EVAL \"return {err='OOM x'}\" 0", "-OOM");
        fake->outcome = OUTCOME_SLOW_QUORUM;
        expect_prefix(fake, "RF.WITH TIMEOUT 999 GET k", "-TRYAGAIN");
        fake->outcome = OUTCOME_CLIENT_LEFT;
        expect_prefix(fake, "SET k v", "-TRYAGAIN");
        ck_assert_uint_eq(after_s(fake, 1), 0);
    }
    fake->outcome = OUTCOME_SLOW_QUORUM;
    expect_prefix(fake, "RF.WITH TIMEOUT 1000 GET k", "-TRYAGAIN");
    fake->outcome = OUTCOME_BUSY;
    expect_prefix(fake, "EVAL \"return 1\" 0", "-BUSY");
    ck_assert_uint_eq(after_s(fake, 1), 1U << SYMPTOM_TRYAGAIN | 1U << SYMPTOM_BUSY);
    fake_free(fake);
}
END_TEST

TEST(refused_connections_are_failures)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.max_clients = 1;
    for (uint64_t client = 2; client <= 3; client++) {
        clients_on_open(fake->clients, fake->now, client, LISTENER_STANDALONE, "10.1.1.1:5000");
    }
    ck_assert_uint_eq(after_s(fake, 1), 1U << SYMPTOM_NO_CONNECTION);
    fake_free(fake);
}
END_TEST

TEST(a_pause_is_a_symptom_once_requests_have_waited_for_the_timeout)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.request_timeout_ms = 3000;
    expect(fake, "CLIENT PAUSE 60000 WRITE LOCAL", "+OK\r\n");
    ck_assert_uint_eq(after_s(fake, 10), 0);
    fake_send(fake, 1, "SET k v\r\n");
    ck_assert_uint_eq(after_s(fake, 3), 0);
    ck_assert_uint_eq(after_s(fake, 1), 1U << SYMPTOM_PAUSED);
    fake_free(fake);
}
END_TEST

TEST(clients_that_give_up_during_a_pause_are_a_symptom)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "CLIENT PAUSE 60000 WRITE LOCAL", "+OK\r\n");
    for (uint64_t client = 2; client <= 3; client++) {
        fake_open(fake, client, LISTENER_STANDALONE);
        fake_send(fake, client, "SET k v\r\n");
        advance(fake, 200);
        clients_on_ended(fake->clients, fake->now, client);
        ck_assert_uint_eq(after_s(fake, 1), client == 3 ? 1U << SYMPTOM_PAUSED : 0);
    }
    fake_free(fake);
}
END_TEST

TEST(long_steps_of_the_event_loop_are_a_symptom)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint64_t us = 1000000; us <= 1000001; us++) {
        for (unsigned i = 0; i < 2; i++) {
            duration_histogram_add(&fake->shell.steps, us);
            (void)after_s(fake, 1);
        }
        ck_assert_uint_eq(after_s(fake, 1), us > 1000000 ? 1U << SYMPTOM_EVENT_LOOP : 0);
    }
    fake_free(fake);
}
END_TEST

TEST(a_pipeline_that_waits_for_admission_raises_the_overload_alert)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "CONFIG SET admitted-requests-max 1", "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, "GET a\r\nGET b\r\n");
    ck_assert_uint_eq(after_s(fake, 1), 0);
    ck_assert_uint_eq(after_s(fake, 1), 1U << SYMPTOM_QUEUEING);
    const struct alert *alert = alerts_list(fake->clients);
    ck_assert(alert->kind == ALERT_OVERLOAD);
    ck_assert_ptr_nonnull(strstr(alert->text, "queue-max-time-ms"));
    fake_free(fake);
}
END_TEST

/* Each command waits for the one before it, so none ever waits in a queue of admission control. */
TEST(a_backlog_on_one_connection_is_an_overload_unless_a_commit_or_upload_causes_it)
{
    for (unsigned has_progress = 0; has_progress <= 1; has_progress++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        fake->later = true;
        fake_send(fake, 1, "SET a 1\r\nINCR b\r\nSET c 1\r\nINCR d\r\n");
        for (unsigned i = 0; i < 4; i++) {
            advance(fake, 950);
            clients_on_stats(fake->clients, fake->now);
            if (has_progress) {
                clients_on_transit(fake->clients, fake->now);
            }
            fake_answer(fake, 0);
        }
        ck_assert_uint_eq(after_s(fake, 1), has_progress ? 0 : 1U << SYMPTOM_QUEUEING);
        fake_free(fake);
    }
}
END_TEST

TEST(blocking_commands_and_the_limits_of_a_user_raise_nothing)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->options.queue_max_time_ms = 300;
    for (unsigned i = 0; i < 3; i++) {
        fake_send(fake, 1, "BLPOP list 2\r\nGET k\r\n");
        ck_assert_uint_eq(after_s(fake, 3), 0);
        ck_assert_str_eq(fake_read(fake, 1), "*-1\r\n$-1\r\n");
    }
    expect(fake, "ACL SETUSER slow on nopass ~* +@all max-requests-per-second=1", "+OK\r\n");
    expect(fake, "AUTH slow x", "+OK\r\n");
    fake_send(fake, 1, "GET a\r\nGET b\r\nGET c\r\nGET d\r\nGET e\r\n");
    ck_assert_uint_eq(after_s(fake, 2), 0);
    ck_assert_uint_eq(admission_queued_count(fake->clients), 1);
    ck_assert_uint_eq(after_s(fake, 5), 0);
    ck_assert_str_eq(fake_read(fake, 1), "$-1\r\n$-1\r\n$-1\r\n$-1\r\n$-1\r\n");
    fake_free(fake);
}
END_TEST

UNIT_MAIN(the_second_failure_within_a_span_raises_the_alert_for_a_span,
          a_failed_transaction_counts_once, the_errors_of_clients_raise_nothing,
          refused_connections_are_failures,
          a_pause_is_a_symptom_once_requests_have_waited_for_the_timeout,
          clients_that_give_up_during_a_pause_are_a_symptom,
          long_steps_of_the_event_loop_are_a_symptom,
          a_pipeline_that_waits_for_admission_raises_the_overload_alert,
          a_backlog_on_one_connection_is_an_overload_unless_a_commit_or_upload_causes_it,
          blocking_commands_and_the_limits_of_a_user_raise_nothing)
