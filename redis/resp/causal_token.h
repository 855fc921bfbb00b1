/* redis/resp/causal_token.h - the context that RF.GET returns and a causal write passes back,
 * encoded as a token.
 *
 * Dynamo, section 4.4: an update specifies the versions that it replaces by passing the context
 * of an earlier read. The token is opaque to clients, printable (base64url), and bound to one
 * key and one cluster:
 *
 *     format u8 = 1 | cluster tag u32 | key tag u32 | newest timestamp u64
 *     actor count varint
 *     per actor: actor u64 | dot count varint
 *     per dot:   counter - previous counter varint | newest timestamp - timestamp varint
 *     the floor (quorum/record/sibling.h), unless it is zero, like the base of a stored version
 *     SipHash-128 of the above, the cluster id and the key | low u32 of XXH3 of the above
 *
 * The SipHash, whose key all members share, authenticates the token. The tags and the checksum
 * only select the error message. At least 32 dots fit in a token. A write needs only the newest
 * timestamp, so a context gives that to all its dots. It then holds 128 dots of four actors with
 * counters below 2^28. RF.SESSION uses the same format, with a timestamp for each dot. Pure. */
#pragma once

#include "base/arena.h"
#include "keyspace/keyspace.h"

enum { CAUSAL_TOKEN_SIZE_MAX = 1024 };

/* The cluster and key to which a token is bound. All pointers are borrowed. */
struct causal_token_binding {
    const uint8_t *cluster_id;  /* 16 bytes. */
    const uint8_t *context_key; /* The 16-byte SipHash key. */
    struct bytes key;           /* The key in its storage encoding. */
    uint64_t timestamp_max;     /* Decoding refuses a token with a higher timestamp. */
};

/* What a token says. */
struct causal_context {
    struct seen_dot *dots; /* Sorted. */
    uint32_t count;
    struct rank floor;
};

enum causal_token_result {
    CAUSAL_TOKEN_OK,
    CAUSAL_TOKEN_MALFORMED,     /* Truncated, mistyped or otherwise invalid. */
    CAUSAL_TOKEN_OTHER_CLUSTER, /* Issued by another cluster. */
    CAUSAL_TOKEN_OTHER_KEY,     /* Issued for another key. */
    CAUSAL_TOKEN_FORGED,        /* Well-formed, but the MAC is wrong. */
    CAUSAL_TOKEN_IN_FUTURE,     /* Authentic, but the timestamp exceeds timestamp_max. */
};

/* Return the highest timestamp that a token may carry at a node whose hybrid clock is `hlc` and
 * whose wall clock shows `wall_ms` (unix ms). Members exchange hybrid clocks every second, so a
 * genuine token is barely ahead of both; the limit allows an hour. */
uint64_t causal_token_timestamp_max(uint64_t hlc, int64_t wall_ms);
/* Append the token of `dots` to `out`, at most CAUSAL_TOKEN_SIZE_MAX bytes. The dots may be
 * unsorted and may repeat. If they do not fit, it has the newest. `arena` provides scratch memory.
 */
void causal_token_encode(const struct causal_token_binding *binding, const struct seen_dot *dots,
                         uint32_t count, struct arena *arena, struct buf *out);
/* Append a context like causal_token_encode, in which every dot has the newest timestamp. It covers
 * as many leading dots as fit. Return their number. */
uint32_t causal_token_encode_context(const struct causal_token_binding *binding,
                                     const struct seen_dot *dots, uint32_t count, struct rank floor,
                                     struct arena *arena, struct buf *out);
/* Verify and decode a token. The dots are sorted and allocated in `arena`. On failure, `*dots`
 * and `*count` are unchanged. */
MUST_CHECK enum causal_token_result causal_token_decode(const struct causal_token_binding *binding,
                                                        struct bytes token, struct arena *arena,
                                                        struct seen_dot **dots, uint32_t *count);
/* Like causal_token_decode, for a context, which may have a floor. */
MUST_CHECK enum causal_token_result
causal_token_decode_context(const struct causal_token_binding *binding, struct bytes token,
                            struct arena *arena, struct causal_context *out);
/* Return the static error message for a result, without an error prefix. */
const char *causal_token_error_text(enum causal_token_result result);
