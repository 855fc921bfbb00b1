/* tests/unit/cli/backup/test_inventory.c - the choice of a snapshot, under wrong clocks and after
 * accidents. */
#include "cli/backup/inventory.h"

#include "base/time_units.h"
#include "cli/backup/accident.h"
#include "cli/backup/layer_writer.h"
#include "cli/backup/read_back.h"
#include "client/clock.h"
#include "client/progress.h"
#include "tests/lib/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define HOUR ((int64_t)MS_PER_HOUR)
#define YEAR (8760 * HOUR)
/* As a number of keys: the snapshot has no counts, like one of release 2.0, and is damaged. */
#define DAMAGED UINT64_MAX

static struct {
    char directory[64];
    struct location *location;
    struct layers layers;
    struct inventory *inventory;
    int64_t start_ms, last_ms;
    uint64_t count;
} world;

static void begin(void)
{
    memset(&world, 0, sizeof(world));
    snprintf(world.directory, sizeof(world.directory), "/tmp/ringfort-inventory-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(world.directory));
    world.location =
        location_new(&(struct location_options){.subcommand = "test", .name = world.directory});
    ck_assert(location_begin_writing(world.location, false /* waits */));
    layers_init(&world.layers, world.location);
    world.inventory = inventory_new(&world.layers);
    world.start_ms = clock_unix_ms() - 2 * YEAR;
}

static void end(void)
{
    ck_assert(layers_load(&world.layers));
    for (size_t i = 0; i < world.layers.files_count; i++) {
        ck_assert(location_delete(world.location, &world.layers.files[i].name, 1));
    }
    ck_assert_int_eq(rmdir(world.directory), 0);
    inventory_free(world.inventory);
    layers_release(&world.layers);
    location_free(world.location);
}

/* Add the next snapshot, whose clock shows `offset_ms` after the start. Snapshots are numbered from
 * 1, and `base` is such a number or 0. */
static void add(int64_t offset_ms, uint64_t keys, uint64_t base)
{
    const struct layer_summary summary = {.time_ms = world.start_ms + offset_ms,
                                          .is_counted = keys != DAMAGED,
                                          .keys = {keys != DAMAGED ? keys : 0}};

    world.last_ms = MAX(summary.time_ms, world.last_ms + 1);
    world.count++;
    const struct layer_name name = {.time_ms = world.last_ms,
                                    .id = world.count << LAYER_STEP_BITS,
                                    .base_id = base << LAYER_STEP_BITS};
    struct layer_writer *writer = layer_writer_new(&(struct layer_writer_options){
        world.location, name, &(struct manifest){.partitions_count = 1}, .summary = &summary});
    ck_assert(layer_writer_commit(writer, true /* is_complete */));
    layer_writer_free(writer);
    ck_assert(layers_load(&world.layers));
}

static uint64_t number_of(const struct layer *layer)
{
    return layer != NULL ? layer->name.id >> LAYER_STEP_BITS : 0;
}

TEST(one_wrong_clock_misleads_neither_a_restore_nor_retention)
{
    static const int64_t ERRORS[] = {-YEAR, YEAR, 5 * YEAR};

    for (size_t i = 0; i < ARRAY_COUNT(ERRORS); i++) {
        begin();
        for (int64_t number = 1; number <= 5; number++) {
            add(number * HOUR + (number == 3 ? ERRORS[i] : 0), 1, 0);
        }
        for (int64_t number = 0; number <= 5; number++) {
            int64_t at_ms = world.start_ms + number * HOUR + 1000;
            uint64_t expected = number == 3 ? 2 : (uint64_t)number;
            ck_assert_uint_eq(number_of(inventory_at(world.inventory, at_ms)), expected);
            ck_assert_uint_eq(number_of(inventory_first_kept(world.inventory, at_ms)), expected);
        }
        ck_assert_uint_eq(
            number_of(inventory_at(world.inventory, world.start_ms + 3 * HOUR + ERRORS[i])), 3);
        end();
    }
}

TEST(a_clock_that_stays_behind_expires_no_earlier_snapshot)
{
    begin();
    add(HOUR, 1, 0);
    for (int64_t number = 2; number <= 4; number++) {
        add(number * HOUR - YEAR, 1, 0);
    }
    add(5 * HOUR, 1, 0);
    ck_assert_ptr_null(inventory_first_kept(world.inventory, world.start_ms));
    end();
}

TEST(a_full_snapshot_prevails_over_the_increments_that_were_added_meanwhile)
{
    begin();
    add(1 * HOUR, 1, 0);
    add(2 * HOUR, 1, 0);
    add(3 * HOUR, 1, 1);
    ck_assert_uint_eq(number_of(layers_tip(&world.layers)), 2);
    ck_assert_ptr_null(layers_replacement(&world.layers, INT64_MAX));
    ck_assert(layers_expire(&world.layers, INT64_MAX));
    add(4 * HOUR, 1, 2);
    ck_assert_uint_eq(number_of(layers_replacement(&world.layers, INT64_MAX)), 4);
    ck_assert(layers_expire(&world.layers, INT64_MAX) && layers_load(&world.layers));
    ck_assert_uint_eq(world.layers.count, 2);
    ck_assert(!layers_tip(&world.layers)->is_broken);
    end();
}

TEST(a_chain_that_the_list_omits_needs_a_replacement_too)
{
    begin();
    add(1 * HOUR, 1, 0);
    add(2 * HOUR, 1, 0);
    world.layers.expired_ms = world.last_ms; /* As in a forged LATEST. */
    ck_assert(layers_create(&world.layers) && layers_load(&world.layers));
    ck_assert(world.layers.count == 1 && world.layers.has_expired_layers);
    ck_assert_uint_eq(number_of(layers_replacement(&world.layers, INT64_MAX)), 2);
    world.layers.last_ms = 9000 * YEAR;
    ck_assert(layers_create(&world.layers) && layers_load(&world.layers));
    ck_assert(!world.layers.has_latest);
    end();
}

TEST(a_chain_is_read_back_in_turns_while_it_grows)
{
    const struct read_back_turn turn = {&world.layers, &(struct progress){0}, .end_ms = 0};
    struct read_back state = {0};

    begin();
    for (uint64_t i = 0; i < 3; i++) {
        add(HOUR, 1, i);
    }
    for (uint64_t number = 1; number <= 3; number++) {
        ck_assert(read_back_chain(&state, layers_tip(&world.layers), &turn) ==
                  READ_BACK_UNFINISHED);
        ck_assert_uint_eq(state.id >> LAYER_STEP_BITS, number);
        if (number == 1) {
            add(HOUR, 1, 3);
        }
    }
    ck_assert(read_back_chain(&state, layers_tip(&world.layers), &turn) == READ_BACK_INTACT);
    ck_assert_uint_eq(state.id, 0);
    end();
}

/* Return the number of the snapshot that is advised, or 0 if the latest one is accepted. */
static uint64_t advice_for(int64_t period_ms, const uint64_t keys[4])
{
    char text[1024] = "", time[LAYER_TIME_SIZE], option[64];
    FILE *messages = tmpfile();
    int saved = dup(STDERR_FILENO);
    uint64_t advised = 0;

    begin();
    for (int64_t i = 0; i < 4; i++) {
        uint64_t base = i > 0 && keys[i - 1] == DAMAGED ? 0 : (uint64_t)i;
        add(i * period_ms, keys[i], keys[i] == DAMAGED ? 99 /* a missing one */ : base);
    }
    ck_assert_int_ge(dup2(fileno(messages), STDERR_FILENO), 0);
    bool is_good = accident_check(&world.layers, world.inventory,
                                  (struct accident_scope){.databases = UINT16_MAX});
    ck_assert_int_ge(dup2(saved, STDERR_FILENO), 0);
    ck_assert_int_ge(pread(fileno(messages), text, sizeof(text) - 1, 0), 0);
    for (int64_t i = 0; i < 4; i++) {
        snprintf(option, sizeof(option), "`--at %s`",
                 layer_format_time(world.start_ms + i * period_ms, time));
        if (strstr(text, option) != NULL) {
            advised = (uint64_t)i + 1;
        }
    }
    ck_assert(is_good == (advised == 0));
    (void)close(saved);
    (void)fclose(messages);
    end();
    return advised;
}

TEST(a_drop_is_an_accident_and_a_slow_decline_is_not)
{
    static const struct {
        int64_t period_ms;
        uint64_t keys[4], advised;
    } CASES[] = {{60000, {0, 0, 0, 0}, 0},
                 {60000, {1000, 990, 3, 8}, 2},
                 {60000, {1000, 3, 10, 0}, 1},
                 {60000, {1000, 0, 300, 600}, 0},
                 {60000, {1000, 700, 400, 250}, 1},
                 {24 * HOUR, {1000, 700, 400, 250}, 0},
                 {24 * HOUR, {1000, 700, 400, 0}, 3},
                 {60000, {2, 9, 7, 1}, 0},
                 {60000, {1, 1, 1, 0}, 3}};

    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        ck_assert_uint_eq(advice_for(CASES[i].period_ms, CASES[i].keys), CASES[i].advised);
    }
}

TEST(damage_before_an_accident_does_not_hide_it)
{
    ck_assert_uint_eq(advice_for(60000, (uint64_t[]){DAMAGED, DAMAGED, 0, 8}), 2);
    ck_assert_uint_eq(advice_for(60000, (uint64_t[]){1000, DAMAGED, 1000, 990}), 0);
}

UNIT_MAIN(damage_before_an_accident_does_not_hide_it,
          one_wrong_clock_misleads_neither_a_restore_nor_retention,
          a_clock_that_stays_behind_expires_no_earlier_snapshot,
          a_full_snapshot_prevails_over_the_increments_that_were_added_meanwhile,
          a_chain_that_the_list_omits_needs_a_replacement_too,
          a_chain_is_read_back_in_turns_while_it_grows,
          a_drop_is_an_accident_and_a_slow_decline_is_not)
