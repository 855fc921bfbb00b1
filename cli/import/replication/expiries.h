/* cli/import/replication/expiries.h - finds the replicated commands that came after their key's
 * TTL.
 *
 * A Redis replica never expires a key: it waits for the primary's DEL. Ringfort expires keys by its
 * own clock. A command that the source ran just before a key's expiry, such as PERSIST, can
 * therefore reach Ringfort after it, and find no key. This table holds the expiry time of every key
 * that has one, in 16 bytes and by the key's hash, so that an import notices such a command and can
 * copy the key again. An entry can outlive its key, which causes only a needless copy.
 *
 * A hash field with a TTL has an entry too, by the hash of the key and the field. So has the hash
 * as a whole, with the latest time of any of its fields. Pure. */
#pragma once

#include "base/map.h"
#include "cli/import/replication/stream.h"
#include "config/options.h"

/* The time by which the cluster's clock may be ahead of the caller's. */
enum { EXPIRIES_MARGIN_MS = 250 };

/* It starts zeroed. */
struct expiries {
    struct map databases[OPTIONS_DATABASES_COUNT];
};

struct expiries_span {
    int64_t sent_ms, done_ms;
};

enum expiries_effect {
    EXPIRIES_OVERWRITES, /* The result does not depend on the keys' earlier values. */
    EXPIRIES_IN_TIME,    /* It does, and none of the keys can have expired. */
    EXPIRIES_TOO_LATE,   /* It does, and one of the keys may have expired. */
};

/* Free the table, which is then empty. */
void expiries_release(struct expiries *expiries);
/* Set a key's expiry time in Unix ms, or remove it if `expiry_ms` is 0. */
void expiries_set(struct expiries *expiries, struct replicated_key key, int64_t expiry_ms);
/* Record the TTLs of the fields in the body of an RDB object, if it has any. */
void expiries_set_fields(struct expiries *expiries, struct replicated_key key, uint8_t type_byte,
                         struct bytes body);
/* Record a REPLICATED_FLUSH. */
void expiries_flush(struct expiries *expiries, const struct replicated *flush);
/* Record a REPLICATED_WRITE with the keys from replicated_keys. The cluster has applied it between
 * the two Unix times of `span`. */
enum expiries_effect expiries_write(struct expiries *expiries, const struct replicated *write,
                                    const struct replicated_key *keys, uint32_t keys_count,
                                    struct expiries_span span);
