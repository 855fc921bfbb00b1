#include "cli/follower/follower.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/changes/consumer.h"
#include "cli/follower/cut_over.h"
#include "cli/follower/key_file.h"
#include "cli/follower/large_keys.h"
#include "cli/follower/stale_keys.h"
#include "client/clock.h"
#include "client/interrupt.h"
#include "quorum/record/cursor.h"
#include "redis/rdb/file.h"
#include "redis/types/generic/export.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    LARGE_SIZE = 2 << 20,   /* A larger value is left to large_keys.h. */
    LARGE_KEYS_MAX = 10000, /* The stream is not read while so many are waiting. */
    LARGE_PAUSE_MS = 1000,  /* Between two rounds, because a snapshot briefly delays writes. */
    TURN_MS = 50,           /* The least time that a round gets between two batches. */
    BLOCK_MS = 250,
    /* For how long changes may keep arriving after an interruption. A stall shows before that. */
    DRAIN_MS = CONSUMER_STALL_MS + 5000,
    FEW_KEYS = 10, /* A database that shrinks by fewer keys does not count as emptied. */
};

/* What the changes of the current batch have left to do. */
struct batch {
    struct map keys; /* A set of the hashes of the keys that are being written. */
    struct buf
        expiries; /* For each of them with a TTL: database u8 | time be64 | size be32 | key */
    bool is_new;  /* The batch is among the first of a new consumer. */
    bool has_functions;
};

struct follower {
    struct follower_options options;
    char name[WORK_LIST_NAME_MAX + 1];
    char mark_name[WORK_LIST_NAME_MAX + 1]; /* Of the consumer in the target: see cut_over.h. */
    struct loader *loader, *large_loader;
    struct consumer *consumer;
    struct work_list work_list;
    struct stale_keys stale;
    struct large_keys *large;
    struct key_file file;
    struct batch batch;
    uint16_t used_databases;      /* Those of the target that may have keys. */
    uint16_t guarded_databases;   /* Those that no reset may empty until the run has caught up. */
    enum cut_over_state cut_over; /* Of the target, at the start. */
    struct map siblings;          /* A set of the hashes of the work list's keys with siblings. */
    bool is_exact; /* The target must lose what the source lacks, even if it is new. */
    uint64_t keys_counts[QUORUM_DATABASES]; /* Of the target, at the start. */
    struct buf functions; /* The libraries that the target was last given, as FUNCTION DUMP. */

    struct consumer_batch last; /* The result of the last read. */
    uint64_t changes_count;
    bool was_incomplete;     /* An earlier run has left something out. */
    uint64_t noted_failures; /* Those of `loader` that the work list knows of. */
    uint64_t interrupted_ms; /* When the interruption was noticed, or 0. */
    bool is_last_read_final; /* The last read began after the interruption. */
    uint64_t next_round_ms, next_turn_ms;
    bool has_failed;
};

static bool is_incomplete(const struct follower *follower)
{
    return follower->was_incomplete || loader_failures_count(follower->loader) > 0 ||
           loader_failures_count(follower->large_loader) > 0;
}

/* Return true if the target has everything that the source can deliver at present. */
static bool is_drained(const struct follower *follower)
{
    return (follower->last.pending_count == 0 || follower->last.is_stalled) &&
           follower->last.changes_count == 0 && large_keys_count(follower->large) == 0 &&
           !stale_keys_are_pending(&follower->stale);
}

static bool has_caught_up(const struct follower *follower)
{
    return is_drained(follower) && !follower->last.is_stalled;
}

/* ---- Keys ---- */

static void delete_key(struct follower *follower, unsigned database, struct bytes key)
{
    const struct bytes argv[] = {BYTES_LITERAL("UNLINK"), key};

    if ((follower->used_databases >> database & 1) != 0) {
        loader_expect_deletion(follower->loader, database, key);
        (void)loader_send(follower->loader, database, argv, ARRAY_COUNT(argv));
    }
}

/* Write the collected keys. The loader skips those that have expired by now, so their earlier
 * values are deleted afterwards. */
