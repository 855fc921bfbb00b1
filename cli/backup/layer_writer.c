/* cli/backup/layer_writer.c - stores the records of one snapshot as the layers of a run. */
#include "cli/backup/layer_writer.h"

#include "cli/backup/frame.h"
#include "quorum/record/key.h"

enum {
    FRAME_SIZE = 64 * 1024,
    PENDING_FILES_MAX = 32, /* The open streams hold at most as much as this many files. */
};

struct stream {
    struct buf entries; /* Those that are in no frame yet. */
    struct buf frames;  /* Those that are in no file yet. */
};

/* A partition that has begun and not ended. */
struct partition {
    uint32_t replaced;
    struct stream streams[MANIFEST_STREAMS_COUNT];
    struct buf segments; /* An array of struct manifest_segment. */
};

/* The file for the rests of the streams. */
struct shared_file {
    uint64_t number;
    struct buf contents;
};

struct layer_writer {
    struct location *location;
    size_t file_size;
    struct layer_name name;
    struct manifest manifest;
    const struct layer_summary *summary;
    uint64_t size_offset; /* The size of the chain, less location_stored_size. */
    struct buf segments;  /* Those of the partitions that have ended in this layer. */
    bool has_partitions;
    uint8_t *has_libraries;  /* By partition, in any layer of the run. */
    struct partition **open; /* By partition. */
    size_t pending_size;     /* Of the frames in the open streams. */
    struct shared_file shared[MANIFEST_STREAMS_COUNT];
    uint64_t next_number;
    struct frame_codec codec;
    struct buf record;
    struct arena arena;
};

struct layer_writer *layer_writer_new(const struct layer_writer_options *options)
{
    struct layer_writer *writer = mem_alloc(sizeof(*writer));
    const struct manifest *base = options->manifest;

    *writer = (struct layer_writer){
        .location = options->location,
        .file_size = options->file_size,
        .name = options->name,
        .manifest = *base,
        .summary = options->summary,
        .size_offset = options->base_size - location_stored_size(options->location),
        .open = mem_alloc_zero(base->partitions_count, sizeof(*writer->open))};
    arena_init(&writer->arena, 16 * 1024);
    buf_init(&writer->segments, SIZE_MAX);
    buf_init(&writer->record, SIZE_MAX);
    for (unsigned i = 0; i < MANIFEST_STREAMS_COUNT; i++) {
        buf_init(&writer->shared[i].contents, SIZE_MAX);
    }
    writer->has_libraries = arena_alloc_zero(&writer->arena, base->partitions_count);
    writer->manifest.partitions =
        ARENA_ARRAY(&writer->arena, struct manifest_partition, base->partitions_count);
    for (uint32_t p = 0; p < base->partitions_count; p++) {
        writer->manifest.partitions[p] = (struct manifest_partition){
            .cursor = base->partitions == NULL
                          ? (struct bytes){0}
                          : arena_copy_bytes(&writer->arena, base->partitions[p].cursor)};
    }
    return writer;
}

static void close_partition(struct layer_writer *writer, uint32_t index)
{
    struct partition *partition = writer->open[index];

    for (unsigned i = 0; partition != NULL && i < MANIFEST_STREAMS_COUNT; i++) {
        buf_release(&partition->streams[i].entries);
        buf_release(&partition->streams[i].frames);
    }
    if (partition != NULL) {
        buf_release(&partition->segments);
        mem_free(partition);
    }
    writer->open[index] = NULL;
}

void layer_writer_free(struct layer_writer *writer)
{
    for (uint32_t p = 0; p < writer->manifest.partitions_count; p++) {
        close_partition(writer, p);
    }
    for (unsigned i = 0; i < MANIFEST_STREAMS_COUNT; i++) {
        buf_release(&writer->shared[i].contents);
    }
    frame_codec_release(&writer->codec);
    buf_release(&writer->record);
    buf_release(&writer->segments);
    arena_release(&writer->arena);
    mem_free(writer->open);
    mem_free(writer);
}

