/* cli/migrate/old_record.c - the parts of records that only formats 2 and 5 have. */
#include "cli/migrate/old_record.h"

#include "base/hash.h"
#include "base/hex.h"
#include "client/flags.h"
#include "quorum/record/convergent.h"
#include "quorum/record/key.h"
#include "quorum/record/rank.h"
#include "quorum/record/timestamp.h"
#include "ring/slot.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    TYPE_SHIFT = 4,
    KIND_MASK = (1 << TYPE_SHIFT) - 1,
    INTENT_HAS_VALUE = 2,
    PIECE_SIZE_MAX = 64 * 1024,
    PIECE_CHECKSUM_SIZE = 8,
    PIECE_DISTANCE = PIECE_CHECKSUM_SIZE + PIECE_SIZE_MAX,
};

struct old_commit {
    struct dot dot;
    struct bytes key;
};

static struct dot read_dot(struct reader *in)
{
    struct dot dot = {.actor = reader_be64(in)};

    dot.counter = reader_varint(in);
    in->failed = in->failed || dot.counter == 0 || dot.counter > DOT_COUNTER_MAX;
    return dot;
}

static bool is_known(struct version version)
{
    if (version.kind == OLD_VERSION_INTENT || version.kind == OLD_VERSION_PROMISE) {
        return true;
    }
    version.flags &= (uint8_t)~OLD_VERSION_LARGE;
    return (version.flags & (VERSION_SEPARATE | VERSION_HAS_BASE)) == 0 &&
           version_is_known(&version) &&
           (version.kind != VERSION_CONVERGENT || convergent_is_valid(&version));
}

static struct version read_version(struct reader *in)
{
    struct version version = {.dot = read_dot(in)};

    version.timestamp = reader_be64(in);
    version.expiry_ms = (int64_t)reader_be64(in);
    uint8_t kind = reader_u8(in);
    version.kind = kind & KIND_MASK;
    version.type = kind >> TYPE_SHIFT;
    version.flags = reader_u8(in);
    if ((version.flags & VERSION_HAS_ORIGIN) != 0) {
        version.origin = read_dot(in);
        version.revision = reader_varint(in);
    }
    version.payload = reader_bytes(in, (size_t)reader_varint(in));
    version.payload_size = version.payload.size;
    in->failed = in->failed || version.timestamp > TIMESTAMP_MAX || !is_known(version);
    return version;
}

/* Read the length of a list whose items have at least `item_size` bytes. */
static uint32_t read_count(struct reader *in, size_t item_size)
{
    uint64_t count = reader_varint(in);

    in->failed = in->failed || count > reader_left(in) / item_size;
    return in->failed ? 0 : (uint32_t)count;
}

bool old_record_decode(struct bytes record, struct bytes key, struct arena *arena,
                       struct object *out)
{
    enum { DOT_SIZE_MIN = 9, VERSION_SIZE_MIN = DOT_SIZE_MIN + 19 };
    struct reader in = reader_of(record);
    struct object object = {0};

    if (object_is_metadata(record) || object_verify(record, key) != OK) {
        return false;
    }
    (void)reader_bytes(&in, object_header(record).size);
    object.versions_count = object.versions_capacity = read_count(&in, VERSION_SIZE_MIN);
    object.versions = ARENA_ARRAY(arena, struct version, object.versions_count);
    for (uint32_t i = 0; i < object.versions_count; i++) {
        object.versions[i] = read_version(&in);
    }
    object.residual_count = object.residual_capacity = read_count(&in, DOT_SIZE_MIN);
    object.residual = ARENA_ARRAY(arena, struct dot, object.residual_count);
    for (uint32_t i = 0; i < object.residual_count; i++) {
        object.residual[i] = read_dot(&in);
    }
    if (!in.failed) {
        *out = object;
    }
    return !in.failed;
}

/* -- Transactions. */

