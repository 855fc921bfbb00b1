/* cli/import/applier.c - applies the source's replication stream to the cluster, exactly once. */
#include "cli/import/applier.h"

#include "cli/bulk/loader.h"
#include "cli/import/recopy.h"
#include "cli/import/replication/expiries.h"
#include "client/clock.h"
#include "redis/rdb/scalar.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>

enum {
    BATCH_COMMANDS_MAX = 1024,
    BATCH_SIZE_MAX = 256 << 10, /* Of the stream; a larger unit is a batch by itself. */
    NAME_SHOWN_MAX = 40,
};

/* This offset marks a command of the recopy queue, which is not part of the stream. */
#define OFFSET_OF_COPY UINT64_MAX

struct applier {
    struct applier_options options;
    struct replication_stream stream;
    struct recopy *recopy;
    struct redis_client *source; /* For check_deletions; NULL until it is needed. */
    struct buf input;            /* The stream from the start of the current batch on. */
    struct buf commands;         /* The current batch: an array of struct replicated. */
    struct arena arena;          /* The memory of the current batch. */
    bool needs_input;            /* `input` ends within a unit. */
    uint64_t applied_offset, commands_count;
};

struct applier *applier_new(const struct applier_options *options)
{
    struct applier *applier = mem_alloc_zero(1, sizeof(*applier));

    applier->options = *options;
    applier->applied_offset = source_link_status(options->link)->start_offset;
    replication_stream_init(&applier->stream, applier->applied_offset, options->database);
    applier->recopy = recopy_new(options->source, options->loader);
    buf_init(&applier->input, SIZE_MAX);
    buf_init(&applier->commands, SIZE_MAX);
    arena_init(&applier->arena, 16384);
    return applier;
}

void applier_free(struct applier *applier)
{
    recopy_free(applier->recopy);
    redis_client_free(applier->source);
    replication_stream_release(&applier->stream);
    buf_release(&applier->input);
    buf_release(&applier->commands);
    arena_release(&applier->arena);
    mem_free(applier);
}

uint64_t applier_offset(const struct applier *applier)
{
    return MIN(applier->applied_offset, recopy_first_offset(applier->recopy));
}

uint64_t applier_commands_count(const struct applier *applier)
{
    return applier->commands_count;
}

/* ---- Results ---- */

static const char *error_of(const redisReply *reply)
{
    return reply->type == REDIS_REPLY_ERROR ? reply->str : NULL;
}

/* Return a copy of error_of that is valid until the batch ends. */
static const char *keep_error(struct applier *applier, const redisReply *reply)
{
    return error_of(reply) == NULL ? NULL : arena_printf(&applier->arena, "%s", reply->str);
}

/* Return "NAME: reason". The text is valid until the batch ends. */
static const char *describe(struct applier *applier, const struct replicated *command,
                            const char *reason)
{
    struct bytes name = command->argv[0];

    if (!bytes_is_alphanumeric(name, "._-")) {
        name = BYTES_LITERAL("?");
    }
    return arena_printf(&applier->arena, "%.*s: %s", (int)MIN(name.size, (size_t)NAME_SHOWN_MAX),
                        (const char *)name.data, reason);
}

/* Record the result of a write, and queue its keys for a new copy if they may be wrong now. */
static void finish_write(struct applier *applier, const struct replicated *write, const char *error,
                         struct expiries_span span)
{
    uint32_t count;
    struct replicated_key *keys = replicated_keys(write, &applier->arena, &count);
    enum expiries_effect effect =
        expiries_write(applier->options.expiries, write, keys, count, span);
    const char *reason = error != NULL                 ? error
                         : effect == EXPIRIES_TOO_LATE ? "the TTL may have ended before it arrived"
                                                       : NULL;

    if (write->offset == OFFSET_OF_COPY) {
        recopy_finish(applier->recopy, error);
        return;
    }
    applier->commands_count++;
    for (uint32_t i = 0; i < count; i++) {
        if (keys[i].database < OPTIONS_DATABASES_COUNT) {
            loader_expect_databases(applier->options.loader, (uint16_t)(1U << keys[i].database));
        }
    }
    for (uint32_t i = 0; i < count && reason == NULL && effect != EXPIRIES_OVERWRITES; i++) {
        reason = recopy_has(applier->recopy, keys[i]) ? "it used a key that may be wrong" : NULL;
    }
    reason = reason == NULL ? NULL : describe(applier, write, reason);
    for (uint32_t i = 0; i < count && reason != NULL; i++) {
        recopy_add(applier->recopy, keys[i], write->offset, reason);
    }
    /* A script can write keys that it has not declared, which no copy would repair. */
    if (error != NULL && (count == 0 || command_has_word("eval evalsha fcall", write->argv[0]))) {
        loader_report(applier->options.loader, "%s", reason);
    }
}

