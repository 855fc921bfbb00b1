/* node/resp/causal_token.h - what a client hands back with a causal write: the dots it has seen, as
 * a token.
 *
 * Dynamo, section 4.4: an update names the version that it updates, by the context of an earlier
 * read. The token is opaque to clients, printable (base64url) and bound to its key and cluster:
 *
 *     format u8 = 1 | cluster tag u32 | key tag u32 | newest timestamp u64
 *     varint actors, per actor: actor u64, varint dots, per dot: varint counter - the one before,
 *                               varint newest timestamp - its timestamp
 *     SipHash-128 over all that, the cluster id and the key | XXH3 low u32 over all that
 *
 * The tags and the checksum only choose words: a context is believed because of the SipHash, whose
 * key the cluster shares. A token has at most 1 KB: of more dots than fit it names the newest, and
 * what it does not name stays, a sibling still, until it is read again. 32 dots fit. Pure. */
#pragma once

#include "base/arena.h"
#include "quorum/quorum.h"

enum { CAUSAL_TOKEN_SIZE_MAX = 1024 };

/* What a token belongs to. All borrowed. */
struct causal_token_binding {
    const uint8_t *cluster_id;  /* 16 bytes */
    const uint8_t *context_key; /* 16 bytes */
    struct bytes key;           /* Its stored name. */
    uint64_t timestamp_max;     /* Decoding refuses a token with a higher timestamp. */
};

enum causal_token_result {
    CAUSAL_TOKEN_OK,
    CAUSAL_TOKEN_MALFORMED,     /* Not what we gave out, by accident: cut off, mistyped. */
    CAUSAL_TOKEN_OTHER_CLUSTER, /* Of another cluster. */
    CAUSAL_TOKEN_OTHER_KEY,     /* Of another key. */
    CAUSAL_TOKEN_FORGED,        /* Well-formed, but nobody of this cluster made it. */
    CAUSAL_TOKEN_IN_FUTURE,     /* Signed, but with a timestamp above `timestamp_max`. */
};

/* Return the highest timestamp that a token may carry at a node whose hybrid clock is `hlc` and
 * whose wall clock shows `wall_ms` (unix ms). Members exchange hybrid clocks every second, so a
 * genuine token is barely ahead of both; the limit allows an hour. */
uint64_t causal_token_timestamp_max(uint64_t hlc, int64_t wall_ms);
/* Append the token of `dots`, in any order and possibly repeated, or of the newest of them, to
 * `out`: at most CAUSAL_TOKEN_SIZE_MAX bytes. */
void causal_token_encode(const struct causal_token_binding *binding, const struct seen_dot *dots,
                         uint32_t count, struct arena *arena, struct buf *out);
/* Read a token back: dots by dot, from `arena`; both out-parameters are untouched on failure. */
MUST_CHECK enum causal_token_result causal_token_decode(const struct causal_token_binding *binding,
                                                        struct bytes token, struct arena *arena,
                                                        struct seen_dot **dots, uint32_t *count);
/* Words for a client, without a prefix. */
const char *causal_token_error_text(enum causal_token_result result);
