/* tests/unit/redis/command/data/test_pubsub_pipelines.c - the rounds and the order of pipelines
 * with pub/sub commands. */
#include "redis/session/call.h"
#include "tests/lib/fakes/clients_fake.h"

#include "tests/lib/unit.h"

enum { PAIRS = 200 };

/* Client 1 sends the pipelines, and client 2 has subscribed to c. Nothing is answered by itself. */
static struct fake *new_fake(void)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_open(fake, 2, LISTENER_STANDALONE);
    (void)fake_ask(fake, 2, "SUBSCRIBE c");
    fake->later = true;
    return fake;
}

static void run_timers(struct fake *fake)
{
    timers_run(fake->clients->timers, fake->now);
}

/* Send `count` copies of `part`, in which # stands for the number of the copy. */
static void send_copies(struct fake *fake, const char *part, unsigned count)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    for (unsigned i = 0; i < count; i++) {
        for (const char *at = part; *at != '\0'; at++) {
            if (*at == '#') {
                buf_printf(&text, "%u", i);
            } else {
                buf_put_u8(&text, (uint8_t)*at);
            }
        }
    }
    fake_send_bytes(fake, 1, buf_bytes(&text));
    buf_release(&text);
}

/* Answer all that is in flight until nothing is. Return how often that was necessary. */
static unsigned count_rounds(struct fake *fake)
{
    unsigned rounds = 0;

    for (run_timers(fake); fake->pending_count > 0; run_timers(fake)) {
        for (unsigned count = fake->pending_count; count > 0; count--) {
            fake_answer(fake, 0);
        }
        rounds++;
    }
    return rounds;
}

static void expect_sent(struct fake *fake, const char *messages)
{
    buf_put_u8(&fake->other_nodes, 0);
    ck_assert_str_eq((const char *)fake->other_nodes.data, messages);
    buf_clear(&fake->other_nodes);
}

TEST(a_message_after_each_write_adds_no_round)
{
    static const char *const WRITES[] = {
        "SET k# v",    "SET k v#", "INCR k#",
        "HSET k# f v", "GET k#",   "EVAL \"return redis.call('incr', KEYS[1])\" 1 k#"};
    static const char *const MESSAGES[] = {"", "PUBLISH c #\r\n", "SPUBLISH c #\r\n"};

    for (size_t i = 0; i < ARRAY_COUNT(WRITES); i++) {
        unsigned rounds[ARRAY_COUNT(MESSAGES)];
        for (size_t j = 0; j < ARRAY_COUNT(MESSAGES); j++) {
            struct fake *fake = new_fake();
            char pair[128];
            snprintf(pair, sizeof(pair), "%s\r\n%s", WRITES[i], MESSAGES[j]);
            send_copies(fake, pair, PAIRS);
            ck_assert_uint_eq(fake->published, 0);
            rounds[j] = count_rounds(fake);
            ck_assert_uint_eq(rounds[j], rounds[0]);
            ck_assert_uint_eq(fake->published, j > 0 ? PAIRS : 0);
            ck_assert_ptr_null(strstr(fake_read(fake, 1), "\n-"));
            fake_free(fake);
        }
    }
}

TEST(a_monitor_sees_a_message_before_the_later_commands)
{
    struct fake *fake = new_fake();

    fake_open(fake, 3, LISTENER_STANDALONE);
    (void)fake_ask(fake, 3, "MONITOR");
    fake_send(fake, 1, "SET k v\r\nPUBLISH c m\r\nPING\r\n");
    (void)count_rounds(fake);
    const char *message = strstr(fake_read(fake, 3), "PUBLISH");
    ck_assert_ptr_nonnull(message);
    ck_assert_ptr_nonnull(strstr(message, "PING"));
    fake_free(fake);
}

TEST(a_message_waits_for_all_earlier_writes_and_no_later_one)
{
    struct fake *fake = new_fake();

    fake->options.consistency = CONSISTENCY_QUORUM; /* The writes can end in any order. */
    fake_send(fake, 1, "SET a 1\r\nPUBLISH c 1\r\nSET b 1\r\nPUBLISH c 2\r\nSET d 1\r\n");
    fake_answer(fake, 1);
    expect_sent(fake, "");
    fake_answer(fake, 0);
    expect_sent(fake, "0:c=1 0:c=2 ");
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n:1\r\n+OK\r\n:1\r\n");
    fake_free(fake);
}

