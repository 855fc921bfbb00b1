/* cli/backup/chain.c - reads the records of a snapshot by merging the layers of its chain. */
#include "cli/backup/chain.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/backup/frame.h"
#include "cli/backup/scratch.h"
#include "quorum/record/key.h"

#include <errno.h>
#include <stdlib.h>

enum {
    FILES_MEMORY_MAX = 256 << 20,
    /* A data file has less than 16 MB before its last record. */
    FILE_SIZE_MAX = OBJECT_SIZE_MAX + (32 << 20),
    /* A merge has a frame open in each layer, and one record can be huge. A frame ends with the
     * entry that takes it to 64 KB, so a cursor finds all keys in this many bytes. The rest of the
     * last record is decompressed only if no newer layer has its key. */
    HEAD_SIZE = 128 * 1024,
    HEADS_MEMORY_MAX = 3000 * HEAD_SIZE,
    RECORD_MEMORY_MAX = 32 << 20,
    VERSIONS_MAX = 1 << 18, /* Of a record: its siblings, and a counter for each writer. */
    AGE_HEADER_SIZE_MAX = 64 * 1024,
};

struct segment {
    struct manifest_segment stored;
    const struct layer *layer;
    uint32_t hidden;    /* The databases that newer layers replace. */
    uint32_t rank;      /* Its place among the segments of all layers, from the newest layer on. */
    uint32_t file_size; /* Before encryption, according to the manifest. */
};

struct chain {
    const struct layers *layers;
    struct manifest top;
    struct buf segments; /* Sorted by stream and rank. */
    uint32_t *hidden;    /* By partition, the databases that the layers so far replace. */
    bool *has_libraries; /* By partition: a layer may have a record of a function library. */
    bool lacks_base;     /* A manifest below those layers is missing or damaged. */
    struct map *damaged; /* The identities of the files that were reported, and of their layers. */
    struct arena arena;
};

/* A data file that a pass needs. */
struct file {
    char name[LAYER_NAME_SIZE];
    size_t uses;         /* The segments that have not been read to their ends. */
    uint64_t begin, end; /* The range that has those segments. */
    bool is_fetched;
    struct scratch space;
    struct bytes contents; /* The bytes of the range that exist. */
};

/* The position in the segments that one layer has in the current partition. */
struct cursor {
    size_t at, end;          /* Indexes in the plan. */
    bool is_open;            /* The segment `at` has been fetched. */
    bool follows_unreadable; /* An unreadable range precedes the key, or the end if the key is
                                empty. */
    struct bytes frames, frame;
    struct buf head;    /* The first bytes of the frame's contents. */
    uint64_t tail_size; /* The other bytes. */
    struct reader in;
    struct bytes key, record; /* The record lacks the tail if it is the last of its frame. */
};

