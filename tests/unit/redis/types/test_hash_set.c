/* tests/unit/redis/types/test_hash_set.c - hashes, sets, SORT and HyperLogLogs over a plain map.
 *
 * tests/compat/differential compares the replies with those of redis-server. These tests cover
 * what it cannot: keyspace events, the distribution of random members, and scans under changes. */
#include "base/hash.h"
#include "tests/lib/fakes/types_world.h"

#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>

/* Add the members m`first` to m`end - 1` to the set "s", or remove them. */
static void change_members(struct world *world, const char *command, unsigned first, unsigned end)
{
    struct buf line;

    buf_init(&line, 1 << 20);
    for (unsigned i = first; i < end; i++) {
        if ((i - first) % 1000 == 0) {
            buf_printf(&line, "%s%s s", i == first ? "" : ";", command);
        }
        buf_printf(&line, " m%u", i);
    }
    buf_put_u8(&line, 0);
    world_run(world, (const char *)line.data);
    buf_release(&line);
}

/* Increment seen[N] for each member mN in a reply. */
static void count_members(const char *reply, unsigned *seen)
{
    for (const char *at = reply; (at = strstr(at, " m")) != NULL; at += 2) {
        seen[atoi(at + 2)]++;
    }
}

/* Run one SSCAN, and count its members. Return the next cursor. */
static unsigned long scan_once(struct world *world, unsigned long cursor, unsigned *seen)
{
    char line[64];

    snprintf(line, sizeof(line), "SSCAN s %lu COUNT 100", cursor);
    const char *reply = world_run(world, line);
    ck_assert_int_eq(sscanf(reply, "*2 $%*u %lu", &cursor), 1);
    count_members(reply, seen);
    return cursor;
}