TEST(events_that_a_write_does_not_cause_add_no_round)
{
    struct fake *fake = new_fake();

    fake->options.notify_events = NOTIFY_KEYEVENT | NOTIFY_EXPIRED;
    send_copies(fake, "SET k# v\r\nPUBLISH c #\r\n", 10);
    ck_assert_uint_eq(count_rounds(fake), 1);
    ck_assert_uint_eq(fake->published, 10);
    fake_free(fake);
}

TEST(a_multi_block_without_data_adds_no_round)
{
    struct fake *fake = new_fake();

    send_copies(fake, "INCR k#\r\nMULTI\r\nPUBLISH c #\r\nEXEC\r\nMULTI\r\nEXEC\r\n", 2);
    ck_assert_uint_eq(count_rounds(fake), 1);
    expect_sent(fake, "0:c=0 0:c=1 ");
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n+OK\r\n*0\r\n"
                                         ":1\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n+OK\r\n*0\r\n");
    fake_free(fake);
}

TEST(a_message_is_published_although_its_neighbours_fail)
{
    struct fake *fake = new_fake();

    fake->txn_outcome = OUTCOME_NO_QUORUM;
    fake_send(fake, 1, "INCR a\r\nPUBLISH c 1\r\nINCR a\r\n");
    fake_answer_all(fake);
    expect_sent(fake, "0:c=1 ");
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "\r\n:1\r\n-TRYAGAIN"));
    fake_free(fake);
}

TEST(a_deferred_message_waits_for_the_links_unless_a_script_would_overtake_it)
{
    struct fake *fake = new_fake();

    fake_send(fake, 1,
              "INCR a\r\nPUBLISH c 1\r\nINCR b\r\nEVAL \"redis.call('publish', 'c', 2)\" 0\r\n"
              "PUBLISH c 3\r\n");
    fake->full = true;
    fake_answer(fake, 0);
    fake_answer(fake, 0);
    expect_sent(fake, "");
    fake_answer_all(fake);
    expect_sent(fake, "0:c=1 0:c=2 ");
    fake->full = false;
    clients_on_peers_writable(fake->clients, fake->now);
    expect_sent(fake, "0:c=3 ");
    fake_free(fake);
}

TEST(the_event_of_a_plain_write_does_not_overtake_a_message)
{
    struct fake *fake = new_fake();

    fake->options.notify_events = NOTIFY_KEYEVENT | NOTIFY_STRING;
    fake_send(fake, 1, "SET a 1\r\nPUBLISH c 1\r\nSET b 1\r\n");
    while (fake->pending_count > 0) {
        fake_answer(fake, fake->pending_count - 1);
    }
    expect_sent(fake, "0:__keyevent@0__:set=a 0:c=1 0:__keyevent@0__:set=b ");
    fake_free(fake);
}

TEST(deferred_messages_are_limited_and_end_with_their_connection)
{
    struct fake *fake = new_fake();

    fake->options.client_pause_bytes = 1024;
    send_copies(fake, "INCR k#\r\nPUBLISH c #\r\n", PAIRS);
    ck_assert_uint_lt(fake->pending_count, PAIRS / 2);
    (void)count_rounds(fake);
    ck_assert_uint_eq(fake->published, PAIRS);

    fake_send(fake, 1, "INCR a\r\nPUBLISH c 1\r\nINCR b\r\n");
    clients_on_closed(fake->clients, fake->now, 1);
    fake_answer_all(fake);
    ck_assert_uint_eq(fake->published, PAIRS);
    fake_free(fake);
}

