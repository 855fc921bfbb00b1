/* cli/changes/consumer.h - reads the change stream of a cluster through RF.CHANGES.
 *
 * The consumer fetches the values that the stream only names. It repeats a request through the next
 * node after a temporary error or a failed connection, for up to retry_limit_ms(). The
 * cursor is in the cluster. On each new connection, the consumer verifies with its last token
 * (position.h) that the cluster has not gone back in time. */
#pragma once

#include "client/redis_client.h"
#include "redis/rdb/file.h"

struct consumer;
struct progress;

enum change_kind {
    CHANGE_SET,       /* The key exists. */
    CHANGE_DELETE,    /* The key does not exist. */
    CHANGE_RESET,     /* A copy of the slots is void. All their keys follow in later batches. */
    CHANGE_COMPLETE,  /* All keys of a reset have been delivered. */
    CHANGE_FUNCTIONS, /* The function libraries may have changed. */
};

enum { CHANGE_ALL_DATABASES = -1 };
/* Twice the time within which a cluster that has its quorums makes progress. */
enum { CONSUMER_STALL_MS = 20 * 1000 };

/* One entry of the stream. Its memory is borrowed for a visit. */
struct change {
    enum change_kind kind;
    int database; /* 0 to 15. For a range of slots it can also be CHANGE_ALL_DATABASES. */
    struct bytes key;
    const char *type;   /* As TYPE names it. */
    int64_t expiry_ms;  /* Unix ms; 0: never. */
    struct bytes value; /* An RDB object with its type byte (redis/rdb/object.h). */
    const char *error;  /* Why the value is missing, or NULL. */
    bool has_siblings;  /* The key has further values. */
    /* With `wants_siblings`: all values of such a key, newest first, unless there is an `error`. */
    const struct rdb_sibling *siblings;
    size_t siblings_count;
    bool has_rough_expiry; /* Their expiry times come from TTLs and this machine's clock. */
    uint16_t first_slot, last_slot;
    const char *reason; /* Of a reset: "new", "flush" or "behind". */
};

struct change_visitor {
    void (*visit)(void *context, const struct change *change);
    void *context;
};

/* The result of one read. */
struct consumer_batch {
    size_t changes_count;
    /* The partitions that had changes or could not be checked. If it is 0, every write that the
     * cluster had acknowledged before the read was in an acknowledged batch. */
    uint64_t pending_count;
    /* Nothing has arrived for CONSUMER_STALL_MS, and the pending writes are in no log. They may
     * come only when a member returns, so a subcommand that must end reports CONSUMER_STALLED. */
    bool is_stalled;
};

#define CONSUMER_STALLED                                                                           \
    "changes may be missing: some writes cannot be listed while a replica is down or moving, or "  \
    "a transaction is unfinished. See `ringfort status`, start or remove any member that is "      \
    "down, and run the same command again"

/* The pointers are borrowed. */
struct consumer_options {
    const char *subcommand; /* Its name, for messages. */
    const char *name;       /* Of the consumer. */
    const char *host;       /* A node, which supplies the addresses of the others. */
    int port;
    const struct redis_client_options *client;
    bool saves_position;       /* The last token outlives the process. */
    bool wants_siblings;       /* Changes have the values of all siblings. */
    size_t value_size_max;     /* A larger value is not fetched. */
    struct progress *progress; /* It is cleared before each message. */
};

/* Find the nodes. Return NULL after printing an error. */
struct consumer *consumer_new(const struct consumer_options *options);
/* Close the connection and free the consumer, whose cursor stays in the cluster. NULL is allowed.
 */
void consumer_free(struct consumer *consumer);
/* Return the id of the cluster, which is empty if the user may not read it. */
const char *consumer_cluster_id(const struct consumer *consumer);
/* Return the host of the node that was used last, which the consumer owns, and set `*port`. */
const char *consumer_node(const struct consumer *consumer, int *port);

/* Return whether a request has failed because the cluster has gone back in time. */
bool consumer_is_rolled_back(const struct consumer *consumer);
/* Return whether a saved position shows that the cursor has existed. Creating the cursor saves one,
 * and deleting it removes that. */
bool consumer_has_position(const struct consumer *consumer);

/* The functions below return false or NULL after printing an error that a retry cannot cure, or
 * that has lasted beyond the limit or an interruption. */

/* Set `*exists` to whether the cursor exists and the user may read it. */
MUST_CHECK bool consumer_exists(struct consumer *consumer, bool *exists);
/* Create the cursor unless it exists, and set `*is_new` accordingly. A new cursor delivers all
 * keys first, unless it `starts_now`. Print a warning if an existing one has no saved position. */
MUST_CHECK bool consumer_create(struct consumer *consumer, bool starts_now, bool *is_new);
/* Delete the cursor, even if the cluster has gone back in time, and set `*has_existed`. */
MUST_CHECK bool consumer_delete(struct consumer *consumer, bool *has_existed);
/* Visit one batch in order. If there is none, wait up to `block_ms` for it. */
MUST_CHECK bool consumer_read(struct consumer *consumer, unsigned block_ms,
                              struct change_visitor visitor, struct consumer_batch *batch);
/* Move the cursor past the last batch. Until then, the next read delivers its keys again. That
 * also happens if a node fails meanwhile, which is no error unless it recurs up to the limit. */
MUST_CHECK bool consumer_acknowledge(struct consumer *consumer);
/* Read what PEXPIRETIME returns for `count` keys into `times`. */
MUST_CHECK bool consumer_read_expiries(struct consumer *consumer, unsigned database,
                                       const struct bytes *keys, size_t count, int64_t *times);
/* Set `*is_same` to whether the key of another cluster's change has that state here too. Equal
 * values in different encodings count as different. */
MUST_CHECK bool consumer_has_state(struct consumer *consumer, const struct change *change,
                                   bool *is_same);
/* Set `*count` to the number of keys in a database. */
MUST_CHECK bool consumer_count_keys(struct consumer *consumer, unsigned database, uint64_t *count);
/* Run a command without keys, whose reply must have the hiredis type `type`. The caller frees it.
 */
struct redisReply *consumer_call(struct consumer *consumer, const char *command,
                                 const char *subcommand, int type);
