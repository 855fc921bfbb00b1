/* cli/bulk/loader.h - writes many commands to a cluster, pipelined over all its nodes.
 *
 * The loader finds the other members through the first node, and spreads the keys over them by
 * slot. It repeats a request through the next node after -TRYAGAIN, -UNCERTAIN, -BUSY, -LOADING, a
 * broken connection or 20 s of silence. If one request fails for two minutes, or an error affects
 * every key (-MISCONF, -NOAUTH), the loader prints the error and stops: all further calls fail.
 * It also stops if a node fails while it loads a function library, which could stop the next node.
 * Any other error is printed with its key and counted, and loading continues.
 *
 * An acknowledged key can still be evicted or flushed. The loader therefore watches
 * the server's evictions (capacity.h), and finally reads a sample of the keys back (key_sample.h).
 *
 * The writes go only as fast as the slowest replica can take them (pace.h).
 *
 * The loader has no thread, so it advances only inside its functions. The requests in flight are
 * limited in number and size, and a call waits while they are at the limit. */
#pragma once

#include "client/progress.h"
#include "client/redis_client.h"

struct capacity;
struct loader;
struct redis_client;
struct rdb_record;

/* How the writers of keys treat a key that exists. */
enum existing_keys {
    /* No application uses the keys yet. They are replaced, in batches and in parts. */
    EXISTING_UNUSED,
    EXISTING_REPLACED, /* Each key is replaced in one step, by an ordinary command. */
    EXISTING_KEPT,     /* Only absent keys are written, each in one step. */
};

struct loader_options {
    const char *subcommand; /* Its name, for error messages. */
    const char *host;       /* The first node. */
    int port;
    const struct redis_client_options *client;
    bool accepts_redis; /* The first node may be a Redis server instead. */
    /* If not NULL, this function is called at least ten times per second, except while a connection
     * is opened. It may call loader_stop. */
    void (*on_tick)(void *context);
    void *context;
    enum existing_keys existing;
    /* If not NULL, this function receives each key that is counted as kept. It must not use the
     * loader. */
    void (*on_kept)(void *context, unsigned database, struct bytes key);
};

/* Receives the reply to loader_ask, which can be an error, with the note that was given. */
struct loader_answer {
    void (*take)(void *context, struct bytes note, const struct redisReply *reply);
    void *context;
};

/* Commands that are encoded for loader_transact. */
struct loader_batch {
    struct buf text;
    uint32_t count;
    bool is_divisible; /* The caller can send less, so exceeding txn-max-time-ms is a refusal. */
};

/* Connect to the cluster. The options' pointers are borrowed. Return NULL after printing an error.
 */
struct loader *loader_new(const struct loader_options *options);
/* Free the loader, and abandon the requests in flight. NULL is allowed. */
void loader_free(struct loader *loader);

/* Queue a command whose key is argv[1]. The command must be safe to repeat, and queued commands can
 * take effect in any order. The arguments are copied, and one that is too large is reported. Return
 * false if the loader has stopped. */
bool loader_send(struct loader *loader, unsigned database, const struct bytes *argv, uint32_t argc);
/* Queue a command like loader_send. If the cluster refuses it, or repeatedly cannot commit it in
 * time, report nothing and append a copy of `note` to `refused`, which must outlive the command. */
bool loader_try(struct loader *loader, unsigned database, const struct bytes *argv, uint32_t argc,
                struct bytes note, struct buf *refused);
/* Queue a check of a key. If the key is absent, append a copy of `note` to `absent`, which must
 * outlive the check. Otherwise count the key as kept. */
bool loader_probe(struct loader *loader, unsigned database, struct bytes key, struct bytes note,
                  struct buf *absent);
/* Queue a command that only reads the key argv[1]. `note` is copied. `answer` must outlive the
 * command, and its function may call the loader only to print. */
bool loader_ask(struct loader *loader, unsigned database, const struct bytes *argv, uint32_t argc,
                struct bytes note, const struct loader_answer *answer);
/* From now on, pass to `on_uncertain` the key of each queued command that is repeated although it
 * may have been applied. NULL ends that. */
void loader_watch_uncertain(struct loader *loader,
                            void (*on_uncertain)(void *context, unsigned database,
                                                 struct bytes key),
                            void *context);
/* Queue a copy of an entry for RF.BULKWRITE (quorum/record/bulk.h), whose key is in `slot`. The
 * entries must come in the order of their stored keys, until loader_end_bulk or loader_flush. */
void loader_add_bulk(struct loader *loader, uint16_t slot, struct bytes entry);
/* Send the queued entries, so that the next one may have any key. */
void loader_end_bulk(struct loader *loader);
/* Return the entries that the cluster has declined since the last call. The caller writes them with
 * ordinary commands, and releases the buffer. */
struct buf loader_take_declined(struct loader *loader);
/* Wait for the replies to all queued commands. Return false if the loader has stopped. */
MUST_CHECK bool loader_flush(struct loader *loader);
/* Declare that keys will be written again, as the changes of a source are followed. */
void loader_require_order(struct loader *loader);
/* Declare that the writes must keep up with a live source, so that they wait for no replica. */
void loader_end_pacing(struct loader *loader);

/* Initialize an empty batch. */
void loader_batch_init(struct loader_batch *batch);
/* Free the batch's memory. It is then empty, and can be used again. */
void loader_batch_release(struct loader_batch *batch);
/* Append a command. */
void loader_batch_add(struct loader_batch *batch, const struct bytes *argv, uint32_t argc);
/* Run a command that is safe to repeat, and return its reply, which can be an error. The caller
 * frees the reply. Return NULL if the loader has stopped. */
struct redisReply *loader_call(struct loader *loader, unsigned database, const struct bytes *argv,
                               uint32_t argc);