/* ---- Applying ---- */

static bool is_too_large(const struct applier *applier, const struct replicated *write)
{
    return loader_check_arguments(applier->options.loader, write->argv, write->argc) != NULL;
}

static void add_select(struct loader_batch *batch, uint64_t database)
{
    char digits[RDB_INTEGER_TEXT_SIZE];
    const struct bytes argv[] = {BYTES_LITERAL("SELECT"),
                                 rdb_format_integer((int64_t)database, digits)};

    loader_batch_add(batch, argv, ARRAY_COUNT(argv));
}

/* Run the writes to linearizable databases as one transaction, and set their `errors`. Return false
 * if several were refused as a whole, or if the loader has stopped. */
static bool try_transaction(struct applier *applier, const struct replicated *writes, size_t count,
                            const char **errors)
{
    struct loader *loader = applier->options.loader;
    size_t *taken = ARENA_ARRAY(&applier->arena, size_t, count), taken_count = 0;
    uint32_t *positions = ARENA_ARRAY(&applier->arena, uint32_t, count); /* Among the replies. */
    struct loader_batch batch;

    for (size_t i = 0; i < count; i++) {
        if (!loader_is_quorum_database(loader, writes[i].database)) {
            taken[taken_count++] = i;
        }
    }
    if (taken_count == 0) {
        return true;
    }
    loader_batch_init(&batch);
    for (size_t i = 0; i < taken_count; i++) {
        const struct replicated *write = &writes[taken[i]],
                                *next = &writes[taken[(i + 1) % taken_count]];
        positions[i] = batch.count;
        loader_batch_add(&batch, write->argv, write->argc);
        if (next->database != write->database) {
            add_select(&batch, next->database);
        }
    }
    redisReply *reply = loader_transact(loader, (unsigned)writes[taken[0]].database, &batch);
    bool has_run = reply != NULL && (taken_count == 1 || reply->elements == batch.count);
    for (size_t i = 0; has_run && i < taken_count; i++) {
        errors[taken[i]] =
            keep_error(applier, taken_count == 1 ? reply : reply->element[positions[i]]);
    }
    freeReplyObject(reply);
    loader_batch_release(&batch);
    return has_run;
}

/* A `quorum` database has no idempotency tokens, and lacks many commands. A write to it therefore
 * counts as refused, so that its keys are copied again, which is safe to repeat. Send the copies,
 * whose keys differ, and set the `errors` of both. The result is that of try_transaction. */
static bool try_copies(struct applier *applier, const struct replicated *writes, size_t count,
                       const char **errors)
{
    struct loader *loader = applier->options.loader;
    struct buf refused;

    buf_init(&refused, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        const struct replicated *write = &writes[i];
        if (!loader_is_quorum_database(loader, write->database)) {
            continue;
        }
        errors[i] =
            write->offset == OFFSET_OF_COPY ? NULL : "the database has consistency = quorum";
        if (errors[i] == NULL && count == 1) {
            redisReply *reply =
                loader_call(loader, (unsigned)write->database, write->argv, write->argc);
            errors[i] = reply == NULL ? NULL : keep_error(applier, reply);
            freeReplyObject(reply);
        } else if (errors[i] == NULL) {
            (void)loader_try(loader, (unsigned)write->database, write->argv, write->argc,
                             write->argv[0], &refused);
        }
    }
    bool has_run = loader_flush(loader) && refused.size == 0;
    buf_release(&refused);
    return has_run;
}

/* Apply writes. Return false if they must be tried one by one, or if the loader has stopped. */
static bool try_writes(struct applier *applier, const struct replicated *writes, size_t count)
{
    const char **errors = ARENA_ARRAY(&applier->arena, const char *, count);
    struct expiries_span span = {.sent_ms = clock_unix_ms()};

    if (!try_copies(applier, writes, count, errors) ||
        !try_transaction(applier, writes, count, errors)) {
        return false;
    }
    span.done_ms = clock_unix_ms();
    for (size_t i = 0; i < count; i++) {
        finish_write(applier, &writes[i], errors[i], span);
    }
    return true;
}

