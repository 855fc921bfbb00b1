/* cli/backup/manifest.c - the file that describes one layer of a backup. */
#include "cli/backup/manifest.h"

#include "base/hash.h"
#include "cli/backup/frame.h"
#include "ring/membership/feature_level.h"
#include "ring/slot.h"

#define HEADER "ringfort-backup 2\n"

enum {
    HEADER_SIZE = sizeof(HEADER) - 1,
    SEGMENT_SIZE_MIN = 12,
    /* A planted file could claim a huge body. In a real one only users and cursors compress well,
     * so the size of the file bounds that of the body. */
    BODY_SIZE_FREE = 32 << 20,
    BODY_RATIO_MAX = 16,
    BODY_SIZE_MAX = 256 << 20,
    FILE_SIZE_MAX = LOCATION_WHOLE_SIZE_MAX - (1 << 20), /* Encryption adds to it. */
    SHA256_SIZE = 32,
};

static const char NEWER[] = "was written by a newer version of Ringfort: use that version";

static bool is_within_bounds(uint64_t body_size, size_t frame_size)
{
    return body_size <= BODY_SIZE_MAX && body_size <= BODY_SIZE_FREE + BODY_RATIO_MAX * frame_size;
}

/* ---- Authentication ---- */

void manifest_segment_seal(struct manifest_segment *segment, const struct layer_name *name,
                           struct bytes frames)
{
    uint8_t digest[SHA256_SIZE] = {0};

    if (name->is_encrypted) {
        hash_sha256(frames, digest);
    }
    segment->checksum = hash_xxh3(frames);
    memcpy(segment->digest, digest, sizeof(segment->digest));
}

bool manifest_segment_matches(const struct manifest_segment *segment, struct bytes frames)
{
    uint8_t digest[SHA256_SIZE] = {0};

    if (memcmp(segment->digest, digest, sizeof(segment->digest)) != 0) {
        hash_sha256(frames, digest);
    }
    return segment->checksum == hash_xxh3(frames) &&
           memcmp(segment->digest, digest, sizeof(segment->digest)) == 0;
}

/* Write the message that the MAC of a manifest covers to `out`, and return it. */
static struct bytes mac_message(const struct layer_name *name, struct bytes body,
                                uint8_t out[LAYER_NAME_SIZE + SHA256_SIZE])
{
    memset(out, 0, LAYER_NAME_SIZE);
    (void)layer_manifest_name(name, (char *)out);
    hash_sha256(body, out + LAYER_NAME_SIZE);
    return (struct bytes){out, LAYER_NAME_SIZE + SHA256_SIZE};
}

static void authenticate(const struct location *location, const struct layer_name *name,
                         const struct manifest *manifest, struct buf *body)
{
    uint8_t message[LAYER_NAME_SIZE + SHA256_SIZE], mac[LOCATION_MAC_SIZE];

    buf_put_varint(body, MANIFEST_TAG_DIGESTS);
    buf_put_varint(body, manifest->segments_count * MANIFEST_DIGEST_SIZE);
    for (size_t i = 0; i < manifest->segments_count; i++) {
        buf_put(body, manifest->segments[i].digest, MANIFEST_DIGEST_SIZE);
    }
    buf_put_varint(body, MANIFEST_TAG_MAC);
    buf_put_varint(body, sizeof(mac));
    location_authenticate(location, mac_message(name, buf_bytes(body), message), mac);
    buf_put(body, mac, sizeof(mac));
}

/* Set manifest->is_authenticated and the digests. Return false if the manifest must be refused. */
static bool check_mac(const struct location *location, const struct layer *layer, struct bytes body,
                      struct manifest *manifest)
{
    const struct bytes mac = manifest->fields[MANIFEST_TAG_MAC],
                       digests = manifest->fields[MANIFEST_TAG_DIGESTS];
    uint8_t message[LAYER_NAME_SIZE + SHA256_SIZE];

