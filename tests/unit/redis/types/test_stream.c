/* tests/unit/redis/types/test_stream.c - the properties of streams that a comparison with Redis
 * cannot show: clocks, writes, costs and corrupt records. */
#include "redis/types/blocking.h"
#include "redis/types/stream/id.h"
#include "tests/lib/fakes/types_world.h"

#include <stdio.h>
#include <stdlib.h>

#define EXPECT(world, line, replies) ck_assert_str_eq(world_run(world, line), replies)

static bool writes(struct world *world, const char *line)
{
    struct txn_savepoint start = txn_view_begin(world->view);

    ck_assert_msg(strstr(world_run(world, line), "-ERR") == NULL, "%s", line);
    return txn_view_wrote_since(world->view, start);
}

/* Return the number of records that `line` reads or writes. */
static uint32_t records_used(struct world *world, const char *line)
{
    uint32_t count;

    ck_assert_msg(world_run(world, line)[0] != '-', "%s", line);
    txn_view_used(world->view, &count);
    return count;
}

/* Append the entries 1-0 to `count`-0 to the stream "s". */
static void fill(struct world *world, unsigned count)
{
    struct buf line;

    buf_init(&line, 1 << 20);
    for (unsigned i = 1; i <= count; i++) {
        buf_printf(&line, "XADD s %u field some-value-of-about-thirty-bytes;", i);
    }
    buf_put_u8(&line, 0);
    world_run(world, (const char *)line.data);
    buf_release(&line);
}

TEST(generated_ids_increase_while_the_clock_is_behind)
{
    struct world *world = world_new(); /* The time is 1000000. */

    EXPECT(world, "XADD s * f v;XADD s * f v", "$9 1000000-0 [new][xadd]$9 1000000-1 [xadd]");
    world_run(world, "XADD s 2000000-18446744073709551614 f v;XTRIM s MAXLEN 0");
    EXPECT(world, "XADD s * f v", "$28 2000000-18446744073709551615 [xadd]");
    EXPECT(world, "XADD s * f v", "$9 2000001-0 [xadd]");
    world_free(world);
}
END_TEST

TEST(a_stream_without_entries_keeps_its_key_and_its_last_id)
{
    struct world *world = world_new();

    EXPECT(world, "XADD s MAXLEN 0 5 f v", "$3 5-0 [new][xadd][xtrim]");
    EXPECT(world, "XLEN s;EXISTS s;XADD s 5-* f v", ":0 :1 $3 5-1 [xadd]");
    EXPECT(world, "XDEL s 5-1;EXISTS s", ":1 [xdel]:1 ");
    world_free(world);
}
END_TEST

TEST(a_command_that_changes_nothing_writes_nothing)
{
    static const char *const IDLE[] = {"XREAD BLOCK 0 STREAMS s $",
                                       "XREADGROUP GROUP g a BLOCK 0 STREAMS s >",
                                       "XREADGROUP GROUP g a STREAMS s 3",
                                       "XAUTOCLAIM s g a 1000 0",
                                       "XCLAIM s g a 1000 1 2 9",
                                       "XACK s g 9",
                                       "XDEL s 9",
                                       "XTRIM s MAXLEN ~ 1",
                                       "XGROUP CREATECONSUMER s g a",
                                       "XGROUP DELCONSUMER s g b",
                                       "XGROUP DESTROY s h"};
    struct world *world = world_new();

    fill(world, 3);
    ck_assert(writes(world, "XGROUP CREATE s g 0"));
    ck_assert(writes(world, "XREADGROUP GROUP g a STREAMS s >"));
    for (size_t i = 0; i < ARRAY_COUNT(IDLE); i++) {
        ck_assert_msg(!writes(world, IDLE[i]), "%s", IDLE[i]);
    }
    world_free(world);
}
END_TEST

TEST(a_blocked_xread_repeats_with_the_id_that_it_first_saw)
{
    struct world *world = world_new();
    struct program_result result;
    struct blocking_request request;
    struct arena arena;

    arena_init(&arena, 1024);
    fill(world, 3);
    world->attempt = ATTEMPT_FIRST;
    world_compile(world, "XREAD BLOCK 50 STREAMS s none $ $");
    struct reader in = reader_of(world_execute(world).body);
    ck_assert(program_next_result(&in, &result));
    ck_assert(blocking_find_request(result.effects, &arena, &request));
    ck_assert_uint_eq(request.timeout_ms, 50);
    ck_assert_uint_eq(request.argc, 8);
    ck_assert(bytes_equal(request.argv[6], BYTES_LITERAL("3-0")));
    ck_assert(bytes_equal(request.argv[7], BYTES_LITERAL("0-0")));
    arena_release(&arena);
    world_free(world);
}
END_TEST

