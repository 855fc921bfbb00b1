/* tests/unit/redis/command/test_dispatch.c - the command table, SET, multi-key commands and the
 * reply for each outcome. */
#include "redis/command/table.h"
#include "redis/resp/causal_token.h"
#include "redis/resp/redis_names.h"
#include "redis/resp/spec.h"
#include "redis/session/call.h"
#include "redis/session/env.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

/* ---- The table ---- */

TEST(each_group_of_the_table_is_sorted_and_complete)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    for (unsigned i = 0; i < COMMAND_TABLE.count; i++) {
        const struct command *command = COMMAND_TABLE.rows + i;
        bool same_group = i > 0 && strcmp(COMMAND_TABLE.rows[i - 1].group, command->group) == 0;
        ck_assert(!same_group || strcmp(COMMAND_TABLE.rows[i - 1].name, command->name) < 0);
        ck_assert(command->arity != 0);
        ck_assert((command->first == 0) == (command->step == 0));
        ck_assert((command->first == 0 && command->keys == KEYS_FIXED) ==
                  (command->key_flags == NULL));
        ck_assert((command->keys != KEYS_FIXED || command->traits.form.with) ==
                  command_has_word(command->flags, BYTES_LITERAL("movablekeys")));
        ck_assert(command->summary[0] != '\0');
        ck_assert(command->since[0] != '\0');
        ck_assert(command->group[0] != '\0');
        ck_assert_ptr_eq(command_find_full(&fake->clients->index, bytes_of(command->name)),
                         command);
        ck_assert_uint_eq(command_number(&COMMAND_TABLE, command), i);
        if (strchr(command->name, '|') != NULL) {
            size_t size = strcspn(command->name, "|");
            const struct command *container = command_find_full(
                &fake->clients->index, (struct bytes){(const uint8_t *)command->name, size});
            ck_assert(container->traits.form.container);
        }
    }
    fake_free(fake);
}
END_TEST

/* No handler may crash or stay silent on arbitrary arguments. */
TEST(every_command_answers_arbitrary_arguments)
{
    static const char *const ARGUMENTS[] = {"a",       "1", "",      "SET", "EX",
                                            "CONTEXT", "R", "COUNT", "*"};
    struct prng prng;
    prng_init(&prng, 5);
    for (unsigned round = 0; round < 4000; round++) {
        const struct command *command = COMMAND_TABLE.rows + prng_below(&prng, COMMAND_TABLE.count);
        struct fake *fake = fake_new(round);
        struct buf in;
        fake_start(fake);
        fake_open(fake, 1, prng_chance(&prng, 2) ? LISTENER_STANDALONE : LISTENER_CLUSTER);
        fake->later = prng_chance(&prng, 2);
        fake->view.serving = !prng_chance(&prng, 8);
        fake->now.ns += 5000000000; /* Skip the startup period, in which commands wait. */
        fake->outcome = prng_chance(&prng, 3) ? (enum outcome)prng_below(&prng, 6) : OUTCOME_DONE;
        buf_init(&in, 4096);
        const char *bar = strchr(command->name, '|');
        if (bar != NULL) {
            buf_printf(&in, "%.*s %s", (int)(bar - command->name), command->name, bar + 1);
        } else {
            buf_printf(&in, "%s", command->name);
        }
        for (uint64_t i = prng_below(&prng, 6); i > 0; i--) {
            buf_printf(&in, " \"%s\"", ARGUMENTS[prng_below(&prng, ARRAY_COUNT(ARGUMENTS))]);
        }
        buf_printf(&in, "\r\n");
        fake_send_bytes(fake, 1, buf_bytes(&in));
        fake_answer_all(fake);
        if (command->path == PATH_BLOCKING) {
            fake->now.ns += 1000000000; /* The only valid timeout among the arguments. */
            timers_run(fake->clients->timers, fake->now);
        }
        /* A change of code waits for the other nodes, and SYNC for a quorum. */
        if (strcmp(command->group, "scripting") == 0 || strcmp(command->name, "sync") == 0) {
            fake->now.ns += 60ULL * 1000000000;
            timers_run(fake->clients->timers, fake->now);
        }
        ck_assert(clients_are_idle(fake->clients));
        ck_assert_msg(fake->of[1].out.size > 0 || fake->of[1].closed, "%.*s", (int)in.size,
                      in.data);
        buf_release(&in);
        fake_free(fake);
    }
}
END_TEST