const struct layer_name *layer_writer_name(const struct layer_writer *writer)
{
    return &writer->name;
}

const struct manifest *layer_writer_manifest(const struct layer_writer *writer)
{
    return &writer->manifest;
}

/* ---- Files ---- */

/* Store `contents` unless they are empty, and empty the buffer. */
static bool put_file(struct layer_writer *writer, uint64_t number, struct buf *contents)
{
    char name[LAYER_NAME_SIZE];
    bool is_ok = contents->size == 0 ||
                 location_put_data(writer->location, layer_data_name(&writer->name, number, name),
                                   buf_bytes(contents));

    writer->manifest.files_count += contents->size > 0;
    buf_release(contents);
    return is_ok;
}

/* `stream` is as in struct manifest_segment, and its partition is open. */
static struct stream *stream_of(struct layer_writer *writer, uint32_t stream)
{
    return &writer->open[stream / MANIFEST_STREAMS_COUNT]->streams[stream % MANIFEST_STREAMS_COUNT];
}

/* Note that the frames of a stream go to `offset` in a file. */
static void add_segment(struct layer_writer *writer, uint32_t stream, uint64_t file, size_t offset)
{
    const struct bytes frames = buf_bytes(&stream_of(writer, stream)->frames);
    struct manifest_segment segment = {stream, file, offset, .size = frames.size};

    manifest_segment_seal(&segment, &writer->name, frames);
    buf_put(&writer->open[stream / MANIFEST_STREAMS_COUNT]->segments, &segment, sizeof(segment));
    writer->pending_size -= frames.size;
}

static bool put_own_file(struct layer_writer *writer, uint32_t stream)
{
    add_segment(writer, stream, writer->next_number, 0);
    return put_file(writer, writer->next_number++, &stream_of(writer, stream)->frames);
}

static bool put_rest(struct layer_writer *writer, uint32_t stream)
{
    struct shared_file *file = &writer->shared[stream % MANIFEST_STREAMS_COUNT];

    if (file->contents.size == 0) {
        file->number = writer->next_number++;
    }
    add_segment(writer, stream, file->number, file->contents.size);
    buf_put_bytes(&file->contents, buf_bytes(&stream_of(writer, stream)->frames));
    return file->contents.size < writer->file_size ||
           put_file(writer, file->number, &file->contents);
}

static uint32_t largest_stream(struct layer_writer *writer)
{
    uint32_t largest = 0;
    size_t size = 0;

    for (uint32_t i = 0; i < writer->manifest.partitions_count * MANIFEST_STREAMS_COUNT; i++) {
        if (writer->open[i / MANIFEST_STREAMS_COUNT] != NULL &&
            stream_of(writer, i)->frames.size > size) {
            largest = i;
            size = stream_of(writer, i)->frames.size;
        }
    }
    return largest;
}

static void end_frame(struct layer_writer *writer, struct stream *stream)
{
    size_t size = stream->frames.size;

    if (stream->entries.size > 0) {
        frame_put(&writer->codec, buf_bytes(&stream->entries), &stream->frames);
        buf_clear_shrink(&stream->entries, 2 * FRAME_SIZE);
    }
    writer->pending_size += stream->frames.size - size;
}

/* ---- Partitions ---- */

void layer_writer_begin(struct layer_writer *writer, uint16_t partition, uint32_t replaced)
{
    struct partition *open = mem_alloc(sizeof(*open));

    ASSERT(partition < writer->manifest.partitions_count);
    ASSERT(writer->open[partition] == NULL);
    open->replaced = replaced;
    buf_init(&open->segments, SIZE_MAX);
    for (unsigned i = 0; i < MANIFEST_STREAMS_COUNT; i++) {
        buf_init(&open->streams[i].entries, SIZE_MAX);
        buf_init(&open->streams[i].frames, SIZE_MAX);
    }
    writer->open[partition] = open;
}

static struct bytes encode_record(struct layer_writer *writer, const struct object *object)
{
    const struct object versions = {.versions = object->versions,
                                    .versions_count = object->versions_count};