struct chain_pass {
    const struct chain *chain;
    enum manifest_stream stream;
    const bool *partitions;
    struct chain_losses *losses; /* NULL if an unreadable range is a failure. */
    struct segment *plan;        /* The segments to read, in order. */
    size_t plan_count, begun_count, prefetched_count;
    struct map files;
    size_t memory_size, heads_size;
    struct cursor **heap; /* A binary min-heap by key, and then from the newest layer on. */
    size_t heap_count;
    size_t unreadable_end; /* The lowest `end` of the cursors that have an unreadable range, or
                              SIZE_MAX. */
    struct buf last_key;
    bool has_failed;
    struct frame_codec codec;
    struct scratch record;     /* The current record, if it has a tail. */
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

/* Return the identity of a data file, or of the layer itself for the number UINT64_MAX. */
static uint64_t identity_of(const struct layer *layer, uint64_t number)
{
    const uint64_t identity[] = {layer->name.id, number};

    return hash_xxh3((struct bytes){(const uint8_t *)identity, sizeof(identity)});
}

bool chain_has_damage(const struct chain *chain, const struct layer *layer)
{
    return map_get(chain->damaged, identity_of(layer, UINT64_MAX)) != NULL;
}

/* Set `sizes` to the size of each data file of a manifest. Return false unless the segments
 * of each file follow one another, as they were written. */
static bool measure_files(const struct manifest *manifest, struct map *sizes)
{
    for (size_t i = 0; i < manifest->segments_count; i++) {
        const struct manifest_segment *segment = &manifest->segments[i];
        if (segment->size == 0 || segment->size > FILE_SIZE_MAX ||
            segment->offset > FILE_SIZE_MAX - segment->size) {
            return false;
        }
        uintptr_t end = segment->offset + segment->size;
        if ((uintptr_t)map_set(sizes, segment->file, (void *)end) > segment->offset) {
            return false;
        }
    }
    return true;
}

/* Add the segments of a layer that newer ones do not replace, and note what it replaces. Return
 * NULL, or why the layer does not fit. */
static const char *add_layer(struct chain *chain, const struct layer *layer,
                             const struct manifest *manifest)
{
    struct map sizes;

    if (manifest->partitions_count != chain->top.partitions_count) {
        return "is from another cluster";
    }
    if (manifest->is_authenticated != chain->top.is_authenticated &&
        !location_options(chain->layers->location)->allows_unauthenticated) {
        return "is in a chain of which only a part is authenticated";
    }
    map_init(&sizes);
    bool is_valid = measure_files(manifest, &sizes);
    for (size_t i = 0; is_valid && i < manifest->segments_count; i++) {
        const struct manifest_segment *stored = &manifest->segments[i];
        const struct segment segment = {
            *stored, layer, .hidden = chain->hidden[stored->stream / MANIFEST_STREAMS_COUNT],
            .rank = (uint32_t)(chain->segments.size / sizeof(segment)),
            .file_size = (uint32_t)(uintptr_t)map_get(&sizes, stored->file)};
        if (segment.hidden != UINT32_MAX) {
            buf_put(&chain->segments, &segment, sizeof(segment));
        }
    }
    for (uint32_t p = 0; is_valid && p < manifest->partitions_count; p++) {
        const struct bytes libraries = manifest->fields[MANIFEST_TAG_LIBRARIES];
        chain->has_libraries[p] |= p >= libraries.size || libraries.data[p] != 0;
        chain->hidden[p] |= manifest->partitions[p].replaced;
    }
    map_release(&sizes);
    return is_valid ? NULL : "is malformed";
}

/* Read the manifest of a layer, with memory from `arena`, and add the layer. */
static enum location_result read_layer(struct chain *chain, const struct layer *layer,
                                       struct arena *arena, struct manifest *manifest)
{
    struct location *location = chain->layers->location;
    enum location_result result = manifest_get(location, layer, arena, manifest);

    if (result == LOCATION_OK && chain->hidden == NULL) {
        chain->hidden = mem_alloc_zero(manifest->partitions_count, sizeof(*chain->hidden));
        chain->has_libraries = arena_alloc_zero(&chain->arena, manifest->partitions_count);
    }
    const char *problem = result == LOCATION_OK ? add_layer(chain, layer, manifest) : NULL;
    if (problem != NULL) {
        (void)location_report_file(location, layer->file, problem);
        result = LOCATION_DAMAGED;
    }
    if (result == LOCATION_DAMAGED) {
        (void)map_set(chain->damaged, identity_of(layer, UINT64_MAX), chain);
    }
    return result;
}

/* Add the layers below `layer`, which is the first of `depth`. */
static enum location_result read_bases(struct chain *chain, const struct layer *layer,
                                       uint64_t depth)
{
    struct location *location = chain->layers->location;
    enum location_result result = LOCATION_OK;
    const struct layer *ahead = layer->base;
    struct manifest manifest;
    struct arena arena;

    arena_init(&arena, 64 * 1024);
    for (; result == LOCATION_OK && depth > 1 && layer->base != NULL; depth--) {
        layer = layer->base;
        while (ahead != NULL && (ahead->lacks_file || location_prefetch(location, ahead->file))) {
            ahead = ahead->base;
        }
        arena_reset(&arena);
        result = read_layer(chain, layer, &arena, &manifest);
    }
    arena_release(&arena);
    if (result != LOCATION_OK) {
        location_cancel(location);
    } else if (layer->base == NULL && layer->name.base_id != 0) {
        (void)location_report(location, "the snapshot on which %s/%s builds is missing",
                              location_options(location)->name, layer->file);
        result = LOCATION_DAMAGED;
    }
    return result;
}

static enum location_result open_chain(const struct layers *layers, const struct layer *top,
                                       uint64_t depth, bool may_lack_base, struct chain **out)
{
    struct chain *chain = mem_alloc_zero(1, sizeof(*chain));

    chain->layers = layers;
    buf_init(&chain->segments, SIZE_MAX);
    arena_init(&chain->arena, 64 * 1024);
    chain->damaged = arena_alloc(&chain->arena, sizeof(*chain->damaged));
    map_init(chain->damaged);
    enum location_result result = read_layer(chain, top, &chain->arena, &chain->top);
    if (result == LOCATION_OK) {
        result = read_bases(chain, top, depth);
        chain->lacks_base = result == LOCATION_DAMAGED && may_lack_base;
    }
    if (result != LOCATION_OK && !chain->lacks_base) {
        chain_free(chain);
        return result;
    }
    if (chain->segments.size > 0) {
        qsort(chain->segments.data, chain->segments.size / sizeof(struct segment),
              sizeof(struct segment), compare_segments);
    }
    *out = chain;
    return LOCATION_OK;
}

struct chain *chain_new(const struct layers *layers, const struct layer *top, uint64_t depth)
{
    struct chain *chain = NULL;