TEST(an_unsupported_redis_command_gets_a_reason)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "script debug yes",
           "-ERR unknown subcommand 'debug': script debugging sessions are not in "
           "Ringfort " RINGFORT_VERSION " yet, see docs/clients/redis-compatibility.md\r\n");
    for (unsigned i = 0; i < REDIS_COMMANDS_COUNT; i++) {
        const char *name = REDIS_COMMANDS[i];
        ck_assert(i == 0 || strcmp(REDIS_COMMANDS[i - 1], name) < 0);
        char line[64], container[64];
        size_t size = strcspn(name, "|");
        snprintf(container, sizeof(container), "%.*s", (int)size, name);
        snprintf(line, sizeof(line), "%s %s", container, name[size] == '|' ? name + size + 1 : "");
        struct bytes sub = bytes_of(name[size] == '|' ? name + size + 1 : "");
        if (command_find(&fake->clients->index, bytes_of(container), sub) == NULL) {
            const char *reply = fake_ask(fake, 1, line);
            ck_assert_msg(strstr(reply, "': it is not in") == NULL, "no reason: %s", reply);
        }
    }
    fake_free(fake);
}
END_TEST

/* ---- SET ---- */

/* An independent model of Redis's rules for the options of SET. */
struct meaning {
    bool syntax_error, nx, xx, get, keep;
    const char *unit;
};

static struct meaning meaning_of(const char *const *options, unsigned count)
{
    struct meaning m = {.unit = NULL};
    unsigned units = 0;
    bool ex = false, px = false;
    for (unsigned i = 0; i < count; i++) {
        m.nx |= strcmp(options[i], "NX") == 0;
        m.xx |= strcmp(options[i], "XX") == 0;
        m.get |= strcmp(options[i], "GET") == 0;
        m.keep |= strcmp(options[i], "KEEPTTL") == 0;
        ex |= strncmp(options[i], "EX ", 3) == 0;
        px |= strncmp(options[i], "PX ", 3) == 0;
    }
    units = (unsigned)ex + px + m.keep;
    m.syntax_error = (m.nx && m.xx) || units > 1;
    m.unit = ex ? "EX" : px ? "PX" : NULL;
    return m;
}

TEST(set_takes_its_options_in_any_order)
{
    static const char *const OPTIONS[] = {"NX", "XX", "GET", "KEEPTTL", "EX 100", "PX 5000"};
    for (unsigned code = 0; code < 7 * 7 * 7 * 7; code++) {
        const char *options[4];
        unsigned count = 0;
        char line[128] = "SET k new";
        for (unsigned i = 0, left = code; i < 4; i++, left /= 7) {
            if (left % 7 < 6) {
                options[count++] = OPTIONS[left % 7];
                strcat(line, " ");
                strcat(line, OPTIONS[left % 7]);
            }
        }
        struct meaning m = meaning_of(options, count);
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        expect(fake, "SET k old EX 7", "+OK\r\n");
        unsigned started = fake->started;
        const char *reply = fake_ask(fake, 1, line);
        if (m.syntax_error) {
            ck_assert_msg(strcmp(reply, "-ERR syntax error\r\n") == 0, "%s: %s", line, reply);
        } else {
            ck_assert_str_eq(reply, m.get ? "$3\r\nold\r\n" : m.nx ? "$-1\r\n" : "+OK\r\n");
        }
        bool written = !m.syntax_error && !m.nx;
        ck_assert_uint_eq(fake->started, started + !m.syntax_error);
        const char *ttl = !written || m.keep          ? ":7\r\n"
                          : m.unit == NULL            ? ":-1\r\n"
                          : strcmp(m.unit, "EX") == 0 ? ":100\r\n"
                                                      : ":5\r\n";
        expect(fake, "TTL k", ttl);
        fake_free(fake);
    }
}
END_TEST