TEST(a_lost_key_or_group_ends_the_wait_of_xreadgroup_but_not_of_xread)
{
    struct world *world = world_new();

    world_run(world, "XADD s 1 f v;SET text x");
    world->attempt = ATTEMPT_RETRY;
    EXPECT(world, "XREADGROUP GROUP g a BLOCK 0 STREAMS s >",
           "-NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option ");
    EXPECT(world, "XREADGROUP GROUP g a BLOCK 0 STREAMS text >", "-" ERROR_WRONG_TYPE " ");
    EXPECT(world, "XREAD BLOCK 0 STREAMS text 0", "*-1 ");
    world_free(world);
}
END_TEST

TEST(operations_use_few_records_however_many_entries_are_pending)
{
    static const char *const SMALL[] = {"XADD s MAXLEN ~ 3000 * f v",
                                        "XRANGE s 1500 + COUNT 1",
                                        "XACK s g 1500",
                                        "XCLAIM s g b 0 1600",
                                        "XPENDING s g",
                                        "XPENDING s g - + 10 b",
                                        "XREADGROUP GROUP g b STREAMS s 0",
                                        "XREADGROUP GROUP g b STREAMS s >",
                                        "XAUTOCLAIM s g b 0 2000 COUNT 1",
                                        "XINFO GROUPS s",
                                        "XINFO CONSUMERS s g",
                                        "XGROUP DELCONSUMER s g b"};
    struct world *world = world_new();

    fill(world, 3000);
    world_run(world, "XGROUP CREATE s g 0;XREADGROUP GROUP g a STREAMS s >");
    ck_assert_uint_gt(records_used(world, "COPY s copy"), 60);
    for (size_t i = 0; i < ARRAY_COUNT(SMALL); i++) {
        ck_assert_msg(records_used(world, SMALL[i]) <= 16, "%s", SMALL[i]);
    }
    ck_assert_uint_eq(records_used(world, "XLEN s;XREAD STREAMS s $"), 1);
    world_free(world);
}
END_TEST

TEST(approximate_trimming_removes_whole_nodes_up_to_the_limit)
{
    struct world *world = world_new();

    world->options.stream_node_max_bytes = 0;
    fill(world, 450);
    EXPECT(world, "XTRIM s MAXLEN ~ 351;XTRIM s MAXLEN 420", ":0 :30 [xtrim]");
    EXPECT(world, "XTRIM s MINID ~ 100;XTRIM s MINID ~ 101", ":0 :70 [xtrim]");
    EXPECT(world, "XTRIM s MAXLEN ~ 0 LIMIT 299;XTRIM s MAXLEN ~ 0", ":200 [xtrim]:150 [xtrim]");
    world_free(world);
}
END_TEST

/* Return the greatest length that a stream with entries of `size` bytes and a cap of 10 reaches. */
static int longest_capped(size_t size)
{
    struct world *world = world_new();
    struct buf line;
    int longest = 0;

    buf_init(&line, 1 << 20);
    buf_printf(&line, "XADD s MAXLEN ~ 10 * f %0*d", (int)size, 0);
    buf_put_u8(&line, 0);
    for (int i = 1; i <= 250; i++) {
        world_run(world, (const char *)line.data);
        int length = atoi(world_run(world, "XLEN s") + 1);
        ck_assert_int_ge(length, MIN(i, 10));
        longest = MAX(longest, length);
    }
    buf_release(&line);
    world_free(world);
    return longest;
}

TEST(approximate_trimming_keeps_at_most_one_node_of_bytes_too_many)
{
    ck_assert_int_eq(longest_capped(20000), 10);
    ck_assert_int_eq(longest_capped(1000), 13);
    ck_assert_int_eq(longest_capped(10), 109);
}
END_TEST

static struct world *world_without_events(void)
{
    struct world *world = world_new();

    world->notify_events = 0;
    return world;
}

