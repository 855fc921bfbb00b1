/* tests/unit/base/test_glob.c - glob syntax against recorded replies of Redis, and the step
 * budget. */
#include "base/glob.h"

#include "tests/lib/unit.h"

#include <string.h>

static const char *const KEYS[] = {"",   "a",   "b",    "c",    "]",    "-",      "\\",     "^",
                                   "*",  "[",   "\200", "\377", "aa",   "ab",     "ba",     "a]",
                                   "a-", "a\\", "abc",  "aab",  "abab", "abcabc", "cab\377"};

/* Replies of redis-server 7.0.15 on x86-64 to KEYS. Bit i is set if it listed KEYS[i]. */
static const struct {
    const char *pattern;
    uint32_t listed;
} RECORDED[] = {
    {"", 0x000001},         {"a", 0x000002},        {"?", 0x000ffe},
    {"[", 0x000000},        {"]", 0x000010},        {"^", 0x000080},
    {"-", 0x000020},        {"\\", 0x000040},       {"aa", 0x001000},
    {"a*", 0x3fb002},       {"a?", 0x03b000},       {"a[", 0x000000},
    {"a]", 0x008000},       {"a^", 0x000000},       {"a-", 0x010000},
    {"a\\", 0x020000},      {"*a", 0x005002},       {"**", 0x7ffffe},
    {"*?", 0x7ffffe},       {"*[", 0x000000},       {"*]", 0x008010},
    {"*^", 0x000080},       {"*-", 0x010020},       {"*\\", 0x020040},
    {"?a", 0x005000},       {"?*", 0x7ffffe},       {"\?\?", 0x03f000},
    {"?[", 0x000000},       {"?]", 0x008000},       {"?^", 0x000000},
    {"?-", 0x010000},       {"?\\", 0x020000},      {"[a", 0x000002},
    {"[*", 0x000100},       {"[?", 0x000000},       {"[[", 0x000200},
    {"[]", 0x000000},       {"[^", 0x000ffe},       {"[-", 0x000020},
    {"[\\", 0x000040},      {"]a", 0x000000},       {"]*", 0x000010},
    {"]?", 0x000000},       {"][", 0x000000},       {"]]", 0x000000},
    {"]^", 0x000000},       {"]-", 0x000000},       {"]\\", 0x000000},
    {"^a", 0x000000},       {"^*", 0x000080},       {"^?", 0x000000},
    {"^[", 0x000000},       {"^]", 0x000000},       {"^^", 0x000000},
    {"^-", 0x000000},       {"^\\", 0x000000},      {"-a", 0x000000},
    {"-*", 0x000020},       {"-?", 0x000000},       {"-[", 0x000000},
    {"-]", 0x000000},       {"-^", 0x000000},       {"--", 0x000000},
    {"-\\", 0x000000},      {"\\a", 0x000002},      {"\\*", 0x000100},
    {"\\?", 0x000000},      {"\\[", 0x000200},      {"\\]", 0x000010},
    {"\\^", 0x000080},      {"\\-", 0x000020},      {"\\\\", 0x000040},
    {"a*b", 0x182000},      {"a*c", 0x240000},      {"*ab", 0x182000},
    {"*ab*", 0x7c2000},     {"a**b", 0x182000},     {"*a*b*", 0x7c2000},
    {"*a*b*c", 0x240000},   {"a?c", 0x040000},      {"\?\?\?", 0x0c0000},
    {"*\?\?", 0x7ff000},    {"*b?b", 0x100000},     {"ab*ab", 0x100000},
    {"abc*", 0x240000},     {"abc**", 0x240000},    {"abc*?", 0x200000},
    {"[ab]", 0x000006},     {"[^a]", 0x000ffc},     {"[^ab]", 0x000ff8},
    {"[a-c]", 0x00000e},    {"[c-a]", 0x00000e},    {"[^a-b]", 0x000ff8},
    {"[a-]", 0x000092},     {"[-a]", 0x000022},     {"[a-]]", 0x000092},
    {"[]a]", 0x000000},     {"[^]", 0x000ffe},      {"[^]]", 0x008000},
    {"[\\]]", 0x000010},    {"[\\\\]", 0x000040},   {"[a\\-c]", 0x00002a},
    {"[\\a-c]", 0x00002a},  {"[ab", 0x000006},      {"[^a", 0x000ffc},
    {"[a-", 0x000022},      {"[a-c", 0x00000e},     {"[a\\", 0x000042},
    {"[*]", 0x000100},      {"[[]", 0x000200},      {"[ab][ab]", 0x007000},
    {"*[bc]", 0x3c200c},    {"*[^a]*", 0x7feffc},   {"[a]*", 0x3fb002},
    {"a[b-c]c", 0x040000},  {"[]-a]", 0x000000},    {"[^-a]", 0x000fdc},
    {"[a^]", 0x000082},     {"\\a\\b", 0x002000},   {"a\\*", 0x000000},
    {"a\\\\", 0x020000},    {"*\\\\", 0x020040},    {"[\200-\377]", 0x000c00},
    {"[a-\377]", 0x000bf2}, {"[\200-a]", 0x000ff2}, {"[^\377]", 0x0007fe},
    {"*\377", 0x400800},
};