TEST(expiry_is_absolute_and_rounds_as_redis_does)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "SET k v PX 1499", "+OK\r\n");
    ck_assert_int_eq(fake->last.expiry_ms, fake->now.wall_ms + 1499);
    expect(fake, "TTL k", ":1\r\n");
    expect(fake, "PTTL k", ":1499\r\n");
    expect(fake, "SET k v PX 1500", "+OK\r\n");
    expect(fake, "TTL k", ":2\r\n");
    expect(fake, "SET k v EXAT 2000000000", "+OK\r\n");
    ck_assert_int_eq(fake->last.expiry_ms, 2000000000000);
    expect(fake, "SET k v PXAT 2000000000001", "+OK\r\n");
    ck_assert_int_eq(fake->last.expiry_ms, 2000000000001);
    expect(fake, "PSETEX k 20 v", "+OK\r\n");
    fake->now.wall_ms += 20;
    expect(fake, "GET k", "$-1\r\n");
    expect(fake, "TTL k", ":-2\r\n");
    fake_free(fake);
}
END_TEST

/* ---- Outcomes ---- */

TEST(each_outcome_has_an_error_and_reads_are_never_uncertain)
{
    static const struct {
        enum outcome outcome;
        const char *line, *reply;
    } CASES[] = {
        {OUTCOME_NO_QUORUM, "SET hello v",
         "-TRYAGAIN no quorum: slot 866 needs 2 of its replicas, 1 answered in 1000 ms; "
         "nothing was applied\r\n"},
        {OUTCOME_NO_QUORUM, "GET hello",
         "-TRYAGAIN no quorum: slot 866 needs 2 of its replicas, 1 answered in 1000 ms\r\n"},
        {OUTCOME_UNCERTAIN, "SET hello v",
         "-UNCERTAIN slot 866 needs 2 of its replicas, 1 acknowledged in 1000 ms; the write may "
         "still take effect\r\n"},
        {OUTCOME_UNCERTAIN, "DEL hello",
         "-UNCERTAIN slot 866 needs 2 of its replicas, 1 acknowledged in 1000 ms; the write may "
         "still take effect\r\n"},
        {OUTCOME_UNCERTAIN, "RF.SET hello v",
         "-UNCERTAIN slot 866 needs 2 of its replicas, 1 acknowledged in 1000 ms; the write may "
         "still take effect\r\n"},
        {OUTCOME_UNCERTAIN, "GET hello",
         "-TRYAGAIN no quorum: slot 866 needs 2 of its replicas, 1 answered in 1000 ms\r\n"},
        {OUTCOME_BUSY, "SET hello v",
         "-BUSY too many operations in flight; nothing was applied\r\n"},
        {OUTCOME_UNREADABLE, "GET hello",
         "-TRYAGAIN unreadable: slot 866 needs 2 of its replicas, 1 can read the key\r\n"},
        {OUTCOME_UNCERTAIN, "MGET hello other",
         "-TRYAGAIN no quorum: slot 866 needs 2 of its replicas, 1 answered in 1000 ms\r\n"},
    };
    for (unsigned i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
        fake->outcome = CASES[i].outcome;
        fake->outcome_key = "hello";
        expect(fake, CASES[i].line, CASES[i].reply);
        fake_free(fake);
    }
}
END_TEST

TEST(slow_replicas_are_reported_as_overload)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fake->outcome = OUTCOME_UNCERTAIN;
    fake->got = fake->needed;
    expect(fake, "GET hello",
           "-TRYAGAIN slot 866: enough replicas are reachable, but they or this node are "
           "overloaded: timed out after 1000 ms\r\n");
    fake_free(fake);
}
END_TEST

