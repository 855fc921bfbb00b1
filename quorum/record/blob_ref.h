/* quorum/record/blob_ref.h - the reference to a large value, and its metadata record. */
#pragma once

#include "base/bytes.h"

struct version;

enum {
    BLOB_ID_SIZE = 16,
    BLOB_REF_SIZE = 29,
    BLOB_CHUNK_MAX = 64 * 1024,
};

enum {
    BLOB_CHUNK_KEY_SIZE = BLOB_ID_SIZE + 4,
    BLOB_NAME_SIZE = 1 + BLOB_ID_SIZE,
    BLOB_HEAD_SIZE = 23,
};

/* What stands for a large value: see quorum/blob/blob.h. */
struct blob_ref {
    uint8_t id[BLOB_ID_SIZE];
    uint64_t size;
    uint32_t chunk_size; /* All have it but the last. */
};

/* What is said to be one is one. */
bool blob_ref_is_valid(bool large, struct bytes payload);
/* What is noted of a value in the meta family: see above. `key`: of the record that names it. */
void blob_head_encode(const struct blob_ref *ref, uint16_t partition, bool whole, uint64_t key,
                      uint8_t name[BLOB_NAME_SIZE], uint8_t head[BLOB_HEAD_SIZE]);
/* Return false for anything else. */
MUST_CHECK bool blob_head_decode(struct bytes name, struct bytes head, struct blob_ref *ref,
                                 uint16_t *partition, bool *whole, uint64_t *key);
/* How large piece `index` is. */
uint32_t blob_chunk_size(const struct blob_ref *ref, uint32_t index);
void blob_ref_encode(const struct blob_ref *ref, uint8_t out[BLOB_REF_SIZE]);
/* Return false for anything that it would not have written. */
MUST_CHECK bool blob_ref_decode(struct bytes payload, struct blob_ref *out);
/* The reference that a version holds; false: its payload is the value, or is not here. */
bool version_blob(const struct version *version, struct blob_ref *out);
