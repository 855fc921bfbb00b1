/* cli/import/follower.c - applies the source's replication stream to the cluster, exactly once. */
#include "cli/import/follower.h"

#include "cli/bulk/loader.h"
#include "cli/import/recopy.h"
#include "cli/import/replication/expiries.h"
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

struct follower {
    struct follower_options options;
    struct replication_stream stream;
    struct recopy *recopy;
    struct buf input;    /* The stream from the start of the current batch on. */
    struct buf commands; /* The current batch: an array of struct replicated. */
    struct arena arena;  /* The memory of the current batch. */
    bool needs_input;    /* `input` ends within a unit. */
    uint64_t applied_offset, commands_count;
};

struct follower *follower_new(const struct follower_options *options)
{
    struct follower *follower = mem_alloc_zero(1, sizeof(*follower));

    follower->options = *options;
    follower->applied_offset = source_link_status(options->link)->start_offset;
    replication_stream_init(&follower->stream, follower->applied_offset, options->database);
    follower->recopy = recopy_new(options->source, options->loader);
    buf_init(&follower->input, SIZE_MAX);
    buf_init(&follower->commands, SIZE_MAX);
    arena_init(&follower->arena, 16384);
    return follower;
}

void follower_free(struct follower *follower)
{
    recopy_free(follower->recopy);
    replication_stream_release(&follower->stream);
    buf_release(&follower->input);
    buf_release(&follower->commands);
    arena_release(&follower->arena);
    mem_free(follower);
}

uint64_t follower_offset(const struct follower *follower)
{
    return MIN(follower->applied_offset, recopy_first_offset(follower->recopy));
}

uint64_t follower_commands_count(const struct follower *follower)
{
    return follower->commands_count;
}

/* ---- Results ---- */

static const char *error_of(const redisReply *reply)
{
    return reply->type == REDIS_REPLY_ERROR ? reply->str : NULL;
}

/* Return a copy of error_of that is valid until the batch ends. */
static const char *keep_error(struct follower *follower, const redisReply *reply)
{
    return error_of(reply) == NULL ? NULL : arena_printf(&follower->arena, "%s", reply->str);
}

/* Return "NAME: reason". The text is valid until the batch ends. */
static const char *describe(struct follower *follower, const struct replicated *command,
                            const char *reason)
{
    struct bytes name = command->argv[0];

    name = bytes_is_alphanumeric(name, "._-") ? name : BYTES_LITERAL("?");
    return arena_printf(&follower->arena, "%.*s: %s", (int)MIN(name.size, (size_t)NAME_SHOWN_MAX),
                        (const char *)name.data, reason);
}

/* Record the result of a write, and queue its keys for a new copy if they may be wrong now. */
static void finish_write(struct follower *follower, const struct replicated *write,
                         const char *error, struct expiries_span span)
{
    uint32_t count;
    struct replicated_key *keys = replicated_keys(write, &follower->arena, &count);
    enum expiries_effect effect =
        expiries_write(follower->options.expiries, write, keys, count, span);
    const char *reason = error != NULL                 ? error
                         : effect == EXPIRIES_TOO_LATE ? "the TTL may have ended before it arrived"
                                                       : NULL;

    if (write->offset == OFFSET_OF_COPY) {
        recopy_finish(follower->recopy, error);
        return;
    }
    follower->commands_count++;
    for (uint32_t i = 0; i < count && reason == NULL && effect != EXPIRIES_OVERWRITES; i++) {
        reason = recopy_has(follower->recopy, keys[i]) ? "it used a key that may be wrong" : NULL;
    }
    reason = reason == NULL ? NULL : describe(follower, write, reason);
    for (uint32_t i = 0; i < count && reason != NULL; i++) {
        recopy_add(follower->recopy, keys[i], write->offset, reason);
    }
    /* A script can write keys that it has not declared, which no copy would repair. */
    if (error != NULL && (count == 0 || command_has_word("eval evalsha fcall", write->argv[0]))) {
        loader_report(follower->options.loader, "%s", reason);
    }
}

/* ---- Applying ---- */