    manifest->is_authenticated =
        mac.size == LOCATION_MAC_SIZE &&
        digests.size == manifest->segments_count * MANIFEST_DIGEST_SIZE &&
        location_is_authentic(
            location,
            mac_message(&layer->name, (struct bytes){body.data, body.size - mac.size}, message),
            mac);
    for (size_t i = 0; manifest->is_authenticated && i < manifest->segments_count; i++) {
        memcpy(manifest->segments[i].digest, digests.data + i * MANIFEST_DIGEST_SIZE,
               MANIFEST_DIGEST_SIZE);
    }
    if (manifest->is_authenticated || location_options(location)->allows_unauthenticated) {
        return true;
    }
    /* An encrypted manifest without a MAC is from release 2.0, which wrote no fields, or is
     * planted. Planted summaries would misdate the genuine snapshots, so all fields are dropped. */
    if (layer->name.is_encrypted) {
        memset(manifest->fields, 0, sizeof(manifest->fields));
    }
    return mac.size == 0 && !layer->needs_mac;
}

/* ---- Writing ---- */

static void encode(const struct layer_name *name, const struct manifest *manifest, struct buf *out)
{
    buf_put_be64(out, name->id);
    buf_put_be64(out, name->base_id);
    buf_put(out, manifest->cluster_id, sizeof(manifest->cluster_id));
    buf_put_be64(out, manifest->hold);
    buf_put_varint(out, (uint64_t)manifest->wall_ms);
    buf_put_varint(out, (uint64_t)manifest->previous_ms);
    buf_put_varint(out, manifest->files_count);
    buf_put_sized(out, manifest->users);
    buf_put_varint(out, manifest->partitions_count);
    for (uint32_t p = 0; p < manifest->partitions_count; p++) {
        buf_put_varint(out, manifest->partitions[p].replaced);
        buf_put_sized(out, manifest->partitions[p].cursor);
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
        if (manifest->fields[tag].size > 0 &&
            (tag < MANIFEST_TAG_HAS_COPY || tag > MANIFEST_TAG_MAC)) {
            buf_put_varint(out, tag);
            buf_put_sized(out, manifest->fields[tag]);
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
    buf_put_varint(&body, MANIFEST_TAG_HAS_COPY);
    buf_put_sized(&body, BYTES_LITERAL("\1"));
    if (name->is_encrypted) {
        authenticate(location, name, manifest, &body);
    }
    buf_put_bytes(&contents, BYTES_LITERAL(HEADER));
    frame_put(&codec, buf_bytes(&body), &contents);
    bool is_ok =
        is_within_bounds(body.size, contents.size - HEADER_SIZE) && contents.size <= FILE_SIZE_MAX;
    buf_put_be64(&contents, hash_xxh3(buf_bytes(&contents)));
    if (is_ok) {
        is_ok =
            location_put(location, layer_copy_name(location, name, file), buf_bytes(&contents)) &&
            location_sync(location) &&
            location_put(location, layer_manifest_name(name, file), buf_bytes(&contents));
    } else {
        (void)location_report(location,
                              "no restore would accept a manifest of %zu bytes, of which the users "
                              "take %zu",
                              body.size, manifest->users.size);
    }
    buf_release(&contents);
    buf_release(&body);
    frame_codec_release(&codec);
    return is_ok;
}

/* ---- Reading ---- */

/* A planted count could exhaust the memory. Real checksums do not compress, so `file_size` bounds
 * the number of segments. */
static void decode_segments(struct reader *in, size_t file_size, struct arena *arena,
                            struct manifest *manifest)
{
    uint64_t count = reader_varint(in);

    in->failed |=
        count > reader_left(in) / SEGMENT_SIZE_MIN || count > file_size / sizeof(uint64_t);
    manifest->segments_count = in->failed ? 0 : count;
    manifest->segments = ARENA_ARRAY(arena, struct manifest_segment, manifest->segments_count);
    for (size_t i = 0; i < manifest->segments_count; i++) {
        struct manifest_segment *segment = &manifest->segments[i];
        uint64_t stream = reader_varint(in);
        in->failed |= stream / MANIFEST_STREAMS_COUNT >= manifest->partitions_count;
        *segment = (struct manifest_segment){.stream = (uint32_t)stream};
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
        const struct bytes field = reader_sized(in);
        if (tag < MANIFEST_TAGS_COUNT) {
            manifest->fields[tag] = field;
        }
    }
}

/* Return true if each line has the form of RF.USERS, so that it means nothing else to any reader.
 */
static bool are_users(struct bytes text)
{
    const struct bytes start = BYTES_LITERAL("user ");

    for (size_t at = 0; at < text.size; at++) {
        bool begins_line = at == 0 || text.data[at - 1] == '\n';
        if (text.data[at] == '\r' || text.data[at] == '\0' ||
            (begins_line && (text.size - at < start.size ||
                             memcmp(text.data + at, start.data, start.size) != 0))) {
            return false;
        }
    }
    return true;
}

static bool decode(struct bytes body, size_t file_size, const struct layer_name *name,
                   struct arena *arena, struct manifest *manifest)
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
    manifest->users = reader_sized(&in);
    uint64_t count = reader_varint(&in);
    if (!are_users(manifest->users) || count > SLOTS_COUNT ||
        !slot_partitions_count_valid((uint32_t)count)) {
        return false;
    }
    manifest->partitions_count = (uint32_t)count;
    manifest->partitions = ARENA_ARRAY(arena, struct manifest_partition, count);
    for (uint32_t p = 0; p < count; p++) {
        manifest->partitions[p].replaced = (uint32_t)reader_varint(&in);
        manifest->partitions[p].cursor = reader_sized(&in);
    }
    decode_segments(&in, file_size, arena, manifest);
    manifest->feature_level = reader_u8(&in);
    decode_fields(&in, manifest);
    return !in.failed;
}

static bool decompress(struct bytes frames, struct arena *arena, struct bytes *body)
{
    struct frame_codec codec = {0};
    struct bytes frame;
    uint64_t size;

    if (!frame_split(&frames, &frame, &size) || !is_within_bounds(size, frame.size)) {
        return false;
    }
    uint8_t *data = arena_alloc(arena, size);
    frame_open(&codec, frame);
    bool is_ok = frame_read(&codec, data, size);
    frame_codec_release(&codec);
    *body = (struct bytes){data, size};
    return is_ok;
}

/* Return NULL, or what is wrong with the file. */
static const char *unpack(const struct location *location, const struct layer *layer,
                          struct bytes contents, struct arena *arena, struct manifest *manifest)
{
    size_t size = contents.size - sizeof(uint64_t);
    struct bytes body;

    if (contents.size < HEADER_SIZE + sizeof(uint64_t) ||
        be64_at(contents.data + size) != hash_xxh3((struct bytes){contents.data, size})) {
        return "is damaged: its checksum is wrong";
    }
    if (memcmp(contents.data, HEADER, HEADER_SIZE) != 0) {
        return NEWER;
    }
    if (!decompress((struct bytes){contents.data + HEADER_SIZE, size - HEADER_SIZE}, arena,
                    &body) ||
        !decode(body, size, &layer->name, arena, manifest)) {
        return "is malformed, or has been renamed";
    }
    if (!check_mac(location, layer, body, manifest)) {
        return "is not authenticated by this key: it has been planted or renamed, or version 2.0 "
               "has written it after a downgrade; if you know who wrote it, "
               "`--allow-unauthenticated` reads it";
    }
    return manifest->feature_level > feature_level_supported() ? NEWER : NULL;
}

static enum location_result get_file(struct location *location, const struct layer *layer,
                                     const char *file, struct arena *arena,
                                     struct manifest *manifest)
{
    struct buf contents;

    buf_init(&contents, SIZE_MAX);
    enum location_result result = location_get(location, file, &contents);
    const char *problem = result == LOCATION_OK
                              ? unpack(location, layer, buf_bytes(&contents), arena, manifest)
                              : NULL;
    if (problem != NULL) {
        (void)location_report_file(location, file, problem);
        result = problem == NEWER ? LOCATION_FAILED : LOCATION_DAMAGED;
    }
    buf_release(&contents);
    return result;
}

enum location_result manifest_get(struct location *location, const struct layer *layer,
                                  struct arena *arena, struct manifest *manifest)
{
    enum location_result result = LOCATION_DAMAGED;

    if (layer->lacks_file) {
        (void)location_report_file(location, layer->file, "is missing");
    } else {
        result = get_file(location, layer, layer->file, arena, manifest);
    }
    manifest->is_from_copy = result == LOCATION_DAMAGED && layer->copy != NULL;
    if (manifest->is_from_copy) {
        result = get_file(location, layer, layer->copy, arena, manifest);
        if (result == LOCATION_OK) {
            (void)location_report(location,
                                  "the copy of that manifest is intact, and is used instead");
        }
    }
    return result;
}

enum location_result manifest_check_files(struct location *location, const struct layer *layer,
                                          const struct manifest *manifest)
{
    char name[LAYER_NAME_SIZE];
    struct manifest copy;
    struct arena arena;

    if (manifest->is_from_copy || manifest->fields[MANIFEST_TAG_HAS_COPY].size == 0) {
        return manifest->is_from_copy ? LOCATION_DAMAGED : LOCATION_OK;
    }
    if (layer->copy == NULL) {
        (void)location_report_file(location, layer_copy_name(location, &layer->name, name),
                                   "is missing");
        return LOCATION_DAMAGED;
    }
    arena_init(&arena, 64 * 1024);
    enum location_result result = get_file(location, layer, layer->copy, &arena, &copy);
    arena_release(&arena);
    return result;
}

/* ---- Summaries ---- */

enum { FLAG_RESTORING = 1, FLAG_COUNTED = 2 };

#define TIME_MS_MAX INT64_C(253402300799999) /* The end of the year 9999. */
#define KEYS_MAX (UINT64_C(1) << 52)         /* Sums and small multiples do not overflow. */

void layer_summary_encode(const struct layer_summary *summary, struct buf *out)
{
    unsigned databases = 0;

    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        databases |= summary->keys[i] > 0 ? 1U << i : 0;
    }
    buf_put_be64(out, summary->id);
    buf_put_varint(out, (uint64_t)summary->time_ms);
    buf_put_varint(out, summary->files_count);
    buf_put_varint(out, summary->chain_size);
    buf_put_varint(out, (summary->is_restoring ? FLAG_RESTORING : 0U) |
                            (summary->is_counted ? FLAG_COUNTED : 0U));
    buf_put_varint(out, summary->flushed);
    buf_put_varint(out, databases);
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        if (summary->keys[i] > 0) {
            buf_put_varint(out, summary->keys[i]);
        }
    }
}