    (void)open_chain(layers, top, depth, false /* may_lack_base */, &chain);
    return chain;
}

enum location_result chain_new_single(const struct layers *layers, const struct layer *layer,
                                      struct chain **out)
{
    return open_chain(layers, layer, 1 /* depth */, false /* may_lack_base */, out);
}

enum location_result chain_new_partial(const struct layers *layers, const struct layer *top,
                                       struct chain **out)
{
    return open_chain(layers, top, top->depth, true /* may_lack_base */, out);
}

void chain_free(struct chain *chain)
{
    if (chain != NULL) {
        map_release(chain->damaged);
        mem_free(chain->hidden);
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
    uint64_t identity = identity_of(segment->layer, segment->stored.file);
    struct file *file = map_get(&pass->files, identity);

    if (file == NULL) {
        file = arena_alloc_zero(&pass->arena, sizeof(*file));
        (void)layer_data_name(&segment->layer->name, segment->stored.file, file->name);
        file->begin = segment->layer->name.is_encrypted ? 0 : UINT64_MAX;
        scratch_init(&file->space, SIZE_MAX);
        (void)map_set(&pass->files, identity, file);
    }
    return file;
}

/* Note that the file of a segment is damaged, and print `problem` unless it is NULL. Return false.
 */
static bool note_damage(struct chain_pass *pass, const struct segment *segment, const char *problem)
{
    const struct chain *chain = pass->chain;

    (void)map_set(chain->damaged, identity_of(segment->layer, UINT64_MAX), chain->damaged);
    if (map_set(chain->damaged, identity_of(segment->layer, segment->stored.file),
                chain->damaged) == NULL &&
        problem != NULL) {
        (void)location_report_file(chain->layers->location, file_of(pass, segment)->name, problem);
    }
    return false;
}

/* Set `*part` to what is fetched for a segment. Return NULL, or why nothing can be. */
static const char *find_part(struct chain_pass *pass, const struct segment *segment,
                             struct location_part *part)
{
    const struct file *file = file_of(pass, segment);
    const struct location_file *listed = layers_find_file(pass->chain->layers, file->name);

    if (listed == NULL) {
        return "is missing";
    }
    if (listed->size <= file->begin) {
        return "is damaged: it is too short";
    }
    if (!segment->layer->name.is_encrypted) {
        *part = (struct location_part){file->name, file->begin,
                                       MIN(file->end, listed->size) - file->begin};
        return NULL;
    }
    *part = (struct location_part){file->name, 0, listed->size};
    /* An encrypted file is fetched whole, so its size is checked. age adds 16 bytes per 64 KB. */
    return listed->size > segment->file_size + segment->file_size / 4096 + AGE_HEADER_SIZE_MAX
               ? "is damaged: it is too large"
               : NULL;
}

static void prefetch(struct chain_pass *pass)
{
    struct location_part part;

    for (; pass->prefetched_count < pass->plan_count; pass->prefetched_count++) {
        const struct segment *segment = &pass->plan[pass->prefetched_count];
        if (!file_of(pass, segment)->is_fetched && find_part(pass, segment, &part) == NULL &&
            !location_prefetch_part(pass->chain->layers->location, part)) {
            break;
        }
    }
}

static bool finish_scratch(struct chain_pass *pass, struct scratch *scratch, struct bytes *out)
{
    if (!scratch_finish(scratch, out)) {
        pass->has_failed = true;
        return location_report(pass->chain->layers->location,
                               "cannot write a temporary file in %s: %s", scratch_directory(),
                               strerror(errno));
    }
    return true;
}

/* Fetch the file of a segment. Its contents stay empty if it is damaged as a whole. */
static void fetch(struct chain_pass *pass, const struct segment *segment)
{
    struct file *file = file_of(pass, segment);
    struct location *location = pass->chain->layers->location;
    struct location_part part;
    const char *problem = find_part(pass, segment, &part);
    struct buf contents;

    prefetch(pass);
    file->is_fetched = true;
    if (!layers_have_file(pass->chain->layers, file->name) &&
        !location_confirm_missing(location, file->name)) {
        pass->has_failed = true;
        return;
    }
    if (problem != NULL) {
        (void)note_damage(pass, segment, problem);
        return;
    }
    buf_init(&contents, SIZE_MAX);
    enum location_result result = location_get_part(location, part, &contents);
    if (result == LOCATION_OK) {
        prefetch(pass);
        scratch_init(&file->space, FILES_MEMORY_MAX - pass->memory_size);
        scratch_append(&file->space, buf_bytes(&contents));
        buf_release(&contents);
        (void)finish_scratch(pass, &file->space, &file->contents);
        pass->memory_size += file->space.memory.size;
    } else if (result == LOCATION_DAMAGED) {
        (void)note_damage(pass, segment, NULL);
    } else {
        (void)location_report(location, "that does not count as damage; if the file stays "
                                        "unreadable, move it away and use --salvage");
        pass->has_failed = true;
    }
    buf_release(&contents);
}

/* Set `*frames` to the bytes of a segment, which are valid until close_segment. Return false if the
 * segment is damaged, or if the pass has failed. */
static bool open_segment(struct chain_pass *pass, const struct segment *segment,
                         struct bytes *frames)
{
    struct file *file = file_of(pass, segment);

    if (!file->is_fetched) {
        fetch(pass, segment);
    }
    if (pass->has_failed) {
        return false;
    }
    struct reader in = reader_of(file->contents);
    (void)reader_bytes(&in, segment->stored.offset - file->begin);
    *frames = reader_bytes(&in, segment->stored.size);
    if (in.failed) {
        return note_damage(pass, segment, "is damaged: it is too short");
    }
    return manifest_segment_matches(&segment->stored, *frames) ||
           note_damage(pass, segment, "is damaged: its checksum is wrong");
}

static void close_segment(struct chain_pass *pass, const struct segment *segment)
{
    struct file *file = file_of(pass, segment);

    if (--file->uses == 0) {
        pass->memory_size -= file->space.memory.size;
        scratch_release(&file->space);
    }
}

/* chain_check needs both keys and pages, and passes MANIFEST_STREAMS_COUNT as `stream`. */
struct chain_pass *chain_pass_new(const struct chain *chain, enum manifest_stream stream,
                                  const bool *partitions)
{
    const struct segment *segments = (const void *)chain->segments.data;
    size_t count = chain->segments.size / sizeof(*segments);
    struct chain_pass *pass = mem_alloc_zero(1, sizeof(*pass));

    pass->chain = chain;
    pass->stream = stream;
    pass->partitions = partitions;
    scratch_init(&pass->record, RECORD_MEMORY_MAX);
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
            const struct manifest_segment *stored = &segments[i].stored;
            struct file *file = file_of(pass, &segments[i]);
            file->uses++;
            file->begin = MIN(file->begin, stored->offset);
            file->end = MAX(file->end, stored->offset + stored->size);
            pass->plan[pass->plan_count++] = segments[i];
        }
    }
    return pass;
}

