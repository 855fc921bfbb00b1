/* tests/unit/keyspace/scan/test_listing.c - pages from a listing, compared with a changing store.
 */
#include "keyspace/scan/listing.h"

#include "base/prng.h"
#include "quorum/record/message.h"
#include "tests/lib/unit.h"

enum { POSITIONS = 400, PAGE_COUNT = 8 };

/* Each position has at most two keys. */
struct world {
    struct prng prng;
    struct arena arena;
    struct listing listing;
    uint8_t stored[POSITIONS], snapshot[POSITIONS]; /* The number of keys. */
    int64_t expiry_ms[POSITIONS];
    int64_t wall_ms;
};

static uint32_t live_count(const struct world *world, uint64_t position)
{
    int64_t expiry_ms = world->expiry_ms[position];

    return expiry_ms != 0 && expiry_ms <= world->wall_ms ? 0 : world->stored[position];
}

static void write_one(struct world *world)
{
    uint64_t position = prng_below(&world->prng, POSITIONS);

    world->stored[position] = (uint8_t)prng_below(&world->prng, 3);
    world->expiry_ms[position] = prng_chance(&world->prng, 4) ? world->wall_ms + 50 : 0;
    listing_on_write(&world->listing, position);
}

static void begin_read(struct world *world)
{
    listing_begin_read(&world->listing);
    for (uint64_t position = 0; position < POSITIONS; position++) {
        world->snapshot[position] = (uint8_t)live_count(world, position);
    }
}

static void end_read(struct world *world)
{
    uint64_t end = MIN(world->listing.end + 60, (uint64_t)POSITIONS);

    for (uint64_t position = world->listing.end; position < end; position++) {
        for (unsigned i = 0; i < world->snapshot[position]; i++) {
            listing_add(&world->listing,
                        &(struct listed_key){BYTES_LITERAL("k"), position,
                                             .expiry_ms = world->expiry_ms[position]});
        }
    }
    listing_end_read(&world->listing, end);
}

/* Return the end of the page at `position`, or `position` if the listing has none. */
static uint64_t check_page(struct world *world, uint64_t position)
{
    const struct listing_request request = {position, POSITIONS, PAGE_COUNT,
                                            .wall_ms = world->wall_ms};
    struct message response = {0};
    uint32_t index = 0;

    arena_reset(&world->arena);
    if (!listing_take_page(&world->listing, &request, &world->arena, &response)) {
        return position;
    }
    ck_assert_uint_gt(response.scan_page.position_end, position);
    ck_assert_uint_le(response.scan_page.listed_count, PAGE_COUNT + LISTING_SLACK);
    for (; position < response.scan_page.position_end; position++) {
        for (unsigned i = 0; i < live_count(world, position); i++, index++) {
            if (index == response.scan_page.listed_count ||
                response.scan_page.listed[index].position != position) {
                ck_abort_msg("the page differs at position %u", (unsigned)position);
            }
        }
    }
    ck_assert_uint_eq(index, response.scan_page.listed_count);
    return position;
}

TEST(a_page_equals_the_store_at_the_time_of_its_request)
{
    struct world world = {.wall_ms = 1};
    uint64_t position = 0;
    unsigned pages_count = 0;

    prng_init(&world.prng, 1);
    arena_init(&world.arena, 4096);
    listing_init(&world.listing);
    for (unsigned step = 0; step < 20000; step++, world.wall_ms++) {
        uint64_t action = prng_below(&world.prng, 4);
        if (action == 0) {
            write_one(&world);
        } else if (action == 1) {
            (world.listing.is_reading ? end_read : begin_read)(&world);
        } else if (action == 2 && !listing_covers(&world.listing, position)) {
            position %= POSITIONS;
            listing_restart(&world.listing, position);
            begin_read(&world);
        } else if (action == 2) {
            uint64_t end = check_page(&world, position);
            pages_count += end > position;
            /* The page of another replica may have ended earlier. */
            position = prng_chance(&world.prng, 4) ? (position + end) / 2 : end;
        }
    }
    ck_assert_uint_gt(pages_count, 1000);
    listing_release(&world.listing);
    arena_release(&world.arena);
}
END_TEST

UNIT_MAIN(a_page_equals_the_store_at_the_time_of_its_request)