static bool is_too_large(const struct follower *follower, const struct replicated *write)
{
    return loader_check_arguments(follower->options.loader, write->argv, write->argc) != NULL;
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
static bool try_transaction(struct follower *follower, const struct replicated *writes,
                            size_t count, const char **errors)
{
    struct loader *loader = follower->options.loader;
    size_t *taken = ARENA_ARRAY(&follower->arena, size_t, count), taken_count = 0;
    uint32_t *positions = ARENA_ARRAY(&follower->arena, uint32_t, count); /* Among the replies. */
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
            keep_error(follower, taken_count == 1 ? reply : reply->element[positions[i]]);
    }
    freeReplyObject(reply);
    loader_batch_release(&batch);
    return has_run;
}

/* A `quorum` database has no idempotency tokens, and lacks many commands. A write to it therefore
 * counts as refused, so that its keys are copied again, which is safe to repeat. Send the copies,
 * whose keys differ, and set the `errors` of both. The result is that of try_transaction. */
static bool try_copies(struct follower *follower, const struct replicated *writes, size_t count,
                       const char **errors)
{
    struct loader *loader = follower->options.loader;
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
            errors[i] = reply == NULL ? NULL : keep_error(follower, reply);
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
static bool try_writes(struct follower *follower, const struct replicated *writes, size_t count)
{
    const char **errors = ARENA_ARRAY(&follower->arena, const char *, count);
    struct expiries_span span = {.sent_ms = progress_unix_ms()};

    if (!try_copies(follower, writes, count, errors) ||
        !try_transaction(follower, writes, count, errors)) {
        return false;
    }
    span.done_ms = progress_unix_ms();
    for (size_t i = 0; i < count; i++) {
        finish_write(follower, &writes[i], errors[i], span);
    }
    return true;
}

static void apply_writes(struct follower *follower, const struct replicated *writes, size_t count)
{
    if (count > 0 && !try_writes(follower, writes, count)) {
        for (size_t i = 0; i < count && loader_tick(follower->options.loader); i++) {
            (void)try_writes(follower, &writes[i], 1);
        }
    }
}

static void apply_flush(struct follower *follower, const struct replicated *flush)
{
    struct loader *loader = follower->options.loader;

    if (!source_link_status(follower->options.link)->is_standalone) {
        loader_stop(
            loader, "%s",
            describe(follower, flush,
                     "the source may be one primary of a Redis Cluster, and a flush would "
                     "also delete the keys of the others; empty the cluster and import again"));
        return;
    }
    redisReply *reply = loader_call(loader, (unsigned)flush->database, flush->argv, 1);
    if (reply != NULL && error_of(reply) != NULL) {
        loader_stop(loader, "%s", describe(follower, flush, reply->str));
    }
    expiries_flush(follower->options.expiries, flush);
    follower->commands_count++;
    freeReplyObject(reply);
}

/* All primaries of a Redis Cluster replicate the same change of a library, and the loader can
 * repeat it, so it must succeed if it has already been made. */
static void apply_scripting(struct follower *follower, const struct replicated *change)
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
    const char *error = loader_check_arguments(follower->options.loader, argv, argc);
    redisReply *reply = error != NULL ? NULL : loader_call(follower->options.loader, 0, argv, argc);
    error = reply != NULL ? error_of(reply) : error;
    if (error != NULL && strcmp(error, "ERR Library not found") != 0) {
        loader_report(follower->options.loader, "%s", describe(follower, change, error));
    }
    follower->commands_count++;
    freeReplyObject(reply);
}

/* Handle a command that cannot be part of a transaction. */
static void apply_alone(struct follower *follower, const struct replicated *command)
{
    struct loader *loader = follower->options.loader;
    int64_t now_ms = progress_unix_ms();

    if (command->kind == REPLICATED_WRITE) {
        finish_write(follower, command,
                     loader_check_arguments(loader, command->argv, command->argc),
                     (struct expiries_span){now_ms, now_ms});
    } else if (command->kind == REPLICATED_FLUSH) {
        apply_flush(follower, command);
    } else if (command->kind == REPLICATED_SCRIPTING) {
        apply_scripting(follower, command);
    } else if (command->kind == REPLICATED_FATAL) {
        loader_stop(loader, "cannot follow the source beyond offset %" PRIu64 ": %s",
                    command->offset, describe(follower, command, command->reason));
    } else if (command->argc > 1) {
        loader_report_key(loader, command->database, command->argv[1],
                          describe(follower, command, command->reason));
    } else {
        loader_report(loader, "%s", describe(follower, command, command->reason));
    }
}

