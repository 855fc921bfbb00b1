/* cli/backup/chain.c - reads the records of a snapshot by merging the layers of its chain. */
#include "cli/backup/chain.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/backup/frame.h"
#include "cli/backup/scratch.h"
#include "quorum/record/key.h"

#include <errno.h>
#include <stdlib.h>

enum { FILES_MEMORY_MAX = 256 << 20, KEEP_SIZE = 256 * 1024 };

struct segment {
    struct manifest_segment stored;
    const struct layer *layer;
    uint32_t hidden; /* The databases that newer layers replace. */
    uint32_t rank;   /* Its place among the segments of all layers, from the newest layer on. */
};

struct chain {
    const struct layers *layers;
    struct manifest top;
    struct buf segments; /* Sorted by stream and rank. */
    struct arena arena;
};

/* A data file that a pass needs. */
struct file {
    char name[LAYER_NAME_SIZE];
    size_t uses; /* The segments that have not been read to their ends. */
    bool is_fetched;
    struct scratch space;
    struct bytes contents;
};

/* The position in the segments that one layer has in the current partition. */
struct cursor {
    size_t at, end; /* Indexes in the plan. */
    bool is_open;   /* The segment `at` has been fetched. */
    struct bytes frames;
    struct buf entries;
    struct reader in;
    struct bytes key, record;
};

struct chain_pass {
    const struct chain *chain;
    struct segment *plan; /* The segments to read, in order. */
    size_t plan_count, begun_count, prefetched_count;
    struct map files;
    size_t memory_size;
    struct cursor **heap; /* A binary min-heap by key, and then from the newest layer on. */
    size_t heap_count;
    struct buf last_key;
    bool has_failed;
    struct frame_codec codec;
    struct arena arena;        /* For the whole pass. */
    struct arena record_arena; /* For one record. */
};

/* ---- The manifests ---- */

static int compare_segments(const void *left, const void *right)
{
    const struct segment *a = left, *b = right;
    uint64_t first = (uint64_t)a->stored.stream << 32 | a->rank;
    uint64_t second = (uint64_t)b->stored.stream << 32 | b->rank;

    return (first > second) - (first < second);
}

/* Add the segments of a layer that newer ones do not replace, and add to `hidden` what it replaces.
 */
static void add_layer(struct chain *chain, const struct layer *layer,
                      const struct manifest *manifest, uint32_t *hidden)
{
    for (size_t i = 0; i < manifest->segments_count; i++) {
        const struct segment segment = {
            manifest->segments[i], layer,
            .hidden = hidden[manifest->segments[i].stream / MANIFEST_STREAMS_COUNT],
            .rank = (uint32_t)(chain->segments.size / sizeof(segment))};
        if (segment.hidden != UINT32_MAX) {
            buf_put(&chain->segments, &segment, sizeof(segment));
        }
    }
    for (uint32_t p = 0; p < manifest->partitions_count; p++) {
        hidden[p] |= manifest->partitions[p].replaced;
    }
}

static bool check_base(const struct layers *layers, const struct layer *layer)
{
    return layer->base != NULL || layer->name.base_id == 0 ||
           location_report(layers->location, "the snapshot on which %s/%s builds is missing",
                           location_options(layers->location)->name, layer->file);
}

static bool add_layers(struct chain *chain, const struct layer *top, uint64_t depth)
{
    struct location *location = chain->layers->location;
    uint32_t *hidden =
        arena_alloc_zero(&chain->arena, chain->top.partitions_count * sizeof(*hidden));
    const struct layer *layer = top, *ahead = top->base;
    struct manifest manifest = chain->top;
    struct arena arena;
    bool is_ok = true;

    arena_init(&arena, 64 * 1024);
    for (; is_ok; depth--) {
        add_layer(chain, layer, &manifest, hidden);
        is_ok = check_base(chain->layers, layer);
        if (depth == 1 || (layer = layer->base) == NULL) {
            break;
        }
        while (ahead != NULL && location_prefetch(location, ahead->file)) {
            ahead = ahead->base;
        }
        arena_reset(&arena);
        is_ok = manifest_get(location, layer, &arena, &manifest) == LOCATION_OK &&
                (manifest.partitions_count == chain->top.partitions_count ||
                 location_report(location, "%s is from another cluster", layer->file));
    }
    arena_release(&arena);
    return is_ok;
}