/* Run a command that only reads, like loader_call. */
struct redisReply *loader_read(struct loader *loader, unsigned database, const struct bytes *argv,
                               uint32_t argc);
/* Run a command like loader_call, but stop the loader and return NULL if the reply is an error. */
struct redisReply *loader_require(struct loader *loader, unsigned database,
                                  const struct bytes *argv, uint32_t argc);
/* Run a batch exactly once, as one transaction with an idempotency token. The result is like that
 * of loader_call: the command's reply if the batch has one command, and otherwise that of EXEC. A
 * batch that contains SELECT must end in `database`. Redis has no tokens, so there the loader stops
 * if the outcome is unknown. */
struct redisReply *loader_transact(struct loader *loader, unsigned database,
                                   const struct loader_batch *batch);
/* Give the key `from` the name `to` with loader_transact, and return the reply of the renaming. An
 * existing key `to` stays if `keeps` is set. Otherwise it is deleted, even if `from` is missing. */
struct redisReply *loader_rename(struct loader *loader, unsigned database, struct bytes from,
                                 struct bytes to, bool keeps);

/* Return the Unix time in ms by the clock that is furthest behind: this machine's, the cluster's or
 * the source's. A key has expired only if it has by this time. */
int64_t loader_now_ms(const struct loader *loader);
/* Tell the loader by how many ms the source's clock is ahead of this machine's. */
void loader_set_source_lead(struct loader *loader, int64_t lead_ms);
/* Return by how many ms the cluster's clock is certainly ahead of this machine's. The result is
 * negative if it is behind, and 0 if the user may not run INFO. */
int64_t loader_clock_lead_ms(const struct loader *loader);
/* Return true if a key would expire at once only because the cluster's clock is far ahead. */
bool loader_expires_early(const struct loader *loader, int64_t expiry_ms);
/* Return the figures that the loader has last read. */
const struct capacity *loader_capacity(const struct loader *loader);

/* Declare that the key of `record`, which has not expired, is about to be written. Report
 * it if loader_expires_early. */
void loader_expect_key(struct loader *loader, const struct rdb_record *record);
/* Declare that a key is about to be deleted, so that loader_verify does not take it for lost. */
void loader_expect_deletion(struct loader *loader, unsigned database, struct bytes key);
/* Declare that any key in the databases with these bits may have been written. */
void loader_expect_databases(struct loader *loader, uint16_t databases);
/* Report a failure if expected keys may have been evicted. This asks the cluster at most once a
 * second, for a caller that runs for a long time. */
void loader_check_evictions(struct loader *loader);
/* Wait for all commands and for the replicas that are behind, and report failures if expected keys
 * are gone or will be evicted. After
 * loader_require_order, a key is expected only if it exists in `source`, which is borrowed, and is
 * NULL otherwise. Return false if the loader has stopped. */
MUST_CHECK bool loader_verify(struct loader *loader, struct redis_client *source);

/* Print that a key was not loaded, and count it as a failure. */
void loader_report_key(struct loader *loader, uint64_t database, struct bytes key,
                       const char *reason);
/* Print a message that counts as no failure. */
void loader_warn(struct loader *loader, const char *format, ...) PRINTF_LIKE(2, 3);
/* Print a warning about a key that is loaded. */
void loader_warn_key(struct loader *loader, uint64_t database, struct bytes key, const char *text);
/* Print that something other than a key was not loaded, and count it as a failure. */
void loader_report(struct loader *loader, const char *format, ...) PRINTF_LIKE(2, 3);
/* Print an error and stop the loader, unless it has already stopped. */
void loader_stop(struct loader *loader, const char *format, ...) PRINTF_LIKE(2, 3);
/* Call `on_tick`, for a caller that is busy elsewhere. Return false if the loader has stopped. */
bool loader_tick(struct loader *loader);
/* Return NULL if the nodes accept arguments of these sizes. Otherwise return the reason, which is
 * valid until the next call. A node would close the connection instead of running the command. */
const char *loader_check_arguments(struct loader *loader, const struct bytes *argv, size_t argc);
/* Return the cluster's max-value-bytes, or 512 MB if the user may not read it. */
size_t loader_value_size_max(const struct loader *loader);
/* Return true if a database has consistency = quorum, as far as the user may read the options. */
bool loader_is_quorum_database(const struct loader *loader, uint64_t database);
/* Return the cluster's quorum-collection-max-bytes. */
size_t loader_collection_size_max(const struct loader *loader);
/* Return whether the loader writes to a Redis server. */
bool loader_is_redis(const struct loader *loader);
/* Return the feature level of the cluster, or UINT_MAX if the user may not read it. */
unsigned loader_feature_level(const struct loader *loader);
/* Stop the loader, and return false, if it writes to a Redis server. */
MUST_CHECK bool loader_require_ringfort(struct loader *loader);
/* Return the id of the cluster or of the Redis process, which is empty if it is unknown. */
const char *loader_data_id(const struct loader *loader);
/* Return the option `existing`. */
enum existing_keys loader_existing(const struct loader *loader);
/* Return true if a value that is written in parts should get its name last, so that an interruption
 * leaves no key that looks complete. A follower writes such a key again instead. */
bool loader_hides_parts(const struct loader *loader);
/* Count a key that was kept. The loader itself counts those that refuse SET NX or RESTORE. */
void loader_keep_key(struct loader *loader, unsigned database, struct bytes key);
/* Return the number of keys that were kept. */
uint64_t loader_kept_count(const struct loader *loader);
/* Return the number of failures that were reported. */
uint64_t loader_failures_count(const struct loader *loader);
/* Return the progress line, which the loader clears before it prints. */
struct progress *loader_progress(struct loader *loader);
