/* tests/unit/redis/command/test_blocked.c - lists and blocked clients, on a fake node.
 *
 * Client 1 pushes and inspects. The clients from 2 on block. */
#include "redis/command/blocked.h"
#include "tests/lib/fakes/clients_fake.h"

#define POPPED(element) "*2\r\n$1\r\nk\r\n$1\r\n" element "\r\n"

static void block(struct fake *fake, uint64_t client, const char *line)
{
    fake->now.ns++;
    fake_open(fake, client, LISTENER_STANDALONE);
    expect_of(fake, client, line, "");
}

static void report_change(struct fake *fake, const char *name)
{
    clients_on_key_changed(fake->clients, fake->now, key_encode(&fake->kept, 0, bytes_of(name)));
}

/* Run a command as if it came through another node, so that no waiter learns of it. */
static void write_elsewhere(struct fake *fake, const char *line)
{
    struct fake *other = fake_ready(LISTENER_STANDALONE);

    (void)fake_ask(other, 1, line);
    for (unsigned i = 0; i < other->values_count; i++) {
        const struct fake_value *value = &other->values[i];
        struct op op = {.kind = OP_SET,
                        .key = {value->key, value->key_size},
                        .value = {value->value, value->value_size}};
        fake_write(fake, &op, fake_find(fake, op.key));
        fake_find(fake, op.key)->type = value->type;
    }
    fake_free(other);
}

static void pass_ms(struct fake *fake, uint64_t ms)
{
    fake->now.ns += ms * 1000000;
    if (timers_deadline_ns(fake->clients->timers) <= fake->now.ns) {
        timers_run(fake->clients->timers, fake->now);
    }
}

/* Return a fake in which client 2 has an attempt in flight. `write` has changed k elsewhere. */
static struct fake *during_attempt(const char *command, const char *write)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    block(fake, 2, command);
    write_elsewhere(fake, write);
    fake->later = true;
    report_change(fake, "k");
    ck_assert_uint_eq(fake->pending_count, 1);
    return fake;
}

/* Return a command with `count` keys and a `suffix` for each. The key k is the last but one. A #
 * at the end of `head` stands for the count. */
static const char *with_keys(struct fake *fake, const char *head, unsigned count,
                             const char *suffix, const char *tail)
{
    struct buf line;

    buf_init(&line, SIZE_MAX);
    buf_printf(&line, "%.*s", (int)strcspn(head, "#"), head);
    if (strchr(head, '#') != NULL) {
        buf_printf(&line, "%u", count);
    }
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&line, " %s", i == count - 2 ? "k" : arena_printf(&fake->kept, "k%u", i));
    }
    for (unsigned i = 0; i < count; i++) {
        buf_printf(&line, "%s", suffix);
    }
    const char *text = arena_printf(&fake->kept, "%.*s %s", (int)line.size, line.data, tail);
    buf_release(&line);
    return text;
}

static void expect_too_many(struct fake *fake, const char *line)
{
    unsigned transactions = fake->transactions;

    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, line), "can wait for at most 4096 keys"));
    ck_assert_uint_eq(fake->transactions, transactions);
}

TEST(list_commands_count_indexes_from_both_ends)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect(fake, "RPUSH k a b a c a", ":5\r\n");
    expect(fake, "LPOS k a RANK -2 COUNT 0", "*2\r\n:2\r\n:0\r\n");
    expect(fake, "LPOS k a RANK -2 MAXLEN 2", "$-1\r\n");
    expect(fake, "LREM k -2 a", ":2\r\n");
    expect(fake, "LINSERT k AFTER b x", ":4\r\n");
    expect(fake, "LSET k -5 y", "-ERR index out of range\r\n");
    expect(fake, "LINDEX k -9223372036854775808", "$-1\r\n");
    expect(fake, "LMOVE k k LEFT RIGHT", "$1\r\na\r\n");
    expect(fake, "LRANGE k -100 -5", "*0\r\n");
    expect(fake, "LTRIM k 1 -2", "+OK\r\n");
    expect(fake, "RPOP k 9", "*2\r\n$1\r\nc\r\n$1\r\nx\r\n");
    expect(fake, "EXISTS k", ":0\r\n");
    fake_free(fake);
}

TEST(a_change_costs_one_failed_attempt_however_many_clients_wait)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint64_t client = 2; client < 102; client++) {
        block(fake, client, "BLPOP k 0");
    }
    ck_assert_uint_eq(fake->subscriptions, 1);
    ck_assert_uint_eq(timers_deadline_ns(fake->clients->timers), UINT64_MAX);
    fake->transactions = 0;
    report_change(fake, "k");
    ck_assert_uint_eq(fake->transactions, 1);
    fake_free(fake);
}