TEST(commands_give_their_replies_and_events)
{
    static const char *const CASES[][2] = {
        {"HSET h a 1;HSETNX h a 2;HINCRBY h a 1;HINCRBYFLOAT h a .5;HDEL h b;HDEL h a;EXISTS h",
         ":1 [new][hset]:0 :2 [hincrby]$3 2.5 [hincrbyfloat]:0 :1 [hdel][del]:0 [keymiss]"},
        {"HINCRBYFLOAT h a inf;HLEN h", "-ERR value is NaN or Infinity :0 [keymiss]"},
        {"SADD a x;SADD a x;SMOVE a a x;SMOVE a b x;SPOP b 0;SPOP b",
         ":1 [new][sadd]:0 :1 :1 [srem][del][new][sadd]*0 $1 x [spop][del]"},
        {"SADD a x;EXPIRE a 5;SUNIONSTORE a a;TTL a;SINTERSTORE a a b",
         ":1 [new][sadd]:1 [expire]:1 [sunionstore]:-1 :0 [keymiss][del]"},
        {"PFADD p a;EXPIRE p 5;PFADD p a;PFCOUNT p;PFMERGE p q;TTL p;PFSELFTEST",
         ":1 [new][pfadd]:1 [expire]:0 :1 +OK [keymiss][pfadd]:5 +OK "},
        {"SADD s 2 1;HSET h2 f x;SORT s DESC GET h*->f STORE l;SORT l BY no;SORT none STORE l",
         ":2 [new][sadd]:1 [new][hset]:2 [keymiss][new][sortstore]*2 $1 x $0  :0 [keymiss][del]"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        struct world *world = world_new();
        ck_assert_str_eq(world_run(world, CASES[i][0]), CASES[i][1]);
        world_free(world);
    }
}
END_TEST

TEST(sort_reads_a_weight_up_to_its_first_nul_byte)
{
    struct world *world = world_new();

    world_run(world, "RPUSH l a b;SETRANGE wa 0 2;SETRANGE wa 2 x;SETRANGE wb 0 1");
    ck_assert_str_eq(world_run(world, "SORT l BY w*"), "*2 $1 b $1 a ");
    world_free(world);
}
END_TEST

TEST(small_collections_are_in_insertion_or_numeric_order)
{
    struct world *world = world_new();

    world_run(world, "HSET h c 1 a 2 b 3;HDEL h c;HSET h c 4 a 5;SADD n 10 -3 9;SADD s 10 x 9");
    ck_assert_str_eq(world_run(world, "HVALS h"), "*3 $1 5 $1 3 $1 4 ");
    ck_assert_str_eq(world_run(world, "SSCAN n 7 COUNT 1"), "*2 $1 0 *3 $2 -3 $1 9 $2 10 ");
    ck_assert_str_eq(world_run(world, "SMEMBERS s"), "*3 $2 10 $1 x $1 9 ");
    ck_assert_str_eq(world_run(world, "SINTER s n"), "*2 $1 9 $2 10 ");
    world_free(world);
}
END_TEST

TEST(a_scan_returns_each_lasting_member_once_while_the_set_changes)
{
    enum { LASTING = 1000, ALL = 4000 };
    static unsigned seen[ALL];
    struct world *world = world_new();
    unsigned long cursor = 0;
    unsigned calls = 0;

    change_members(world, "SADD", 0, LASTING);
    do {
        cursor = scan_once(world, cursor, seen);
        change_members(world, calls++ % 2 == 0 ? "SADD" : "SREM", LASTING, ALL);
    } while (cursor != 0);
    ck_assert_uint_ge(calls, LASTING / 100);
    for (unsigned i = 0; i < ALL; i++) {
        ck_assert(i < LASTING ? seen[i] == 1 : seen[i] <= 1);
    }
    world_free(world);
}
END_TEST

TEST(members_with_the_same_hash_are_scanned_together)
{
    struct world *world = world_new();
    uint64_t hash = hash_xxh3(BYTES_LITERAL("c3096")) >> 32;
    char line[64];

    ck_assert_uint_eq(hash_xxh3(BYTES_LITERAL("c51132")) >> 32, hash);
    change_members(world, "SADD", 0, 200);
    world_run(world, "SADD s c3096 c51132");
    snprintf(line, sizeof(line), "SSCAN s %lu COUNT 1", (unsigned long)hash);
    const char *reply = world_run(world, line);
    ck_assert(strstr(reply, " c3096 ") != NULL && strstr(reply, " c51132 ") != NULL);
    world_free(world);
}
END_TEST

TEST(random_members_are_uniform)
{
    enum { MEMBERS = 10, ROUNDS = 500, EXPECTED = ROUNDS * 4 / MEMBERS };
    static const char *const LINES[] = {"SRANDMEMBER s 4", "SRANDMEMBER s -4",
                                        "SUNIONSTORE t s;SPOP t 4"};
    struct world *world = world_new();

    change_members(world, "SADD", 0, MEMBERS);
    for (size_t i = 0; i < ARRAY_COUNT(LINES); i++) {
        unsigned seen[MEMBERS] = {0}, squares = 0;
        for (unsigned round = 0; round < ROUNDS; round++) {
            count_members(world_run(world, LINES[i]), seen);
        }
        for (unsigned k = 0; k < MEMBERS; k++) {
            squares += (seen[k] - EXPECTED) * (seen[k] - EXPECTED);
        }
        ck_assert_uint_lt(squares / EXPECTED, 40); /* Chi-square, 9 degrees: p = 0.00001. */
    }
    world_free(world);
}
END_TEST

TEST(an_endless_sample_ends_at_the_reply_limit)
{
    struct world *world = world_new();

    world->options.client_output_max_bytes = 64 * 1024;
    world_run(world, "SADD s x");
    ck_assert_ptr_nonnull(
        strstr(world_run(world, "SRANDMEMBER s -9223372036854775807"), "client-output-max-bytes"));
    world_free(world);
}
END_TEST

/* Append `count` copies of `text`. */
static void repeat(struct buf *line, const char *text, unsigned count)
{
    while (count-- > 0) {
        buf_put_bytes(line, bytes_of(text));
    }
}

static const char *run_line(struct world *world, struct buf *line)
{
    buf_put_u8(line, 0);
    const char *result = world_run(world, (const char *)line->data);
    buf_clear(line);
    return result;
}

TEST(a_repeated_operand_ends_at_the_memory_limit)
{
    struct world *world = world_new();
    struct buf line;

    buf_init(&line, SIZE_MAX);
    world->options.txn_bytes_max = 1024 * 1024;
    repeat(&line, "SADD s ", 1);
    repeat(&line, "x", 50000);
    ck_assert_str_eq(run_line(world, &line), ":1 [new][sadd]");
    repeat(&line, "SUNION", 1);
    repeat(&line, " s", 200);
    ck_assert_ptr_nonnull(strstr(run_line(world, &line), "txn-max-bytes"));
    buf_release(&line);
    world_free(world);
}
END_TEST

TEST(a_field_and_its_value_are_limited_separately)
{
    struct world *world = world_new();
    struct buf line;

    buf_init(&line, SIZE_MAX);
    world->options.max_value_bytes = 300000;
    repeat(&line, "HSET h ", 1);
    repeat(&line, "ffffffffff", 20000);
    repeat(&line, " ", 1);
    repeat(&line, "vvvvvvvvvv", 20000);
    ck_assert_int_eq(strncmp(run_line(world, &line), ":1", 2), 0);
    ck_assert_str_eq(world_run(world, "HLEN h"), ":1 ");
    buf_release(&line);
    world_free(world);
}
END_TEST

static void leave(void *state)
{
    longjmp(*(jmp_buf *)state, 1);
}

TEST(an_array_beyond_the_memory_limit_is_not_allocated)
{
    struct world *world = world_new();
    static struct arena arena;
    static jmp_buf start;
    struct data_context context = {
        .host = world->host, .arena = &arena, .scratch = &arena, .suspender = {leave, &start}};

    arena_init(&arena, 1024);
    if (setjmp(start) == 0) {
        (void)data_alloc_array(&(struct data_call){.context = &context}, UINT64_MAX / 8 + 1, 8);
        ck_abort();
    }
    ck_assert_uint_lt(arena.used, 1024);
    arena_release(&arena);
    world_free(world);
}
END_TEST

UNIT_MAIN(commands_give_their_replies_and_events, sort_reads_a_weight_up_to_its_first_nul_byte,
          small_collections_are_in_insertion_or_numeric_order,
          a_scan_returns_each_lasting_member_once_while_the_set_changes,
          members_with_the_same_hash_are_scanned_together, random_members_are_uniform,
          an_endless_sample_ends_at_the_reply_limit, a_repeated_operand_ends_at_the_memory_limit,
          a_field_and_its_value_are_limited_separately,
          an_array_beyond_the_memory_limit_is_not_allocated)