TEST(patterns_match_what_redis_matches)
{
    for (size_t i = 0; i < ARRAY_COUNT(RECORDED); i++) {
        for (size_t k = 0; k < ARRAY_COUNT(KEYS); k++) {
            uint64_t budget = GLOB_STEPS;
            enum glob_result result =
                glob_match(bytes_of(RECORDED[i].pattern), bytes_of(KEYS[k]), &budget);
            ck_assert_msg(result == (RECORDED[i].listed >> k & 1 ? GLOB_MATCH : GLOB_MISMATCH),
                          "'%s' on '%s'", RECORDED[i].pattern, KEYS[k]);
        }
    }
}
END_TEST

/* Match against 64 KB of the letter a, and return the steps taken. */
static uint64_t steps_of(const char *pattern, enum glob_result expected)
{
    static uint8_t string[65536];
    uint64_t budget = GLOB_STEPS;

    memset(string, 'a', sizeof(string));
    ck_assert_int_eq(glob_match(bytes_of(pattern), (struct bytes){string, sizeof(string)}, &budget),
                     expected);
    return GLOB_STEPS - budget;
}

TEST(common_patterns_take_linear_work)
{
    ck_assert_uint_le(steps_of("aaa*", GLOB_MATCH), 5);
    ck_assert_uint_le(steps_of("b*", GLOB_MISMATCH), 2);
    ck_assert_uint_le(steps_of("*:b:*", GLOB_MISMATCH), 65536 + 2);
    ck_assert_uint_le(steps_of("*a*a*a*a*a*a*a*a*a*a*a*a*b", GLOB_MISMATCH), 2 * 65536);
}
END_TEST

TEST(quadratic_patterns_stop_at_the_budget)
{
    char pattern[4096] = "*";

    memset(pattern + 1, 'a', 4000);
    pattern[4001] = 'b';
    ck_assert_uint_eq(steps_of(pattern, GLOB_OVER_BUDGET), GLOB_STEPS);
    memset(pattern + 1, 'b', 4000);
    pattern[1] = '[';
    ck_assert_uint_eq(steps_of(pattern, GLOB_OVER_BUDGET), GLOB_STEPS);
}
END_TEST

TEST(names_match_in_any_case)
{
    uint64_t budget = GLOB_STEPS;

    ck_assert(glob_match_name(BYTES_LITERAL("MaxMem*"), "maxmemory"));
    ck_assert(glob_match_name(BYTES_LITERAL("[A-C]x"), "bX"));
    ck_assert_int_eq(glob_match(BYTES_LITERAL("Max*"), BYTES_LITERAL("max"), &budget),
                     GLOB_MISMATCH);
}
END_TEST

TEST(a_literal_prefix_has_at_most_64_kb)
{
    static uint8_t pattern[100000];

    ck_assert_uint_eq(glob_literal_prefix((struct bytes){pattern, sizeof(pattern)}).size, 65536);
    pattern[65535] = '*';
    ck_assert_uint_eq(glob_literal_prefix((struct bytes){pattern, sizeof(pattern)}).size, 65535);
}
END_TEST

UNIT_MAIN(a_literal_prefix_has_at_most_64_kb, patterns_match_what_redis_matches,
          common_patterns_take_linear_work, quadratic_patterns_stop_at_the_budget,
          names_match_in_any_case)