TEST(a_burst_is_served_in_order_and_in_growing_rounds)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint64_t client = 2; client < 7; client++) {
        block(fake, client, "BLPOP j k 0");
    }
    write_elsewhere(fake, "RPUSH k 2 3 4 5 6");
    fake->later = true;
    report_change(fake, "k");
    fake_answer(fake, 0);
    ck_assert_uint_eq(fake->pending_count, 4);
    fake_answer_all(fake);
    for (uint64_t client = 2; client < 7; client++) {
        ck_assert_str_eq(fake_read(fake, client),
                         arena_printf(&fake->kept, POPPED("%u"), (unsigned)client));
    }
    ck_assert_uint_eq(fake->subscriptions, 0);
    fake_free(fake);
}

TEST(a_change_during_an_attempt_causes_another_attempt)
{
    struct fake *fake = during_attempt("BLPOP k 0", "SET k text");

    report_change(fake, "k");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_answer(fake, 0);
    write_elsewhere(fake, "RPUSH k a");
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 2), POPPED("a"));
    fake_free(fake);
}

TEST(the_attempts_that_a_push_can_serve_start_right_behind_it)
{
    static const struct {
        const char *request;
        unsigned attempts_count;
    } CASES[] = {{"RPUSH k a\r\n", 2},
                 {"RPUSH k a b c\r\n", 4},
                 {"MULTI\r\nINCR n\r\nLPUSH k a\r\nEXEC\r\n", 2},
                 {"MULTI\r\nRPUSH j x y z\r\nLPUSH k a\r\nEXEC\r\n", 2},
                 {"RPUSH j a\r\n", 0},
                 {"EXPIRE k 10\r\n", 0},
                 {"RPOPLPUSH k j\r\n", 0},
                 {"MULTI\r\nLLEN k\r\nLPUSH j a\r\nEXEC\r\n", 0},
                 {"LPOP k\r\n", 0}};

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        for (uint64_t client = 2; client < 10; client++) {
            block(fake, client, "BLPOP k 0");
        }
        fake->later = true;
        fake_send(fake, 1, CASES[i].request);
        ck_assert_uint_eq(fake->pending_count, 1 + CASES[i].attempts_count);
        fake_answer(fake, 0);
        fake_answer_all(fake);
        ck_assert_str_eq(fake_read(fake, 2), CASES[i].attempts_count > 0 ? POPPED("a") : "");
        fake_free(fake);
    }
}

TEST(no_attempt_starts_behind_a_script_that_did_not_push_the_last_time)
{
    static const char SCRIPT[] = "ARGV[1]=='a'and(redis.call('rpush',KEYS[1],'a'))";
    static const struct {
        const char *argument;
        unsigned attempts_count;
    } STEPS[] = {{"no", 2}, {"no", 0}, {"a", 0}, {"a", 2}, {"a", 2}};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    for (uint64_t client = 2; client < 10; client++) {
        block(fake, client, "BLPOP k 0");
    }
    for (size_t i = 0; i < ARRAY_COUNT(STEPS); i++) {
        fake->later = true;
        fake_send(
            fake, 1,
            arena_printf(&fake->kept, "EVAL \"return %s\" 1 k %s\r\n", SCRIPT, STEPS[i].argument));
        ck_assert_uint_eq(fake->pending_count, 1 + STEPS[i].attempts_count);
        fake_answer(fake, 0);
        fake_answer_all(fake);
    }
    ck_assert_str_eq(fake_read(fake, 4), POPPED("a"));
    ck_assert_str_eq(fake_read(fake, 5), "");
    fake_free(fake);
}

TEST(an_empty_attempt_covers_only_the_changes_of_its_own_batch)
{
    enum { SAME_BATCH, OTHER_BATCH, NOTIFIED, CASES_COUNT };

    for (unsigned i = 0; i < CASES_COUNT; i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        block(fake, 2, "BLPOP k 0");
        block(fake, 3, "BLPOP k 0");
        fake->later = true;
        fake->batch = 7;
        fake_send(fake, 1, "RPUSH k a\r\n");
        if (i == NOTIFIED) {
            report_change(fake, "k");
        }
        fake_answer(fake, 0);
        fake->batch += i == OTHER_BATCH;
        fake_answer(fake, 0);
        fake_answer(fake, 0);
        ck_assert_str_eq(fake_read(fake, 2), POPPED("a"));
        ck_assert_uint_eq(fake->pending_count, i != SAME_BATCH);
        fake_free(fake);
    }
}