struct chain *chain_new(const struct layers *layers, const struct layer *top, uint64_t depth)
{
    struct chain *chain = mem_alloc_zero(1, sizeof(*chain));

    chain->layers = layers;
    buf_init(&chain->segments, SIZE_MAX);
    arena_init(&chain->arena, 64 * 1024);
    if (manifest_get(layers->location, top, &chain->arena, &chain->top) != LOCATION_OK ||
        !add_layers(chain, top, depth)) {
        chain_free(chain);
        return NULL;
    }
    if (chain->segments.size > 0) {
        qsort(chain->segments.data, chain->segments.size / sizeof(struct segment),
              sizeof(struct segment), compare_segments);
    }
    return chain;
}

void chain_free(struct chain *chain)
{
    if (chain != NULL) {
        buf_release(&chain->segments);
        arena_release(&chain->arena);
        mem_free(chain);
    }
}

const struct manifest *chain_manifest(const struct chain *chain)
{
    return &chain->top;
}

/* ---- The files of a pass ---- */

static struct file *file_of(struct chain_pass *pass, const struct segment *segment)
{
    const uint64_t identity[] = {segment->layer->name.id >> LAYER_STEP_BITS, segment->stored.file};
    uint64_t hash = hash_xxh3((struct bytes){(const uint8_t *)identity, sizeof(identity)});
    struct file *file = map_get(&pass->files, hash);

    if (file == NULL) {
        file = arena_alloc_zero(&pass->arena, sizeof(*file));
        (void)layer_data_name(&segment->layer->name, segment->stored.file, file->name);
        scratch_init(&file->space, SIZE_MAX);
        (void)map_set(&pass->files, hash, file);
    }
    return file;
}

static bool fail(struct chain_pass *pass, const struct file *file, const char *problem)
{
    struct location *location = pass->chain->layers->location;

    pass->has_failed = true;
    return location_report(location, "%s/%s %s", location_options(location)->name, file->name,
                           problem);
}

static void prefetch(struct chain_pass *pass)
{
    const struct layers *layers = pass->chain->layers;

    for (; pass->prefetched_count < pass->plan_count; pass->prefetched_count++) {
        const struct file *file = file_of(pass, &pass->plan[pass->prefetched_count]);
        if (!file->is_fetched && layers_have_file(layers, file->name) &&
            !location_prefetch(layers->location, file->name)) {
            break;
        }
    }
}

static bool fetch(struct chain_pass *pass, struct file *file)
{
    struct location *location = pass->chain->layers->location;
    struct buf contents;

    if (!layers_have_file(pass->chain->layers, file->name)) {
        return fail(pass, file, "is missing");
    }
    buf_init(&contents, SIZE_MAX);
    prefetch(pass);
    pass->has_failed = location_get(location, file->name, &contents) != LOCATION_OK;
    file->is_fetched = true;
    prefetch(pass);
    scratch_init(&file->space, FILES_MEMORY_MAX - pass->memory_size);
    scratch_append(&file->space, buf_bytes(&contents));
    buf_release(&contents);
    if (!scratch_finish(&file->space, &file->contents)) {
        pass->has_failed = true;
        return location_report(location, "cannot write a temporary file in %s: %s",
                               scratch_directory(), strerror(errno));
    }
    pass->memory_size += file->space.memory.size;
    return !pass->has_failed;
}

/* Set `*frames` to the bytes of a segment, which are valid until close_segment. */
static bool open_segment(struct chain_pass *pass, const struct segment *segment,
                         struct bytes *frames)
{
    struct file *file = file_of(pass, segment);

    if (!file->is_fetched && !fetch(pass, file)) {
        return false;
    }
    struct reader in = reader_of(file->contents);
    (void)reader_bytes(&in, segment->stored.offset);
    *frames = reader_bytes(&in, segment->stored.size);
    return in.failed ? fail(pass, file, "is damaged: it is too short")
                     : hash_xxh3(*frames) == segment->stored.checksum ||
                           fail(pass, file, "is damaged: its checksum is wrong");
}

