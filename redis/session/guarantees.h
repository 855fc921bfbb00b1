/* redis/session/guarantees.h - session guarantees: read-your-writes and monotonic reads at any R.
 *
 * Terry et al., "Session Guarantees for Weakly Consistent Replicated Data" (PDIS 1994), section 3.
 *
 * A session (RF.SESSION) remembers the newest timestamp that it has read or written for each key,
 * until all replicas are known to have that version. A read that returns an older timestamp is
 * repeated with one more replica.
 *
 * The table holds GUARANTEES_KEYS_MAX keys. An evicted key raises a floor, and a read of an
 * unlisted key that is older than the floor queries all replicas. A node whose epoch is older than
 * the epoch in which a key was dropped also queries all replicas, because a former replica may have
 * missed the key.
 *
 * Increments and TTL updates keep the timestamp of the value that they change, so the session also
 * remembers a digest of the value. A read with another digest may be missing increments, and must
 * query enough replicas to include one that has them. That is half of the replicas if a majority
 * holds the version, so a read returns a counter only after a majority holds it. A counter that the
 * session itself wrote with a low W needs all replicas.
 *
 * The state fits into a token (redis/resp/causal_token.h), so a client can continue on any node.
 * Pure.
 */
#pragma once

#include "redis/resp/causal_token.h"

enum { GUARANTEES_KEYS_MAX = 32, GUARANTEES_DIGEST_BITS = 16 };

/* Flags of an observed version. Their values are part of the token format. */
enum {
    /* The operation was not linearizable. Between linearizable operations no check is needed. */
    OBSERVED_WEAK = 1,
    OBSERVED_ABSENT = 2, /* The key had no value. */
    OBSERVED_PLAIN = 4,  /* No increment or TTL update applies, so the timestamp identifies it. */
    OBSERVED_MAJORITY =
        8, /* A majority of the replicas holds the version with all its increments. */
    OBSERVED_FLAG_BITS = 4,
};

struct observed_version {
    uint64_t key; /* guarantees_key_hash */
    uint64_t timestamp;
    uint16_t digest; /* guarantees_digest, or 0 if the value is unknown. */
    uint8_t flags;
};

/* The state of one session. A zeroed struct is a new session. */
struct guarantees {
    struct observed_version keys[GUARANTEES_KEYS_MAX]; /* Least recently used first. */
    uint32_t count;
    uint64_t floor;        /* The newest timestamp of any evicted key. */
    uint64_t floor_weak;   /* The newest timestamp of any evicted key with OBSERVED_WEAK. */
    uint64_t epoch;        /* The newest epoch in which a key was dropped as fully replicated. */
    bool evicted_modified; /* An evicted key was not OBSERVED_PLAIN. */
    bool evicted_minority; /* An evicted key was neither OBSERVED_PLAIN nor OBSERVED_MAJORITY. */
};

/* The result of one operation. */
struct observation {
    struct observed_version version;
    bool on_all_replicas; /* All replicas hold the version or a newer one. */
    bool increments_only; /* The result has no base value, so a value of any age may be missing. */
    bool queried_half;    /* R was large enough to overlap every majority. */
    bool queried_all;     /* R was N. */
    uint64_t epoch;       /* The newest epoch that this node knows. */
};

/* What a read must do before its result may be returned. */
enum read_action {
    READ_ACCEPT,
    READ_ONE_MORE, /* Repeat with one more replica. */
    READ_ALL,      /* Repeat with all replicas. */
    /* Repeat with half of the replicas, or all, and write the result back to a majority. */
    READ_HALF_AND_REPAIR,
    READ_ALL_AND_REPAIR,
};

/* How many replicas a read-modify-write must query to build on all that the session has seen. */
enum query_scope { QUERY_DEFAULT, QUERY_HALF, QUERY_ALL };

/* Return the non-zero identifier of an encoded key. */
uint64_t guarantees_key_hash(struct bytes key);
/* Return the non-zero digest of a value and its expiry time (Unix ms, or 0). */
uint16_t guarantees_digest(struct bytes value, int64_t expiry_ms);

/* Decide whether the result of a read may be returned to the session. */
enum read_action guarantees_check_read(const struct guarantees *guarantees,
                                       const struct observation *observation);
/* Return the scope for a read-modify-write of the key with this hash. `weak` is set unless the
 * operation is linearizable, and `epoch` is the newest epoch that this node knows. */
enum query_scope guarantees_query_scope(const struct guarantees *guarantees, uint64_t key,
                                        bool weak, uint64_t epoch);
/* Record a result that is returned to the session. */
void guarantees_record(struct guarantees *guarantees, const struct observation *observation);
/* Record that a transaction has used the key with this hash. A majority holds the key's version,
 * which is unknown, so the next weak read must query half of the replicas. */
void guarantees_record_transaction(struct guarantees *guarantees, uint64_t key);
/* Record that a transaction may have used any key. */
void guarantees_record_unknown_keys(struct guarantees *guarantees);
/* Record a range tombstone written at `timestamp`. `range` is its encoded key. */
void guarantees_record_range_delete(struct guarantees *guarantees, struct bytes range,
                                    uint32_t partitions_count, uint64_t timestamp);
/* Return the newest timestamp that the session remembers, or 0. */
uint64_t guarantees_newest(const struct guarantees *guarantees);

/* Append the session's token, of at most CAUSAL_TOKEN_SIZE_MAX bytes, to `out`. cluster.key is
 * ignored. `arena` is for temporary data. */
void guarantees_encode(const struct guarantees *guarantees, struct causal_token_binding cluster,
                       struct arena *arena, struct buf *out);
/* Restore a session from a token. Return the errors of causal_token_decode, or
 * CAUSAL_TOKEN_MALFORMED for contents that no session can produce. `guarantees` is unchanged on
 * failure. */
MUST_CHECK enum causal_token_result guarantees_decode(struct causal_token_binding cluster,
                                                      struct bytes token, struct arena *arena,
                                                      struct guarantees *guarantees);
