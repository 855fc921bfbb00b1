/* tests/unit/node/env/test_member_table.c - how the initial members get their indexes. */
#include "node/env/member_table.h"

#include "tests/lib/unit.h"

TEST(initial_members_are_indexed_by_name_in_any_order_of_the_option)
{
    static const struct options options = {
        .node_name = "b",
        .members_count = 3,
        .members = {{.name = "c", .address = "c:1", .weight = 1},
                    {.name = "a", .address = "a:1", .weight = 2},
                    {.name = "b", .address = "b:1", .weight = 1}},
    };
    struct member_table *table = mem_alloc_zero(1, sizeof(*table));

    member_table_init(table, &options, "unused:1");
    ck_assert_uint_eq(table->count, 3);
    ck_assert_uint_eq(table->self, 1);
    ck_assert_str_eq(table->items[0].address, "a:1");
    ck_assert_uint_eq(table->items[0].ring.weight, 2);
    ck_assert_uint_eq(table->items[2].ring.weight, 1);
    ck_assert_int_eq(member_table_find(table, BYTES_LITERAL("c")), 2);
    ck_assert_int_eq(member_table_find(table, BYTES_LITERAL("d")), -1);
    mem_free(table);
}

TEST(a_node_without_initial_members_is_the_only_member)
{
    static const struct options options = {.node_name = "alone"};
    struct member_table *table = mem_alloc_zero(1, sizeof(*table));

    member_table_init(table, &options, "host:7380");
    ck_assert_uint_eq(table->count, 1);
    ck_assert_str_eq(member_table_name(table, table->self), "alone");
    ck_assert_str_eq(table->items[0].address, "host:7380");
    ck_assert(!member_table_is_peer(table, 0));
    mem_free(table);
}

UNIT_MAIN(initial_members_are_indexed_by_name_in_any_order_of_the_option,
          a_node_without_initial_members_is_the_only_member)
