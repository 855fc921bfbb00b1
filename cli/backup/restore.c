#include "cli/backup/restore.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/backup/dump.h"
#include "cli/bulk/loader.h"
#include "cli/bulk/snapshot.h"
#include "quorum/record/key.h"
#include "redis/rdb/file.h"

#include <errno.h>
#include <fcntl.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

enum { SIBLING_ROUNDS_MAX = 20, RULES_PER_COMMAND = 1000 };

struct restore {
    const struct restore_options *options;
    const struct manifest *manifest;
    struct restore_result *result;
    struct loader *loader;
    struct arena arena;
    bool is_repeated; /* An earlier restore of this backup was interrupted. */
    /* Two sets of the hashes of keys with siblings. */
    struct map selected;  /* The keys of the current round; empty in the first, which has all. */
    struct map uncertain; /* The keys that may have got a sibling twice in the current round. */
    bool is_adding_siblings;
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
                                 bytes_of(restore->manifest->checksum)};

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
                    "the cluster is not empty: database %u has keys; nothing was written",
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
        is_usable = restore->is_repeated = strcmp(marker->str, restore->manifest->checksum) == 0;
        if (is_usable) {
            fprintf(stderr, "ringfort restore: an earlier restore of this backup did not finish; "
                            "repeating it\n");
        } else {
            loader_stop(restore->loader,
                        "the cluster is not empty: it holds an unfinished restore of another "
                        "backup, which FLUSHALL discards; nothing was written");
        }
    }
    freeReplyObject(marker);
    for (unsigned i = 0; i < QUORUM_DATABASES && is_usable && !restore->is_repeated; i++) {
        is_usable = check_database(restore, i);
    }
    return is_usable;
}

static bool restore_data(struct restore *restore)
{
    const char *path = manifest_path(restore->options->directory, BACKUP_DATA, &restore->arena);
    struct snapshot *file = snapshot_open(path);
    struct snapshot_counts counts = {0};

    if (file == NULL) {
        loader_stop(restore->loader, "cannot read %s: %s", path, strerror(errno));
        return false;
    }
    bool is_done = snapshot_load(file, restore->loader, &(struct snapshot_options){0}, &counts);
    snapshot_free(file);
    if (is_done) {
        progress_end(loader_progress(restore->loader), "loading", counts.keys);
    }
    *restore->result = (struct restore_result){
        .keys = counts.keys, .libraries = counts.libraries, .expired = counts.expired};
    return is_done;
}

/* Pass the contents of one of the backup's files to `use`, and return its result. */
static bool with_file(struct restore *restore, enum backup_file index,
                      bool (*use)(struct restore *restore, struct bytes contents))
{
    const char *path = manifest_path(restore->options->directory, index, &restore->arena);
    size_t size = restore->manifest->files[index].size;

    if (size == 0) {
        return true;
    }
    int file = open(path, O_RDONLY | O_CLOEXEC);
    void *data = file < 0 ? MAP_FAILED : mmap(NULL, size, PROT_READ, MAP_PRIVATE, file, 0);
    if (data == MAP_FAILED) {
        loader_stop(restore->loader, "cannot read %s: %s", path, strerror(errno));
    }
    if (file >= 0) {
        close(file);
    }
    if (data == MAP_FAILED) {
        return false;
    }
    bool is_done = use(restore, (struct bytes){data, size});
    munmap(data, size);
    return is_done;
}

/* -- Siblings. Pass 0 deletes what an interrupted restore has written, and pass n writes the n-th
 * sibling of every key. Each sibling is thus newer than the one before it, as it was originally.
 * RF.SET adds a sibling each time that it is repeated, so the keys whose writes were uncertain go
 * through another round of all passes. */

static void on_uncertain(void *context, unsigned database, struct bytes key)
{
    struct restore *restore = context;

    if (restore->is_adding_siblings) {
        (void)map_set(&restore->uncertain, hash_seeded(key, database), restore);
    }
}

static bool is_selected(const struct restore *restore, const struct rdb_record *record)
{
    return restore->selected.count == 0 ||
           map_get(&restore->selected, hash_seeded(record->key, record->database)) != NULL;
}

static void send_sibling(struct restore *restore, const struct rdb_record *record, unsigned pass)
{
    char digits[RDB_INTEGER_TEXT_SIZE];
    const struct bytes argv[] = {bytes_of(pass == 0 ? "DEL" : "RF.SET"), record->key, record->body,
                                 BYTES_LITERAL("PXAT"),
                                 rdb_format_integer(record->expiry_ms, digits)};

    (void)loader_send(restore->loader, (unsigned)record->database, argv,
                      pass == 0                ? 2
                      : record->expiry_ms == 0 ? 3
                                               : 5);
}

