/* tests/unit/quorum/env/test_span_tree.c - the arrangement of spans from correct and from faulty
 * members. */
#include "quorum/env/span_tree.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

/* Member 0 reaches member 2 only through member 1. Their clocks are ahead by 5000 and 70000. */
TEST(a_member_behind_another_is_put_on_the_clock_of_the_root)
{
    struct span spans[] = {
        {.id = 1, .start_ns = 1000, .end_ns = 1100},
        {.id = 2, .parent = 1, .start_ns = 1000, .end_ns = 1000, .kind = SPAN_MESSAGE},
        {.id = 5, .parent = 4, .start_ns = 71020, .kind = SPAN_ARRIVAL, .member = 2},
        {.id = 6, .parent = 5, .start_ns = 71030, .end_ns = 71080, .member = 2},
        {.id = 3, .parent = 2, .start_ns = 6010, .kind = SPAN_ARRIVAL, .member = 1},
        {.id = 4, .parent = 3, .start_ns = 6010, .kind = SPAN_MESSAGE, .member = 1},
    };
    struct span_tree trace = {spans, ARRAY_COUNT(spans), 0};
    struct arena arena;

    spans[2].report_lag_ns = spans[3].report_lag_ns = 20 - 70000;
    spans[4].report_lag_ns = spans[5].report_lag_ns = 10 - 5000;
    ck_assert(span_tree_is_connected(&trace));
    ck_assert(!span_tree_is_connected(&(struct span_tree){spans, 4, 0}));
    arena_init(&arena, 4096);
    struct span_tree flat = span_tree_arrange(&trace, 3, 2000, &arena);
    const int64_t expected[][3] = {
        {1, 1000, 1100}, {2, 1000, 1010}, {4, 1010, 1020}, {6, 1030, 1080}};
    ck_assert_uint_eq(flat.count, ARRAY_COUNT(expected));
    for (uint32_t i = 0; i < flat.count; i++) {
        ck_assert_int_eq((int64_t)flat.spans[i].id, expected[i][0]);
        ck_assert_int_eq(flat.spans[i].start_ns, expected[i][1]);
        ck_assert_int_eq(flat.spans[i].end_ns, expected[i][2]);
        ck_assert_uint_eq(flat.spans[i].depth, i);
        ck_assert_str_eq(flat.spans[i].error, "");
    }
    arena_release(&arena);
}

static int64_t any_time(struct prng *prng)
{
    uint64_t small = prng_below(prng, 3000);

    return (int64_t)(prng_chance(prng, 2) ? small : SPAN_TIME_MAX - small);
}

/* The ids are few, so that there are duplicates, cycles and missing parents. */
TEST(any_spans_become_a_tree_within_the_time_of_the_trace)
{
    struct span spans[40] = {{.id = 1, .start_ns = 1000, .end_ns = 1500}};
    struct arena arena;
    struct prng prng;

    prng_init(&prng, 1);
    arena_init(&arena, 64 * 1024);
    for (unsigned round = 0; round < 3000; round++) {
        uint32_t count = 1 + (uint32_t)prng_below(&prng, ARRAY_COUNT(spans));
        for (uint32_t i = 1; i < count; i++) {
            spans[i] = (struct span){.id = prng_below(&prng, count),
                                     .parent = prng_below(&prng, count),
                                     .start_ns = any_time(&prng),
                                     .end_ns = any_time(&prng),
                                     .report_lag_ns = any_time(&prng) - any_time(&prng),
                                     .kind = (enum span_kind)prng_below(&prng, SPAN_ARRIVAL + 1),
                                     .member = (uint16_t)prng_below(&prng, 4),
                                     .is_open = prng_chance(&prng, 10)};
        }
        arena_reset(&arena);
        struct span_tree flat =
            span_tree_arrange(&(struct span_tree){spans, count, 0}, 4, 2000, &arena);
        ck_assert(flat.count >= 1 && flat.count <= count);
        ck_assert(flat.spans[0].start_ns == 1000 && flat.spans[0].end_ns == 1500);
        for (uint32_t i = 1; i < flat.count; i++) {
            const struct span *span = &flat.spans[i];
            ck_assert(span->above < i && span->depth == flat.spans[span->above].depth + 1);
            ck_assert(span->start_ns >= 1000 && span->start_ns <= span->end_ns);
            ck_assert(span->end_ns <= 2000);
        }
    }
    arena_release(&arena);
}

TEST(a_text_cannot_break_a_reply_or_a_terminal)
{
    ck_assert(span_text_is_valid(BYTES_LITERAL("write and query round")));
    ck_assert(!span_text_is_valid(BYTES_LITERAL("a\r\n+OK")));
    ck_assert(!span_text_is_valid(BYTES_LITERAL("\033[2J")));
    ck_assert(!span_text_is_valid(BYTES_LITERAL("a\0b")));
}

UNIT_MAIN(a_member_behind_another_is_put_on_the_clock_of_the_root,
          any_spans_become_a_tree_within_the_time_of_the_trace,
          a_text_cannot_break_a_reply_or_a_terminal)
