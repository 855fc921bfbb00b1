/* quorum/record/intent.h - the stored forms of write intents and of transaction decisions.
 *
 * An intent (rule 1 of model/txn_model.py) is a version of kind VERSION_INTENT. It hides nothing
 * and yields to nothing; only its resolution removes it. Its payload is
 *
 *     decision name | flags u8 | expiry i64 | count varint | replaced dots, 16 bytes each | value
 *
 * Bits 4 to 7 of the flags are the type of the value.
 *
 * A decision (rule 11) is one internal record. It holds the highest promise (VERSION_PROMISE) and
 * the highest accepted proposal (VERSION_VALUE), or a tombstone. The model keeps them under two
 * keys; one record lets a replica vote on both at once. A ballot is the rank of such a version: its
 * timestamp is sequence << 24 | round, and the dot of the promise tells proposers apart. */
#pragma once

#include "quorum/record/object.h"

enum {
    DECISION_ROUND_BITS = 24,
    DECISION_ROUND_DELETED = (1 << DECISION_ROUND_BITS) - 1,
    DECISION_SEQUENCE_MAX = 1 << 20, /* Keeps ballots far below all hybrid timestamps. */
};

/* One use of a decision record. */
struct decision_name {
    uint16_t slot;     /* The hash slot of the record. */
    uint16_t member;   /* The coordinator. */
    uint32_t sequence; /* Counts the uses of the record, from 1. */
    uint64_t id;       /* Unique among the records of the coordinator. */
};

struct intent {
    struct decision_name decision;
    bool sole;             /* The transaction has no other key. */
    bool live;             /* False for a delete. */
    int64_t expiry_ms;     /* Unix ms; 0: never. */
    struct bytes replaced; /* The causal versions that a commit replaces: actor, counter, be64. */
    struct bytes value;
    uint8_t type; /* enum value_type; VALUE_STRING for a delete. */
};

/* Return the payload of an intent, allocated from `arena`. */
struct bytes intent_encode(const struct intent *intent, struct arena *arena);
/* Return false unless `version` is a valid intent with its payload. `out` borrows the payload. */
MUST_CHECK bool intent_decode(const struct version *version, struct intent *out);
/* Give the commit of an intent, which has arrived without its payload, the value of that intent.
 * The intent is the one of the `count` dots in `replaced` that has the rank of `version`. Return
 * false if `object` does not hold it. */
MUST_CHECK bool intent_fill_payload(const struct object *object, const struct dot *replaced,
                                    uint32_t count, struct version *version);
/* Return an intent of `object` whose dot is not `except`, or NULL. */
const struct version *intent_find_other(const struct object *object, struct dot except);
/* Return true if `object` holds an intent. */
bool intent_is_present(const struct object *object);
/* Return true if `after` has only one version, which has replaced an intent of `before` with the
 * same rank, and `before` has no other intent. */
bool intent_has_become_version(const struct object *before, const struct object *after);

/* Return true if both names are equal. */
bool decision_name_equal(const struct decision_name *a, const struct decision_name *b);
/* Return a hash of a name. */
uint64_t decision_name_hash(const struct decision_name *name);
/* Return the key of a decision's record, allocated from `arena`. */
struct bytes decision_key(const struct decision_name *name, struct arena *arena);
/* Return true if `object` is a decision record that is not deleted, and set `out` to its latest
 * use. */
bool decision_is_open(struct bytes key, const struct object *object, struct decision_name *out);
/* Return the timestamp of ballot `round` of a decision. Round 0 belongs to the coordinator. */
uint64_t decision_ballot(const struct decision_name *name, uint32_t round);