TEST(mset_reports_which_keys_were_written)
{
    static const struct {
        enum outcome outcome;
        const char *key, *line, *reply;
    } CASES[] = {
        {OUTCOME_DONE, NULL, "MSET a 1 b 2 c 3", "+OK\r\n"},
        {OUTCOME_UNCERTAIN, "b", "MSET a 1 b 2 c 3",
         "-UNCERTAIN MSET: done 2 of 3, unknown: b\r\n"},
        {OUTCOME_NO_QUORUM, "b", "MSET a 1 b 2 c 3",
         "-UNCERTAIN MSET: done 2 of 3, not written: b\r\n"},
        {OUTCOME_UNCERTAIN, NULL, "MSET a 1 b 2", "-UNCERTAIN MSET: done 0 of 2, unknown: a b\r\n"},
        {OUTCOME_NO_QUORUM, NULL, "MSET hello 1 hello 2",
         "-TRYAGAIN no quorum: slot 866 needs 2 of its replicas, 1 answered in 1000 ms; "
         "nothing was applied\r\n"},
        {OUTCOME_UNCERTAIN, "b", "DEL a b c", "-UNCERTAIN DEL: done 2 of 3, unknown: b\r\n"},
    };
    for (unsigned i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
        fake->outcome = CASES[i].outcome;
        fake->outcome_key = CASES[i].key;
        expect(fake, CASES[i].line, CASES[i].reply);
        fake_free(fake);
    }
}
END_TEST

TEST(a_multi_key_write_stops_after_many_timeouts)
{
    static const struct {
        const char *key, *reply;
    } CASES[] = {{NULL, "-TRYAGAIN no quorum: "}, {"key7", "-UNCERTAIN DEL: done 999 of 1000, "}};
    for (unsigned i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
        struct buf in;
        buf_init(&in, 1 << 20);
        buf_printf(&in, "DEL");
        for (unsigned key = 0; key < 1000; key++) {
            buf_printf(&in, " key%u", key);
        }
        buf_put_u8(&in, 0);
        fake->outcome = OUTCOME_NO_QUORUM;
        fake->outcome_key = CASES[i].key;
        expect_prefix(fake, (const char *)in.data, CASES[i].reply);
        ck_assert_uint_eq(fake->started, CASES[i].key == NULL ? 320 : 1000);
        buf_release(&in);
        fake_free(fake);
    }
}
END_TEST

TEST(duplicate_keys_count_as_in_redis)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    expect(fake, "MSET a 1 b 2 a 3", "+OK\r\n");
    ck_assert_uint_eq(fake->started, 2);
    expect(fake, "MGET a b a", "*3\r\n$1\r\n3\r\n$1\r\n2\r\n$1\r\n3\r\n");
    expect(fake, "EXISTS a a nosuch", ":2\r\n");
    expect(fake, "DEL a a b", ":2\r\n");
    fake_free(fake);
}
END_TEST

/* Return the number of pending operations whose key has `prefix`, and set `*last` to the last one.
 */
static unsigned pending_of(const struct fake *fake, const char *prefix, unsigned *last)
{
    unsigned count = 0;

    for (unsigned i = 0; i < fake->pending_count; i++) {
        struct key_parts parts;
        ck_assert(key_decode(fake->pending[i].op.key, &parts) == OK);
        if (memcmp(parts.user.data, prefix, MIN(parts.user.size, strlen(prefix))) == 0) {
            *last = i;
            count++;
        }
    }
    return count;
}

TEST(a_multi_key_command_has_bounded_concurrency)
{
    struct fake *fake = fake_ready_quorum(LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    for (unsigned i = 0; i < 40; i++) { /* Let the session learn that its values are small. */
        ck_assert_str_eq(fake_ask(fake, 2, "GET a\r\n"), "$-1\r\n");
    }
    struct buf in;
    buf_init(&in, 1 << 20);
    buf_printf(&in, "EXISTS");
    for (unsigned i = 0; i < 1000; i++) {
        buf_printf(&in, " key%u", i);
    }
    buf_printf(&in, "\r\n");
    fake->later = true;
    fake_send_bytes(fake, 1, buf_bytes(&in));
    ck_assert_uint_eq(fake->pending_count, 96); /* A quarter of the window of 128 stays free. */
    buf_clear(&in);
    for (unsigned i = 0; i < 80; i++) {
        buf_printf(&in, "GET other%u\r\n", i);
    }
    fake_send_bytes(fake, 2, buf_bytes(&in));
    unsigned last = 0;
    ck_assert_uint_eq(pending_of(fake, "other", &last), 32);
    while (pending_of(fake, "other", &last) <
           60) { /* Queued sessions get the entries that the multi-key command frees. */
        unsigned keys = pending_of(fake, "key", &last);
        fake_answer(fake, last);
        ck_assert_uint_eq(pending_of(fake, "key", &last), keys - 1);
    }
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), ":0\r\n");
    buf_release(&in);
    fake_free(fake);
}
END_TEST