/* Record that the records of `databases` are unknown from the slot `first` to the slot `last`. */
static void add_unreadable_range(struct chain_pass *pass, uint32_t first, uint32_t last,
                                 uint32_t databases)
{
    for (uint32_t slot = first; slot <= last; slot++) {
        pass->losses->databases[pass->stream][slot] |= databases;
    }
}

void chain_pass_skip_unreadable(struct chain_pass *pass, struct chain_losses *losses)
{
    const struct chain *chain = pass->chain;
    uint32_t count = chain->top.partitions_count;

    ASSERT(pass->begun_count == 0);
    pass->losses = losses;
    for (uint32_t p = 0; chain->lacks_base && p < count; p++) {
        if (pass->partitions == NULL || pass->partitions[p]) {
            add_unreadable_range(pass, slot_partition_first(p, count),
                                 slot_partition_first(p + 1, count) - 1U, ~chain->hidden[p]);
        }
    }
}

static void cursor_free(struct chain_pass *pass, struct cursor *cursor)
{
    pass->heads_size -= cursor->head.size;
    buf_release(&cursor->head);
    mem_free(cursor);
}

/* Return true if a cursor has not ended. */
static bool has_key(const struct chain_pass *pass)
{
    return pass->heap_count > 0 && pass->heap[0]->key.size > 0;
}