static bool write_keys(struct follower *follower)
{
    struct batch *batch = &follower->batch;
    bool is_done = key_file_load(&follower->file);
    int64_t now_ms = loader_now_ms(follower->loader);

    for (struct reader in = reader_of(buf_bytes(&batch->expiries)); reader_left(&in) > 0;) {
        unsigned database = reader_u8(&in);
        int64_t expiry_ms = (int64_t)reader_be64(&in);
        struct bytes key = reader_bytes(&in, reader_be32(&in));
        if (expiry_ms <= now_ms) {
            delete_key(follower, database, key);
        }
    }
    buf_clear(&batch->expiries);
    map_release(&batch->keys);
    map_init(&batch->keys);
    return is_done && loader_flush(follower->loader);
}

/* Append a key with all its siblings. Return when the last of them expires, or 0 for never. */
static int64_t add_siblings(struct buf *out, const struct change *change)
{
    const struct rdb_sibling *newest = &change->siblings[0];
    struct buf older;

    buf_init(&older, SIZE_MAX);
    for (size_t i = change->siblings_count - 1; i > 0; i--) {
        rdb_sibling_put(&older, change->siblings[i]);
    }
    rdb_file_put_siblings(out, buf_bytes(&older));
    rdb_file_put_key(out, change->key, newest->expiry_ms, RDB_TYPE_STRING);
    rdb_put_string(out, newest->value);
    int64_t last_ms = rdb_record_last_expiry_ms(
        &(struct rdb_record){.expiry_ms = newest->expiry_ms, .siblings = buf_bytes(&older)});
    buf_release(&older);
    return last_ms;
}

static void add_value(struct follower *follower, const struct change *change)
{
    struct buf *out = key_file_buffer(&follower->file), *expiries = &follower->batch.expiries;
    int64_t expiry_ms = change->expiry_ms;

    rdb_file_put_database(out, (unsigned)change->database);
    if (change->siblings_count > 1 && !loader_is_redis(follower->loader)) {
        expiry_ms = add_siblings(out, change);
    } else {
        rdb_file_put_key(out, change->key, change->expiry_ms, change->value.data[0]);
        buf_put(out, change->value.data + 1, change->value.size - 1);
    }
    if (expiry_ms != 0) {
        buf_put_u8(expiries, (uint8_t)change->database);
        buf_put_be64(expiries, (uint64_t)expiry_ms);
        buf_put_be32(expiries, (uint32_t)change->key.size);
        buf_put_bytes(expiries, change->key);
    }
}

/* Redis gets only the newest sibling. The application may yet merge them, so they are only reported
 * at the end. */
static void note_siblings(struct follower *follower, const struct change *change, uint64_t hash)
{
    const struct work_list_entry entry = {(unsigned)change->database, WORK_LIST_SIBLINGS,
                                          change->key};

    if (change->kind == CHANGE_SET && change->has_siblings && loader_is_redis(follower->loader)) {
        (void)map_set(&follower->siblings, hash, follower);
        work_list_add(&follower->work_list, entry);
    } else if (map_remove(&follower->siblings, hash) != NULL) {
        work_list_remove(&follower->work_list, entry);
    }
}

static void on_key(struct follower *follower, const struct change *change)
{
    unsigned database = (unsigned)change->database;
    uint64_t hash = hash_seeded(change->key, database);

    if (work_list_owns(&follower->work_list, change->key)) {
        return;
    }
    follower->changes_count++;
    if (change->kind == CHANGE_SET) {
        follower->used_databases |= (uint16_t)(1U << database);
        stale_keys_on_write(&follower->stale, database, change->key);
    }
    note_siblings(follower, change, hash);
    /* The snapshot from which large keys are read has exact expiry times. */
    if (change->error != NULL || change->has_rough_expiry ||
        large_keys_has(follower->large, database, change->key)) {
        large_keys_add(follower->large, database, change->key);
        return;
    }
    /* The loader's commands can overtake each other, so the same key must wait for them. */
    if (map_get(&follower->batch.keys, hash) != NULL && !write_keys(follower)) {
        return;
    }
    (void)map_set(&follower->batch.keys, hash, follower);
    if (change->kind == CHANGE_SET) {
        add_value(follower, change);
    } else {
        delete_key(follower, database, change->key);
    }
}

/* ---- Resets ---- */

static void refuse(struct follower *follower, const char *reason)
{
    loader_stop(follower->loader,
                "%s. Following could destroy data in the target, so the import has stopped. If the "
                "source's keys are to replace those of the target, add `--overwrite`",
                reason);
}