static void apply_writes(struct applier *applier, const struct replicated *writes, size_t count)
{
    if (count > 0 && !try_writes(applier, writes, count)) {
        for (size_t i = 0; i < count && loader_tick(applier->options.loader); i++) {
            (void)try_writes(applier, &writes[i], 1);
        }
    }
}

static void apply_flush(struct applier *applier, const struct replicated *flush)
{
    struct loader *loader = applier->options.loader;

    if (!source_link_status(applier->options.link)->is_standalone) {
        loader_stop(
            loader, "%s",
            describe(applier, flush,
                     "the source may be one primary of a Redis Cluster, and a flush would "
                     "also delete the keys of the others; empty the cluster and import again"));
        return;
    }
    redisReply *reply = loader_call(loader, (unsigned)flush->database, flush->argv, 1);
    if (reply != NULL && error_of(reply) != NULL) {
        loader_stop(loader, "%s", describe(applier, flush, reply->str));
    }
    expiries_flush(applier->options.expiries, flush);
    applier->commands_count++;
    freeReplyObject(reply);
}

/* All primaries of a Redis Cluster replicate the same change of a library, and the loader can
 * repeat it, so it must succeed if it has already been made. */
static void apply_scripting(struct applier *applier, const struct replicated *change)
{
    const char *name = change->command->name;
    const struct bytes *argv = change->argv;
    uint32_t argc = change->argc;
    struct bytes replacing[] = {argv[0], argv[argc > 1], BYTES_LITERAL("REPLACE"), argv[argc - 1]};

    if (argc == 3 && strcmp(name, "function|load") == 0) {
        argv = replacing;
        argc++;
    } else if (strcmp(name, "function|restore") == 0 &&
               !bytes_equal_nocase(argv[argc - 1], "FLUSH")) {
        replacing[2] = argv[2];
        replacing[3] = BYTES_LITERAL("REPLACE");
        argv = replacing;
        argc = ARRAY_COUNT(replacing);
    }
    const char *error = loader_check_arguments(applier->options.loader, argv, argc);
    redisReply *reply = error != NULL ? NULL : loader_call(applier->options.loader, 0, argv, argc);
    if (reply != NULL) {
        error = error_of(reply);
    }
    if (error != NULL && !redis_error_is(error, REDIS_ERROR_NO_LIBRARY)) {
        loader_report(applier->options.loader, "%s", describe(applier, change, error));
    }
    applier->commands_count++;
    freeReplyObject(reply);
}

/* Handle a command that cannot be part of a transaction. */
static void apply_alone(struct applier *applier, const struct replicated *command)
{
    struct loader *loader = applier->options.loader;
    int64_t now_ms = clock_unix_ms();

    if (command->kind == REPLICATED_WRITE) {
        finish_write(applier, command, loader_check_arguments(loader, command->argv, command->argc),
                     (struct expiries_span){now_ms, now_ms});
    } else if (command->kind == REPLICATED_FLUSH) {
        apply_flush(applier, command);
    } else if (command->kind == REPLICATED_SCRIPTING) {
        apply_scripting(applier, command);
    } else if (command->kind == REPLICATED_FATAL) {
        loader_stop(loader, "cannot follow the source beyond offset %" PRIu64 ": %s",
                    command->offset, describe(applier, command, command->reason));
    } else if (command->argc > 1) {
        uint32_t step = command_has_word("json.mset ts.madd", command->argv[0]) ? 3 : command->argc;
        for (uint32_t i = 1; i < command->argc; i += step) {
            loader_report_key(loader, command->database, command->argv[i],
                              describe(applier, command, command->reason));
        }
    } else {
        loader_report(loader, "%s", describe(applier, command, command->reason));
    }
}

/* A primary that gives a slot away replicates ordinary deletions of its keys. Stop the loader if
 * the batch has one, because the key still exists in the source's cluster. */
static void check_deletions(struct applier *applier, const struct replicated *commands,
                            size_t count)
{
    const struct source_link_status *status = source_link_status(applier->options.link);

    if (!status->is_cluster || status->state != SOURCE_LINK_UP || count == 0) {
        return;
    }
    struct bytes *keys = ARENA_ARRAY(&applier->arena, struct bytes, count);
    size_t keys_count = 0;
    for (size_t i = 0; i < count; i++) {
        if (commands[i].kind == REPLICATED_WRITE && commands[i].offset != OFFSET_OF_COPY &&
            command_has_word("del unlink", commands[i].argv[0])) {
            keys[keys_count++] = commands[i].argv[1]; /* Its other keys have the same slot. */
        }
    }
    if (source_has_moved_key(applier->options.source, &applier->source, keys, keys_count)) {
        loader_stop(applier->options.loader,
                    "cannot follow the source beyond offset %" PRIu64 ": %s",
                    applier->applied_offset, REPLICATED_MOVING_SLOTS);
    }
}