TEST(pipelined_subscriptions_share_one_barrier)
{
    static const char *const PARTS[] = {"SUBSCRIBE c#\r\n", "PSUBSCRIBE p#\r\n",
                                        "SSUBSCRIBE s#\r\nPING\r\n",
                                        "UNSUBSCRIBE c#\r\nPUNSUBSCRIBE p#\r\nSUNSUBSCRIBE s#\r\n"};
    struct fake *fake = new_fake();

    fake->remote_subscribers = 1; /* A barrier has to be answered. */
    for (size_t i = 0; i < ARRAY_COUNT(PARTS); i++) {
        send_copies(fake, PARTS[i], PAIRS);
        run_timers(fake);
        ck_assert_uint_eq(fake->pending_count, 1);
        ck_assert_str_eq(fake_read(fake, 1), "");
        ck_assert_uint_eq(count_rounds(fake), 1);
        ck_assert_ptr_nonnull(strstr(fake_read(fake, 1), "199\r\n:"));
    }
    fake_free(fake);
}

#define CONFIRMED(channel, count) "*3\r\n$9\r\nsubscribe\r\n$1\r\n" channel "\r\n:" count "\r\n"
#define ARITY_ERROR "-ERR wrong number of arguments for 'subscribe' command\r\n"

TEST(no_message_or_reply_overtakes_a_confirmation)
{
    const struct publication message = {.channel = BYTES_LITERAL("b"),
                                        .message = BYTES_LITERAL("m")};
    struct fake *fake = new_fake();

    fake->remote_subscribers = 1;
    fake_send(fake, 1, "SUBSCRIBE a\r\nSUBSCRIBE\r\nSUBSCRIBE b\r\n");
    clients_on_published(fake->clients, fake->now, &message);
    ck_assert_str_eq(fake_read(fake, 1), "");
    ck_assert_uint_eq(count_rounds(fake), 1);
    ck_assert_str_eq(fake_read(fake, 1),
                     CONFIRMED("a", "1") ARITY_ERROR CONFIRMED(
                         "b", "2") "*3\r\n$7\r\nmessage\r\n$1\r\nb\r\n$1\r\nm\r\n");
    fake_send(fake, 1, "SUBSCRIBE c\r\n");
    run_timers(fake);
    fake_send(fake, 1, "SUBSCRIBE d\r\nQUIT\r\n"); /* The barrier in flight does not cover d. */
    ck_assert_str_eq(fake_read(fake, 1), "");
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), CONFIRMED("c", "3"));
    ck_assert_uint_eq(count_rounds(fake), 1);
    ck_assert_str_eq(fake_read(fake, 1), CONFIRMED("d", "4") "+OK\r\n");
    ck_assert(fake->of[1].closed);
    fake_free(fake);
}

TEST(subscriptions_to_one_shard_channel_are_confirmed_in_order)
{
    struct fake *fake = new_fake();

    fake->remote_subscribers = 1;
    fake_send(fake, 1, "SSUBSCRIBE s\r\nSUNSUBSCRIBE s\r\nSUBSCRIBE a\r\n");
    ck_assert_uint_eq(count_rounds(fake), 1);
    ck_assert_str_eq(fake_read(fake, 1),
                     "*3\r\n$10\r\nssubscribe\r\n$1\r\ns\r\n:1\r\n"
                     "*3\r\n$12\r\nsunsubscribe\r\n$1\r\ns\r\n:0\r\n" CONFIRMED("a", "1"));
    fake_free(fake);
}

TEST(exec_waits_for_the_barrier_of_a_subscription)
{
    struct fake *fake = new_fake();

    fake->remote_subscribers = 1;
    fake_send(fake, 1, "MULTI\r\nSUBSCRIBE a\r\nEXEC\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+QUEUED\r\n");
    ck_assert_uint_eq(count_rounds(fake), 1);
    ck_assert_str_eq(fake_read(fake, 1), "*1\r\n" CONFIRMED("a", "1"));
    fake_free(fake);
}

TEST(messages_behind_a_confirmation_keep_their_payloads_up_to_a_limit)
{
    struct fake *fake = new_fake();
    struct buf payload;

    buf_init(&payload, SIZE_MAX);
    buf_put_u8(&payload, 'm');
    struct publication message = {.channel = BYTES_LITERAL("a"),
                                  .share = refbuf_from_buf(&payload)};
    message.message = buf_bytes(&message.share->buf);
    fake->remote_subscribers = 1;
    fake->options.pubsub_output_max_bytes = 100;
    fake_send(fake, 1, "SUBSCRIBE a\r\n");
    clients_on_published(fake->clients, fake->now, &message);
    ck_assert_uint_eq(count_rounds(fake), 1);
    ck_assert_str_eq(fake_read(fake, 1),
                     CONFIRMED("a", "1") "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nm\r\n");

    fake_send(fake, 1, "SUBSCRIBE b\r\n");
    for (unsigned i = 0; i < 4; i++) {
        ck_assert(!fake->of[1].closed);
        clients_on_published(fake->clients, fake->now, &message);
    }
    ck_assert(fake->of[1].closed);
    (void)count_rounds(fake);
    refbuf_release(message.share);
    fake_free(fake);
}