static void close_segment(struct chain_pass *pass, const struct segment *segment)
{
    struct file *file = file_of(pass, segment);

    if (--file->uses == 0) {
        pass->memory_size -= file->space.memory.size;
        scratch_release(&file->space);
    }
}

/* `stream` is MANIFEST_STREAMS_COUNT for both kinds. */
struct chain_pass *chain_pass_new(const struct chain *chain, enum manifest_stream stream,
                                  const bool *partitions)
{
    const struct segment *segments = (const void *)chain->segments.data;
    size_t count = chain->segments.size / sizeof(*segments);
    struct chain_pass *pass = mem_alloc_zero(1, sizeof(*pass));

    pass->chain = chain;
    map_init(&pass->files);
    buf_init(&pass->last_key, SIZE_MAX);
    arena_init(&pass->arena, 16 * 1024);
    arena_init(&pass->record_arena, 4096);
    pass->plan = ARENA_ARRAY(&pass->arena, struct segment, count);
    pass->heap = ARENA_ARRAY(&pass->arena, struct cursor *, chain->layers->count);
    for (size_t i = 0; i < count; i++) {
        uint32_t index = segments[i].stored.stream;
        if ((stream == MANIFEST_STREAMS_COUNT || index % MANIFEST_STREAMS_COUNT == stream) &&
            (partitions == NULL || partitions[index / MANIFEST_STREAMS_COUNT])) {
            pass->plan[pass->plan_count++] = segments[i];
            file_of(pass, &segments[i])->uses++;
        }
    }
    return pass;
}

static void cursor_free(struct cursor *cursor)
{
    buf_release(&cursor->entries);
    mem_free(cursor);
}

bool chain_pass_free(struct chain_pass *pass)
{
    bool is_ok = !pass->has_failed;

    if (pass->begun_count < pass->plan_count || pass->heap_count > 0 || !is_ok) {
        location_cancel(pass->chain->layers->location);
    }
    while (pass->heap_count > 0) {
        cursor_free(pass->heap[--pass->heap_count]);
    }
    MAP_FOR (i, &pass->files) {
        scratch_release(&((struct file *)pass->files.slots[i].value)->space);
    }
    map_release(&pass->files);
    frame_codec_release(&pass->codec);
    buf_release(&pass->last_key);
    arena_release(&pass->record_arena);
    arena_release(&pass->arena);
    mem_free(pass);
    return is_ok;
}

bool chain_pass_has_failed(const struct chain_pass *pass)
{
    return pass->has_failed;
}

/* Orders segments by file, so that a check needs one file at a time. */
static int compare_files(const void *left, const void *right)
{
    const struct segment *a = left, *b = right;
    int order = (a->layer > b->layer) - (a->layer < b->layer);

    return order != 0 ? order
                      : (a->stored.file > b->stored.file) - (a->stored.file < b->stored.file);
}

bool chain_check(const struct chain *chain, struct progress *progress)
{
    struct chain_pass *pass = chain_pass_new(chain, MANIFEST_STREAMS_COUNT, NULL);
    struct bytes frames;

    qsort(pass->plan, pass->plan_count, sizeof(*pass->plan), compare_files);
    while (pass->begun_count < pass->plan_count &&
           open_segment(pass, &pass->plan[pass->begun_count], &frames)) {
        close_segment(pass, &pass->plan[pass->begun_count++]);
        if (progress != NULL) {
            progress_update(progress, "verifying", 0, pass->begun_count, pass->plan_count);
        }
    }
    return chain_pass_free(pass);
}

/* ---- Merging ---- */

static bool fail_in(struct chain_pass *pass, const struct cursor *cursor)
{
    return fail(pass, file_of(pass, &pass->plan[cursor->at]), "is malformed");
}