/* A new consumer has written nothing yet, and leaves the target's other keys alone. */
static void on_reset(struct follower *follower, const struct change *change)
{
    bool is_flush = strcmp(change->reason, "flush") == 0;

    if (strcmp(change->reason, "new") == 0) {
        follower->batch.is_new = true;
        return;
    }
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        if (change->database != CHANGE_ALL_DATABASES && change->database != (int)database) {
            continue;
        }
        if ((follower->guarded_databases >> database & 1) != 0 &&
            (is_flush || follower->cut_over != CUT_OVER_UNCHANGED)) {
            refuse(follower,
                   is_flush ? "the source has been flushed since the last run"
                            : "the source no longer knows what has changed since the last run");
            return;
        }
        if ((follower->used_databases >> database & 1) != 0) {
            large_keys_invalidate(follower->large, database);
            stale_keys_add(&follower->stale, database,
                           (struct stale_slots){change->first_slot, change->last_slot, is_flush});
        }
    }
}

/* ---- Functions ---- */

static bool copy_functions(struct follower *follower)
{
    redisReply *dump = consumer_call(follower->consumer, "FUNCTION", "DUMP", REDIS_REPLY_STRING);

    if (dump == NULL) {
        return false;
    }
    const struct bytes argv[] = {
        BYTES_LITERAL("FUNCTION"), BYTES_LITERAL("RESTORE"), redis_reply_bytes(dump),
        bytes_of(follower->batch.is_new && !follower->is_exact ? "REPLACE" : "FLUSH")};
    if (!bytes_equal(argv[2], buf_bytes(&follower->functions))) {
        const char *error = loader_check_arguments(follower->loader, argv, ARRAY_COUNT(argv));
        redisReply *reply =
            error != NULL ? NULL : loader_call(follower->loader, 0, argv, ARRAY_COUNT(argv));
        if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
            error = reply->str;
        }
        if (error != NULL) {
            loader_report(follower->loader, "the function libraries: %s", error);
        }
        freeReplyObject(reply);
        buf_clear(&follower->functions);
        buf_put_bytes(&follower->functions, argv[2]);
    }
    freeReplyObject(dump);
    return true;
}

/* ---- The stream ---- */

static void visit(void *context, const struct change *change)
{
    struct follower *follower = context;

    if (change->kind == CHANGE_SET || change->kind == CHANGE_DELETE) {
        on_key(follower, change);
    } else if (change->kind == CHANGE_RESET) {
        on_reset(follower, change);
    } else if (change->kind == CHANGE_FUNCTIONS) {
        follower->batch.has_functions = true;
    }
}

static bool end_batch(struct follower *follower)
{
    struct batch *batch = &follower->batch;
    bool is_done = write_keys(follower) && (!batch->has_functions || copy_functions(follower));

    batch->is_new = batch->has_functions = false;
    return is_done;
}

static bool note_failures(struct follower *follower)
{
    loader_expect_databases(follower->loader, follower->used_databases);
    loader_check_evictions(follower->loader);
    if (follower->noted_failures < loader_failures_count(follower->loader)) {
        follower->noted_failures = loader_failures_count(follower->loader);
        work_list_add(&follower->work_list, (struct work_list_entry){.kind = WORK_LIST_INCOMPLETE});
    }
    return loader_tick(follower->loader);
}

static void show_progress(struct follower *follower)
{
    struct progress *progress = loader_progress(follower->loader);
    const char *warning = is_incomplete(follower) ? "; INCOMPLETE" : "";

    if (has_caught_up(follower)) {
        progress_printf(progress, "following: lag 0, caught up; %" PRIu64 " changes applied%s",
                        follower->changes_count, warning);
    } else {
        progress_printf(progress,
                        "following: %" PRIu64 " partitions and %zu large keys to copy%s; %" PRIu64
                        " changes applied%s",
                        follower->last.pending_count, large_keys_count(follower->large),
                        stale_keys_are_pending(&follower->stale) ? ", old keys to delete" : "",
                        follower->changes_count, warning);
    }
}