bool layer_summary_decode(struct reader *in, struct layer_summary *summary)
{
    *summary = (struct layer_summary){.id = reader_be64(in)};
    summary->time_ms = (int64_t)reader_varint(in);
    summary->files_count = reader_varint(in);
    summary->chain_size = reader_varint(in);
    uint64_t flags = reader_varint(in);
    summary->is_restoring = (flags & FLAG_RESTORING) != 0;
    summary->is_counted = (flags & FLAG_COUNTED) != 0;
    summary->flushed = (uint16_t)reader_varint(in);
    uint64_t databases = reader_varint(in);
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        summary->keys[i] = (databases >> i & 1) != 0 ? reader_varint(in) : 0;
        in->failed |= summary->keys[i] > KEYS_MAX;
    }
    return !in->failed && summary->time_ms >= 0 && summary->time_ms <= TIME_MS_MAX;
}

uint64_t layer_summary_keys(const struct layer_summary *summary, uint16_t databases)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        sum += (databases >> i & 1) != 0 ? summary->keys[i] : 0;
    }
    return sum;
}

bool layer_summary_matches(const struct layer_summary *summary, const struct layer *layer)
{
    uint64_t size = layer->chain_size - layer->manifest_size + 1;

    /* If the run went on after a partial layer, the listing has files that it did not count. */
    if (layer->files_count > summary->files_count) {
        return size >= summary->chain_size;
    }
    return layer->files_count == summary->files_count &&
           (summary->chain_size == 0 || size == summary->chain_size);
}

bool manifest_summary(const struct manifest *manifest, struct layer_summary *summary)
{
    struct reader in = reader_of(manifest->fields[MANIFEST_TAG_SUMMARY]);

    return layer_summary_decode(&in, summary);
}

struct bytes manifest_earlier_summaries(const struct manifest *manifest)
{
    const struct bytes field = manifest->fields[MANIFEST_TAG_EARLIER_SUMMARIES];

    return field.size <= MANIFEST_SUMMARIES_SIZE_MAX ? field : (struct bytes){0};
}