    buf_clear_shrink(&writer->record, 16 * FRAME_SIZE);
    if (versions.versions_count > 0) {
        object_encode(&versions, (struct bytes){0}, &writer->record);
        be64_set(writer->record.data + 1, 0);
    }
    return buf_bytes(&writer->record);
}

bool layer_writer_add(struct layer_writer *writer, uint16_t partition, struct bytes key,
                      const struct object *object)
{
    uint32_t index = (uint32_t)partition * MANIFEST_STREAMS_COUNT +
                     (key_is_page(key) ? MANIFEST_PAGES : MANIFEST_KEYS);
    struct stream *stream = stream_of(writer, index);

    writer->has_libraries[partition] |= !key_is_page(key) && key_database(key) >= QUORUM_DATABASES;
    buf_put_sized(&stream->entries, key);
    buf_put_sized(&stream->entries, encode_record(writer, object));
    if (stream->entries.size < MIN((size_t)FRAME_SIZE, writer->file_size)) {
        return true;
    }
    end_frame(writer, stream);
    if (stream->frames.size >= writer->file_size) {
        return put_own_file(writer, index);
    }
    return writer->pending_size <= PENDING_FILES_MAX * writer->file_size ||
           put_own_file(writer, largest_stream(writer));
}

bool layer_writer_end(struct layer_writer *writer, uint16_t partition, struct bytes cursor)
{
    struct partition *open = writer->open[partition];

    for (uint32_t i = 0; i < MANIFEST_STREAMS_COUNT; i++) {
        end_frame(writer, &open->streams[i]);
        if (open->streams[i].frames.size > 0 &&
            !put_rest(writer, (uint32_t)partition * MANIFEST_STREAMS_COUNT + i)) {
            return false;
        }
    }
    buf_put_bytes(&writer->segments, buf_bytes(&open->segments));
    writer->manifest.partitions[partition] =
        (struct manifest_partition){open->replaced, arena_copy_bytes(&writer->arena, cursor)};
    writer->has_partitions = true;
    close_partition(writer, partition);
    return true;
}

/* Return the field with the summary of the layer whose data files have just been stored. */
static struct bytes encode_summary(struct layer_writer *writer)
{
    struct layer_summary summary = *writer->summary;

    summary.id = writer->name.id;
    summary.files_count = writer->manifest.files_count;
    summary.chain_size = writer->size_offset + location_stored_size(writer->location) + 1;
    buf_clear(&writer->record);
    layer_summary_encode(&summary, &writer->record);
    return arena_copy_bytes(&writer->arena, buf_bytes(&writer->record));
}

bool layer_writer_commit(struct layer_writer *writer, bool is_complete)
{
    struct manifest *manifest = &writer->manifest;

    /* A very long run can use up its steps, and the complete layer needs the last one. */
    if (!is_complete && (!writer->has_partitions || (uint16_t)writer->name.id == UINT16_MAX)) {
        return true;
    }
    for (unsigned i = 0; i < MANIFEST_STREAMS_COUNT; i++) {
        if (!put_file(writer, writer->shared[i].number, &writer->shared[i].contents)) {
            return false;
        }
    }
    writer->name.is_complete = is_complete;
    manifest->fields[MANIFEST_TAG_LIBRARIES] =
        (struct bytes){writer->has_libraries, manifest->partitions_count};
    if (writer->summary != NULL) {
        manifest->fields[MANIFEST_TAG_SUMMARY] = encode_summary(writer);
    }
    manifest->segments = (void *)writer->segments.data;
    manifest->segments_count = writer->segments.size / sizeof(*manifest->segments);
    if (!manifest_put(writer->location, &writer->name, manifest) ||
        !location_sync(writer->location)) {
        return false;
    }
    if (!is_complete) {
        writer->name.base_id = writer->name.id++;
    }
    for (uint32_t p = 0; p < manifest->partitions_count; p++) {
        manifest->partitions[p].replaced = 0;
    }
    buf_clear(&writer->segments);
    writer->has_partitions = false;
    return true;
}
