/* quorum/record/blob_ref.h - the reference to a large value, and its metadata record.
 *
 * A version of a large value stores only a reference. blob/blob.h describes how the chunks are
 * stored and fetched. Pure. */
#pragma once

#include "base/bytes.h"

struct version;

enum {
    BLOB_ID_SIZE = 16,
    BLOB_REF_SIZE = 29,
    BLOB_CHUNK_MAX = 64 * 1024, /* Bytes. */
};

enum {
    BLOB_CHUNK_KEY_SIZE = BLOB_ID_SIZE + 4, /* The id and the chunk index, be32. */
    BLOB_NAME_SIZE = 1 + BLOB_ID_SIZE,
    BLOB_HEAD_SIZE = 23,
};

/* Identifies a large value. */
struct blob_ref {
    uint8_t id[BLOB_ID_SIZE];
    uint64_t size;       /* Bytes; never 0. */
    uint32_t chunk_size; /* Bytes in every chunk except the last. */
};

/* Return false if `large` is set and `payload` is not an encoded reference. */
bool blob_ref_is_valid(bool large, struct bytes payload);
/* Return true if `type` is an enum value_type, and a `large` value is a string with a valid
 * reference. */
bool blob_value_is_valid(uint8_t type, bool large, struct bytes payload);
/* What a start does with a large value: delete it, keep it, or fetch its chunks again. */
enum blob_state { BLOB_UNREFERENCED, BLOB_COMPLETE, BLOB_INCOMPLETE };
/* Encode the key (`name`) and value (`head`) of a large value's record in the meta family. `key` is
 * the hash of the key that refers to the value. */
void blob_head_encode(const struct blob_ref *ref, uint16_t partition, enum blob_state state,
                      uint64_t key, uint8_t name[BLOB_NAME_SIZE], uint8_t head[BLOB_HEAD_SIZE]);
/* Decode the output of blob_head_encode. Return false if the record is malformed. */
MUST_CHECK bool blob_head_decode(struct bytes name, struct bytes head, struct blob_ref *ref,
                                 uint16_t *partition, enum blob_state *state, uint64_t *key);
/* Return the size in bytes of chunk `index`, which must exist. */
uint32_t blob_chunk_size(const struct blob_ref *ref, uint32_t index);
/* Encode a reference as the payload of a version. */
void blob_ref_encode(const struct blob_ref *ref, uint8_t out[BLOB_REF_SIZE]);
/* Decode a reference. Return false if `payload` is malformed. */
MUST_CHECK bool blob_ref_decode(struct bytes payload, struct blob_ref *out);
/* Decode the reference in a version. Return false if the value is inline or the payload is
 * absent. */
bool version_blob(const struct version *version, struct blob_ref *out);
