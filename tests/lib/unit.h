/* tests/lib/unit.h - a thin wrapper over the Check framework. Each test runs in its own process.
 *
 *     TEST(one_plus_one_is_two)
 *     {
 *         ck_assert_int_eq(1 + 1, 2);
 *     }
 *
 *     UNIT_MAIN(one_plus_one_is_two, another_test)
 *
 * A test that is missing from UNIT_MAIN fails to compile, as an unused variable. */
#pragma once

#include <check.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/base.h"

/* Disable Check's record of every passed assertion, which dominates the time of tests with loops.
 * ASSERT and the sanitizers already report the location of a crash. */
#define _mark_point(file, line) ((void)0)

#define TEST(name) START_TEST(name)

/* The limit only ends a test that hangs, so it leaves room for a slow and busy machine. */
enum { UNIT_TIMEOUT_S = 600 };

/* Run `tests` and return the exit status of the program. `./dev test FILE::CASE` sets the variable
 * RINGFORT_CASE, and only the test of that name runs. */
static inline int unit_run(const char *file, const TTest *const *tests, size_t count)
{
    Suite *suite = suite_create(file);
    TCase *all = tcase_create("all");
    const char *only = getenv("RINGFORT_CASE");
    int added = 0;

    tcase_set_timeout(all, UNIT_TIMEOUT_S);
    for (size_t i = 0; i < count; i++) {
        if (only == NULL || strcmp(only, tests[i]->name) == 0) {
            tcase_add_test(all, tests[i]);
            added++;
        }
    }
    suite_add_tcase(suite, all);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_NORMAL);
    int run = srunner_ntests_run(runner), failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    printf("COUNT unit_tests %d\n", run);
    return failed == 0 && run == added && run > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

#define UNIT_MAIN(...)                                                                             \
    int main(void)                                                                                 \
    {                                                                                              \
        const TTest *const tests[] = {__VA_ARGS__};                                                \
        return unit_run(__FILE__, tests, ARRAY_COUNT(tests));                                      \
    }

/* Run `body` in a child process and return its wait status, which is 0 if `body` returned. */
static inline int unit_fate(void (*body)(void))
{
    (void)fflush(NULL);
    pid_t child = fork();
    if (child == 0) {
        (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        (void)close(STDERR_FILENO);
        body();
        _exit(EXIT_SUCCESS);
    }
    int status = 0;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return status;
}

/* Return whether `body` aborts, as a failed ASSERT does. */
static inline bool unit_aborts(void (*body)(void))
{
    int fate = unit_fate(body);
    return WIFSIGNALED(fate) && WTERMSIG(fate) == SIGABRT;
}