/* Apply one batch, and advance the scan for stale keys. */
static void take_turn(struct follower *follower, bool may_block)
{
    bool is_idle = follower->last.changes_count == 0 && !stale_keys_are_pending(&follower->stale);
    bool is_done = true;

    if (large_keys_count(follower->large) < LARGE_KEYS_MAX) {
        follower->is_last_read_final = interrupt_is_requested();
        is_done = consumer_read(follower->consumer, may_block && is_idle ? BLOCK_MS : 0,
                                (struct change_visitor){visit, follower}, &follower->last) &&
                  end_batch(follower) && note_failures(follower) &&
                  consumer_acknowledge(follower->consumer);
    }
    if (is_done && follower->last.pending_count == 0) {
        follower->guarded_databases = 0;
        loader_end_pacing(follower->loader); /* The copy has ended, and the live phase begins. */
    }
    /* A flush would remove the other entries of the work list. */
    bool may_flush = large_keys_count(follower->large) == 0 && !is_incomplete(follower);
    follower->has_failed =
        !is_done || !stale_keys_step(&follower->stale, may_flush) || !note_failures(follower);
    follower->next_turn_ms = clock_now_ms() + TURN_MS;
    show_progress(follower);
}

/* The work that is left when the stream has ended is finite, so it has no time limit. */
static void on_tick(void *context)
{
    struct follower *follower = context;

    if (!interrupt_is_requested()) {
        return;
    }
    if (follower->interrupted_ms == 0) {
        progress_clear(loader_progress(follower->loader));
        fprintf(stderr, "catching up; a second signal ends the import at once\n");
        follower->interrupted_ms = clock_now_ms();
        loader_end_pacing(follower->loader);
        loader_end_pacing(follower->large_loader);
    }
    if (follower->last.pending_count > 0 && !follower->last.is_stalled &&
        clock_now_ms() - follower->interrupted_ms > DRAIN_MS) {
        loader_stop(follower->loader,
                    "the target has not caught up within %d s of the signal; stop the writes to "
                    "the source, and run the same command to resume",
                    DRAIN_MS / 1000);
    }
}

/* The stream takes turns with a round of large keys. */
static void on_large_tick(void *context)
{
    struct follower *follower = context;

    if (!follower->has_failed && clock_now_ms() >= follower->next_turn_ms) {
        take_turn(follower, false /* may_block */);
    }
    if (follower->has_failed) {
        loader_stop(follower->large_loader, "a large key was not finished");
    }
}

static void copy_large_keys(struct follower *follower)
{
    struct cluster_snapshot_options source = {.subcommand = "import",
                                              .client = follower->options.source->options,
                                              .ignores_interrupt =
                                                  true /* on_tick ends the work. */};

    source.host = consumer_node(follower->consumer, &source.port);
    follower->has_failed = !large_keys_copy(follower->large, &source) || follower->has_failed;
    follower->next_round_ms = clock_now_ms() + LARGE_PAUSE_MS;
}

static void follow(struct follower *follower)
{
    bool has_told = false;

    while (!follower->has_failed && !(follower->is_last_read_final && is_drained(follower))) {
        size_t large_count = large_keys_count(follower->large);
        if (large_count >= LARGE_KEYS_MAX ||
            (large_count > 0 && clock_now_ms() >= follower->next_round_ms)) {
            copy_large_keys(follower);
        }
        if (!follower->has_failed) {
            take_turn(follower, true /* may_block */);
        }
        if (!has_told && !follower->has_failed && has_caught_up(follower)) {
            has_told = true;
            loader_end_pacing(follower->large_loader);
            progress_clear(loader_progress(follower->loader));
            printf("The target has caught up after %" PRIu64 " changes.\n",
                   follower->changes_count);
            (void)fflush(stdout);
        }
    }
}

/* ---- Starting ---- */

/* Count the keys of the target. Redis may have fewer databases, so they are not selected one by
 * one. */
static void find_used_databases(struct follower *follower)
{
    struct loader *loader = follower->loader;
    const struct bytes info[] = {BYTES_LITERAL("INFO"), BYTES_LITERAL("keyspace")};
    const struct bytes size = BYTES_LITERAL("DBSIZE");
    redisReply *keyspace = loader_is_redis(loader) ? loader_require(loader, 0, info, 2) : NULL;

    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        redisReply *count = keyspace != NULL ? NULL : loader_require(loader, database, &size, 1);
        char field[8], value[32];
        snprintf(field, sizeof(field), "db%u", database);
        if (redis_reply_info_field(keyspace, field, value, sizeof(value))) {
            follower->keys_counts[database] =
                strtoull(value + strcspn(value, "0123456789"), NULL, 10);
        } else if (count != NULL) {
            follower->keys_counts[database] = (uint64_t)count->integer;
        }
        if (follower->keys_counts[database] > 0) {
            follower->used_databases |= (uint16_t)(1U << database);
        }
        freeReplyObject(count);
    }
    freeReplyObject(keyspace);
}

