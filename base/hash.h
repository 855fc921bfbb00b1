/* base/hash.h - checksums and keyed hashes: XXH3, SipHash-2-4, SHA-1, SHA-256 and HMAC. */
#pragma once

#include "base/bytes.h"

/* Return XXH3-64 with seed 0, for checksums. The hash does not resist deliberate collisions. */
uint64_t hash_xxh3(struct bytes bytes);
/* Return XXH3-64 of the concatenation of `first` and `second`. */
uint64_t hash_xxh3_2(struct bytes first, struct bytes second);
/* Return XXH3-64 of the concatenation of the parts that `next` gives, up to the first empty one.
 * No memory is allocated, so `next` need not return. */
uint64_t hash_xxh3_parts(struct bytes (*next)(void *context), void *context);
/* Return XXH3-64 with a secret seed, for hash tables whose keys come from clients. */
uint64_t hash_seeded(struct bytes bytes, uint64_t seed);
/* Compute 128-bit SipHash-2-4 (Aumasson and Bernstein, 2012), which authenticates causal
 * contexts. SCAN can call this for every key, and OpenSSL's SipHash takes ten times as many
 * instructions unless it keeps a context between calls. A unit test compares the results. */
void hash_siphash128(struct bytes bytes, const uint8_t key[16], uint8_t out[16]);
/* Compute HMAC-SHA256 (RFC 2104), which authenticates peer handshakes and gossip. */
void hash_hmac_sha256(struct bytes key, struct bytes message, uint8_t out[32]);
/* Compute SHA-256 (FIPS 180-4), the form in which Redis ACLs display passwords. */
void hash_sha256(struct bytes bytes, uint8_t out[32]);
/* Compute SHA-1 (FIPS 180-4), for Redis-compatible digests. Do not use SHA-1 for security. */
void hash_sha1(struct bytes bytes, uint8_t out[20]);
/* Return whether two blocks of `size` bytes are equal, in constant time. */
bool hash_equal(const void *a, const void *b, size_t size);