/* Run one pass over the siblings that are live at `now_ms`. Return the most that any key has. */
static unsigned run_pass(struct restore *restore, struct bytes contents, unsigned pass,
                         int64_t now_ms)
{
    struct progress *progress = loader_progress(restore->loader);
    uint64_t database = UINT64_MAX, keys = 0, live_keys = 0;
    unsigned number = 0, most = 0;
    struct rdb_record record;
    struct rdb_file file;
    struct buf key;

    buf_init(&key, SIZE_MAX);
    rdb_file_init(&file, contents);
    progress_begin(progress);
    while (loader_tick(restore->loader) && rdb_file_next(&file, &record)) {
        if (record.database != database || !bytes_equal(record.key, buf_bytes(&key))) {
            database = record.database;
            buf_clear(&key);
            buf_put_bytes(&key, record.key);
            number = 0;
            keys++;
        }
        if (record.expiry_ms != 0 && record.expiry_ms <= now_ms) {
            continue;
        }
        number++;
        most = MAX(most, number);
        live_keys += number == 1;
        if (number == MAX(pass, 1U) && is_selected(restore, &record)) {
            send_sibling(restore, &record, pass);
        }
        progress_update(progress, "loading siblings", keys, rdb_file_offset(&file), contents.size);
    }
    if (file.error != NULL) {
        loader_stop(restore->loader, "cannot read the siblings: %s", file.error);
    }
    if (pass == 1 && restore->selected.count == 0) {
        restore->result->keys += live_keys;
        restore->result->expired += keys - live_keys;
    }
    rdb_file_release(&file);
    buf_release(&key);
    return most;
}

static bool run_round(struct restore *restore, struct bytes contents, unsigned first_pass)
{
    int64_t now_ms = progress_unix_ms();

    for (unsigned pass = first_pass, last = 1; pass <= last; pass++) {
        restore->is_adding_siblings = pass > 0;
        unsigned most = run_pass(restore, contents, pass, now_ms);
        last = MAX(last, most);
        if (!loader_flush(restore->loader)) {
            return false;
        }
    }
    progress_clear(loader_progress(restore->loader));
    return true;
}

static bool restore_siblings(struct restore *restore, struct bytes contents)
{
    bool is_ok = run_round(restore, contents, restore->is_repeated ? 0 : 1);

    for (unsigned rounds = 1; is_ok && restore->uncertain.count > 0; rounds++) {
        if (rounds == SIBLING_ROUNDS_MAX) {
            loader_stop(restore->loader, "the writes of %zu keys with siblings keep failing",
                        restore->uncertain.count);
            return false;
        }
        map_release(&restore->selected);
        restore->selected = restore->uncertain;
        map_init(&restore->uncertain);
        is_ok = run_round(restore, contents, 0);
    }
    return is_ok;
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
        printf("The user %.*s keeps its present rules; users.acl has those of the backup.\n",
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

bool restore_run(const struct restore_options *options, const struct manifest *manifest,
                 struct restore_result *result)
{
    struct restore restore = {.options = options, .manifest = manifest, .result = result};
    const struct loader_options loader_options = {.subcommand = "restore",
                                                  .host = options->host,
                                                  .port = options->port,
                                                  .client = &options->client,
                                                  .context = &restore,
                                                  .on_uncertain = on_uncertain};

    restore.loader = loader_new(&loader_options);
    if (restore.loader == NULL || !check_cluster(&restore)) {
        loader_free(restore.loader);
        return false;
    }
    arena_init(&restore.arena, 4096);
    map_init(&restore.selected);
    map_init(&restore.uncertain);
    bool is_done = update_marker(&restore, "SET") && restore_data(&restore) &&
                   with_file(&restore, BACKUP_SIBLINGS, restore_siblings) &&
                   with_file(&restore, BACKUP_USERS, restore_users) &&
                   loader_failures_count(restore.loader) == 0 && update_marker(&restore, "DEL");
    if (!is_done) {
        fprintf(stderr, "ringfort restore: the restore is incomplete; remove the cause, and run "
                        "the same command again\n");
    }
    loader_free(restore.loader);
    map_release(&restore.selected);
    map_release(&restore.uncertain);
    arena_release(&restore.arena);
    return is_done;
}
