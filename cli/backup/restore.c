/* cli/backup/restore.c - loads a snapshot of a backup, or a part of it, into a cluster. */
#include "cli/backup/restore.h"

#include "cli/backup/key_writer.h"
#include "quorum/record/key.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

enum { RULES_PER_COMMAND = 1000 };

struct restore {
    const struct restore_options *options;
    struct restore_point *point;
    struct restore_result *result;
    struct loader *loader;
    struct key_writer *writer;
    struct arena arena;
    bool is_repeated; /* An earlier restore of this snapshot was interrupted. */
};

/* Run a command, and return its reply, which the caller frees. Stop the loader and return NULL if
 * the reply is an error. */
static redisReply *call(struct restore *restore, unsigned database, const struct bytes *argv,
                        uint32_t argc)
{
    redisReply *reply = loader_call(restore->loader, database, argv, argc);

    if (reply != NULL && reply->type == REDIS_REPLY_ERROR) {
        loader_stop(restore->loader, "%.*s failed: %s", (int)argv[0].size,
                    (const char *)argv[0].data, reply->str);
        freeReplyObject(reply);
        return NULL;
    }
    return reply;
}

/* Run SET, GET or DEL on the marker. */
static redisReply *call_marker(struct restore *restore, const char *command)
{
    const struct bytes argv[] = {bytes_of(command), BYTES_LITERAL(RESTORE_MARKER_KEY),
                                 bytes_of(restore_point_identity(restore->point))};

    return call(restore, 0, argv, strcmp(command, "SET") == 0 ? 3 : 2);
}

static bool update_marker(struct restore *restore, const char *command)
{
    redisReply *reply = call_marker(restore, command);
    bool is_done = reply != NULL;

    freeReplyObject(reply);
    return is_done;
}

/* Return true if a database has no key. Otherwise stop the loader. DBSIZE would not do: it asks one
 * replica of each partition, which may have missed writes. */
static bool check_database(struct restore *restore, unsigned database)
{
    char cursor[32] = "0";
    bool is_empty;

    do {
        const struct bytes argv[] = {BYTES_LITERAL("SCAN"), bytes_of(cursor),
                                     BYTES_LITERAL("COUNT"), BYTES_LITERAL("1000")};
        redisReply *page = call(restore, database, argv, ARRAY_COUNT(argv));
        is_empty = page != NULL && page->elements == 2 && page->element[0]->str != NULL &&
                   page->element[1]->elements == 0;
        if (is_empty) {
            snprintf(cursor, sizeof(cursor), "%s", page->element[0]->str);
        }
        freeReplyObject(page);
        progress_update(loader_progress(restore->loader), "checking that the cluster is empty", 0,
                        0, 0);
    } while (is_empty && strcmp(cursor, "0") != 0);
    if (!is_empty) {
        loader_stop(restore->loader,
                    "the cluster is not empty: database %u has keys; nothing was written. To "
                    "restore into it, use --keep or --replace",
                    database);
    }
    return is_empty;
}

/* Return true if the cluster is empty, or holds an interrupted restore of this backup. */
static bool check_cluster(struct restore *restore)
{
    redisReply *marker = call_marker(restore, "GET");
    bool is_usable = marker != NULL;

    if (marker != NULL && marker->type == REDIS_REPLY_STRING) {
        is_usable = restore->is_repeated =
            strcmp(marker->str, restore_point_identity(restore->point)) == 0;
        if (is_usable) {
            fprintf(stderr, "ringfort restore: an earlier restore of this backup did not finish; "
                            "repeating it\n");
        } else {
            loader_stop(restore->loader,
                        "the cluster is not empty: it holds an unfinished restore of another "
                        "snapshot, which FLUSHALL discards; nothing was written");
        }
    }
    freeReplyObject(marker);
    for (unsigned i = 0; i < QUORUM_DATABASES && is_usable && !restore->is_repeated; i++) {
        is_usable = check_database(restore, i);
    }
    return is_usable;
}

/* Return true if the cluster accepts every data type that the backup can have. */
static bool check_feature_level(struct restore *restore)
{
    unsigned needed = restore_point_feature_level(restore->point);
    unsigned level = loader_feature_level(restore->loader);

    if (needed > level) {
        loader_stop(restore->loader,
                    "the backup needs feature level %u, and the cluster has level %u; nothing was "
                    "written. Upgrade all members, and run `ringfort finalize-upgrade`",
                    needed, level);
    }
    return needed <= level;
}

/* -- Keys. */

static bool wants(void *context, uint64_t database, struct bytes key)
{
    return selection_has_key(((struct restore *)context)->options->selection, database, key);
}

static bool take(void *context, const struct value *value)
{
    struct restore *restore = context;
    const struct restore_options *options = restore->options;
    struct value moved = *value;

    if (value->records->kind == RDB_RECORD_LIBRARY && options->existing != EXISTING_UNUSED) {
        return true;
    }
    if (options->into != RESTORE_ANY_DATABASE) {
        arena_reset(&restore->arena);
        struct rdb_record *records =
            arena_copy(&restore->arena, value->records, value->count * sizeof(*records));
        for (uint32_t i = 0; i < value->count; i++) {
            records[i].database = options->into;
        }
        moved.records = records;
    }
    return key_writer_take(restore->writer, &moved);
}

