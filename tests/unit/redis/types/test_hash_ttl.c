/* tests/unit/redis/types/test_hash_ttl.c - the TTLs of hash fields over a plain map.
 *
 * The replies and events in the first test are those of Valkey 9.1, and the errors are those of
 * Redis. The later tests cover the time between the expiry of a field and its removal, which a
 * comparison with a server cannot. */
#include "quorum/record/page.h"
#include "tests/lib/fakes/types_world.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static const char *run(struct world *world, const char *format, ...)
{
    char line[1024];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    return world_run(world, line);
}

TEST(commands_give_their_replies_and_events)
{
    static const char *const CASES[][2] = {
        {"HEXPIRE h 10 FIELDS 2 a x;HTTL h FIELDS 3 a b x;HPEXPIRETIME h FIELDS 1 a",
         "*2 :1 :-2 [hexpire]*3 :10 :-1 :-2 *1 :1010000 "},
        {"HEXPIRE h 9 XX FIELDS 1 a;HEXPIRE h 9 LT FIELDS 1 a;HEXPIRE h 9 GT FIELDS 2 a b",
         "*1 :0 *1 :1 [hexpire]*2 :0 :0 "},
        {"HEXPIRE h 0 XX FIELDS 1 a;HEXPIREAT h 1 FIELDS 3 a a b",
         "*1 :0 *3 :2 :-2 :2 [hexpired][del]"},
        {"HEXPIRE h 9 FIELDS 2 a b;HSET h a 1;HINCRBY h b 1;HPERSIST h FIELDS 3 a b x",
         "*2 :1 :1 [hexpire]:0 [hset]:3 [hincrby]*3 :-1 :1 :-2 [hpersist]"},
        {"HGETEX h PX 5 FIELDS 1 a;HGETEX h PERSIST FIELDS 1 b;HGETEX h EX 0 FIELDS 2 a a",
         "*1 $1 1 [hexpire]*1 $1 2 *2 $1 1 $-1 [hexpired]"},
        {"HGETDEL h FIELDS 1 x;HGETDEL h FIELDS 2 b a", "*1 $-1 *2 $1 2 $1 1 [hdel][del]"},
        {"HSETEX h FNX FIELDS 2 c 1 a 1;HSETEX h NX FIELDS 1 c 1;HSETEX h FXX EX 7 FIELDS 1 a 5;"
         "HSETEX h KEEPTTL FIELDS 1 a 6;HTTL h FIELDS 1 a;OBJECT ENCODING h",
         ":0 :0 :1 [hset][hexpire]:1 [hset]*1 :7 $9 hashtable "},
        {"HSETEX n EX 0 FIELDS 1 a 1", ":1 [new][hset][hexpire][hexpired][del]"},
        {"HEXPIRE h 5 FIELDS 1 a;COPY h c;RENAME c r;HTTL r FIELDS 1 a",
         "*1 :1 [hexpire]:1 [new][copy_to]+OK [new][rename_from][rename_to]*1 :5 "},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        world_run(world, "HSET h a 1 b 2");
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
}
END_TEST

TEST(options_can_follow_the_fields)
{
    static const char *const CASES[][2] = {
        {"HEXPIRE h 10 FIELDS 2 a x NX;HPEXPIRE h 5 XX FIELDS 1 a GT;HTTL h FIELDS 1 a",
         "*2 :1 :-2 [hexpire]*1 :0 *1 :10 "},
        {"HGETEX h FIELDS 2 a EX EX 7;HTTL h FIELDS 1 a;HGETEX h FIELDS 1 a PERSIST",
         "*2 $1 1 $-1 [hexpire]*1 :7 *1 $1 1 [hpersist]"},
        {"HSETEX h FIELDS 1 FIELDS 3 FNX EX 7;HSETEX h EX 7 FIELDS 1 c 3 FXX;HKEYS h",
         ":1 [hset][hexpire]:0 *3 $1 a $1 b $6 FIELDS "},
        {"HSETEX h FIELDS 1 a 1 EXAT 1;HKEYS h", ":1 [hset][hexpire][hexpired]*1 $1 b "},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        world_run(world, "HSET h a 1 b 2");
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
}
END_TEST

TEST(malformed_requests_get_the_errors_of_redis)
{
    static const char *const CASES[][2] = {
        {"HEXPIRE h -1 FIELDS 1 a", "invalid expire time, must be >= 0"},
        {"HEXPIRE h 1 FIELDS 0 a", "Parameter `numFields` should be greater than 0"},
        {"HEXPIRE h 1 FIELDS 2 a", "wrong number of arguments"},
        {"HEXPIRE h 1 FIELDS 1 a b", "unknown argument: b"},
        {"HEXPIRE h 1 NX FIELDS 1", "FIELDS requires at least numfields and one field argument"},
        {"HEXPIRE h 1 NX NX NX", "missing FIELDS argument"},
        {"HEXPIRE h 1 NX FIELDS 1 a XX", "Multiple condition flags specified"},
        {"HEXPIRE h 1 FIELDS 1 a FIELDS", "FIELDS keyword specified multiple times"},
        {"HGETEX h FIELDS 1 a EX", "missing expire time"},
        {"HGETEX h FIELDS x a", "invalid number of fields"},
        {"HGETEX h EX 1 FIELDS", "wrong number of arguments for 'hgetex' command"},
        {"HGETEX h EX 1 FIELDS 1 a PERSIST",
         "Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified"},
        {"HSETEX h FIELDS 1 a 1 FNX FXX", "Only one of FXX or FNX arguments can be specified"},
        {"HSETEX h FIELDS 2147483647 a 1", "wrong number of arguments"},
        {"HTTL h x 1 a", "Mandatory argument FIELDS is missing or not at the right position"},
        {"HPERSIST h FIELDS 0 a", "Number of fields must be a positive integer"},
        {"HGETDEL h FIELDS 2 a", "The `numfields` parameter must match the number of arguments"},
    };
    struct world *world = world_new();

    world_run(world, "HSET h a 1 b 2");
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        char expected[128];
        snprintf(expected, sizeof(expected), "-ERR %s ", CASES[i][1]);
        ck_assert_str_eq(world_run(world, CASES[i][0]), expected);
    }
    world_free(world);
}
END_TEST

/* Field a of h has expired and b has not. The only field of the key `ended` has expired. */
TEST(an_expired_field_is_absent_before_it_is_removed)
{
    static const char *const CASES[][2] = {
        {"HGET h a;HLEN h;HKEYS h;HSCAN h 0;HTTL h FIELDS 1 a;HRANDFIELD h -2",
         "$-1 :1 *1 $1 b *2 $1 0 *2 $1 b $1 2 *1 :-2 *2 $1 b $1 b "},
        {"SADD s h;SORT s BY nosort GET *->a", ":1 [new][sadd]*1 $-1 "},
        {"HINCRBY h a 5;HTTL h FIELDS 1 a;RF.HPURGE h 2000000 1",
         ":5 [hexpired][hincrby]*1 :-1 :0 "},
        {"HDEL h a;RF.HPURGE h 2000000 1", ":0 [hexpired]:0 "},
        {"HPERSIST h FIELDS 1 a;RF.HPURGE h 1000009 1;RF.HPURGE h 1000010 1",
         "*1 :-2 :0 :0 [hexpired]"},
        {"HDEL h b;EXISTS h;RF.HPURGE h 2000000 1", ":1 [hdel]:0 [keymiss]:0 [hexpired][del]"},
        {"TYPE ended;TTL ended;RENAME ended x", "+none [keymiss]:-2 [keymiss]-ERR no such key "},
        {"DEL ended;RF.HPURGE ended 2000000 1", ":0 [hexpired][del]:0 "},
        {"RPUSH ended x;TTL ended", ":1 [hexpired][del][new][rpush]:-1 "},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        world_run(world, "HSET h a 1 b 2;HPEXPIRE h 10 FIELDS 1 a;HSETEX ended PX 5 FIELDS 1 a 1;"
                         "EXPIRE ended 99");
        world_wait(world, 10);
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
}
END_TEST

enum { FIELDS = 700, ABSENT = -1 };

/* Compare the hash with the expiry times of its fields, which are ABSENT, 0 or a time. */
static void check_hash(struct world *world, const int64_t *expiries)
{
    int64_t now_ms = txn_view_now_ms(world->view), first_ms = INT64_MAX;
    unsigned count = 0, seen = 0;
    struct txn_value head = {0};

    for (unsigned i = 0; i < FIELDS; i++) {
        count += expiries[i] == 0 || expiries[i] > now_ms;
        if (expiries[i] > now_ms) {
            first_ms = MIN(first_ms, expiries[i]);
        }
    }
    ck_assert_int_eq(atoi(world_run(world, "HLEN h") + 1), count);
    ck_assert_int_eq(atoi(world_run(world, "EXISTS h") + 1), count > 0);
    unsigned wanted = (unsigned)prng_below(&world->prng, count + 2);
    bool is_listed[FIELDS] = {false};
    for (const char *at = run(world, "HRANDFIELD h %u", wanted); (at = strstr(at, " f")) != NULL;) {
        int i = atoi(at += 2);
        ck_assert(!is_listed[i] && (expiries[i] == 0 || expiries[i] > now_ms));
        is_listed[i] = true;
        seen++;
    }
    ck_assert_uint_eq(seen, MIN(wanted, count));
    if (prng_chance(&world->prng, 4)) {
        while (world_run(world, "RF.HPURGE h 9000000 20000")[1] == '1') {
        }
        (void)txn_view_get(world->view, txn_view_key(world->view, 0, BYTES_LITERAL("h")), &head);
        ck_assert_int_eq(page_head_ttls(head.type, head.bytes).first_ms,
                         first_ms == INT64_MAX ? 0 : first_ms);
    }
}

TEST(a_hash_follows_a_model_of_its_ttls)
{
    struct world *world = world_new();
    struct prng *prng = &world->prng;
    int64_t expiries[FIELDS];

    for (unsigned i = 0; i < FIELDS; i++) {
        expiries[i] = ABSENT;
    }
    for (unsigned round = 0; round < 150; round++) {
        bool all_expire = round >= 100; /* The hash then ends from time to time. */
        int64_t now_ms = txn_view_now_ms(world->view);
        for (unsigned step = 0; step < (all_expire ? 3 : 40); step++) {
            unsigned i = (unsigned)prng_below(prng, FIELDS);
            int64_t at_ms = now_ms + 1 + (int64_t)prng_below(prng, all_expire ? 20 : 400);
            uint64_t choice = all_expire ? 0 : prng_below(prng, 5);
            if (choice < 3) {
                run(world, "HSETEX h PXAT %lld FIELDS 1 f%u %0200u", (long long)at_ms, i, i);
            } else {
                run(world, choice == 3 ? "HSET h f%u v" : "HDEL h f%u", i);
            }
            expiries[i] = choice < 3 ? at_ms : choice == 3 ? 0 : ABSENT;
        }
        for (unsigned i = 0; round == 100 && i < FIELDS; i++) {
            run(world, "HPEXPIRE h 1 FIELDS 1 f%u", i);
            expiries[i] = expiries[i] == 0 || expiries[i] > now_ms ? now_ms + 1 : ABSENT;
        }
        world_wait(world, (int64_t)prng_below(prng, 20));
        check_hash(world, expiries);
    }
    world_free(world);
}
END_TEST

/* Fill h with one lasting field, and with `count` fields that then expire together. */
static void fill_and_expire(struct world *world, unsigned count)
{
    struct buf line;

    buf_init(&line, 1 << 20);
    world_run(world, "HSET h lasting 1");
    for (unsigned first = 0; first < count; first += 1000) {
        buf_clear(&line);
        buf_printf(&line, "HSETEX h PX 5 FIELDS 1000");
        for (unsigned i = first; i < first + 1000; i++) {
            buf_printf(&line, " f%u v", i);
        }
        buf_put_u8(&line, 0);
        world_run(world, (const char *)line.data);
    }
    buf_release(&line);
    world_wait(world, 5);
}

static uint32_t records_used(const struct world *world)
{
    uint32_t count;

    (void)txn_view_used(world->view, &count);
    return count;
}

TEST(a_mass_expiry_takes_bounded_steps_and_visits_each_page_about_once)
{
    struct world *world = world_new();
    uint32_t used = 0, steps = 0;

    fill_and_expire(world, 20000);
    uint32_t pages = txn_view_count(world->view);
    ck_assert_str_eq(world_run(world, "HLEN h"), ":1 ");
    ck_assert_uint_le(records_used(world), 4);
    for (bool has_more = true; has_more; steps++) {
        has_more = world_run(world, "RF.HPURGE h 9000000 500000")[1] == '1';
        ck_assert_uint_le(records_used(world), 200);
        used += records_used(world);
    }
    ck_assert_uint_gt(steps, 3);
    ck_assert_uint_le(used, 3 * pages / 2);
    ck_assert_str_eq(world_run(world, "HKEYS h"), "*1 $7 lasting ");
    world_free(world);
}
END_TEST

TEST(a_hash_whose_fields_have_all_expired_is_deleted_in_one_step)
{
    struct world *world = world_new();

    fill_and_expire(world, 3000);
    world_run(world, "HDEL h lasting");
    ck_assert_str_eq(world_run(world, "RF.HPURGE h 9000000 1"), ":0 [hexpired][del]");
    ck_assert_uint_eq(records_used(world), 1);
    world_free(world);
}
END_TEST

UNIT_MAIN(commands_give_their_replies_and_events, options_can_follow_the_fields,
          malformed_requests_get_the_errors_of_redis,
          an_expired_field_is_absent_before_it_is_removed, a_hash_follows_a_model_of_its_ttls,
          a_mass_expiry_takes_bounded_steps_and_visits_each_page_about_once,
          a_hash_whose_fields_have_all_expired_is_deleted_in_one_step)