TEST(a_push_does_not_share_its_batch_with_an_attempt_that_was_refused)
{
    struct fake *fake = during_attempt("BLPOP k 0", "PING");

    fake->txn_outcome = OUTCOME_NO_QUORUM;
    fake_answer_all(fake);
    fake_send(fake, 1, "RPUSH k a\r\n");
    ck_assert_uint_eq(fake->pending_count, 1);
    fake_free(fake);
}

TEST(a_push_is_answered_at_once_and_the_next_request_follows_a_chain_of_waiters)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    block(fake, 2, "BRPOPLPUSH i j 0");
    block(fake, 3, "BRPOPLPUSH j k 0");
    block(fake, 4, "BRPOPLPUSH k i 0");
    fake->later = true;
    fake_send(fake, 1, "RPUSH i a\r\n");
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 1), ":1\r\n");
    fake_send(fake, 1, "PING\r\n");
    for (unsigned i = 0; i < 3; i++) {
        ck_assert_str_eq(fake_read(fake, 1), "");
        fake_answer(fake, 0);
    }
    ck_assert_str_eq(fake_read(fake, 1), "+PONG\r\n");
    ck_assert_str_eq(fake_read(fake, 4), "$1\r\na\r\n");
    fake_free(fake);
}

TEST(a_stalled_attempt_delays_the_request_after_a_push_for_a_limited_time)
{
    enum { STALLS, TIMES_OUT, DISCONNECTS, CASES_COUNT };

    for (unsigned i = 0; i < CASES_COUNT; i++) {
        struct fake *fake = during_attempt("BLPOP k 0", "PING");
        fake_send(fake, 1, "RPUSH k a\r\n");
        fake_answer(fake, 1);
        ck_assert_str_eq(fake_read(fake, 1), ":1\r\n");
        fake_send(fake, 1, "PING\r\n");
        if (i == DISCONNECTS) {
            clients_on_closed(fake->clients, fake->now, 1);
        }
        pass_ms(fake, i == STALLS ? 0 : fake->options.request_timeout_ms / 4);
        ck_assert_str_eq(fake_read(fake, 1), i == TIMES_OUT ? "+PONG\r\n" : "");
        fake_free(fake);
    }
}

TEST(a_timeout_or_an_unblock_waits_for_the_attempt_in_flight)
{
    for (unsigned i = 0; i < 4; i++) {
        struct fake *fake = during_attempt("BLPOP k 1", i < 2 ? "RPUSH k a" : "PING");
        if (i % 2 == 0) {
            pass_ms(fake, 1000);
        } else {
            expect(fake, "CLIENT UNBLOCK 2", ":1\r\n");
        }
        ck_assert_str_eq(fake_read(fake, 2), "");
        fake_answer(fake, 0);
        ck_assert_str_eq(fake_read(fake, 2), i < 2 ? POPPED("a") : "*-1\r\n");
        fake_free(fake);
    }
}

TEST(elements_taken_for_a_disconnected_client_do_not_return)
{
    struct fake *fake = during_attempt("BLMPOP 0 1 k RIGHT COUNT 2", "RPUSH k a b c");

    clients_on_ended(fake->clients, fake->now, 2);
    ck_assert(fake->of[2].closed);
    fake_answer_all(fake);
    fake->later = false;
    expect(fake, "LRANGE k 0 -1", "*1\r\n$1\r\na\r\n");
    fake_free(fake);
}

TEST(a_client_that_leaves_during_its_first_attempt_does_not_wait)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->later = true;
    block(fake, 2, "BLPOP k 0");
    clients_on_ended(fake->clients, fake->now, 2);
    fake_answer_all(fake);
    ck_assert(fake->of[2].closed);
    ck_assert_uint_eq(fake->subscriptions, 0);
    fake_free(fake);
}

TEST(a_refused_attempt_is_repeated_and_an_uncertain_one_is_reported)
{
    struct fake *fake = during_attempt("BLPOP k 0", "RPUSH k a");

    fake->txn_outcome = OUTCOME_NO_QUORUM;
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake->txn_outcome = OUTCOME_UNCERTAIN;
    pass_ms(fake, 100);
    fake_answer_all(fake);
    ck_assert_ptr_nonnull(strstr(fake_read(fake, 2), "-UNCERTAIN"));
    fake_free(fake);
}