/* Apply the commands of the batch in order. Return false if the loader has stopped. */
static bool apply_batch(struct follower *follower)
{
    const struct replicated *commands = (const void *)follower->commands.data;
    size_t count = follower->commands.size / sizeof(*commands);
    struct loader *loader = follower->options.loader;

    for (size_t start = 0, end; start < count && loader_tick(loader); start = end + 1) {
        for (end = start; end < count && commands[end].kind == REPLICATED_WRITE &&
                          !is_too_large(follower, &commands[end]);) {
            end++;
        }
        apply_writes(follower, commands + start, end - start);
        if (end < count && loader_tick(loader)) {
            apply_alone(follower, &commands[end]);
        }
    }
    return loader_tick(loader);
}

/* ---- Batches ---- */

/* Add the copies that belong at the current position of the stream. Return their size in bytes. */
static size_t add_copies(struct follower *follower)
{
    struct bytes *argv;
    unsigned database;
    uint32_t argc;
    size_t size = 0;

    while (recopy_next(follower->recopy, follower->stream.offset, &database, &argv, &argc)) {
        struct replicated copy =
            replication_stream_classify(&follower->stream, database, argv, argc);
        ASSERT(copy.kind == REPLICATED_WRITE);
        copy.offset = OFFSET_OF_COPY;
        buf_put(&follower->commands, &copy, sizeof(copy));
        size += argc > 3 ? argv[3].size : 0;
    }
    return size;
}

/* Decode units until the batch is full. Return the result of the last attempt. */
static enum resp_result collect_batch(struct follower *follower)
{
    struct replication_stream *stream = &follower->stream;
    size_t copies_size = add_copies(follower);
    enum resp_result result;
    size_t used = 0;

    do {
        /* Only the first unit may exceed the size of a batch. */
        size_t end =
            used == 0 ? follower->input.size : MIN(follower->input.size, (size_t)BATCH_SIZE_MAX);
        struct bytes rest = {end == 0 ? NULL : follower->input.data + used, end - used};
        result = replication_stream_next(stream, rest, &follower->arena, &follower->commands);
        used = stream->offset - follower->applied_offset;
        copies_size += add_copies(follower);
    } while (result == RESP_REQUEST && used + copies_size < BATCH_SIZE_MAX &&
             follower->commands.size < BATCH_COMMANDS_MAX * sizeof(struct replicated));
    follower->needs_input = result == RESP_MORE && used == 0;
    return result;
}

bool follower_step(struct follower *follower)
{
    struct source_link *link = follower->options.link;
    const struct source_link_status *status = source_link_status(link);
    size_t size_before = follower->input.size;

    /* The reads double, so that a large unit is decoded only a few times. */
    if (follower->needs_input || size_before < BATCH_SIZE_MAX) {
        source_link_read(link, MAX(size_before, (size_t)BATCH_SIZE_MAX), &follower->input);
    }
    bool has_read = follower->input.size > size_before;
    /* A copy waits in memory for its offset, so it is read only when that offset is near. */
    if (status->state == SOURCE_LINK_UP &&
        status->offset - follower->applied_offset < 16 * BATCH_SIZE_MAX) {
        recopy_fetch(follower->recopy, status->id);
    }
    enum resp_result result = collect_batch(follower);
    size_t used = follower->stream.offset - follower->applied_offset;
    bool has_commands = follower->commands.size > 0;
    if (apply_batch(follower)) {
        follower->applied_offset = follower->stream.offset;
        source_link_advance(link, follower_offset(follower),
                            loader_failures_count(follower->options.loader) == 0);
    }
    if (result == RESP_ERROR) {
        loader_stop(follower->options.loader,
                    "the replication stream is malformed after offset %" PRIu64 ": %s",
                    follower->stream.offset, follower->stream.error);
    }
    if (used > 0) {
        buf_consume(&follower->input, used);
    }
    buf_clear(&follower->commands);
    arena_reset(&follower->arena);
    return has_read || has_commands || used > 0;
}
