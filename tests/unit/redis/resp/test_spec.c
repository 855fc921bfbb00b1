/* tests/unit/redis/resp/test_spec.c - command lookup, key positions and traits, on a small table.
 */
#include "redis/resp/spec.h"
#include "tests/lib/unit.h"

#include <string.h>

static const struct command ROWS[] = {
    {.name = "client", .arity = -2, .traits.form.container = true},
    {.name = "client|id", .arity = 2},
    {.name = "mset", .arity = -3, .first = 1, .last = -1, .step = 2},
    {.name = "set", .arity = -3, .traits.coalescing.kind = COALESCE_SET},
};
static const struct command_table TABLE = {ROWS, ARRAY_COUNT(ROWS)};

static const struct command *called(const char *name, const char *argument)
{
    const struct bytes argv[] = {bytes_of(name), bytes_of(argument)};
    struct command_index index;

    command_index_init(&index, &TABLE);
    return command_find_called(&index, argv, ARRAY_COUNT(argv));
}

TEST(lookup_ignores_case_and_resolves_subcommands)
{
    ck_assert_ptr_eq(called("SeT", "k"), &ROWS[3]);
    ck_assert_ptr_eq(called("CLIENT", "Id"), &ROWS[1]);
    ck_assert_ptr_null(called("client", "nosuch"));
    ck_assert_ptr_null(called("client", ""));
    ck_assert_ptr_null(called("client|id", "x"));
    ck_assert_ptr_null(called("", "set"));
}
END_TEST

/* Check that the keys of `request` are `expected`. Each word in both is followed by a space. */
static void expect_keys(struct command command, const char *request, const char *expected)
{
    struct bytes argv[16];
    uint32_t argc = 0;

    for (const char *at = request; *at != '\0'; at += argv[argc++].size + 1) {
        argv[argc] = (struct bytes){(const uint8_t *)at, strcspn(at, " ")};
    }
    struct command_keys keys = command_keys(&command, argv, argc);
    char found[64] = "";
    for (uint32_t i = 0; i < keys.count; i++) {
        struct bytes key = argv[command_key_index(&keys, i)];
        strncat(found, (const char *)key.data, key.size + 1);
    }
    ck_assert_str_eq(found, expected);
}

TEST(keys_are_counted_from_first_last_and_step)
{
    expect_keys(ROWS[2], "mset a 1 b 2 c 3 ", "a b c ");
    expect_keys(ROWS[2], "mset ", "");
    expect_keys(ROWS[1], "client id ", "");
}
END_TEST

TEST(keys_follow_a_valid_count)
{
    const struct command store = {.keys = KEYS_DESTINATION_AND_COUNT};

    expect_keys((struct command){.keys = KEYS_COUNT_AT_1}, "lmpop 2 a b left ", "a b ");
    expect_keys((struct command){.keys = KEYS_COUNT_AT_2}, "eval s 1 a b ", "a ");
    expect_keys((struct command){.keys = KEYS_COUNT_OF_PAIRS}, "msetex 2 a 1 b 2 nx ", "a b ");
    expect_keys((struct command){.keys = KEYS_COUNT_OF_PAIRS}, "msetex 2 a 1 b ", "");
    expect_keys(store, "zunionstore d 2 a b ", "d a b ");
    expect_keys(store, "zunionstore d 3 a b ", "");
    expect_keys(store, "zunionstore d -1 a ", "");
}
END_TEST

TEST(the_value_of_an_option_is_not_taken_for_a_keyword)
{
    const struct command read = {.arity = -7, .keys = KEYS_AFTER_STREAMS};
    const struct command sort = {.arity = -2, .traits.access.writes = true, .keys = KEYS_SORT};
    const struct command geo = {.arity = -5, .traits.access.writes = true, .keys = KEYS_GEORADIUS};

    expect_keys(read, "xreadgroup group streams streams streams a b 0 0 ", "a b ");
    expect_keys(read, "xreadgroup group g c count 1 a ", "");
    expect_keys(read, "xreadgroup group g c claim streams streams a 0 ", "a ");
    expect_keys(sort, "sort store by store get x ", "store ");
    expect_keys(sort, "sort a store b store c store ", "a c ");
    expect_keys(geo, "georadiusbymember a store 1 m store storedist storedist b ", "a b ");
    expect_keys(geo, "georadiusbymember a m 1 m get storedist b ", "a b ");
}
END_TEST

TEST(traits_refer_to_the_required_arguments)
{
    ck_assert_int_eq(command_coalesce_kind(&ROWS[3], 3), COALESCE_SET);
    ck_assert_int_eq(command_coalesce_kind(&ROWS[3], 4), COALESCE_NONE);
}
END_TEST

TEST(packed_arguments_are_restored_exactly)
{
    const struct bytes argv[] = {BYTES_LITERAL("set"), BYTES_LITERAL(""), BYTES_LITERAL("a\0b")};
    struct arena arena;
    struct buf packed;
    uint32_t argc;

    arena_init(&arena, 1024);
    buf_init(&packed, 1024);
    command_args_pack(&packed, argv, ARRAY_COUNT(argv));
    const struct bytes *restored = command_args_unpack(&arena, buf_bytes(&packed), &argc);
    ck_assert_uint_eq(argc, ARRAY_COUNT(argv));
    for (uint32_t i = 0; i < argc; i++) {
        ck_assert(bytes_equal(restored[i], argv[i]));
    }
    buf_release(&packed);
    arena_release(&arena);
}
END_TEST

UNIT_MAIN(lookup_ignores_case_and_resolves_subcommands, keys_are_counted_from_first_last_and_step,
          keys_follow_a_valid_count, the_value_of_an_option_is_not_taken_for_a_keyword,
          traits_refer_to_the_required_arguments, packed_arguments_are_restored_exactly)
