/* tests/unit/cli/bench/test_bench.c - the statistics and the requests of `ringfort bench`. */
#include "cli/bench/results.h"
#include "tests/lib/unit.h"

#include <math.h>

TEST(zipf_ranks_have_the_frequencies_of_the_formula)
{
    enum { RANKS = 10, DRAWS = 100000 };
    static const double EXPONENTS[] = {0.2, 0.99, 1, 2.5};
    struct prng prng;

    prng_init(&prng, 1);
    for (size_t i = 0; i < ARRAY_COUNT(EXPONENTS); i++) {
        struct zipf zipf;
        double seen[RANKS] = {0}, total = 0;
        zipf_init(&zipf, RANKS, EXPONENTS[i]);
        for (int draw = 0; draw < DRAWS; draw++) {
            uint64_t rank = zipf_next(&zipf, &prng);
            ASSERT(rank < RANKS);
            seen[rank]++;
        }
        for (int rank = 0; rank < RANKS; rank++) {
            total += pow(rank + 1, -EXPONENTS[i]);
        }
        for (int rank = 0; rank < RANKS; rank++) {
            double expected = DRAWS * pow(rank + 1, -EXPONENTS[i]) / total;
            ck_assert_double_eq_tol(seen[rank], expected, 4 * sqrt(expected));
        }
    }
}
END_TEST

TEST(a_template_becomes_commands_with_prefixed_keys)
{
    const char *const words[] = {"MULTI", ";", "SADD", "__key__", "__number__", NULL};
    const char *const unfinished[] = {"MULTI", ";", NULL};
    struct workload workload;
    struct buf out;

    ck_assert(workload_is_template(words));
    ck_assert(!workload_is_template(unfinished));
    workload_init(&workload,
                  &(struct workload_options){.prefix = "p:", .keys_count = 1, .command = words}, 1);
    buf_init(&out, SIZE_MAX);
    ck_assert_uint_eq(workload_put_request(&workload, WORKLOAD_WRITE, 42, &out), 2);
    buf_put_u8(&out, 0);
    ck_assert_str_eq((char *)out.data, "*1\r\n$5\r\nMULTI\r\n*3\r\n$4\r\nSADD\r\n"
                                       "$14\r\np:000000000042\r\n$12\r\n000000000000\r\n");
    buf_release(&out);
    workload_release(&workload);
}
END_TEST

TEST(every_error_is_counted_although_the_kinds_are_limited)
{
    struct results *results = mem_alloc_zero(1, sizeof(*results));

    for (int i = 0; i < 40; i++) {
        char message[32];
        snprintf(message, sizeof(message), "E%d \"\\\033", i % 20);
        results_add_errors(results, message, 1);
    }
    ck_assert_uint_eq(results->failed, 40);
    ck_assert_str_eq(results->errors[0].example, "E0 \"\\?");
    ck_assert_uint_eq(results->errors[0].count, 2);
    ck_assert_str_eq(results->errors[RESULTS_ERROR_KINDS_MAX - 1].kind, "other");
    ck_assert_uint_eq(results->errors[RESULTS_ERROR_KINDS_MAX - 1].count, 10);
    mem_free(results);
}
END_TEST

UNIT_MAIN(zipf_ranks_have_the_frequencies_of_the_formula,
          a_template_becomes_commands_with_prefixed_keys,
          every_error_is_counted_although_the_kinds_are_limited)
