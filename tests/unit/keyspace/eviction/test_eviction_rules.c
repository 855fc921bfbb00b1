/* tests/unit/keyspace/eviction/test_eviction_rules.c - tests the arithmetic of eviction. */
#include "keyspace/eviction/rules.h"

#include "base/time_units.h"
#include "tests/lib/unit.h"

/* The limit of most cases. Its slack is 1000 bytes. */
enum { LIMIT = 32000 };

TEST(a_node_takes_its_part_of_half_the_excess_and_the_slack)
{
    static const struct {
        const char *name;
        uint64_t excess_bytes;
        struct share_input node; /* part, mean_bytes, spent_bytes, room_count */
        struct share_plan plan;  /* verdict, chance, share_bytes, victims_max, fills_window */
    } cases[] = {
        {"alone", 8000, {1, 100, 0, 256}, {SHARE_EVICT, 0, 5000, 50, false}},
        {"a quarter", 8000, {0.25, 100, 0, 256}, {SHARE_EVICT, 0, 1250, 12, false}},
        {"within the slack", 400, {1, 100, 0, 256}, {SHARE_EVICT, 0, 600, 6, false}},
        {"partly spent", 8000, {1, 100, 4700, 256}, {SHARE_EVICT, 0, 5000, 3, false}},
        {"one key left", 8000, {1, 100, 4900, 256}, {SHARE_EVICT, 0, 5000, 1, false}},
        {"as large as the room", 8000, {1, 100, 0, 50}, {SHARE_EVICT, 0, 5000, 50, false}},
        {"larger than the room", 8000, {1, 100, 0, 49}, {SHARE_EVICT, 0, 5000, 49, true}},
        {"less than a key left", 8000, {1, 100, 4901, 9}, {SHARE_USED_UP, 0, 5000, 1, false}},
        {"overspent", 8000, {1, 100, 9000, 9}, {SHARE_USED_UP, 0, 5000, 1, false}},
        {"half of a key", 8000, {0.25, 2500, 0, 9}, {SHARE_BY_CHANCE, 0.5, 1250, 1, false}},
        {"one byte, alone", 1, {1, 100, 0, 9}, {SHARE_BY_CHANCE, 1, 1, 1, false}},
        {"one byte, 1000 nodes", 1, {0.001, 100, 0, 9}, {SHARE_BY_CHANCE, 0.001, 0, 1, false}},
        {"no keys", 8000, {0, 100, 0, 9}, {SHARE_BY_CHANCE, 0, 0, 1, false}},
        {"a petabyte", 1ULL << 50, {1, 1, 0, 9}, {SHARE_EVICT, 0, (1ULL << 49) + 1000, 9, true}},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct size_limit limit = {LIMIT + cases[i].excess_bytes, LIMIT, .databases = 1};
        const struct share_plan plan = rules_plan_share(&limit, &cases[i].node);
        const struct share_plan *wanted = &cases[i].plan;
        ck_assert_msg(plan.verdict == wanted->verdict && plan.share_bytes == wanted->share_bytes &&
                          plan.victims_max == wanted->victims_max &&
                          plan.fills_window == wanted->fills_window,
                      "%s", cases[i].name);
        ck_assert_double_eq_tol(plan.chance, wanted->chance, 1e-9);
    }
}

TEST(a_size_is_near_its_limit_up_to_twice_the_slack)
{
    ck_assert(rules_is_near_limit(&(struct size_limit){.used_bytes = 0, .max_bytes = LIMIT}));
    ck_assert(rules_is_near_limit(&(struct size_limit){.used_bytes = 34000, .max_bytes = LIMIT}));
    ck_assert(!rules_is_near_limit(&(struct size_limit){.used_bytes = 34001, .max_bytes = LIMIT}));
}

/* The request timeout is 100 ms, the fastest delete took 10 ms, and the last halving was at 50 ms.
 */
TEST(the_window_halves_after_a_slow_delete_and_grows_while_it_is_full)
{
    static const struct {
        const char *name;
        double size;
        uint64_t started_ms, took_ms;
        bool was_alone, fills_window;
        double next_size;
    } cases[] = {
        {"full", 64, 50, 40, false, true, 64.25},
        {"not full", 64, 50, 40, false, false, 64},
        {"slow", 64, 50, 41, false, true, 32},
        {"begun before the halving", 64, 49, 99, false, true, 64},
        {"alone", 64, 50, 1600, true, true, 64.25},
        {"alone and slow", 64, 50, 1601, true, true, 32},
        {"smallest", 20, 50, 41, false, true, EVICTIONS_MIN},
        {"largest", EVICTIONS_MAX, 50, 10, false, true, EVICTIONS_MAX},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct delete_window window = {cases[i].size, 10 * NS_PER_MS, 50 * NS_PER_MS};
        const struct delete_timing timing = {.started_ns = cases[i].started_ms * NS_PER_MS,
                                             .ended_ns = (cases[i].started_ms + cases[i].took_ms) *
                                                         NS_PER_MS,
                                             .request_timeout_ns = 100 * NS_PER_MS,
                                             .has_evicted = true,
                                             .was_alone = cases[i].was_alone,
                                             .fills_window = cases[i].fills_window};
        rules_adjust_window(&window, &timing);
        ck_assert_msg(window.size == cases[i].next_size, "%s: %f", cases[i].name, window.size);
        ck_assert_uint_eq(window.halved_ns,
                          window.size < cases[i].size ? timing.ended_ns : 50 * NS_PER_MS);
    }
}