/* Apply the commands of the batch in order. Return false if the loader has stopped. */
static bool apply_batch(struct applier *applier)
{
    const struct replicated *commands = (const void *)applier->commands.data;
    size_t count = applier->commands.size / sizeof(*commands);
    struct loader *loader = applier->options.loader;

    check_deletions(applier, commands, count);
    for (size_t start = 0, end; start < count && loader_tick(loader); start = end + 1) {
        for (end = start; end < count && commands[end].kind == REPLICATED_WRITE &&
                          !is_too_large(applier, &commands[end]);) {
            end++;
        }
        apply_writes(applier, commands + start, end - start);
        if (end < count && loader_tick(loader)) {
            apply_alone(applier, &commands[end]);
        }
    }
    return loader_tick(loader);
}

/* ---- Batches ---- */

/* Add the copies that belong at the current position of the stream. Return their size in bytes. */
static size_t add_copies(struct applier *applier)
{
    struct bytes *argv;
    unsigned database;
    uint32_t argc;
    size_t size = 0;

    while (recopy_next(applier->recopy, applier->stream.offset, &database, &argv, &argc)) {
        struct replicated copy =
            replication_stream_classify(&applier->stream, database, argv, argc);
        ASSERT(copy.kind == REPLICATED_WRITE);
        copy.offset = OFFSET_OF_COPY;
        buf_put(&applier->commands, &copy, sizeof(copy));
        size += argc > 3 ? argv[3].size : 0;
    }
    return size;
}

/* Decode units until the batch is full. Return the result of the last attempt. */
static enum resp_result collect_batch(struct applier *applier)
{
    struct replication_stream *stream = &applier->stream;
    size_t copies_size = add_copies(applier);
    enum resp_result result;
    size_t used = 0;

    do {
        /* Only the first unit may exceed the size of a batch. */
        size_t end =
            used == 0 ? applier->input.size : MIN(applier->input.size, (size_t)BATCH_SIZE_MAX);
        struct bytes rest = {end == 0 ? NULL : applier->input.data + used, end - used};
        result = replication_stream_next(stream, rest, &applier->arena, &applier->commands);
        used = stream->offset - applier->applied_offset;
        copies_size += add_copies(applier);
    } while (result == RESP_REQUEST && used + copies_size < BATCH_SIZE_MAX &&
             applier->commands.size < BATCH_COMMANDS_MAX * sizeof(struct replicated));
    applier->needs_input = result == RESP_MORE && used == 0;
    return result;
}

bool applier_step(struct applier *applier)
{
    struct source_link *link = applier->options.link;
    const struct source_link_status *status = source_link_status(link);
    size_t size_before = applier->input.size;

    /* The reads double, so that a large unit is decoded only a few times. */
    if (applier->needs_input || size_before < BATCH_SIZE_MAX) {
        source_link_read(link, MAX(size_before, (size_t)BATCH_SIZE_MAX), &applier->input);
    }
    bool has_read = applier->input.size > size_before;
    /* A copy waits in memory for its offset, so it is read only when that offset is near. */
    if (status->state == SOURCE_LINK_UP &&
        status->offset - applier->applied_offset < 16 * BATCH_SIZE_MAX) {
        recopy_fetch(applier->recopy, status->id);
    }
    enum resp_result result = collect_batch(applier);
    size_t used = applier->stream.offset - applier->applied_offset;
    bool has_commands = applier->commands.size > 0;
    if (apply_batch(applier)) {
        loader_check_evictions(applier->options.loader);
        applier->applied_offset = applier->stream.offset;
        source_link_advance(link, applier_offset(applier),
                            loader_failures_count(applier->options.loader) == 0);
    }
    if (result == RESP_ERROR) {
        loader_stop(applier->options.loader,
                    "the replication stream is malformed after offset %" PRIu64 ": %s",
                    applier->stream.offset, applier->stream.error);
    }
    if (used > 0) {
        buf_consume(&applier->input, used);
    }
    buf_clear(&applier->commands);
    arena_reset(&applier->arena);
    return has_read || has_commands || used > 0;
}