bool old_intent_decode(const struct version *version, struct arena *arena, struct old_intent *out)
{
    struct reader in = reader_of(version->payload);
    uint16_t slot = reader_be16(&in);
    uint16_t coordinator = reader_be16(&in);

    /* The record of a decision is reused. Another use lists none of this use's intents, so the
     * number of the use needs no check. */
    (void)reader_be32(&in);
    uint64_t id = reader_be64(&in);
    uint8_t flags = reader_u8(&in);
    struct version written = {.dot = version->dot,
                              .kind = (flags & INTENT_HAS_VALUE) != 0 ? VERSION_VALUE
                                                                      : VERSION_TOMBSTONE,
                              .type = flags >> TYPE_SHIFT,
                              .flags = version->flags & OLD_VERSION_LARGE,
                              .expiry_ms = (int64_t)reader_be64(&in)};
    const struct bytes replaced =
        reader_bytes(&in, read_count(&in, sizeof(struct dot)) * sizeof(struct dot));
    written.payload = reader_bytes(&in, reader_left(&in));
    written.payload_size = written.payload.size;
    if (in.failed || slot >= SLOTS_COUNT || !is_known(written)) {
        return false;
    }
    rank_assign(&written, rank_of(version));
    /* The keys of today's jobs have the layout that those of decisions had. */
    *out = (struct old_intent){key_of_job(arena, slot, coordinator, id), written, replaced};
    return true;
}

static int compare_commits(const void *left, const void *right)
{
    const struct old_commit *a = left, *b = right;
    int order = dot_compare(a->dot, b->dot);

    return order != 0 ? order : bytes_compare(a->key, b->key);
}

static struct old_commit read_commit(struct reader *in)
{
    struct old_commit commit = {.dot = read_dot(in)};

    commit.key = reader_bytes(in, (size_t)reader_varint(in));
    return commit;
}

bool old_decision_decode(struct bytes value, struct arena *arena, struct old_decision *out)
{
    struct reader in = reader_of(value);
    size_t count = 0;

    for (; !in.failed && reader_left(&in) > 0; count++) {
        (void)read_commit(&in);
    }
    if (in.failed) {
        return false;
    }
    in = reader_of(arena_copy_bytes(arena, value));
    *out = (struct old_decision){ARENA_ARRAY(arena, struct old_commit, count), count};
    for (size_t i = 0; i < count; i++) {
        out->commits[i] = read_commit(&in);
    }
    if (count > 0) {
        qsort(out->commits, count, sizeof(*out->commits), compare_commits);
    }
    return true;
}

bool old_decision_commits(const struct old_decision *decision, struct bytes key, struct dot dot)
{
    const struct old_commit wanted = {dot, key};

    return decision->count > 0 && bsearch(&wanted, decision->commits, decision->count,
                                          sizeof(wanted), compare_commits) != NULL;
}

/* -- Large values. */

bool old_reference_decode(struct bytes payload, struct old_reference *out)
{
    struct reader in = reader_of(payload);
    bool is_reference = reader_u8(&in) == 0;
    uint64_t size = reader_be64(&in);
    uint32_t piece_size = reader_be32(&in);
    const struct bytes id = reader_bytes(&in, OLD_ID_SIZE);

    if (!is_reference || !reader_done(&in) || piece_size == 0 || piece_size > PIECE_SIZE_MAX) {
        return false;
    }
    *out = (struct old_reference){.size = size, .piece_size = piece_size};
    memcpy(out->id, id.data, OLD_ID_SIZE);
    return true;
}

void old_reference_read(const struct old_reference *reference, const struct old_store *store,
                        struct buf *out)
{
    uint8_t name[OLD_ID_SIZE + sizeof(uint32_t)];
    char path[PATH_MAX], id[2 * OLD_ID_SIZE + 1];

    (void)snprintf(path, sizeof(path), "%s/store/pieces/%s", store->directory,
                   hex_encode(reference->id, OLD_ID_SIZE, id));
    int file = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (file < 0) {
        if (errno != ENOENT) { /* The caller would only report damage. */
            (void)flags_refuse("migrate", "cannot read %s: %s", path, strerror(errno));
        }
        return;
    }
    uint8_t *stored = mem_alloc(PIECE_DISTANCE);
    memcpy(name, reference->id, OLD_ID_SIZE);
    while (out->size < reference->size) {
        uint64_t index = out->size / reference->piece_size;
        const struct bytes piece = {stored + PIECE_CHECKSUM_SIZE,
                                    MIN(reference->size - out->size, reference->piece_size)};
        size_t size = PIECE_CHECKSUM_SIZE + piece.size;
        be32_set(name + OLD_ID_SIZE, (uint32_t)index);
        if (pread(file, stored, size, (off_t)(index * PIECE_DISTANCE)) != (ssize_t)size ||
            be64_at(stored) != hash_xxh3_2((struct bytes){name, sizeof(name)}, piece)) {
            break;
        }
        buf_put_bytes(out, piece);
    }
    mem_free(stored);
    close(file);
}
