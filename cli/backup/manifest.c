/* cli/backup/manifest.c - the file that describes one layer of a backup. */
#include "cli/backup/manifest.h"

#include "base/hash.h"
#include "cli/backup/frame.h"
#include "ring/feature_level.h"
#include "ring/slot.h"

#define HEADER "ringfort-backup 2\n"

enum { HEADER_SIZE = sizeof(HEADER) - 1, SEGMENT_SIZE_MIN = 12 };

static const char NEWER[] = "was written by a newer version of Ringfort: use that version";

static void encode(const struct layer_name *name, const struct manifest *manifest, struct buf *out)
{
    buf_put_be64(out, name->id);
    buf_put_be64(out, name->base_id);
    buf_put(out, manifest->cluster_id, sizeof(manifest->cluster_id));
    buf_put_be64(out, manifest->hold);
    buf_put_varint(out, (uint64_t)manifest->wall_ms);
    buf_put_varint(out, (uint64_t)manifest->previous_ms);
    buf_put_varint(out, manifest->files_count);
    frame_put_field(out, manifest->users);
    buf_put_varint(out, manifest->partitions_count);
    for (uint32_t p = 0; p < manifest->partitions_count; p++) {
        buf_put_varint(out, manifest->partitions[p].replaced);
        frame_put_field(out, manifest->partitions[p].cursor);
    }
    buf_put_varint(out, manifest->segments_count);
    for (size_t i = 0; i < manifest->segments_count; i++) {
        const struct manifest_segment *segment = &manifest->segments[i];
        buf_put_varint(out, segment->stream);
        buf_put_varint(out, segment->file);
        buf_put_varint(out, segment->offset);
        buf_put_varint(out, segment->size);
        buf_put_be64(out, segment->checksum);
    }
    buf_put_u8(out, manifest->feature_level);
    for (unsigned tag = 0; tag < MANIFEST_TAGS_COUNT; tag++) {
        if (manifest->fields[tag].size > 0) {
            buf_put_varint(out, tag);
            frame_put_field(out, manifest->fields[tag]);
        }
    }
}

bool manifest_put(struct location *location, const struct layer_name *name,
                  const struct manifest *manifest)
{
    struct frame_codec codec = {0};
    char file[LAYER_NAME_SIZE];
    struct buf body, contents;

    buf_init(&body, SIZE_MAX);
    buf_init(&contents, SIZE_MAX);
    encode(name, manifest, &body);
    buf_put_bytes(&contents, BYTES_LITERAL(HEADER));
    frame_put(&codec, buf_bytes(&body), &contents);
    buf_put_be64(&contents, hash_xxh3(buf_bytes(&contents)));
    bool is_ok = location_put(location, layer_manifest_name(name, file), buf_bytes(&contents));
    buf_release(&contents);
    buf_release(&body);
    frame_codec_release(&codec);
    return is_ok;
}

static void decode_segments(struct reader *in, struct arena *arena, struct manifest *manifest)
{
    uint64_t count = reader_varint(in);

    in->failed |= count > reader_left(in) / SEGMENT_SIZE_MIN;
    manifest->segments_count = in->failed ? 0 : count;
    manifest->segments = ARENA_ARRAY(arena, struct manifest_segment, manifest->segments_count);
    for (size_t i = 0; i < manifest->segments_count; i++) {
        struct manifest_segment *segment = &manifest->segments[i];
        uint64_t stream = reader_varint(in);
        in->failed |= stream / MANIFEST_STREAMS_COUNT >= manifest->partitions_count;
        segment->stream = (uint32_t)stream;
        segment->file = reader_varint(in);
        segment->offset = reader_varint(in);
        segment->size = reader_varint(in);
        segment->checksum = reader_be64(in);
    }
}

static void decode_fields(struct reader *in, struct manifest *manifest)
{
    memset(manifest->fields, 0, sizeof(manifest->fields));
    while (!in->failed && reader_left(in) > 0) {
        uint64_t tag = reader_varint(in);
        const struct bytes field = frame_field(in);
        if (tag < MANIFEST_TAGS_COUNT) {
            manifest->fields[tag] = field;
        }
    }
}

static bool decode(struct bytes body, const struct layer_name *name, struct arena *arena,
                   struct manifest *manifest)
{
    struct reader in = reader_of(body);

    if (reader_be64(&in) != name->id || reader_be64(&in) != name->base_id) {
        return false;
    }
    for (size_t i = 0; i < sizeof(manifest->cluster_id); i++) {
        manifest->cluster_id[i] = reader_u8(&in);
    }
    manifest->hold = reader_be64(&in);
    manifest->wall_ms = (int64_t)reader_varint(&in);
    manifest->previous_ms = (int64_t)reader_varint(&in);
    manifest->files_count = reader_varint(&in);
    manifest->users = frame_field(&in);
    uint64_t count = reader_varint(&in);
    if (count > SLOTS_COUNT || !slot_partitions_count_valid((uint32_t)count)) {
        return false;
    }
    manifest->partitions_count = (uint32_t)count;
    manifest->partitions = ARENA_ARRAY(arena, struct manifest_partition, count);
    for (uint32_t p = 0; p < count; p++) {
        manifest->partitions[p].replaced = (uint32_t)reader_varint(&in);
        manifest->partitions[p].cursor = frame_field(&in);
    }
    decode_segments(&in, arena, manifest);
    manifest->feature_level = reader_u8(&in);
    decode_fields(&in, manifest);
    return !in.failed;
}

/* Return NULL, or what is wrong with the file. */
static const char *unpack(struct bytes contents, const struct layer_name *name, struct arena *arena,
                          struct manifest *manifest)
{
    size_t size = contents.size - sizeof(uint64_t);
    struct frame_codec codec = {0};
    struct buf body;

    if (contents.size < HEADER_SIZE + sizeof(uint64_t) ||
        be64_at(contents.data + size) != hash_xxh3((struct bytes){contents.data, size})) {
        return "is damaged: its checksum is wrong";
    }
    if (memcmp(contents.data, HEADER, HEADER_SIZE) != 0) {
        return NEWER;
    }
    struct bytes frames = {contents.data + HEADER_SIZE, size - HEADER_SIZE};
    buf_init(&body, SIZE_MAX);
    bool is_ok = frame_take(&codec, &frames, &body) &&
                 decode(arena_copy_bytes(arena, buf_bytes(&body)), name, arena, manifest);
    buf_release(&body);
    frame_codec_release(&codec);
    if (!is_ok) {
        return "is malformed, or has been renamed";
    }
    return manifest->feature_level > feature_level_supported() ? NEWER : NULL;
}

enum location_result manifest_get(struct location *location, const struct layer *layer,
                                  struct arena *arena, struct manifest *manifest)
{
    struct buf contents;

    buf_init(&contents, SIZE_MAX);
    enum location_result result = location_get(location, layer->file, &contents);
    const char *problem =
        result == LOCATION_OK ? unpack(buf_bytes(&contents), &layer->name, arena, manifest) : NULL;
    if (problem != NULL) {
        (void)location_report(location, "%s/%s %s", location_options(location)->name, layer->file,
                              problem);
        result = problem == NEWER ? LOCATION_FAILED : LOCATION_DAMAGED;
    }
    buf_release(&contents);
    return result;
}