TEST(a_blocked_client_holds_its_pipeline_and_is_neither_idle_nor_slow)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    block(fake, 2, "BLPOP k 10");
    for (unsigned i = 0; i < 20000; i++) { /* More than a session normally buffers. */
        fake_send(fake, 2, i == 0 ? "PING\r\n" : "    \r\n");
    }
    ck_assert(!fake->of[2].paused);
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "CLIENT LIST"), "flags=b"));
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, "INFO clients"), "blocked_clients:1\r\n"));
    expect(fake, "CONFIG SET timeout 2", "+OK\r\n");
    pass_ms(fake, 9000);
    ck_assert_str_eq(fake_read(fake, 2), "");
    pass_ms(fake, 1000);
    ck_assert_str_eq(fake_read(fake, 2), "*-1\r\n+PONG\r\n");
    expect_of(fake, 2, "SLOWLOG LEN", ":0\r\n");
    fake_free(fake);
}

TEST(no_attempt_starts_during_a_pause)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    block(fake, 2, "BLPOP k 0");
    expect(fake, "CLIENT PAUSE 1000 WRITE LOCAL", "+OK\r\n");
    write_elsewhere(fake, "RPUSH k a");
    report_change(fake, "k");
    pass_ms(fake, 900);
    ck_assert_str_eq(fake_read(fake, 2), "");
    pass_ms(fake, 100);
    ck_assert_str_eq(fake_read(fake, 2), POPPED("a"));
    fake_free(fake);
}

TEST(a_command_inside_multi_does_not_block)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake_send(fake, 1, "MULTI\r\nBLPOP k 0\r\nBRPOPLPUSH k j 0\r\nEXEC\r\n");
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n*-1\r\n$-1\r\n");
    fake_free(fake);
}

