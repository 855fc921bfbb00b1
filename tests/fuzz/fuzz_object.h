/* tests/fuzz/fuzz_object.h - builds and validates stored records and keys for the fuzzers. */
#pragma once

#include "quorum/record/object.h"
#include "redis/resp/causal_token.h"

/* Years ahead of the fuzzers' clocks, and within timestamp_limit. */
#define FUZZ_TIMESTAMP_MAX (1ULL << 58)

/* Set the valid checksum in a record of `key`. A record that is too short is unchanged. */
void fuzz_put_checksum(uint8_t *record, size_t size, struct bytes key);
/* Return whether the versions and residual dots are sorted and unique. */
bool fuzz_is_sorted(const struct object *object);
/* Return whether a node could have written the object. A valid checksum does not imply this. */
bool fuzz_is_ours(const struct object *object);
/* Replace the placeholder ee ee 00 ee ee ee ee at the start of each encoded key with its slot and
 * hash, so that seeds need not compute them. Return the first key's slot, or 0 if there is none. */
uint16_t fuzz_put_keys(uint8_t *data, size_t size);
/* Append a token with a valid MAC and checksum whose timestamp and dots are the bytes `said`. */
void fuzz_sign_token(const struct causal_token_binding *binding, struct bytes said,
                     struct buf *out);