static bool restore_keys(struct restore *restore)
{
    struct value_reader reader = {.wants = wants,
                                  .take = take,
                                  .context = restore,
                                  .takes_extents = true,
                                  .dialect = RDB_REDIS,
                                  .progress = loader_progress(restore->loader)};

    restore->writer = key_writer_new(restore->loader);
    if (restore->options->existing == EXISTING_UNUSED && !restore->is_repeated) {
        key_writer_expect_empty(restore->writer);
    }
    bool is_done = restore_point_read(restore->point, "loading", &reader);
    is_done = key_writer_finish(restore->writer, &restore->result->counts) && is_done;
    restore->result->corrupt_keys = reader.corrupt_keys;
    if (is_done) {
        progress_end(reader.progress, "loading", reader.keys);
    }
    return is_done;
}

/* -- Users. */

/* Return the bytes of `*rest` before the first `separator`, and remove them and the separator. */
static struct bytes take_until(struct bytes *rest, char separator)
{
    const uint8_t *end = memchr(rest->data, separator, rest->size);
    const struct bytes taken = {rest->data, end == NULL ? rest->size : (size_t)(end - rest->data)};
    size_t size = taken.size + (end != NULL);

    *rest = (struct bytes){rest->data + size, rest->size - size};
    return taken;
}

/* Take the next rule of a user. A selector is one rule, because a pattern in it can end with a
 * parenthesis. The selectors come last, and nothing else begins with a parenthesis. */
static struct bytes take_rule(struct bytes *rest)
{
    struct bytes rule = take_until(rest, ' ');

    while (rule.size > 0 && rule.data[0] == '(' && rest->size > 0 && rest->data[0] != '(') {
        rule.size += 1 + take_until(rest, ' ').size;
    }
    return rule;
}

/* Replace a user's rules, with several commands if ACL SETUSER does not accept that many. The user
 * is off until the last one. Return the last reply, or NULL if the loader has stopped. */
static redisReply *set_user(struct restore *restore, struct bytes name, struct bytes rules)
{
    /* The rule "reset" would add a flag, and the users might then exceed their size limit. */
    struct bytes resets = BYTES_LITERAL("off resetpass resetkeys resetchannels clearselectors "
                                        "max-requests-per-second=0 max-connections=0");
    struct bytes *argv = ARENA_ARRAY(&restore->arena, struct bytes, RULES_PER_COMMAND + 1);
    const struct bytes on_or_off = take_rule(&rules);
    redisReply *reply = NULL;

    argv[0] = BYTES_LITERAL("ACL");
    argv[1] = BYTES_LITERAL("SETUSER");
    argv[2] = name;
    do {
        uint32_t argc = 3;
        while (argc < RULES_PER_COMMAND && resets.size + rules.size > 0) {
            argv[argc++] = take_rule(resets.size > 0 ? &resets : &rules);
        }
        if (rules.size == 0) {
            argv[argc++] = on_or_off;
        }
        freeReplyObject(reply);
        reply = loader_call(restore->loader, 0, argv, argc);
    } while (rules.size > 0 && reply != NULL && reply->type != REDIS_REPLY_ERROR);
    return reply;
}

/* Restore the user in a line of RF.USERS. Changing the two users that give access to the target
 * cluster could lock the operator out, or remove the cluster's password. */
static bool restore_user(struct restore *restore, struct bytes line)
{
    const char *own_name = restore->options->client.user;

    (void)take_until(&line, ' ');
    const struct bytes name = take_until(&line, ' ');
    if (bytes_equal(name, BYTES_LITERAL("default")) ||
        (own_name != NULL && bytes_equal(name, bytes_of(own_name)))) {
        printf(
            "The user %.*s keeps its present rules; `ringfort backup --users` shows those of the "
            "backup.\n",
            (int)name.size, (const char *)name.data);
        return true;
    }
    redisReply *reply = set_user(restore, name, line);
    bool has_reply = reply != NULL;
    if (has_reply && reply->type == REDIS_REPLY_ERROR) {
        loader_report(restore->loader, "user %.*s: %s", (int)name.size, (const char *)name.data,
                      reply->str);
    }
    restore->result->users++;
    freeReplyObject(reply);
    return has_reply;
}

static bool restore_users(struct restore *restore, struct bytes contents)
{
    while (contents.size > 0) {
        arena_reset(&restore->arena);
        if (!restore_user(restore, take_until(&contents, '\n'))) {
            return false;
        }
    }
    return true;
}

bool restore_run(const struct restore_options *options, struct restore_point *point,
                 struct restore_result *result)
{
    struct restore restore = {.options = options, .point = point, .result = result};
    bool is_whole = options->existing == EXISTING_UNUSED;

    *result = (struct restore_result){0};
    restore.loader = loader_new(&(struct loader_options){.subcommand = "restore",
                                                         .host = options->host,
                                                         .port = options->port,
                                                         .client = &options->client,
                                                         .existing = options->existing});
    bool is_ready = restore.loader != NULL && check_feature_level(&restore) &&
                    (!is_whole || check_cluster(&restore));
    if (is_ready && !restore_point_check(point, loader_progress(restore.loader))) {
        loader_stop(restore.loader, "the snapshot cannot be read; nothing was written");
        is_ready = false;
    }
    if (!is_ready) {
        loader_free(restore.loader);
        return false;
    }
    arena_init(&restore.arena, 4096);
    bool is_done = (!is_whole || update_marker(&restore, "SET")) && restore_keys(&restore) &&
                   (!is_whole || restore_users(&restore, restore_point_users(point))) &&
                   loader_failures_count(restore.loader) == 0 &&
                   (!is_whole || update_marker(&restore, "DEL"));
    if (!is_done) {
        fprintf(stderr, "ringfort restore: the restore is incomplete; remove the cause, and run "
                        "the same command again\n");
    }
    loader_free(restore.loader);
    arena_release(&restore.arena);
    return is_done;
}