/* The reserve is 800 bytes. */
TEST(a_disk_evicts_more_the_nearer_it_is_to_its_reserve)
{
    static const struct {
        const char *name;
        uint64_t free_bytes, data_bytes;
        struct disk_pressure pressure;
    } cases[] = {
        {"unknown", UINT64_MAX, 5000, {0, false}},
        {"at the margin", 1200, 5000, {0, false}},
        {"in the middle of the margin", 1000, 5000, {0.25, false}},
        {"in its lower half", 900, 5000, {0.375, true}},
        {"at the reserve", 800, 5000, {0.5, true}},
        {"full", 0, 5000, {0.5, true}},
        {"little data has a small margin", 900, 200, {0, false}},
        {"the data is more than what is lacking", 500, 301, {0.5, true}},
        {"the data cannot help", 500, 300, {0, false}},
        {"no data", 800, 0, {0, false}},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct disk_pressure pressure =
            rules_disk_pressure(cases[i].free_bytes, 800, cases[i].data_bytes);
        ck_assert_msg(pressure.part == cases[i].pressure.part &&
                          pressure.is_short == cases[i].pressure.is_short,
                      "%s", cases[i].name);
    }
}

/* The cluster has four members. */
TEST(the_writes_in_flight_of_all_members_must_fit_into_the_slack)
{
    static const struct {
        const char *name;
        struct size_limit limit; /* used_bytes, max_bytes, databases, evicted_count */
        uint64_t running_bytes;
        bool is_kept, is_admitted;
    } cases[] = {
        {"no limit", {1ULL << 60, UINT64_MAX, 0, 0}, 1ULL << 60, false, true},
        {"they fit", {LIMIT, LIMIT, 0, 0}, 250, false, true},
        {"they do not fit", {LIMIT, LIMIT, 0, 0}, 251, false, false},
        {"the end of the slack", {33000, LIMIT, 1, 0}, 0, false, true},
        {"beyond the slack", {33001, LIMIT, 1, 0}, 0, false, false},
        {"a kept database has twice the slack", {34000, LIMIT, 1, 0}, 0, true, true},
        {"beyond twice the slack", {34001, LIMIT, 1, 0}, 0, true, false},
        {"nothing to wait for", {50000, LIMIT, 0, 0}, 9000, false, true},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct size_descent descent = {0};
        const struct write_request write = {.bytes = 10,
                                            .running_bytes = cases[i].running_bytes,
                                            .members_count = 4,
                                            .is_kept = cases[i].is_kept};
        ck_assert_msg(rules_admit(&descent, &cases[i].limit, &write) == cases[i].is_admitted, "%s",
                      cases[i].name);
    }
}

/* The rows are consecutive. A write of 50 bytes on each of four members costs a fall of 400. */
TEST(beyond_the_slack_writes_use_half_of_what_the_size_falls)
{
    static const struct {
        const char *name;
        uint64_t now_ms;
        struct size_limit limit; /* used_bytes, max_bytes, databases, evicted_count */
        unsigned admitted_count;
    } steps[] = {
        {"no fall yet", 0, {50000, LIMIT, 1, 0}, 0},
        {"too small a fall", 1, {49601, LIMIT, 1, 1}, 0},
        {"a fall for one write", 2, {49600, LIMIT, 1, 2}, 1},
        {"a large fall counts up to the slack", 3, {45000, LIMIT, 1, 3}, 3},
        {"a rise", 4, {48000, LIMIT, 1, 4}, 0},
        {"the fall after a rise only repays it", 5, {45200, LIMIT, 1, 5}, 0},
        {"slow eviction is no stall", 3005, {48000, LIMIT, 1, 6}, 0},
        {"not yet stalled", 6004, {48000, LIMIT, 1, 6}, 0},
        {"stalled", 6005, {48000, LIMIT, 1, 6}, 1},
        {"before the next write of a stall", 6254, {48000, LIMIT, 1, 6}, 0},
        {"the next write of a stall", 6255, {48000, LIMIT, 1, 6}, 1},
        {"an eviction ends the stall", 6505, {48000, LIMIT, 1, 7}, 0},
        {"a new limit forgives the rise", 6506, {48000, LIMIT / 2, 1, 7}, 0},
        {"a fall under the new limit", 6507, {47600, LIMIT / 2, 1, 8}, 1},
        {"within the slack", 6508, {33000, LIMIT, 1, 9}, 10},
        {"a new excess", 20000, {60000, LIMIT, 1, 9}, 0},
        {"its fall counts from its own top", 20001, {59600, LIMIT, 1, 10}, 1},
    };
    struct size_descent descent = {0};

    for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
        const struct write_request write = {
            .bytes = 50, .now_ns = steps[i].now_ms * NS_PER_MS, .members_count = 4};
        unsigned count = 0;
        for (unsigned j = 0; j < 10; j++) {
            count += rules_admit(&descent, &steps[i].limit, &write);
        }
        ck_assert_msg(count == steps[i].admitted_count, "%s: %u", steps[i].name, count);
    }
}

UNIT_MAIN(a_node_takes_its_part_of_half_the_excess_and_the_slack,
          a_size_is_near_its_limit_up_to_twice_the_slack,
          the_window_halves_after_a_slow_delete_and_grows_while_it_is_full,
          a_disk_evicts_more_the_nearer_it_is_to_its_reserve,
          the_writes_in_flight_of_all_members_must_fit_into_the_slack,
          beyond_the_slack_writes_use_half_of_what_the_size_falls)