TEST(claim_delivers_the_longest_idle_entries_and_then_new_ones)
{
    struct world *world = world_without_events();

    world_run(world, "XADD s 1 f a;XADD s 2 f b;XADD s 3 f c;XADD s 4 f d;XGROUP CREATE s g 0;"
                     "XREADGROUP GROUP g a COUNT 3 STREAMS s >;XCLAIM s g a 0 2 IDLE 50");
    world_wait(world, 100);
    EXPECT(world, "XREADGROUP GROUP g b CLAIM 100 COUNT 2 STREAMS s >",
           "*1 *2 $1 s *2 *4 $3 2-0 *2 $1 f $1 b :150 :2 *4 $3 1-0 *2 $1 f $1 a :100 :1 ");
    EXPECT(world, "XREADGROUP GROUP g b CLAIM 100 NOACK STREAMS s >",
           "*1 *2 $1 s *2 *4 $3 3-0 *2 $1 f $1 c :100 :1 *4 $3 4-0 *2 $1 f $1 d :0 :0 ");
    EXPECT(world, "XREADGROUP GROUP g a CLAIM 1 STREAMS s >;XPENDING s g - + 9",
           "*-1 *3 *4 $3 1-0 $1 b :0 :2 *4 $3 2-0 $1 b :0 :3 *4 $3 3-0 $1 b :0 :2 ");
    EXPECT(world, "XREADGROUP GROUP g b CLAIM 0 COUNT 1 STREAMS s 0",
           "*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 a ");
    /* A deleted entry stays pending, and is not delivered. Nor is an acknowledged one. */
    EXPECT(world, "XDEL s 1;XACK s g 2;XREADGROUP GROUP g a CLAIM 0 STREAMS s >;XACK s g 1",
           ":1 :1 *1 *2 $1 s *1 *4 $3 3-0 *2 $1 f $1 c :0 :2 :1 ");
    world_free(world);
}
END_TEST

TEST(claim_needs_a_valid_time)
{
    struct world *world = world_new();

    world_run(world, "XADD s 1 f a;XGROUP CREATE s g 0");
    EXPECT(world, "XREADGROUP GROUP g a CLAIM x STREAMS s >",
           "-ERR min-idle-time is not an integer or out of range ");
    EXPECT(world, "XREADGROUP GROUP g a CLAIM -1 STREAMS s >",
           "-ERR min-idle-time must be a positive integer ");
    EXPECT(world, "XREAD CLAIM 1 STREAMS s 0",
           "-ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead. ");
    world_free(world);
}
END_TEST

/* Return the ID of the first entry in the reply of `line` to XREADGROUP on "s", or 0. */
static int first_delivered(struct world *world, const char *line)
{
    const char *entry = strstr(world_run(world, line), "*4 $");

    return entry == NULL ? 0 : atoi(strchr(entry + 3, ' '));
}

TEST(claim_uses_few_records_once_its_index_is_built_in_steps)
{
    static const char CLAIM[] = "XREADGROUP GROUP g b CLAIM 500 COUNT 1 STREAMS s >";
    struct world *world = world_without_events();

    fill(world, 12000);
    world_run(world, "XGROUP CREATE s g 0;XREADGROUP GROUP g a STREAMS s >;"
                     "XCLAIM s g a 0 11000 IDLE 900");
    ck_assert_int_eq(first_delivered(world, CLAIM), 0); /* The index ends at 10000-0. */
    world_run(world, "XCLAIM s g a 0 5 IDLE 700;XCLAIM s g a 0 11500 IDLE 800");
    ck_assert_int_eq(first_delivered(world, CLAIM), 11000);
    ck_assert_int_eq(first_delivered(world, CLAIM), 11500);
    ck_assert_uint_le(records_used(world, CLAIM), 24);
    ck_assert_int_eq(first_delivered(world, CLAIM), 0);
    ck_assert(!writes(world, CLAIM));
    ck_assert_uint_le(records_used(world, CLAIM), 12);

    /* Trimmed entries leave the index in steps too. */
    world_run(world, "XTRIM s MAXLEN 1");
    world_wait(world, 500);
    ck_assert_int_eq(first_delivered(world, CLAIM), 0);
    ck_assert_int_eq(first_delivered(world, CLAIM), 12000);
    world_free(world);
}
END_TEST

