/* quorum/record/blob_ref.c - the reference to a large value, and its metadata record. */
#include "quorum/record/blob_ref.h"

#include "quorum/record/object.h"

#include <string.h>

void blob_ref_encode(const struct blob_ref *ref, uint8_t out[BLOB_REF_SIZE])
{
    out[0] = 0; /* A leading zero byte keeps a reference from parsing as a number. */
    be64_set(out + 1, ref->size);
    be32_set(out + 9, ref->chunk_size);
    memcpy(out + 13, ref->id, BLOB_ID_SIZE);
}

bool blob_ref_decode(struct bytes payload, struct blob_ref *out)
{
    if (payload.size != BLOB_REF_SIZE || payload.data[0] != 0) {
        return false;
    }
    out->size = be64_at(payload.data + 1);
    out->chunk_size = be32_at(payload.data + 9);
    memcpy(out->id, payload.data + 13, BLOB_ID_SIZE);
    return out->size > 0 && out->chunk_size > 0 && out->chunk_size <= BLOB_CHUNK_MAX &&
           (out->size - 1) / out->chunk_size < UINT32_MAX;
}

bool blob_ref_is_valid(bool large, struct bytes payload)
{
    struct blob_ref ref;

    return !large || blob_ref_decode(payload, &ref);
}

bool blob_value_is_valid(uint8_t type, bool large, struct bytes payload)
{
    return type == VALUE_STRING ? blob_ref_is_valid(large, payload)
                                : type < VALUE_TYPES_COUNT && !large;
}

bool version_blob(const struct version *version, struct blob_ref *out)
{
    struct bytes payload = version->payload;
    bool intent = version->kind == VERSION_INTENT && payload.size > BLOB_REF_SIZE;

    if (intent) { /* The value is at the end of its payload. */
        payload = (struct bytes){payload.data + payload.size - BLOB_REF_SIZE, BLOB_REF_SIZE};
    }
    return (version->flags & VERSION_LARGE) != 0 && (version->kind == VERSION_VALUE || intent) &&
           !version->payload_absent && blob_ref_decode(payload, out);
}

uint32_t blob_chunk_size(const struct blob_ref *ref, uint32_t index)
{
    uint64_t begin = (uint64_t)index * ref->chunk_size;

    ASSERT(ref->chunk_size > 0);
    ASSERT(begin < ref->size);
    return (uint32_t)MIN((uint64_t)ref->chunk_size, ref->size - begin);
}

void blob_head_encode(const struct blob_ref *ref, uint16_t partition, enum blob_state state,
                      uint64_t key, uint8_t name[BLOB_NAME_SIZE], uint8_t head[BLOB_HEAD_SIZE])
{
    ASSERT(ref->size > 0);
    ASSERT(ref->chunk_size <= BLOB_CHUNK_MAX);
    name[0] = 'b';
    memcpy(name + 1, ref->id, BLOB_ID_SIZE);
    be64_set(head, ref->size);
    be32_set(head + 8, ref->chunk_size);
    be16_set(head + 12, partition);
    head[14] = (uint8_t)state;
    be64_set(head + 15, key);
}

bool blob_head_decode(struct bytes name, struct bytes head, struct blob_ref *ref,
                      uint16_t *partition, enum blob_state *state, uint64_t *key)
{
    struct reader in = reader_of(head);

    if (name.size != BLOB_NAME_SIZE || name.data[0] != 'b' || head.size != BLOB_HEAD_SIZE) {
        return false;
    }
    *ref = (struct blob_ref){.size = reader_be64(&in)};
    memcpy(ref->id, name.data + 1, BLOB_ID_SIZE);
    ref->chunk_size = reader_be32(&in);
    *partition = reader_be16(&in);
    *state = (enum blob_state)reader_u8(&in);
    *key = reader_be64(&in);
    return *state <= BLOB_INCOMPLETE && ref->size > 0 && ref->chunk_size > 0 &&
           ref->chunk_size <= BLOB_CHUNK_MAX && (ref->size - 1) / ref->chunk_size < UINT32_MAX;
}