bool chain_pass_free(struct chain_pass *pass)
{
    bool is_ok = !pass->has_failed;

    if (pass->begun_count < pass->plan_count || has_key(pass) || !is_ok) {
        location_cancel(pass->chain->layers->location);
    }
    while (pass->heap_count > 0) {
        cursor_free(pass, pass->heap[--pass->heap_count]);
    }
    MAP_FOR (i, &pass->files) {
        scratch_release(&((struct file *)pass->files.slots[i].value)->space);
    }
    map_release(&pass->files);
    frame_codec_release(&pass->codec);
    scratch_release(&pass->record);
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

enum location_result chain_check(const struct chain *chain, const bool *partitions,
                                 struct progress *progress)
{
    struct chain_pass *pass = chain_pass_new(chain, MANIFEST_STREAMS_COUNT, partitions);
    bool is_intact = !chain->lacks_base;
    struct bytes frames;

    qsort(pass->plan, pass->plan_count, sizeof(*pass->plan), compare_files);
    while (pass->begun_count < pass->plan_count && !pass->has_failed) {
        is_intact &= open_segment(pass, &pass->plan[pass->begun_count], &frames);
        close_segment(pass, &pass->plan[pass->begun_count++]);
        if (progress != NULL) {
            progress_update(progress, "verifying", 0, pass->begun_count, pass->plan_count);
        }
    }
    bool is_read = chain_pass_free(pass);
    return !is_read ? LOCATION_FAILED : is_intact ? LOCATION_OK : LOCATION_DAMAGED;
}

/* ---- Cursors ---- */

/* Decompress the head of the next frame. Return false if it is malformed, or if the pass has
 * failed. */
static bool cursor_open_frame(struct chain_pass *pass, struct cursor *cursor)
{
    uint64_t size;

    if (!frame_split(&cursor->frames, &cursor->frame, &size) ||
        size > HEAD_SIZE + OBJECT_SIZE_MAX) {
        return false;
    }
    size_t head_size = MIN(size, (uint64_t)HEAD_SIZE);
    pass->heads_size += head_size - cursor->head.size;
    buf_clear_shrink(&cursor->head, 2 * head_size);
    uint8_t *head = buf_reserve(&cursor->head, head_size);
    if (pass->heads_size > HEADS_MEMORY_MAX) {
        pass->has_failed = true;
        return location_report(pass->chain->layers->location, "the chain has too many layers");
    }
    cursor->tail_size = size - head_size;
    cursor->in = reader_of(buf_bytes(&cursor->head));
    frame_open(&pass->codec, cursor->frame);
    return frame_read(&pass->codec, head, head_size);
}

/* Take the next entry of a segment that has one. Return false like cursor_open_frame. */
static bool cursor_take_entry(struct chain_pass *pass, struct cursor *cursor)
{
    if (reader_left(&cursor->in) == 0 && !cursor_open_frame(pass, cursor)) {
        return false;
    }
    cursor->key = reader_sized(&cursor->in);
    uint64_t size = reader_varint(&cursor->in), left = reader_left(&cursor->in);
    cursor->record = reader_bytes(&cursor->in, MIN(size, left));
    if (cursor->in.failed || (size >= left && size != left + cursor->tail_size) ||
        cursor->key.size < KEY_PREFIX_SIZE || !key_has_slot(cursor->key)) {
        return false;
    }
    uint32_t partition = slot_partition(key_slot(cursor->key), pass->chain->top.partitions_count);
    return partition == pass->plan[cursor->at].stored.stream / MANIFEST_STREAMS_COUNT &&
           bytes_compare(cursor->key, buf_bytes(&pass->last_key)) >= 0;
}

/* Record the unreadable range between the last key of the pass and the key of a cursor. */
static void cursor_add_unreadable_range(struct chain_pass *pass, const struct cursor *cursor)
{
    const struct segment *segment = &pass->plan[cursor->end - 1];
    uint32_t count = pass->chain->top.partitions_count;
    uint32_t partition = segment->stored.stream / MANIFEST_STREAMS_COUNT;
    uint32_t first = slot_partition_first(partition, count);
    bool has_internal = pass->stream == MANIFEST_PAGES || pass->chain->has_libraries[partition];

    if (pass->losses == NULL) {
        pass->has_failed = true;
        return;
    }
    add_unreadable_range(
        pass, pass->last_key.size > 0 ? MAX(first, key_slot(buf_bytes(&pass->last_key))) : first,
        cursor->key.size > 0 ? key_slot(cursor->key)
                             : slot_partition_first(partition + 1, count) - 1U,
        ~segment->hidden & (has_internal ? UINT32_MAX : (1U << QUORUM_DATABASES) - 1));
}

/* Move to the next entry, past any damaged segments. At the end, the key becomes empty. */
static void cursor_advance(struct chain_pass *pass, struct cursor *cursor)
{
    cursor->follows_unreadable = false;
    while (cursor->at < cursor->end && !pass->has_failed) {
        const struct segment *segment = &pass->plan[cursor->at];
        if (!cursor->is_open) {
            cursor->is_open = open_segment(pass, segment, &cursor->frames);
            cursor->follows_unreadable |= !cursor->is_open;
        }
        if (cursor->is_open && cursor->frames.size + reader_left(&cursor->in) > 0) {
            if (cursor_take_entry(pass, cursor)) {
                break;
            }
            cursor->follows_unreadable = true;
            (void)note_damage(pass, segment, pass->has_failed ? NULL : "is malformed");
        }
        close_segment(pass, segment);
        cursor->at++;
        cursor->is_open = false;
        cursor->in = reader_of((struct bytes){0});
    }
    if (!cursor->is_open) {
        cursor->key = (struct bytes){0};
    }
    if (cursor->follows_unreadable) {
        cursor_add_unreadable_range(pass, cursor);
    }
}

/* Set `*record` to the whole record of a cursor. Return false like cursor_open_frame. */
static bool cursor_read_record(struct chain_pass *pass, const struct cursor *cursor,
                               struct bytes *record)
{
    *record = cursor->record;
    if (cursor->tail_size == 0 || reader_left(&cursor->in) > 0) {
        return true;
    }
    uint8_t *piece = arena_alloc(&pass->record_arena, HEAD_SIZE);
    scratch_release(&pass->record);
    scratch_append(&pass->record, cursor->record);
    frame_open(&pass->codec, cursor->frame);
    bool is_ok = frame_read(&pass->codec, piece, HEAD_SIZE);
    for (uint64_t left = cursor->tail_size, size; is_ok && left > 0; left -= size) {
        size = MIN(left, (uint64_t)HEAD_SIZE);
        is_ok = frame_read(&pass->codec, piece, size);
        scratch_append(&pass->record, (struct bytes){piece, size});
    }
    return is_ok && finish_scratch(pass, &pass->record, record);
}

/* ---- Merging ---- */

/* A cursor that has ended comes last. */
static bool precedes(const struct cursor *a, const struct cursor *b)
{
    int order = a->key.size == 0 || b->key.size == 0 ? (a->key.size == 0) - (b->key.size == 0)
                                                     : bytes_compare(a->key, b->key);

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

static void find_newest_unreadable(struct chain_pass *pass)
{
    pass->unreadable_end = SIZE_MAX;
    for (size_t i = 0; i < pass->heap_count; i++) {
        if (pass->heap[i]->follows_unreadable) {
            pass->unreadable_end = MIN(pass->unreadable_end, pass->heap[i]->end);
        }
    }
}

/* Replace the cursors by one for each layer that has segments in the next partition. */
static void begin_partition(struct chain_pass *pass)
{
    const struct segment *plan = pass->plan;
    uint32_t stream = plan[pass->begun_count].stored.stream;

    while (pass->heap_count > 0) {
        cursor_free(pass, pass->heap[--pass->heap_count]);
    }
    while (!pass->has_failed && pass->begun_count < pass->plan_count &&
           plan[pass->begun_count].stored.stream == stream) {
        struct cursor *cursor = mem_alloc_zero(1, sizeof(*cursor));
        buf_init(&cursor->head, SIZE_MAX);
        cursor->at = cursor->end = pass->begun_count;
        while (cursor->end < pass->plan_count && plan[cursor->end].stored.stream == stream &&
               plan[cursor->end].layer == plan[cursor->at].layer) {
            cursor->end++;
        }
        pass->begun_count = cursor->end;
        cursor_advance(pass, cursor);
        pass->heap[pass->heap_count++] = cursor;
    }
    for (size_t i = pass->heap_count; i-- > 0;) {
        sift_down(pass, i);
    }
    find_newest_unreadable(pass);
}

/* Return the cursor of the newest layer that has the next key, or NULL. */
static const struct cursor *next_key(struct chain_pass *pass)
{
    while (!pass->has_failed && has_key(pass) &&
           bytes_equal(pass->heap[0]->key, buf_bytes(&pass->last_key))) {
        bool followed_unreadable = pass->heap[0]->follows_unreadable;
        cursor_advance(pass, pass->heap[0]);
        if (pass->heap[0]->follows_unreadable != followed_unreadable) {
            find_newest_unreadable(pass);
        }
        sift_down(pass, 0);
    }
    while (!pass->has_failed && !has_key(pass) && pass->begun_count < pass->plan_count) {
        begin_partition(pass);
    }
    if (pass->has_failed || !has_key(pass)) {
        return NULL;
    }
    buf_clear(&pass->last_key);
    buf_put_bytes(&pass->last_key, pass->heap[0]->key);
    return pass->heap[0];
}

/* Decode the versions of a record. A backup has none of its other parts. */
static bool decode_record(struct bytes record, struct arena *arena, struct object *object)
{
    struct reader in = reader_of(record);

    (void)reader_bytes(&in, 1 + sizeof(uint64_t)); /* The format and the checksum. */
    uint64_t count = reader_varint(&in);
    if (count > MIN(reader_left(&in), (size_t)VERSIONS_MAX)) {
        return false;
    }
    *object = (struct object){ARENA_ARRAY(arena, struct version, count),
                              .versions_capacity = (uint32_t)count};
    while (object->versions_count < count && !in.failed) {
        version_decode(&in, &object->versions[object->versions_count++]);
    }
    return !in.failed;
}

bool chain_pass_next(struct chain_pass *pass, struct bytes *key, struct object *object)
{
    pass->has_failed |= pass->chain->lacks_base && pass->losses == NULL;
    for (const struct cursor *cursor; (cursor = next_key(pass)) != NULL;) {
        const struct segment *segment = &pass->plan[cursor->at];
        uint8_t database = key_database(cursor->key);
        bool is_deleted =
            cursor->record.size == 0 && (cursor->tail_size == 0 || reader_left(&cursor->in) > 0);
        if (is_deleted || cursor->end > pass->unreadable_end ||
            (database < QUORUM_DATABASES && (segment->hidden >> database & 1) != 0)) {
            continue;
        }
        struct bytes record;
        arena_reset(&pass->record_arena);
        *key = cursor->key;
        if (cursor_read_record(pass, cursor, &record) &&
            decode_record(record, &pass->record_arena, object)) {
            return true;
        }
        (void)note_damage(pass, segment, pass->has_failed ? NULL : "is malformed");
        cursor_add_unreadable_range(pass, cursor);
    }
    return false;
}
