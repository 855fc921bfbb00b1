/* cli/migrate/old_record.h - the parts of records that only formats 2 and 5 have.
 *
 * A record is encoded as today (quorum/record/object.h), but may have three further things:
 *
 *   - An *intent* is the write of an open transaction. It names a *decision*, which is a record in
 *     another partition and lists the intents that have committed.
 *   - A *promise* is a Paxos acceptor's vote in the record of a decision.
 *   - In format 2, the payload of a large value is only a *reference* to a piece file.
 *
 * docs/internals/old-formats.md has their encodings. Results point into their input. */
#pragma once

#include "cli/migrate/old_store.h"
#include "quorum/record/object.h"

enum { OLD_VERSION_INTENT = 4, OLD_VERSION_PROMISE = 5 }; /* Kinds. */
enum { OLD_VERSION_LARGE = 4 };                           /* A flag. */

struct old_intent {
    struct bytes decision_key;
    struct version version; /* What a commit writes. It has the dot of the intent. */
    struct bytes replaced;  /* The siblings that a commit replaces: actor and counter, u64 each. */
};

/* The intents that a decision commits. */
struct old_decision {
    struct old_commit *commits; /* Sorted. */
    size_t count;
};

struct old_reference {
    uint64_t size;
    uint32_t piece_size;
    uint8_t id[OLD_ID_SIZE];
};

/* Decode a record, with arrays from `arena`. Return false if it is damaged. */
MUST_CHECK bool old_record_decode(struct bytes record, struct bytes key, struct arena *arena,
                                  struct object *out);
/* Decode a version of the kind OLD_VERSION_INTENT. Return false if it is malformed. */
MUST_CHECK bool old_intent_decode(const struct version *version, struct arena *arena,
                                  struct old_intent *out);
/* Decode the value of a decision into a copy in `arena`. Return false if it is malformed. */
MUST_CHECK bool old_decision_decode(struct bytes value, struct arena *arena,
                                    struct old_decision *out);
/* Return true if a decision commits the intent with this key and dot. */
bool old_decision_commits(const struct old_decision *decision, struct bytes key, struct dot dot);
/* Decode the payload of a value with OLD_VERSION_LARGE. Return false if it is malformed. */
MUST_CHECK bool old_reference_decode(struct bytes payload, struct old_reference *out);
/* Append to `out`, which has whole pieces of the value, those further ones that a store has intact.
 * They end at the first piece that is missing or damaged. Print why an existing file does not open.
 */
void old_reference_read(const struct old_reference *reference, const struct old_store *store,
                        struct buf *out);
