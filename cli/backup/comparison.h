/* cli/backup/comparison.h - finds out whether keys of a cluster have given values (converter.h).
 *
 * Values are compared by a digest of their elements, so their encodings may differ. Expiry times
 * do not count, and of several siblings only the newest does. */
#pragma once

#include "cli/backup/converter.h"

struct comparison;
struct loader;
struct redisReply;

/* The pointers are borrowed. */
struct comparison_options {
    struct loader *loader;
    /* Receives each key that has another value or none, or that cannot be read. It may call the
     * loader only to print. */
    void (*on_different)(void *context, unsigned database, struct bytes key);
    void *context;
};

/* Return the digest of a record's value, or 0 if that is malformed. */
uint64_t comparison_digest(const struct rdb_record *record);
/* Return the digest of a reply to DUMP, or 0 if it has no valid value. */
uint64_t comparison_digest_of_dump(const struct redisReply *reply);

/* Return a comparison, which comparison_finish frees. */
struct comparison *comparison_new(const struct comparison_options *options);
/* Begin to compare a key with the one of the same name in `database`. The value is borrowed for the
 * call. Return false if the loader has stopped. */
MUST_CHECK bool comparison_add(struct comparison *comparison, unsigned database,
                               const struct value *value);
/* Compare the remaining keys, and free the comparison. Return false if the loader has stopped. */
MUST_CHECK bool comparison_finish(struct comparison *comparison);