TEST(an_unblock_reaches_a_client_in_its_first_attempt)
{
    static const char *const CASES[][3] = {
        {"BLPOP k 0", "CLIENT UNBLOCK 2", "*-1\r\n"},
        {"BLMOVE k j LEFT LEFT 0", "CLIENT UNBLOCK 2 TIMEOUT", "*-1\r\n"},
        {"XREAD BLOCK 0 STREAMS k $", "CLIENT UNBLOCK 2", "*-1\r\n"},
        {"BZPOPMIN k 0", "CLIENT UNBLOCK 2 ERROR",
         "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"},
        {"BLPOP full 0", "CLIENT UNBLOCK 2 ERROR", "*2\r\n$4\r\nfull\r\n$1\r\na\r\n"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        expect(fake, "RPUSH full a", ":1\r\n");
        fake->later = true;
        block(fake, 2, CASES[i][0]);
        expect(fake, CASES[i][1], ":1\r\n");
        expect(fake, "CLIENT UNBLOCK 2", ":0\r\n");
        ck_assert_str_eq(fake_read(fake, 2), "");
        fake_answer_all(fake);
        ck_assert_str_eq(fake_read(fake, 2), CASES[i][2]);
        ck_assert_uint_eq(fake->subscriptions, 0);
        fake_free(fake);
    }
}

TEST(an_unblock_reaches_a_command_that_waits_for_its_turn_and_no_later_one)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    fake->later = true;
    block(fake, 2, "SET a 1\r\nBLPOP k 0\r\nBLPOP k 0");
    expect(fake, "CLIENT UNBLOCK 2\r\nCLIENT UNBLOCK 2", ":1\r\n:0\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 2), "+OK\r\n*-1\r\n");
    ck_assert_uint_eq(fake->subscriptions, 1);
    fake_free(fake);
}

TEST(the_largest_command_waits_for_all_its_keys_and_a_larger_one_is_refused)
{
    static const char *const CASES[][5] = {
        {"BLPOP", "", "0", "RPUSH k a", POPPED("a")},
        {"BRPOP", "", "0", "RPUSH k a", POPPED("a")},
        {"BLMPOP 0 #", "", "LEFT", "RPUSH k a", "*2\r\n$1\r\nk\r\n*1\r\n$1\r\na\r\n"},
        {"BZPOPMIN", "", "0", "ZADD k 1 a", "*3\r\n$1\r\nk\r\n$1\r\na\r\n$1\r\n1\r\n"},
        {"BZPOPMAX", "", "0", "ZADD k 1 a", "*3\r\n$1\r\nk\r\n$1\r\na\r\n$1\r\n1\r\n"},
        {"BZMPOP 0 #", "", "MIN", "ZADD k 1 a",
         "*2\r\n$1\r\nk\r\n*1\r\n*2\r\n$1\r\na\r\n$1\r\n1\r\n"},
        {"XREAD COUNT 1 BLOCK 0 STREAMS", " $", "", "XADD k 1-1 a b",
         "*1\r\n*2\r\n$1\r\nk\r\n*1\r\n*2\r\n$3\r\n1-1\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        const char *const *words = CASES[i];
        expect_too_many(fake, with_keys(fake, words[0], BLOCKED_KEYS_MAX + 1, words[1], words[2]));
        block(fake, 2, with_keys(fake, words[0], BLOCKED_KEYS_MAX, words[1], words[2]));
        ck_assert_uint_eq(fake->subscriptions, BLOCKED_KEYS_MAX);
        write_elsewhere(fake, words[3]);
        report_change(fake, "k7"); /* An attempt reads all keys, whichever has changed. */
        ck_assert_str_eq(fake_read(fake, 2), words[4]);
        ck_assert_uint_eq(fake->subscriptions, 0);
        fake_free(fake);
    }
}

TEST(only_a_command_that_can_block_has_a_limit_on_its_keys)
{
    enum { KEYS = BLOCKED_KEYS_MAX + 1 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    expect_too_many(fake, with_keys(fake, "XREADGROUP GROUP g c BLOCK 1 STREAMS", KEYS, " >", ""));
    const char *line = with_keys(fake, "XREADGROUP GROUP BLOCK BLOCK STREAMS", KEYS, " >", "");
    ck_assert_ptr_nonnull(strstr(fake_ask(fake, 1, line), "-NOGROUP"));
    expect(fake, with_keys(fake, "XREAD STREAMS", KEYS, " 0", ""), "*-1\r\n");
    expect(fake, "RPUSH k a b", ":2\r\n");
    expect_too_many(fake, with_keys(fake, "BLPOP", KEYS, "", "0"));
    expect(fake, with_keys(fake, "MULTI\r\nBLPOP", KEYS, "", "0\r\nEXEC"),
           "+OK\r\n+QUEUED\r\n*1\r\n" POPPED("a"));
    line = with_keys(fake, "EVAL \"return redis.call('blpop', unpack(ARGV))\" 0", KEYS, "", "0");
    expect(fake, line, POPPED("b"));
    fake_free(fake);
}

TEST(an_unblock_of_a_waiting_client_answers_both_clients)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);

    block(fake, 2, "BLPOP k 0");
    expect(fake, "PING\r\nCLIENT UNBLOCK 2\r\nCLIENT UNBLOCK 2", "+PONG\r\n:1\r\n:0\r\n");
    ck_assert_str_eq(fake_read(fake, 2), "*-1\r\n");
    fake_free(fake);
}

UNIT_MAIN(list_commands_count_indexes_from_both_ends,
          a_change_costs_one_failed_attempt_however_many_clients_wait,
          a_burst_is_served_in_order_and_in_growing_rounds,
          a_change_during_an_attempt_causes_another_attempt,
          the_attempts_that_a_push_can_serve_start_right_behind_it,
          no_attempt_starts_behind_a_script_that_did_not_push_the_last_time,
          an_empty_attempt_covers_only_the_changes_of_its_own_batch,
          a_push_does_not_share_its_batch_with_an_attempt_that_was_refused,
          a_push_is_answered_at_once_and_the_next_request_follows_a_chain_of_waiters,
          a_stalled_attempt_delays_the_request_after_a_push_for_a_limited_time,
          a_timeout_or_an_unblock_waits_for_the_attempt_in_flight,
          elements_taken_for_a_disconnected_client_do_not_return,
          a_client_that_leaves_during_its_first_attempt_does_not_wait,
          a_refused_attempt_is_repeated_and_an_uncertain_one_is_reported,
          a_blocked_client_holds_its_pipeline_and_is_neither_idle_nor_slow,
          no_attempt_starts_during_a_pause, a_command_inside_multi_does_not_block,
          an_unblock_reaches_a_client_in_its_first_attempt,
          an_unblock_reaches_a_command_that_waits_for_its_turn_and_no_later_one,
          the_largest_command_waits_for_all_its_keys_and_a_larger_one_is_refused,
          only_a_command_that_can_block_has_a_limit_on_its_keys,
          an_unblock_of_a_waiting_client_answers_both_clients)
