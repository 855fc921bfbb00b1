/* tests/unit/txn/scheduler/test_txn_overlay.c - pages of SCAN with the writes of a view. */
#include "txn/scheduler/overlay.h"

#include "ring/slot.h"
#include "tests/lib/unit.h"

enum { KEYS_COUNT = 600, ROUNDS = 6, PAGE_COUNT = 64 };

static const uint64_t END = (uint64_t)SLOTS_COUNT << 32;

/* Half of the keys share a slot. A type of 0 means that the key is absent. */
struct world {
    struct arena arena;
    struct prng prng;
    struct txn_overlay overlay;
    struct bytes names[KEYS_COUNT];
    uint64_t positions[KEYS_COUNT];
    uint8_t stored[KEYS_COUNT], expected[KEYS_COUNT];
};

static void write_some_keys(struct world *world)
{
    struct txn_view *view = world->overlay.view;

    for (unsigned n = 0; n < KEYS_COUNT / 3; n++) {
        uint64_t i = prng_below(&world->prng, KEYS_COUNT);
        uint8_t type = (uint8_t)prng_below(&world->prng, 4);
        uint8_t database = prng_below(&world->prng, 4) == 0;
        struct bytes key = txn_view_key(view, database, world->names[i]);
        if (n % 8 == 0) {
            txn_view_prefetch(view, key);
            continue;
        }
        ck_assert(type == 0 ? txn_view_delete(view, key)
                            : txn_view_put(view, key, &(struct txn_value){.type = type}));
        if (database == 0) {
            world->expected[i] = type;
        }
    }
}

static struct list_result stored_page(struct world *world, uint64_t begin, uint64_t end)
{
    struct bytes *keys = ARENA_ARRAY(&world->arena, struct bytes, KEYS_COUNT);
    uint8_t *types = arena_alloc(&world->arena, KEYS_COUNT);
    struct list_result page = {.keys = keys, .types = types, .position_next = end};

    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        if (world->stored[i] != 0 && world->positions[i] >= begin && world->positions[i] < end) {
            keys[page.keys_count] = world->names[i];
            types[page.keys_count++] = world->stored[i];
        }
    }
    return page;
}

static void check_scan(struct world *world, uint64_t step)
{
    struct list_query query = {.count_max = PAGE_COUNT};
    uint8_t listed[KEYS_COUNT] = {0};

    while (query.position < END) {
        struct list_result page =
            stored_page(world, query.position, MIN(query.position + step, END));
        struct list_result merged = txn_overlay_page(&world->overlay, &query, &page, &world->arena);
        ck_assert_uint_gt(merged.position_next, query.position);
        ck_assert_uint_le(merged.keys_count, page.keys_count + PAGE_COUNT);
        for (uint32_t k = 0; k < merged.keys_count; k++) {
            unsigned i = 0;
            while (!bytes_equal(world->names[i], merged.keys[k])) {
                i++;
            }
            ck_assert_uint_eq(listed[i], 0);
            listed[i] = merged.types[k];
        }
        query.position = merged.position_next;
    }
    ck_assert_mem_eq(listed, world->expected, KEYS_COUNT);
}

TEST(a_scan_lists_each_key_of_the_view_once_in_pages_of_bounded_size)
{
    struct world world = {.overlay.view = txn_view_new(&(struct txn_view_options){0})};

    arena_init(&world.arena, 4096);
    prng_init(&world.prng, 1);
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        world.names[i] = bytes_of(arena_printf(&world.arena, i % 2 ? "{t}%u" : "%u", i));
        world.positions[i] = key_position(key_encode(&world.arena, 0, world.names[i]));
        world.stored[i] = world.expected[i] = (uint8_t)prng_below(&world.prng, 2);
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        write_some_keys(&world);
        check_scan(&world, END);
        check_scan(&world, END / 37);
    }
    txn_overlay_release(&world.overlay);
    txn_view_free(world.overlay.view);
    arena_release(&world.arena);
}
END_TEST

UNIT_MAIN(a_scan_lists_each_key_of_the_view_once_in_pages_of_bounded_size)
