/* tests/fuzz/fuzz_backup.c - the files of a backup, with valid checksums around hostile contents.
 *
 * The first byte selects what follows: the body of a manifest, or the entries of a data file, which
 * are both the keys and the pages of a partition. The rest is run-length encoded. The snapshot is
 * read as by `ringfort restore --salvage`, which must end without a crash. */
#include "base/hash.h"
#include "cli/backup/frame.h"
#include "cli/backup/manifest.h"
#include "cli/backup/restore_point.h"
#include "cli/backup/scratch.h"
#include "tests/fuzz/fuzz.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { CONTENTS_SIZE_MAX = 256 * 1024 };
enum { MARK_BAD_MANIFEST, MARK_BAD_DATA, MARK_KEY, MARK_CORRUPT_KEY };

const char *const FUZZ_MARKS[] = {"bad_manifest", "bad_data", "key", "corrupt_key", NULL};

static const struct layer_name NAME = {1, 1 << LAYER_STEP_BITS, .is_complete = true};

static void put_layer(struct location *location, bool is_manifest, struct bytes contents)
{
    struct frame_codec codec = {0};
    char name[LAYER_NAME_SIZE];
    struct buf file;

    buf_init(&file, SIZE_MAX);
    if (is_manifest) {
        buf_put_bytes(&file, BYTES_LITERAL("ringfort-backup 2\n"));
        frame_put(&codec, contents, &file);
        buf_put_be64(&file, hash_xxh3(buf_bytes(&file)));
        ASSERT(location_put(location, layer_manifest_name(&NAME, name), buf_bytes(&file)));
    } else {
        frame_put(&codec, contents, &file);
        uint64_t checksum = hash_xxh3(buf_bytes(&file));
        struct manifest_segment segments[] = {
            {MANIFEST_KEYS, 0, 0, file.size, .checksum = checksum},
            {MANIFEST_PAGES, 1, 0, file.size, .checksum = checksum}};
        ASSERT(location_put(location, layer_data_name(&NAME, 0, name), buf_bytes(&file)));
        ASSERT(location_put(location, layer_data_name(&NAME, 1, name), buf_bytes(&file)));
        ASSERT(manifest_put(location, &NAME,
                            &(struct manifest){.partitions = &(struct manifest_partition){0},
                                               .partitions_count = 1,
                                               .segments = segments,
                                               .segments_count = ARRAY_COUNT(segments)}));
    }
    buf_release(&file);
    frame_codec_release(&codec);
}

static void read_snapshot(const struct layers *layers)
{
    struct progress progress = {0};
    struct value_reader reader = {
        .takes_extents = true, .dialect = RDB_REDIS, .progress = &progress};
    struct restore_point *point = restore_point_new(layers, RESTORE_POINT_LATEST);

    if (point == NULL) {
        fuzz_mark(MARK_BAD_MANIFEST);
        return;
    }
    restore_point_salvage(point);
    const struct restore_source *source = restore_point_source(point);
    if (!source->check(source->context, &progress) ||
        !restore_point_read(point, "decoding", &reader) || restore_point_print_losses(point)) {
        fuzz_mark(MARK_BAD_DATA);
    } else if (reader.keys + reader.corrupt_keys > 0) {
        fuzz_mark(reader.corrupt_keys > 0 ? MARK_CORRUPT_KEY : MARK_KEY);
    }
    restore_point_free(point);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, size};
    bool is_manifest = fuzz_mode(&input, 2) == 0;
    char directory[PATH_MAX];
    struct layers layers;
    struct buf contents;

    snprintf(directory, sizeof(directory), "%s/ringfort-fuzz-XXXXXX", scratch_directory());
    ASSERT(mkdtemp(directory) != NULL);
    struct location *location = location_new(&(struct location_options){"fuzz", .name = directory});
    ASSERT(location_begin_writing(location, false /* waits */));
    buf_init(&contents, SIZE_MAX);
    fuzz_expand(input, CONTENTS_SIZE_MAX, &contents);
    put_layer(location, is_manifest, buf_bytes(&contents));
    buf_release(&contents);
    layers_init(&layers, location);
    ASSERT(layers_load(&layers));
    read_snapshot(&layers);
    for (size_t i = 0; i < layers.files_count; i++) {
        ASSERT(location_delete(location, &layers.files[i].name, 1));
    }
    layers_release(&layers);
    location_free(location);
    ASSERT(rmdir(directory) == 0);
    return 0;
}