/* Move to the next entry. Return false at the end, or after a failure. */
static bool cursor_advance(struct chain_pass *pass, struct cursor *cursor)
{
    while (reader_left(&cursor->in) == 0) {
        if (cursor->is_open && cursor->frames.size == 0) {
            close_segment(pass, &pass->plan[cursor->at++]);
            cursor->is_open = false;
        }
        if (cursor->at == cursor->end ||
            (!cursor->is_open && !open_segment(pass, &pass->plan[cursor->at], &cursor->frames))) {
            return false;
        }
        cursor->is_open = true;
        buf_clear_shrink(&cursor->entries, KEEP_SIZE);
        if (!frame_take(&pass->codec, &cursor->frames, &cursor->entries)) {
            return fail_in(pass, cursor);
        }
        cursor->in = reader_of(buf_bytes(&cursor->entries));
    }
    cursor->key = frame_field(&cursor->in);
    cursor->record = frame_field(&cursor->in);
    return (!cursor->in.failed && cursor->key.size >= KEY_PREFIX_SIZE &&
            key_has_slot(cursor->key)) ||
           fail_in(pass, cursor);
}

static bool precedes(const struct cursor *a, const struct cursor *b)
{
    int order = bytes_compare(a->key, b->key);

    return order != 0 ? order < 0 : a->end < b->end;
}

static void sift_down(struct chain_pass *pass, size_t at)
{
    struct cursor **heap = pass->heap;

    for (size_t child; (child = 2 * at + 1) < pass->heap_count; at = child) {
        child += child + 1 < pass->heap_count && precedes(heap[child + 1], heap[child]);
        if (!precedes(heap[child], heap[at])) {
            break;
        }
        struct cursor *parent = heap[at];
        heap[at] = heap[child];
        heap[child] = parent;
    }
}

/* Give each layer that has segments in the next partition a cursor. */
static void begin_partition(struct chain_pass *pass)
{
    const struct segment *plan = pass->plan;
    uint32_t stream = plan[pass->begun_count].stored.stream;

    while (!pass->has_failed && pass->begun_count < pass->plan_count &&
           plan[pass->begun_count].stored.stream == stream) {
        struct cursor *cursor = mem_alloc_zero(1, sizeof(*cursor));
        buf_init(&cursor->entries, SIZE_MAX);
        cursor->at = cursor->end = pass->begun_count;
        while (cursor->end < pass->plan_count && plan[cursor->end].stored.stream == stream &&
               plan[cursor->end].layer == plan[cursor->at].layer) {
            cursor->end++;
        }
        pass->begun_count = cursor->end;
        if (cursor_advance(pass, cursor)) {
            pass->heap[pass->heap_count++] = cursor;
        } else {
            cursor_free(cursor);
        }
    }
    for (size_t i = pass->heap_count; i-- > 0;) {
        sift_down(pass, i);
    }
}

/* Return the cursor of the newest layer that has the next key, or NULL. */
static const struct cursor *next_key(struct chain_pass *pass)
{
    while (!pass->has_failed && pass->heap_count > 0 &&
           bytes_equal(pass->heap[0]->key, buf_bytes(&pass->last_key))) {
        if (!cursor_advance(pass, pass->heap[0])) {
            cursor_free(pass->heap[0]);
            pass->heap[0] = pass->heap[--pass->heap_count];
        }
        sift_down(pass, 0);
    }
    while (!pass->has_failed && pass->heap_count == 0 && pass->begun_count < pass->plan_count) {
        begin_partition(pass);
    }
    if (pass->has_failed || pass->heap_count == 0) {
        return NULL;
    }
    buf_clear(&pass->last_key);
    buf_put_bytes(&pass->last_key, pass->heap[0]->key);
    return pass->heap[0];
}

bool chain_pass_next(struct chain_pass *pass, struct bytes *key, struct object *object)
{
    for (const struct cursor *cursor; (cursor = next_key(pass)) != NULL;) {
        uint8_t database = key_database(cursor->key);
        if (cursor->record.size == 0 ||
            (database < QUORUM_DATABASES && (pass->plan[cursor->at].hidden >> database & 1) != 0)) {
            continue;
        }
        arena_reset(&pass->record_arena);
        *key = cursor->key;
        return object_decode_verified(cursor->record, &pass->record_arena, object) == OK ||
               fail_in(pass, cursor);
    }
    return false;
}