TEST(a_reply_of_mget_is_bounded)
{
    struct fake *fake = fake_new(1);
    fake->options.client_output_max_bytes = 100;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    expect(fake, "SET a aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
           "+OK\r\n");
    expect_prefix(fake, "MGET a b", "*2\r\n$64\r\n");
    expect(fake, "MGET a a",
           "-ERR the reply is larger than client-output-max-bytes; "
           "ask for fewer keys at a time\r\n");
    expect(fake, "HSET h f aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", ":1\r\n");
    expect_prefix(fake, "HMGET h f f f f", "-ERR the reply is larger than client-output-max-bytes");
    fake_free(fake);
}
END_TEST

TEST(replies_of_mget_are_bounded_together)
{
    enum { VALUE_SIZE = 200000 };
    struct fake *fake = fake_new(1);
    struct buf in;
    fake->options.clients_max_bytes = 5 * VALUE_SIZE;
    fake->options.consistency = CONSISTENCY_QUORUM;
    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    buf_init(&in, 1 << 20);
    buf_printf(&in, "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%d\r\n%0*d\r\n", VALUE_SIZE, VALUE_SIZE, 7);
    fake_send_bytes(fake, 1, buf_bytes(&in));
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n");
    for (int round = 0; round < 3; round++) { /* Each MGET must release the memory that it kept. */
        expect_prefix(fake, "MGET a a a", "*3\r\n$200000\r\n");
        expect(fake, "MGET a a a a",
               "-ERR the reply is larger than three quarters of maxmemory-clients; "
               "ask for fewer keys at a time\r\n");
    }
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake->later = true;
    fake_send(fake, 1, "MGET a a\r\n");
    fake_send(fake, 2, "MGET a a\r\n");
    fake_answer(fake, 0);
    fake_answer(fake, 1); /* The first MGET keeps a value, so the second one cannot. */
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 2), "-" ERROR_NO_MEMORY "\r\n");
    ck_assert_int_eq(strncmp(fake_read(fake, 1), "*2\r\n$200000\r\n", 13), 0);
    buf_release(&in);
    fake_free(fake);
}
END_TEST

/* A value that is stored as pages must not raise the estimate of the session's typical value size.
 */
TEST(a_pipeline_is_as_deep_after_a_large_value_as_before)
{
    enum { VALUE_SIZE = 2 << 20 };
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    struct buf in;
    fake->options.separate_value_max_bytes = VALUE_SIZE / 2;
    buf_init(&in, 2 * VALUE_SIZE);
    buf_printf(&in, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%0*d\r\n", VALUE_SIZE, VALUE_SIZE, 7);
    fake_send_bytes(fake, 1, buf_bytes(&in));
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n");
    fake->later = true;
    fake_send(fake, 1, "SET a 1\r\nSET b 2\r\nSET c 3\r\nSET d 4\r\n");
    ck_assert_uint_eq(fake->pending_count, 4);
    fake_answer_all(fake);
    buf_release(&in);
    fake_free(fake);
}
END_TEST

UNIT_MAIN(each_group_of_the_table_is_sorted_and_complete, every_command_answers_arbitrary_arguments,
          an_unsupported_redis_command_gets_a_reason, set_takes_its_options_in_any_order,
          expiry_is_absolute_and_rounds_as_redis_does,
          each_outcome_has_an_error_and_reads_are_never_uncertain,
          slow_replicas_are_reported_as_overload, mset_reports_which_keys_were_written,
          a_multi_key_write_stops_after_many_timeouts, duplicate_keys_count_as_in_redis,
          a_multi_key_command_has_bounded_concurrency, a_reply_of_mget_is_bounded,
          replies_of_mget_are_bounded_together, a_pipeline_is_as_deep_after_a_large_value_as_before)