/* The oldest delivery that still has its entry must be claimed, whatever has changed the group. */
TEST(claim_follows_a_model_of_the_pending_entries)
{
    enum { ENTRIES = 12 };
    struct world *world = world_without_events();
    int delivered_at[ENTRIES + 1] = {0}; /* The step of the last delivery, or 0. */
    int owner[ENTRIES + 1] = {0};

    fill(world, ENTRIES);
    world_run(world, "XGROUP CREATE s g $");
    for (int step = 1; step < 1000; step++) {
        int id = 1 + (int)prng_below(&world->prng, ENTRIES), oldest = 0, consumer = id % 3;
        uint64_t choice = prng_below(&world->prng, 8);
        char line[128];

        world_wait(world, 1);
        for (int i = 1; i <= ENTRIES; i++) {
            if (choice == 0 && owner[i] == consumer) {
                delivered_at[i] = 0;
            }
            if (delivered_at[i] != 0 && (oldest == 0 || delivered_at[i] < delivered_at[oldest])) {
                oldest = i;
            }
        }
        if (choice == 0) {
            snprintf(line, sizeof(line), "XGROUP DELCONSUMER s g %d;XGROUP SETID s g $", consumer);
        } else if (choice == 1) {
            snprintf(line, sizeof(line), "XACK s g %d;COPY s t;RENAME t s", id);
            delivered_at[id] = 0;
        } else {
            snprintf(line, sizeof(line),
                     choice < 5 ? "XCLAIM s g %d 0 %d FORCE"
                                : "XREADGROUP GROUP g %d CLAIM 1 COUNT 1 STREAMS s >",
                     consumer, id);
            int delivered = choice < 5 ? id : oldest;
            delivered_at[delivered] = step;
            owner[delivered] = consumer;
        }
        ck_assert_int_eq(first_delivered(world, line), choice < 5 ? 0 : oldest);
    }
    world_free(world);
}
END_TEST

TEST(a_damaged_record_never_crashes_a_command)
{
    static const char *const COMMANDS[] = {"XINFO STREAM s FULL",
                                           "XINFO STREAM s;XINFO CONSUMERS s g;XPENDING s g",
                                           "XREADGROUP GROUP g a STREAMS s s 0 >",
                                           "XAUTOCLAIM s g b 0 0;XGROUP DELCONSUMER s g b",
                                           "XDEL s 2;XADD s MINID 3 * f v;XREVRANGE s + 2",
                                           "XGROUP DESTROY s g;XTRIM s MAXLEN 1"};
    struct world *world = world_new();
    struct txn_value value;
    uint8_t original[1024], damaged[1024];
    unsigned detected = 0;

    fill(world, 3);
    world_run(world, "XGROUP CREATE s g 0;XREADGROUP GROUP g a COUNT 2 STREAMS s >");
    ck_assert(txn_view_get(world->view, txn_view_key(world->view, 0, BYTES_LITERAL("s")), &value) ==
              TXN_GET_FOUND);
    ck_assert(value.bytes.size <= sizeof(original));
    memcpy(original, value.bytes.data, value.bytes.size);
    value.bytes.data = damaged;
    for (size_t i = 0; i < 2 * value.bytes.size * ARRAY_COUNT(COMMANDS); i++) {
        size_t damage = i / ARRAY_COUNT(COMMANDS);
        memcpy(damaged, original, value.bytes.size);
        damaged[damage / 2] ^= damage % 2 == 0 ? 0x01 : 0x06;
        txn_view_begin(world->view);
        ck_assert(
            txn_view_put(world->view, txn_view_key(world->view, 0, BYTES_LITERAL("s")), &value));
        detected +=
            strstr(world_run(world, COMMANDS[i % ARRAY_COUNT(COMMANDS)]), "corrupt") != NULL;
    }
    ck_assert_uint_gt(detected, 100);
    world_free(world);
}
END_TEST

TEST(an_empty_attempt_marks_its_consumer_as_seen_once_per_second_but_not_as_active)
{
    struct world *world = world_new(); /* The time is 1000000. */

    world_run(world, "XGROUP CREATE s g 0 MKSTREAM;RF.XRESTORE s g a 999001 5000");
    ck_assert(!writes(world, "XREADGROUP GROUP g a STREAMS s >"));
    world_run(world, "RF.XRESTORE s g a 999000 5000");
    world->attempt = ATTEMPT_RETRY;
    ck_assert(!writes(world, "XREADGROUP GROUP g a BLOCK 0 STREAMS s >"));
    world->attempt = ATTEMPT_NONE;
    EXPECT(world, "XREADGROUP GROUP g a STREAMS s >;XCLAIM s g b 0 1",
           "*-1 *0 [xgroup-createconsumer]");
    EXPECT(world, "XINFO CONSUMERS s g",
           "*2 *8 $4 name $1 a $7 pending :0 $4 idle :0 $8 inactive :995000 "
           "*8 $4 name $1 b $7 pending :0 $4 idle :0 $8 inactive :-1 ");
    world_run(world, "XADD s 1 f v;XREADGROUP GROUP g b STREAMS s >");
    ck_assert(strstr(world_run(world, "XINFO STREAM s FULL"),
                     "$1 b $9 seen-time :1000000 $11 active-time :1000000 ") != NULL);
    world_free(world);
}
END_TEST

