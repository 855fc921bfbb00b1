/* tests/unit/client/test_flags.c - tests of the parser of command lines. */
#include "client/flags.h"
#include "tests/lib/unit.h"

#include <string.h>

static bool plan;
static const char *name;
static uint64_t port, wait_s;

static const struct flag OWN[] = {
    {"--plan", .is_set = &plan},
    {"--name", .text = &name},
    {"--wait", .integer = &wait_s, .max = 99, .allows_empty = true},
    {0},
};
static const struct flag SHARED[] = {{"-p", .integer = &port, .min = 1, .max = 9}, {0}};
static const struct syntax PLAIN = {"x", OWN, 1, 2, .missing = "DIR is missing"};
static const struct syntax NODE = {"x", OWN, .takes_node_options = true};

/* Parse the words of `line`, and return the operands that are left, or the error. */
static const char *parse(const struct syntax *syntax, const char *line)
{
    static char words[256], result[256];
    char *arguments[16], *rest = words;
    int count = 0;
    FILE *original = stderr;

    snprintf(words, sizeof(words), "%s", line);
    while (rest != NULL) {
        arguments[count++] = strsep(&rest, " ");
    }
    stderr = fmemopen(result, sizeof(result), "w");
    bool is_ok = flags_parse(syntax, SHARED, &count, arguments);
    for (int i = 0; is_ok && i < count; i++) {
        fprintf(stderr, "[%s]", arguments[i]);
    }
    fclose(stderr);
    stderr = original;
    return result;
}

TEST(flags_and_operands_can_be_mixed)
{
    ck_assert_str_eq(parse(&PLAIN, "a -p 3 --name=n=1 b --plan -p=4"), "[a][b]");
    ck_assert(plan && port == 4);
    ck_assert_str_eq(name, "n=1");
}
END_TEST

TEST(a_value_is_never_taken_for_a_flag)
{
    ck_assert_str_eq(parse(&PLAIN, "--name --plan a"), "[a]");
    ck_assert_str_eq(name, "--plan");
    ck_assert_str_eq(parse(&NODE, "--rack --plan --n=3 -p 2"), "[--rack][--plan][--n=3]");
    ck_assert(!plan && port == 2);
}
END_TEST

TEST(an_optional_number_defaults_to_its_maximum)
{
    ck_assert_str_eq(parse(&PLAIN, "a --wait 5"), "[a]");
    ck_assert_uint_eq(wait_s, 5);
    ck_assert_str_eq(parse(&PLAIN, "a --wait --plan"), "[a]");
    ck_assert(plan && wait_s == 99);
}
END_TEST

TEST(an_error_says_what_is_allowed_and_shows_no_password)
{
    static const char *const CASES[][2] = {
        {"a --plna", "unknown option '--plna'; did you mean --plan?"},
        {"a --something=secret", "unknown option '--something'; see ringfort help x"},
        {"a --password=secret", "give the password with --password-file FILE"},
        {"a -asecret", "give the password with --password-file FILE"},
        {"a --name", "--name needs a value"},
        {"a --name=", "--name needs a value"},
        {"a --plan=no", "--plan takes no value"},
        {"a -p 10", "-p must be a number from 1 to 9, not '10'"},
        {"a -p 1.5", "-p must be a number from 1 to 9, not '1.5'"},
        {"--plan", "DIR is missing; see ringfort help x"},
        {"a b redis://:secret@host", "unexpected argument 'redis://***@host'"},
    };

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        const char *error = parse(&PLAIN, CASES[i][0]);
        ck_assert_msg(strstr(error, CASES[i][1]) != NULL, "%s: %s", CASES[i][0], error);
        ck_assert_ptr_null(strstr(error, "secret"));
    }
}
END_TEST

UNIT_MAIN(flags_and_operands_can_be_mixed, a_value_is_never_taken_for_a_flag,
          an_optional_number_defaults_to_its_maximum,
          an_error_says_what_is_allowed_and_shows_no_password)
