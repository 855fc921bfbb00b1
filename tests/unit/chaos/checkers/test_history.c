/* tests/unit/chaos/checkers/test_history.c - tests the times at which a history lets a value
 * expire. */
#include "base/time_units.h"
#include "chaos/checkers/history.h"

#include "tests/lib/unit.h"

enum { TTL_MS = 100, VALUE = 7 };

static struct history history;

/* Begin with a SET of VALUE at time 0, which has a TTL and gets no reply. */
static void begin(void)
{
    history_init(&history);
    (void)history_add(
        &history,
        &(struct history_op){.kind = LIN_SET, .value = VALUE, .invoke = 1, .expiry_ms = TTL_MS});
}

/* Record an operation that takes one millisecond. */
static void record(uint64_t at_ms, enum lin_kind kind, uint64_t result)
{
    const struct history_op op = {.kind = kind, .invoke = at_ms, .invoke_ns = at_ms * NS_PER_MS};

    history_done(&history, history_add(&history, &op), at_ms + 1, (at_ms + 1) * NS_PER_MS, result);
}

static enum lin_verdict finish(void)
{
    const struct history_clocks clocks = {.drift_max_ms = 500, .unknown_ms = 300};
    struct lin_report report;
    struct arena arena;

    arena_init(&arena, 4096);
    enum lin_verdict verdict = history_check(&history, &clocks, &arena, &report);
    arena_release(&arena);
    history_release(&history);
    return verdict;
}

TEST(the_ttl_of_an_unknown_write_can_start_at_any_time)
{
    begin();
    record(60000, LIN_GET, VALUE);
    ck_assert_int_eq(finish(), LIN_OK);
    begin();
    record(60000, LIN_DEL, 1);
    ck_assert_int_eq(finish(), LIN_OK);
}

TEST(the_ttl_of_an_unknown_write_has_started_when_its_value_is_read)
{
    begin();
    record(10, LIN_GET, VALUE);
    record(10 + TTL_MS - 5, LIN_GET, VALUE);
    ck_assert_int_eq(finish(), LIN_OK);
    begin();
    record(10, LIN_GET, VALUE);
    record(10 + TTL_MS + 5, LIN_GET, VALUE);
    record(10 + TTL_MS + 10, LIN_GET, VALUE);
    ck_assert_int_eq(finish(), LIN_NOT);
}

UNIT_MAIN(the_ttl_of_an_unknown_write_can_start_at_any_time,
          the_ttl_of_an_unknown_write_has_started_when_its_value_is_read)