static void expect_position(struct world *world, const char *line, const char *fields)
{
    world_run(world, line);
    const char *reply = world_run(world, "XINFO GROUPS s");
    ck_assert_str_eq(strstr(reply, "entries-read"), fields);
}

TEST(the_lag_leaves_out_entries_that_were_trimmed_unread)
{
    struct world *world = world_new();

    fill(world, 9);
    expect_position(world, "XGROUP CREATE s g 0;XREADGROUP GROUP g a COUNT 2 STREAMS s >",
                    "entries-read :2 $3 lag :7 ");
    expect_position(world, "XTRIM s MAXLEN 4", "entries-read :2 $3 lag :4 ");
    expect_position(world, "XREADGROUP GROUP g a COUNT 1 STREAMS s >",
                    "entries-read :6 $3 lag :3 ");
    expect_position(world, "XDEL s 8", "entries-read :6 $3 lag $-1 ");
    expect_position(world, "XTRIM s MAXLEN 0", "entries-read :6 $3 lag :0 ");
    world_free(world);
}
END_TEST

TEST(a_plus_reads_the_last_entry_that_exists)
{
    struct world *world = world_new();

    world_run(world, "XADD s 1 f v;XADD s 2 f v;XADD s 3 f v;XDEL s 3");
    EXPECT(world, "XREAD COUNT 9 STREAMS none s + +",
           "*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v [keymiss][keymiss]");
    EXPECT(world, "XDEL s 2;XREAD STREAMS s +", ":1 [xdel]*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v ");
    EXPECT(world, "XDEL s 1;XREAD STREAMS s +", ":1 [xdel]*-1 ");
    world_free(world);
}
END_TEST

TEST(deletions_keep_remove_or_respect_the_references_of_groups)
{
    struct world *world = world_new();

    fill(world, 8);
    world_run(world, "XGROUP CREATE s g 0;XGROUP CREATE s h 0;XREADGROUP GROUP g a STREAMS s >;"
                     "XREADGROUP GROUP h a COUNT 7 STREAMS s >");
    EXPECT(world, "XACKDEL s g ACKED IDS 3 1 8 9;XACKDEL s h ACKED IDS 1 1",
           "*3 :2 :2 :-1 *1 :1 [xdel]");
    EXPECT(world, "XDELEX s IDS 2 2 2;XACK s g 2", "*2 :1 :-1 [xdel]:1 ");
    EXPECT(world, "XDELEX s DELREF IDS 2 2 3;XACK s h 2 3", "*2 :-1 :1 [xdel]:0 ");
    EXPECT(world, "XDELEX s IDS 2 4 x;XLEN s", "-" ERROR_STREAM_ID " :5 ");
    EXPECT(world, "XACK s g 5 6;XACK s h 5 6;XTRIM s MAXLEN 0 ACKED", ":2 :2 :2 [xtrim]");
    EXPECT(world, "XADD s DELREF MAXLEN 3 9 f v;XACK s g 4 7", "$3 9-0 [xadd][xtrim]:1 ");
    world_free(world);
}
END_TEST

UNIT_MAIN(generated_ids_increase_while_the_clock_is_behind,
          a_stream_without_entries_keeps_its_key_and_its_last_id,
          a_command_that_changes_nothing_writes_nothing,
          a_blocked_xread_repeats_with_the_id_that_it_first_saw,
          a_lost_key_or_group_ends_the_wait_of_xreadgroup_but_not_of_xread,
          operations_use_few_records_however_many_entries_are_pending,
          approximate_trimming_removes_whole_nodes_up_to_the_limit,
          approximate_trimming_keeps_at_most_one_node_of_bytes_too_many,
          claim_delivers_the_longest_idle_entries_and_then_new_ones, claim_needs_a_valid_time,
          claim_uses_few_records_once_its_index_is_built_in_steps,
          claim_follows_a_model_of_the_pending_entries, a_damaged_record_never_crashes_a_command,
          an_empty_attempt_marks_its_consumer_as_seen_once_per_second_but_not_as_active,
          the_lag_leaves_out_entries_that_were_trimmed_unread,
          a_plus_reads_the_last_entry_that_exists,
          deletions_keep_remove_or_respect_the_references_of_groups)