static void on_work_list_entry(void *context, struct work_list_entry entry)
{
    struct follower *follower = context;

    if (entry.kind == WORK_LIST_STALE_KEYS) {
        stale_keys_add(&follower->stale, entry.database,
                       (struct stale_slots){.last = SLOTS_COUNT - 1});
    } else if (entry.kind == WORK_LIST_LARGE_KEY && entry.key.size <= KEY_USER_MAX) {
        large_keys_add(follower->large, entry.database, entry.key);
    } else if (entry.kind == WORK_LIST_SIBLINGS && !loader_is_redis(follower->loader) &&
               entry.key.size <= KEY_USER_MAX) {
        /* A run of version 2.3 has copied only the newest sibling. */
        large_keys_add(follower->large, entry.database, entry.key);
        work_list_remove(&follower->work_list, entry);
    } else if (entry.kind == WORK_LIST_SIBLINGS) {
        (void)map_set(&follower->siblings, hash_seeded(entry.key, entry.database), follower);
    } else if (entry.kind == WORK_LIST_INCOMPLETE) {
        follower->was_incomplete = true;
    }
}

static struct consumer_options mark_of(struct follower *follower)
{
    return (struct consumer_options){.subcommand = "import",
                                     .name = follower->mark_name,
                                     .host = follower->options.host,
                                     .port = follower->options.port,
                                     .client = follower->options.client,
                                     .value_size_max = LARGE_SIZE,
                                     .progress = loader_progress(follower->loader)};
}

/* A source that was emptied key by key sends no reset, so only its size shows that. */
static bool check_sizes(struct follower *follower)
{
    uint64_t counts[QUORUM_DATABASES], total = 0;
    char reason[128];

    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        if (!consumer_count_keys(follower->consumer, database, &counts[database])) {
            return false;
        }
        total += counts[database];
    }
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        uint64_t ours = follower->keys_counts[database], theirs = counts[database];
        if (2 * theirs < ours && (total == 0 || ours - theirs >= FEW_KEYS)) {
            snprintf(reason, sizeof(reason),
                     "database %u has %" PRIu64 " keys in the target, and only %" PRIu64
                     " in the source",
                     database, ours, theirs);
            refuse(follower, reason);
            return false;
        }
    }
    return true;
}

/* Return true if nothing shows that resuming would destroy data of the target, which has keys. */
static bool may_resume(struct follower *follower)
{
    const struct consumer_options mark = mark_of(follower);
    bool exists;

    if (!consumer_exists(follower->consumer, &exists)) {
        return false;
    }
    if (!exists) {
        refuse(follower, "the target is not empty, and the source has no consumer for it");
        return false;
    }
    if (!loader_is_redis(follower->loader) &&
        !cut_over_check(&mark, follower->consumer, &follower->cut_over)) {
        return false;
    }
    if (follower->cut_over == CUT_OVER_WRITTEN) {
        refuse(follower, "the target has been written to since the last run caught up and stopped");
        return false;
    }
    follower->guarded_databases = follower->used_databases;
    return check_sizes(follower);
}

/* If the source has lost the position that an earlier run had, any key of the target may be stale.
 */
static bool prepare_to_overwrite(struct follower *follower)
{
    bool exists;

    if (!consumer_exists(follower->consumer, &exists) &&
        !consumer_is_rolled_back(follower->consumer)) {
        return false;
    }
    follower->is_exact = !exists && consumer_has_position(follower->consumer);
    for (unsigned database = 0; database < QUORUM_DATABASES && follower->is_exact; database++) {
        if ((follower->used_databases >> database & 1) != 0) {
            stale_keys_add(&follower->stale, database,
                           (struct stale_slots){.last = SLOTS_COUNT - 1});
        }
    }
    if (!exists && !follower->is_exact) {
        fprintf(stderr, "ringfort import: warning: the target is not empty, and keeps the keys "
                        "that the source lacks; for an exact copy, empty it and start again\n");
    }
    return loader_tick(follower->loader);
}