TEST(a_message_waits_behind_the_exec_that_subscribes)
{
    const struct publication message = {.channel = BYTES_LITERAL("a"),
                                        .message = BYTES_LITERAL("m")};
    struct fake *fake = new_fake();

    fake->remote_subscribers = 1;
    fake_send(fake, 1, "MULTI\r\nSUBSCRIBE a\r\nSUBSCRIBE b\r\nEXEC\r\n");
    clients_on_published(fake->clients, fake->now, &message);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+QUEUED\r\n+QUEUED\r\n");
    unsigned rounds_count = count_rounds(fake);
    ck_assert_str_eq(fake_read(fake, 1),
                     "*2\r\n" CONFIRMED("a", "1")
                         CONFIRMED("b", "2") "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nm\r\n");
    ck_assert_uint_eq(rounds_count, 1);
    fake_free(fake);
}

TEST(the_copies_behind_confirmations_count_as_client_memory)
{
    enum { FIRST = 3, COUNT = 40 };
    static const uint8_t PAYLOAD[200 * 1024];
    struct fake *fake = new_fake();
    unsigned open_count = 0;

    fake->remote_subscribers = 1;
    fake->options.clients_max_bytes = 10 * sizeof(PAYLOAD);
    for (unsigned id = FIRST; id < FIRST + COUNT; id++) {
        /* The subscribers of one channel would share a single copy. */
        const char *channel = arena_printf(&fake->kept, "%u", id);
        fake_open(fake, id, LISTENER_STANDALONE);
        fake_send(fake, id, arena_printf(&fake->kept, "SUBSCRIBE %s\r\n", channel));
        clients_on_published(fake->clients, fake->now,
                             &(struct publication){.channel = bytes_of(channel),
                                                   .message = {PAYLOAD, sizeof(PAYLOAD)}});
    }
    for (unsigned id = FIRST; id < FIRST + COUNT; id++) {
        open_count += !fake->of[id].closed;
    }
    ck_assert_uint_eq(open_count, 9);
    ck_assert_uint_le(fake->budget.peak, 11 * sizeof(PAYLOAD));
    (void)count_rounds(fake);
    fake_free(fake);
}

TEST(a_subscriber_may_leave_before_its_barrier)
{
    struct fake *fake = new_fake();

    fake->remote_subscribers = 1;
    fake_send(fake, 1, "SUBSCRIBE a\r\nSUBSCRIBE b\r\n");
    clients_on_closed(fake->clients, fake->now, 1);
    (void)count_rounds(fake);
    ck_assert_uint_eq(calls_count(fake->clients), 0);
    fake_free(fake);
}

UNIT_MAIN(the_copies_behind_confirmations_count_as_client_memory,
          a_message_waits_behind_the_exec_that_subscribes,
          exec_waits_for_the_barrier_of_a_subscription,
          messages_behind_a_confirmation_keep_their_payloads_up_to_a_limit,
          a_message_after_each_write_adds_no_round,
          a_monitor_sees_a_message_before_the_later_commands,
          a_message_waits_for_all_earlier_writes_and_no_later_one,
          events_that_a_write_does_not_cause_add_no_round, a_multi_block_without_data_adds_no_round,
          a_message_is_published_although_its_neighbours_fail,
          a_deferred_message_waits_for_the_links_unless_a_script_would_overtake_it,
          the_event_of_a_plain_write_does_not_overtake_a_message,
          deferred_messages_are_limited_and_end_with_their_connection,
          pipelined_subscriptions_share_one_barrier, no_message_or_reply_overtakes_a_confirmation,
          subscriptions_to_one_shard_channel_are_confirmed_in_order,
          a_subscriber_may_leave_before_its_barrier)
