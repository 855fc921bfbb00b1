/* tests/unit/node/resp/test_spec.c - command lookup, key positions and traits, on a small table. */
#include "node/resp/spec.h"
#include "tests/lib/unit.h"

static const struct command ROWS[] = {
    {.name = "client", .arity = -2, .traits = COMMAND_CONTAINER},
    {.name = "client|id", .arity = 2},
    {.name = "mset", .arity = -3, .first = 1, .last = -1, .step = 2},
    {.name = "set", .arity = -3, .traits = COMMAND_COALESCE_SET | COMMAND_LARGE_VALUE},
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

TEST(keys_are_counted_from_first_last_and_step)
{
    uint32_t first = 0, step = 0;

    ck_assert_uint_eq(command_keys(&ROWS[2], NULL, 7, &first, &step), 3);
    ck_assert_uint_eq(first, 1);
    ck_assert_uint_eq(step, 2);
    ck_assert_uint_eq(command_keys(&ROWS[2], NULL, 1, &first, &step), 0);
    ck_assert_uint_eq(command_keys(&ROWS[1], NULL, 2, &first, &step), 0);
}
END_TEST

TEST(traits_refer_to_the_required_arguments)
{
    ck_assert_int_eq(command_coalesce_kind(&ROWS[3], 3), COALESCE_SET);
    ck_assert_int_eq(command_coalesce_kind(&ROWS[3], 4), COALESCE_NONE);
    ck_assert_uint_eq(command_large_value_index(&ROWS[3]), 2);
    ck_assert_uint_eq(command_large_value_index(&ROWS[2]), 0);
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
          traits_refer_to_the_required_arguments, packed_arguments_are_restored_exactly)