/* Create or resume the consumer. An empty target needs everything, whatever it had before. */
static bool open_stream(struct follower *follower)
{
    const struct source *source = follower->options.source;
    const struct consumer_options mark = mark_of(follower);
    bool is_new, has_existed;

    find_used_databases(follower);
    bool is_empty = follower->used_databases == 0;
    if (!loader_tick(follower->loader) ||
        (!is_empty &&
         !(follower->options.overwrites ? prepare_to_overwrite : may_resume)(follower))) {
        return false;
    }
    if (!loader_is_redis(follower->loader) && !cut_over_unmark(&mark)) {
        return false;
    }
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        if ((follower->used_databases >> database & 1) != 0) {
            work_list_read(&follower->work_list, database, on_work_list_entry, follower);
        }
    }
    if (!loader_tick(follower->loader) ||
        ((is_empty || follower->is_exact) && !consumer_delete(follower->consumer, &has_existed)) ||
        !consumer_create(follower->consumer, false /* starts_now */, &is_new)) {
        return false;
    }
    printf("Following %s:%d as the %s consumer %s. Stop with Ctrl-C.\n", source->host, source->port,
           is_new ? "new" : "existing", follower->name);
    (void)fflush(stdout);
    return true;
}

static struct loader *open_loader(struct follower *follower, void (*tick)(void *context))
{
    const struct follower_options *options = &follower->options;
    struct loader *loader = loader_new(&(struct loader_options){.subcommand = "import",
                                                                .host = options->host,
                                                                .port = options->port,
                                                                .client = options->client,
                                                                .accepts_redis = true,
                                                                .on_tick = tick,
                                                                .context = follower});

    if (loader != NULL) {
        loader_require_order(loader);
    }
    return loader;
}

static bool open_connections(struct follower *follower)
{
    const struct follower_options *options = &follower->options;

    if ((follower->loader = open_loader(follower, on_tick)) == NULL ||
        (follower->large_loader = open_loader(follower, on_large_tick)) == NULL) {
        return false;
    }
    const char *id = loader_data_id(follower->loader);
    if (options->name != NULL) {
        snprintf(follower->name, sizeof(follower->name), "%s", options->name);
    } else if (id[0] != '\0') {
        snprintf(follower->name, sizeof(follower->name), "import-%.16s", id);
    } else {
        loader_stop(follower->loader, "the target's user may not run RF.STATUS or INFO, so the "
                                      "consumer needs a name from --name");
        return false;
    }
    snprintf(follower->mark_name, sizeof(follower->mark_name), CURSOR_CUT_OVER_PREFIX "%.110s",
             follower->name);
    follower->consumer =
        consumer_new(&(struct consumer_options){.subcommand = "import",
                                                .name = follower->name,
                                                .host = options->source->host,
                                                .port = options->source->port,
                                                .client = &options->source->options,
                                                .saves_position = true,
                                                .wants_siblings = true,
                                                .value_size_max = LARGE_SIZE,
                                                .progress = loader_progress(follower->loader)});
    if (follower->consumer != NULL && id[0] != '\0' &&
        strcmp(consumer_cluster_id(follower->consumer), id) == 0) {
        loader_stop(follower->loader,
                    "the source and the target are the same cluster; select the target with -h "
                    "and -p");
    }
    return follower->consumer != NULL && loader_tick(follower->loader);
}

/* Check that the target still has what it was given. That also shows if an idle Redis server has
 * restarted. A silent node leaves nothing missing for a later run, so it is not noted. */
static bool verify(struct follower *follower)
{
    struct loader *loader = follower->loader;
    int port;
    const char *host = consumer_node(follower->consumer, &port);
    struct redis_client *source =
        redis_client_connect(host, port, &follower->options.source->options);

    freeReplyObject(loader_require(loader, 0, (struct bytes[]){BYTES_LITERAL("PING")}, 1));
    bool is_running = loader_verify(loader, source) && note_failures(follower);
    redis_client_free(source);
    return is_running && loader_tick(loader);
}

