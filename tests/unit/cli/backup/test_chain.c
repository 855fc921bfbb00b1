/* tests/unit/cli/backup/test_chain.c - random layers are written, merged and expired, and compared
 * with a table of the keys. */
#include "cli/backup/chain.h"

#include "base/hash.h"
#include "base/prng.h"
#include "cli/backup/frame.h"
#include "cli/backup/layer_writer.h"
#include "cli/backup/scratch.h"
#include "quorum/record/key.h"
#include "ring/slot.h"
#include "tests/lib/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { PARTITIONS = 4, DATABASES = 2, KEYS = 60, RUNS = 60, FILE_SIZE = 200 };

struct state {
    uint64_t values[KEYS]; /* 0: absent. */
};

static struct {
    char directory[64];
    struct location *location;
    struct layers layers;
    struct arena arena;
    struct prng prng;
    struct bytes keys[KEYS]; /* In order. */
    struct state cluster, stored, snapshots[RUNS + 1];
} world;

static int compare_keys(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

static void begin(void)
{
    memset(&world, 0, sizeof(world));
    snprintf(world.directory, sizeof(world.directory), "/tmp/ringfort-chain-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(world.directory));
    world.location = location_new(&(struct location_options){"test", .name = world.directory});
    ck_assert(location_begin_writing(world.location, false /* waits */));
    layers_init(&world.layers, world.location);
    arena_init(&world.arena, 4096);
    prng_init(&world.prng, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        world.keys[i] = key_encode(&world.arena, (uint8_t)(i % DATABASES),
                                   bytes_of(arena_printf(&world.arena, "%u", i)));
    }
    qsort(world.keys, KEYS, sizeof(world.keys[0]), compare_keys);
}

static void end(void)
{
    ck_assert(layers_load(&world.layers));
    for (size_t i = 0; i < world.layers.files_count; i++) {
        ck_assert(location_delete(world.location, &world.layers.files[i].name, 1));
    }
    ck_assert_int_eq(rmdir(world.directory), 0);
    layers_release(&world.layers);
    location_free(world.location);
    arena_release(&world.arena);
}

static bool one_in(uint64_t count)
{
    return prng_chance(&world.prng, count);
}

static uint16_t partition_of(unsigned key)
{
    return slot_partition(key_slot(world.keys[key]), PARTITIONS);
}

/* Write a key if it is in a replaced database, or else if it has changed. */
static void put_key(struct layer_writer *writer, unsigned key, uint32_t replaced)
{
    uint64_t value = world.cluster.values[key];
    struct version version = {.dot = {1, 1}, .timestamp = value, .kind = VERSION_VALUE};
    bool is_replaced = (replaced >> key_database(world.keys[key]) & 1) != 0;

    if (value != (is_replaced ? 0 : world.stored.values[key])) {
        ck_assert(layer_writer_add(writer, partition_of(key), world.keys[key],
                                   &(struct object){&version, .versions_count = value != 0}));
    }
}

/* Interleave the partitions, and commit at random. Return false if the run was interrupted. */
static bool put_partitions(struct layer_writer *writer, bool is_full, bool may_stop)
{
    unsigned next[PARTITIONS] = {0}, open_count = PARTITIONS;
    uint32_t replaced[PARTITIONS];
    struct state ended = world.stored;

    for (uint16_t p = 0; p < PARTITIONS; p++) {
        replaced[p] = is_full || one_in(30) ? UINT32_MAX : one_in(8) ? 1U << one_in(2) : 0;
        layer_writer_begin(writer, p, replaced[p]);
    }
    while (open_count > 0) {
        uint16_t p = (uint16_t)prng_below(&world.prng, PARTITIONS);
        unsigned key = next[p]++;
        if (key < KEYS && partition_of(key) == p) {
            put_key(writer, key, replaced[p]);
        }
        if (key != KEYS) {
            continue;
        }
        ck_assert(layer_writer_end(writer, p, BYTES_LITERAL("cursor")));
        for (unsigned i = 0; i < KEYS; i++) {
            if (partition_of(i) == p) {
                ended.values[i] = world.cluster.values[i];
            }
        }
        if (--open_count == 0 || one_in(4)) {
            ck_assert(layer_writer_commit(writer, open_count == 0));
            world.stored = ended;
        }
        if (open_count > 0 && may_stop && one_in(8)) {
            return false;
        }
    }
    return true;
}

/* Change the cluster, and store a run of the time `number` on `base`. */
static bool add_run(unsigned number, const struct layer *base, bool may_stop)
{
    const struct layer_name name = {number, (uint64_t)number << LAYER_STEP_BITS,
                                    .base_id = base != NULL ? base->name.id : 0};
    struct layer_writer *writer = layer_writer_new(&(struct layer_writer_options){
        world.location, name, &(struct manifest){.partitions_count = PARTITIONS},
        .file_size = FILE_SIZE});

    for (unsigned i = 0; i < KEYS; i++) {
        if (one_in(6)) {
            world.cluster.values[i] = one_in(3) ? 0 : prng_next(&world.prng) >> 8;
        }
    }
    world.snapshots[number] = world.cluster;
    bool is_confirmed = put_partitions(writer, base == NULL, may_stop) &&
                        layers_confirm(&world.layers, layer_writer_name(writer),
                                       base != NULL ? base->name.time_ms : number, 0);
    layer_writer_free(writer);
    ck_assert(layers_load(&world.layers));
    return is_confirmed;
}

static const struct layer *newest(void)
{
    return &world.layers.items[world.layers.count - 1];
}

static void check_snapshot(const struct layer *layer)
{
    struct chain *chain = chain_new(&world.layers, layer, layer->depth);
    const struct state *state = &world.snapshots[layer->name.time_ms];
    struct object object;
    struct bytes key;

    ck_assert(chain != NULL && chain_check(chain, NULL, NULL) == LOCATION_OK);
    struct chain_pass *pass = chain_pass_new(chain, MANIFEST_KEYS, NULL);
    for (unsigned i = 0; i < KEYS; i++) {
        if (state->values[i] != 0) {
            ck_assert(chain_pass_next(pass, &key, &object) && bytes_equal(key, world.keys[i]));
            ck_assert_uint_eq(object.versions[0].timestamp, state->values[i]);
        }
    }
    ck_assert(!chain_pass_next(pass, &key, &object));
    ck_assert(chain_pass_free(pass));
    chain_free(chain);
}

static unsigned check_snapshots(void)
{
    unsigned count = 0;

    for (size_t i = 0; i < world.layers.count; i++) {
        if (world.layers.items[i].name.is_complete) {
            check_snapshot(&world.layers.items[i]);
            count++;
        }
    }
    return count;
}

TEST(each_snapshot_has_the_state_of_its_time)
{
    begin();
    unsigned complete_count = add_run(1, NULL, false /* may_stop */);
    for (unsigned number = 2; number <= RUNS; number++) {
        complete_count += add_run(number, newest(), true /* may_stop */);
    }
    ck_assert_uint_lt(complete_count, RUNS - 5);
    ck_assert_uint_eq(check_snapshots(), complete_count);
    end();
}

/* Damage one data file at random. Return false if the file is none. */
static bool damage(const struct location_file *file)
{
    char path[256];

    snprintf(path, sizeof(path), "%s/%s", world.directory, file->name);
    if (strstr(path, ".data") == NULL) {
        return false;
    }
    FILE *stream = fopen(path, "r+");
    long offset = (long)prng_below(&world.prng, file->size);
    ck_assert(stream != NULL && fseek(stream, offset, SEEK_SET) == 0);
    int byte = fgetc(stream);
    ck_assert(fseek(stream, offset, SEEK_SET) == 0 && fputc(byte ^ 1, stream) >= 0 &&
              fclose(stream) == 0);
    ck_assert(!one_in(4) || truncate(path, offset) == 0);
    ck_assert(!one_in(4) || unlink(path) == 0);
    return true;
}

/* Check that each key is current, or else absent and in an unreadable range. Return the number of
 * the latter. */
static unsigned check_salvage(const struct layer *layer)
{
    const struct state *state = &world.snapshots[layer->name.time_ms];
    struct chain_losses *losses = arena_alloc_zero(&world.arena, sizeof(*losses));
    struct chain *chain;
    struct object object;
    struct bytes key;
    unsigned lost_count = 0;

    ck_assert(chain_new_partial(&world.layers, layer, &chain) == LOCATION_OK);
    struct chain_pass *pass = chain_pass_new(chain, MANIFEST_KEYS, NULL);
    chain_pass_skip_unreadable(pass, losses);
    bool has_key = chain_pass_next(pass, &key, &object);
    for (unsigned i = 0; i < KEYS; i++) {
        if (has_key && bytes_equal(key, world.keys[i])) {
            ck_assert_uint_eq(object.versions[0].timestamp, state->values[i]);
            has_key = chain_pass_next(pass, &key, &object);
        } else if (state->values[i] != 0) {
            uint32_t databases = losses->databases[MANIFEST_KEYS][key_slot(world.keys[i])];
            ck_assert((databases >> key_database(world.keys[i]) & 1) != 0);
            lost_count++;
        }
    }
    ck_assert(!has_key && chain_pass_free(pass));
    chain_free(chain);
    return lost_count;
}

TEST(damage_never_revives_a_record_and_each_lost_key_is_in_an_unreadable_range)
{
    unsigned lost_count = 0;

    begin();
    for (unsigned number = 1; number <= 20; number++) {
        ck_assert(add_run(number, number == 1 ? NULL : newest(), false /* may_stop */));
    }
    for (unsigned round = 0; round < 30;) {
        if (damage(&world.layers.files[prng_below(&world.prng, world.layers.files_count)])) {
            ck_assert(layers_load(&world.layers));
            lost_count += check_salvage(newest());
            round++;
        }
    }
    ck_assert_uint_gt(lost_count, 0);
    ck_assert(location_delete(world.location, &newest()->base->base->file, 1) &&
              layers_load(&world.layers));
    ck_assert_uint_gt(check_salvage(newest()), 0);
    end();
}

TEST(a_large_record_goes_to_temporary_space_unless_it_is_replaced)
{
    const struct bytes payload = {mem_alloc_zero(40 << 20, 1), 40 << 20};
    struct object object;
    struct bytes key;

    begin();
    for (uint64_t number = 1; number <= 2; number++) {
        const struct layer_name name = {(int64_t)number, number << LAYER_STEP_BITS,
                                        .base_id = (number - 1) << LAYER_STEP_BITS};
        struct layer_writer *writer = layer_writer_new(&(struct layer_writer_options){
            world.location, name, &(struct manifest){.partitions_count = 1},
            .file_size = FILE_SIZE});
        struct version version = {.dot = {1, 1},
                                  .kind = VERSION_VALUE,
                                  .payload = {payload.data, number == 1 ? payload.size : 1}};
        version.payload_size = version.payload.size;
        layer_writer_begin(writer, 0, 0);
        ck_assert(layer_writer_add(writer, 0, world.keys[0],
                                   &(struct object){&version, .versions_count = 1}));
        ck_assert(layer_writer_end(writer, 0, BYTES_LITERAL("cursor")) &&
                  layer_writer_commit(writer, true));
        layer_writer_free(writer);
    }
    ck_assert(layers_load(&world.layers));
    for (unsigned i = 0; i < 3; i++) { /* Only the first pass has temporary space. */
        const struct layer *layer = &world.layers.items[i / 2];
        struct chain *chain = chain_new(&world.layers, layer, layer->depth);
        struct chain_pass *pass = chain_pass_new(chain, MANIFEST_KEYS, NULL);
        ck_assert(chain_pass_next(pass, &key, &object) == (i != 1));
        ck_assert(i != 0 || bytes_equal(object.versions[0].payload, payload));
        ck_assert(chain_pass_free(pass) == (i != 1));
        chain_free(chain);
        ck_assert_int_eq(setenv("TMPDIR", "/nonexistent", true /* replaces */), 0);
    }
    ck_assert_int_eq(unsetenv("TMPDIR"), 0);
    mem_free((void *)payload.data);
    end();
}

TEST(a_manifest_that_no_writer_makes_is_refused)
{
    const struct layer_name name = {1, 1 << LAYER_STEP_BITS, .is_complete = true};
    struct manifest_segment overlapping[] = {{.size = 2}, {.offset = 1, .size = 2}},
                            huge = {.size = 1ULL << 31};
    const struct manifest manifests[] = {
        {.segments = overlapping, .segments_count = 1}, /* It is valid. */
        {.segments = overlapping, .segments_count = 2},
        {.segments = &huge, .segments_count = 1},
        {.users = BYTES_LITERAL("user a on\nFLUSHALL\n")}};

    begin();
    for (size_t i = 0; i < ARRAY_COUNT(manifests); i++) {
        struct manifest manifest = manifests[i];
        manifest.partitions = &(struct manifest_partition){0};
        manifest.partitions_count = 1;
        ck_assert(manifest_put(world.location, &name, &manifest) && layers_load(&world.layers));
        struct chain *chain = chain_new(&world.layers, newest(), 1);
        ck_assert((chain != NULL) == (i == 0));
        chain_free(chain);
    }
    end();
}

/* Store the manifest of an empty layer, whose body ends with `size` zeros. Those are empty fields.
 */
static void put_padded_manifest(const struct layer_name *name, size_t size)
{
    enum { NUMBERS_SIZE = 8 + MANIFEST_CLUSTER_ID_SIZE + 8 + 4 }; /* From the base to the users. */
    struct frame_codec codec = {0};
    struct buf body, contents;
    char file[LAYER_NAME_SIZE];

    buf_init(&body, SIZE_MAX);
    buf_init(&contents, SIZE_MAX);
    buf_put_be64(&body, name->id);
    memset(buf_reserve(&body, NUMBERS_SIZE), 0, NUMBERS_SIZE);
    buf_put_varint(&body, 1); /* The number of partitions. */
    memset(buf_reserve(&body, size), 0, size);
    buf_put_bytes(&contents, BYTES_LITERAL("ringfort-backup 2\n"));
    frame_put(&codec, buf_bytes(&body), &contents);
    buf_put_be64(&contents, hash_xxh3(buf_bytes(&contents)));
    ck_assert(location_put(world.location, layer_manifest_name(name, file), buf_bytes(&contents)));
    frame_codec_release(&codec);
    buf_release(&contents);
    buf_release(&body);
}

TEST(a_manifest_that_expands_too_much_is_neither_read_nor_written)
{
    enum { SIZE = 40 << 20 };
    const struct layer_name name = {1, 1 << LAYER_STEP_BITS, .is_complete = true};
    uint8_t *zeros = mem_alloc_zero(SIZE, 1);

    begin();
    ck_assert(!manifest_put(world.location, &name, &(struct manifest){.users = {zeros, SIZE}}));
    for (unsigned i = 0; i < 2; i++) {
        put_padded_manifest(&name, i == 0 ? 100 : SIZE);
        ck_assert(layers_load(&world.layers));
        struct chain *chain = chain_new(&world.layers, newest(), 1);
        ck_assert((chain != NULL) == (i == 0));
        chain_free(chain);
    }
    mem_free(zeros);
    end();
}

TEST(retention_keeps_the_chain_of_the_last_snapshot_before_its_start)
{
    begin();
    for (unsigned number = 1; number <= 9; number++) { /* The chains begin at 1, 4 and 7. */
        ck_assert(add_run(number, number % 3 == 1 ? NULL : newest(), false /* may_stop */));
    }
    for (int64_t from_ms = 0; from_ms <= 10; from_ms++) {
        ck_assert(layers_expire(&world.layers, from_ms) && layers_load(&world.layers));
        ck_assert_uint_eq(check_snapshots(), from_ms < 4 ? 9 : from_ms < 7 ? 6 : 3);
    }
    ck_assert_ptr_nonnull(strstr(world.layers.files[0].name, ".007Z"));
    end();
}

TEST(a_layer_whose_base_has_expired_meanwhile_is_withdrawn)
{
    begin();
    ck_assert(add_run(1, NULL, false /* may_stop */));
    const struct layer first = *newest();
    ck_assert(add_run(2, NULL, false /* may_stop */) && layers_expire(&world.layers, 2));
    ck_assert(!add_run(3, &first, false /* may_stop */));
    ck_assert_uint_eq(check_snapshots(), 1);
    end();
}

TEST(a_manifest_keeps_its_optional_fields)
{
    struct manifest written = {.partitions = &(struct manifest_partition){0},
                               .partitions_count = 1,
                               .fields[MANIFEST_TAGS_COUNT - 1] = BYTES_LITERAL("last")};
    struct manifest read = {.fields[1] = BYTES_LITERAL("stale")};

    begin();
    ck_assert(manifest_put(world.location, &(struct layer_name){.time_ms = 1}, &written));
    ck_assert(layers_load(&world.layers));
    ck_assert_int_eq(manifest_get(world.location, newest(), &world.arena, &read), LOCATION_OK);
    for (unsigned tag = 0; tag < MANIFEST_TAGS_COUNT; tag++) {
        ck_assert(tag == MANIFEST_TAG_HAS_COPY ||
                  bytes_equal(read.fields[tag], written.fields[tag]));
    }
    end();
}

TEST(scratch_space_has_the_same_bytes_in_memory_and_in_a_file)
{
    for (size_t memory_max = 0; memory_max <= 9; memory_max++) {
        struct scratch scratch;
        struct bytes all;
        scratch_init(&scratch, memory_max);
        scratch_append(&scratch, BYTES_LITERAL("abcde"));
        scratch_append(&scratch, BYTES_LITERAL("fgh"));
        ck_assert(scratch_finish(&scratch, &all) && bytes_equal(all, BYTES_LITERAL("abcdefgh")));
        ck_assert_uint_le(scratch.memory.size, memory_max);
        scratch_release(&scratch);
    }
}

UNIT_MAIN(each_snapshot_has_the_state_of_its_time,
          damage_never_revives_a_record_and_each_lost_key_is_in_an_unreadable_range,
          a_large_record_goes_to_temporary_space_unless_it_is_replaced,
          a_manifest_that_expands_too_much_is_neither_read_nor_written,
          a_manifest_that_no_writer_makes_is_refused,
          retention_keeps_the_chain_of_the_last_snapshot_before_its_start,
          a_layer_whose_base_has_expired_meanwhile_is_withdrawn,
          a_manifest_keeps_its_optional_fields,
          scratch_space_has_the_same_bytes_in_memory_and_in_a_file)
