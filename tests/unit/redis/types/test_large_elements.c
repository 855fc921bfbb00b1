/* tests/unit/redis/types/test_large_elements.c - commands on elements that have overflow pages. */
#include "redis/types/tree/node.h"
#include "redis/types/tree/tree.h"
#include "tests/lib/fakes/types_world.h"

/* Return `line` with each '@' replaced by `size` letters. The caller frees the result. */
static char *expand(const char *line, size_t size)
{
    char *text = mem_alloc(strlen(line) + 8 * size + 1), *at = text;

    for (; *line != '\0'; line++) {
        for (size_t i = 0; *line == '@' && i < size; i++) {
            *at++ = (char)('a' + i % 23);
        }
        *at = *line;
        at += *line != '@';
    }
    *at = '\0';
    return text;
}

/* Check the replies of `line`, without the events and without the sizes of bulk strings. */
static void expect(struct world *world, const char *line, const char *replies)
{
    enum { SIZE = 5 * TREE_OVERFLOW_PAGE_SIZE };
    char *commands = expand(line, SIZE), *expected = expand(replies, SIZE), *at = expected;

    for (const char *got = world_run(world, commands); *got != '\0'; got++) {
        if (*got == '[' || *got == '$') {
            got = strchr(got, *got == '[' ? ']' : ' ');
        } else if (*got != *at++) {
            ck_abort_msg("%s: %.40s", line, got);
        }
    }
    ck_assert_int_eq(*at, '\0');
    mem_free(commands);
    mem_free(expected);
}

/* Return the bytes of all records, none of which may be large. */
static size_t stored_size(const struct world *world)
{
    size_t size = 0;

    for (uint32_t i = 0; i < txn_view_count(world->view); i++) {
        const struct txn_view_entry *entry = txn_view_entry(world->view, i);
        ck_assert_uint_le(entry->value->bytes.size, TREE_INLINE_MAX);
        size += entry->value->bytes.size;
    }
    return size;
}

TEST(every_type_stores_large_elements_in_pages_and_frees_them)
{
    struct world *world = world_new();

    expect(world, "RPUSH l a @1 @2 b;LSET l 0 @0;LPOS l @2;LINDEX l 0", ":4 +OK :2 @0 ");
    expect(world, "HSET h @1 @2 @2 x f @3;HGET h @1;HSET h f y;HGET h @2", ":3 @2 :0 x ");
    expect(world, "SADD s @1 @2 m;SADD s @1;SISMEMBER s @3;SISMEMBER s @2", ":3 :0 :0 :1 ");
    expect(world, "ZADD z 1 @2 1 @1 0 m;ZRANK z @2;ZRANGE z 1 1", ":3 :2 *1 @1 ");
    expect(world, "XADD x 1-1 f @;XADD x 1-2 f v;XRANGE x - 1-1", "1-1 1-2 *1 *2 1-1 *2 f @ ");
    ck_assert_uint_gt(stored_size(world), 13 * 5 * TREE_OVERFLOW_PAGE_SIZE);
    expect(world, "LTRIM l 3 3;HDEL h @1 @2;SREM s @1 @2;ZPOPMAX z;ZREM z @1;XTRIM x MAXLEN 1",
           "+OK :2 :2 *2 @2 1 :1 :1 ");
    ck_assert_uint_lt(stored_size(world), TREE_PAGE_SIZE);
    world_free(world);
}

TEST(a_large_element_is_copied_moved_and_sorted)
{
    struct world *world = world_new();

    expect(world, "RPUSH l @ a;COPY l c;LMOVE l m LEFT LEFT;RENAME m n", ":2 :1 @ +OK ");
    expect(world, "LRANGE c 0 -1;LRANGE n 0 -1;SORT c ALPHA DESC", "*2 @ a *1 @ *2 @ a ");
    world_free(world);
}

TEST(an_element_is_limited_by_max_value_bytes)
{
    struct world *world = world_new();

    world->options.max_value_bytes = 5 * TREE_OVERFLOW_PAGE_SIZE;
    expect(world, "HSET h @ @", ":1 ");
    expect(
        world, "HSET h f @@",
        "ERR an element of a collection must be smaller than max-value-bytes; nothing was applied");
    world_free(world);
}

UNIT_MAIN(every_type_stores_large_elements_in_pages_and_frees_them,
          a_large_element_is_copied_moved_and_sorted, an_element_is_limited_by_max_value_bytes)