static void visit_work_lists(struct follower *follower,
                             void (*on_entry)(void *context, struct work_list_entry entry))
{
    for (unsigned database = 0; database < QUORUM_DATABASES && !follower->has_failed; database++) {
        if ((follower->used_databases >> database & 1) != 0) {
            work_list_read(&follower->work_list, database, on_entry, follower);
        }
    }
}

/* A key that has expired or was flushed has caused no change of its own. */
static void report_siblings(void *context, struct work_list_entry entry)
{
    struct follower *follower = context;
    int64_t expiry;

    if (entry.kind != WORK_LIST_SIBLINGS || follower->has_failed) {
        return;
    }
    if (!consumer_read_expiries(follower->consumer, entry.database, &entry.key, 1, &expiry)) {
        follower->has_failed = true;
    } else if (expiry == -2) {
        work_list_remove(&follower->work_list, entry);
    } else {
        loader_report_key(follower->loader, entry.database, entry.key,
                          "only the newest sibling is copied; merge the siblings in the source, "
                          "and run the same command again");
    }
}

/* Report what the target lacks because of the source's present state. A later run can make up for
 * it, so the work list does not note it as incomplete. */
static void report_omissions(struct follower *follower)
{
    const struct bytes marker = BYTES_LITERAL(RESTORE_MARKER_KEY);
    int64_t expiry;

    if (follower->last.is_stalled) {
        loader_report(follower->loader, "in the source, " CONSUMER_STALLED);
    }
    visit_work_lists(follower, report_siblings);
    if (follower->has_failed || !loader_tick(follower->loader) ||
        !consumer_read_expiries(follower->consumer, 0, &marker, 1, &expiry)) {
        follower->has_failed = true;
    } else if (expiry != -2) {
        loader_report(follower->loader,
                      "a restore into the source has not finished, so keys may be missing");
    }
}

static enum follower_result run(struct follower *follower)
{
    const char *directory = follower->options.temporary_directory;

    work_list_init(&follower->work_list, follower->loader, follower->name);
    follower->stale.consumer = follower->consumer;
    follower->stale.work_list = &follower->work_list;
    follower->large = large_keys_new(
        &(struct large_keys_options){&follower->work_list, follower->large_loader, directory});
    follower->stale.large = follower->large;
    key_file_init(&follower->file, follower->loader, directory);
    follower->last = (struct consumer_batch){.changes_count = 1};
    follower->has_failed = !open_stream(follower);
    follow(follower);
    follower->has_failed = follower->has_failed || !verify(follower);
    if (!follower->has_failed) {
        report_omissions(follower);
    }
    progress_clear(loader_progress(follower->loader));
    key_file_release(&follower->file);
    large_keys_free(follower->large);
    if (follower->has_failed) {
        if (consumer_is_rolled_back(follower->consumer)) {
            refuse(follower, "the target has writes that the source has lost");
        }
        return FOLLOWER_FAILED;
    }
    const struct consumer_options mark = mark_of(follower);
    if (!loader_is_redis(follower->loader) && !cut_over_mark(&mark)) {
        fprintf(stderr, "ringfort import: warning: a later run will not notice if others have "
                        "written to the target\n");
    }
    printf("Stopped with %s after %" PRIu64 " changes. The same command resumes. If it is "
           "not needed again, run `ringfort changes --delete %s` on the source.\n",
           follower->last.is_stalled ? "writes pending" : "a lag of 0", follower->changes_count,
           follower->name);
    return is_incomplete(follower) ? FOLLOWER_INCOMPLETE : FOLLOWER_CAUGHT_UP;
}

enum follower_result follower_run(const struct follower_options *options)
{
    struct follower *follower = mem_alloc_zero(1, sizeof(*follower));

    follower->options = *options;
    map_init(&follower->batch.keys);
    map_init(&follower->siblings);
    buf_init(&follower->batch.expiries, SIZE_MAX);
    buf_init(&follower->functions, SIZE_MAX);
    enum follower_result result = open_connections(follower) ? run(follower) : FOLLOWER_FAILED;
    buf_release(&follower->functions);
    buf_release(&follower->batch.expiries);
    map_release(&follower->batch.keys);
    map_release(&follower->siblings);
    consumer_free(follower->consumer);
    loader_free(follower->large_loader);
    loader_free(follower->loader);
    mem_free(follower);
    return result;
}
