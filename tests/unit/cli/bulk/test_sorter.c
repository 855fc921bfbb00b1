/* tests/unit/cli/bulk/test_sorter.c - the external sort, with and without a usable directory. */
#include "cli/bulk/sorter.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

enum { ITEMS_COUNT = 3000, RUN_SIZE = 100 * 1024 };

static size_t size_for(uint64_t order)
{
    return order % 97 == 0 ? SORTER_ITEM_SIZE_MAX : order % 300;
}

/* Take all items, check their order and contents, and subtract their orders from `sum`. */
static void take_all(struct sorter *sorter, uint64_t *sum)
{
    uint64_t order, last = 0;
    struct bytes item;
    enum err err;

    while ((err = sorter_take(sorter, &order, &item)) == OK) {
        ck_assert_uint_ge(order, last);
        ck_assert_uint_eq(item.size, size_for(order));
        for (size_t i = 0; i < item.size; i++) {
            ck_assert_uint_eq(item.data[i], (uint8_t)order);
        }
        *sum -= last = order;
    }
    ck_assert_int_eq(err, ERR_NOT_FOUND);
    ck_assert_uint_eq(sorter_count(sorter), 0);
}

/* Sort random items, and return how often the sorter was full. */
static unsigned sort_items(const char *directory)
{
    static uint8_t item[SORTER_ITEM_SIZE_MAX];
    struct sorter *sorter = sorter_new((struct sorter_options){directory, RUN_SIZE});
    unsigned full_count = 0;
    uint64_t sum = 0;
    struct prng prng;

    prng_init(&prng, 1);
    for (unsigned i = 0; i < ITEMS_COUNT; i++) {
        uint64_t order = prng_below(&prng, 2 * ITEMS_COUNT);
        memset(item, (uint8_t)order, size_for(order));
        sum += order;
        if (!sorter_add(sorter, order, (struct bytes){item, size_for(order)})) {
            full_count++;
            take_all(sorter, &sum);
        }
    }
    ck_assert(sorter_uses_file(sorter) == (full_count == 0));
    take_all(sorter, &sum);
    ck_assert_uint_eq(sum, 0);
    sorter_free(sorter);
    return full_count;
}

TEST(many_runs_become_one_sequence)
{
    ck_assert_uint_eq(sort_items("/tmp"), 0);
}

TEST(without_a_file_each_run_is_a_sequence)
{
    ck_assert_uint_gt(sort_items(NULL), 5);
    ck_assert_uint_gt(sort_items("/dev/null/directory"), 5);
}

/* Each byte of a record in the middle of the first run is changed in turn. */
TEST(a_damaged_file_yields_no_wrong_item)
{
    enum { RECORD_SIZE = 16 + 4, RECORDS_COUNT = 100, DAMAGED = 3 };

    for (unsigned at = DAMAGED * RECORD_SIZE; at < (DAMAGED + 1) * RECORD_SIZE; at++) {
        struct sorter *sorter = sorter_new((struct sorter_options){
            "/tmp", SORTER_ITEM_SIZE_MAX + RECORDS_COUNT / 2 * RECORD_SIZE});
        int file = open("/dev/null", O_RDONLY); /* The sorter gets this descriptor next. */
        uint64_t order;
        struct bytes item;
        uint8_t byte;

        ck_assert_int_eq(close(file), 0);
        for (unsigned i = 0; i < RECORDS_COUNT; i++) {
            ck_assert(sorter_add(sorter, i, BYTES_LITERAL("item")));
        }
        ck_assert_int_eq(pread(file, &byte, 1, at), 1);
        byte ^= 1;
        ck_assert_int_eq(pwrite(file, &byte, 1, at), 1);
        for (unsigned i = 0; i < DAMAGED; i++) {
            ck_assert_int_eq(sorter_take(sorter, &order, &item), OK);
        }
        ck_assert_int_eq(sorter_take(sorter, &order, &item), ERR_CORRUPT);
        ck_assert_int_eq(sorter_take(sorter, &order, &item), ERR_CORRUPT);
        sorter_free(sorter);
    }
}

UNIT_MAIN(many_runs_become_one_sequence, without_a_file_each_run_is_a_sequence,
          a_damaged_file_yields_no_wrong_item)
