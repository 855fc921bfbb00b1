/* cli/backup/restore.c - loads a snapshot of a backup, or a part of it, into a cluster. */
#include "cli/backup/restore.h"

#include "base/hex.h"
#include "cli/backup/manifest.h"
#include "cli/backup/settings.h"
#include "cli/backup/survey.h"
#include "cli/bulk/capacity.h"
#include "client/flags.h"
#include "config/options.h"
#include "quorum/record/key.h"

#include <ctype.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

struct restore {
    const struct restore_options *options;
    const struct restore_source *source;
    struct restore_result *result;
    struct loader *loader;
    struct key_writer *writer; /* The values go to this, to the survey, or to both. */
    struct survey *survey;
    struct arena arena;
    struct options *settings; /* The cluster's. */
    redisReply *libraries;    /* The cluster's, or NULL until they are needed. */
    uint64_t selected_count;  /* The keys that were taken, in all passes. */
    bool is_repeated;         /* An earlier restore of this snapshot was interrupted. */
    bool is_refused;
};

/* Print why nothing may be written. A plan continues, to show the rest. */
PRINTF_LIKE(2, 3) static void refuse(struct restore *restore, const char *format, ...)
{
    va_list arguments;

    restore->is_refused = true;
    progress_clear(loader_progress(restore->loader));
    va_start(arguments, format);
    flags_vrefuse(restore->options->subcommand, format, arguments);
    va_end(arguments);
}

static bool goes_on(struct restore *restore)
{
    return loader_tick(restore->loader) && (!restore->is_refused || restore->options->is_plan);
}

/* Return true if the restore has the marker, and by default writes more than keys. */
static bool is_whole(const struct restore *restore)
{
    return restore->options->existing == EXISTING_UNUSED || restore->is_repeated;
}

static enum restore_mode mode_of(const struct restore *restore, enum restore_mode given)
{
    return given == RESTORE_DEFAULT && !is_whole(restore) ? RESTORE_NONE : given;
}

/* -- Checks. */

/* Run SET, GET or DEL on the marker. */
static redisReply *call_marker(struct restore *restore, const char *command)
{
    const struct bytes argv[] = {bytes_of(command), BYTES_LITERAL(RESTORE_MARKER_KEY),
                                 bytes_of(restore->source->identity)};

    /* With --keep or --replace, the user may lack access to the marker, so an error is allowed. */
    if (!is_whole(restore)) {
        return loader_read(restore->loader, 0, argv, 2);
    }
    return loader_require(restore->loader, 0, argv, strcmp(command, "SET") == 0 ? 3 : 2);
}

static bool update_marker(struct restore *restore, const char *command)
{
    redisReply *reply = call_marker(restore, command);
    bool is_done = reply != NULL;

    freeReplyObject(reply);
    return is_done;
}

/* Refuse the restore if a database has a key. DBSIZE would not do: it asks one
 * replica of each partition, which may have missed writes. */
static void check_database(struct restore *restore, unsigned database)
{
    char cursor[32] = "0";
    bool is_empty;

    do {
        const struct bytes argv[] = {BYTES_LITERAL("SCAN"), bytes_of(cursor),
                                     BYTES_LITERAL("COUNT"), BYTES_LITERAL("1000")};
        redisReply *page = loader_require(restore->loader, database, argv, ARRAY_COUNT(argv));
        is_empty = page != NULL && page->elements == 2 && page->element[0]->str != NULL &&
                   page->element[1]->elements == 0;
        if (is_empty) {
            snprintf(cursor, sizeof(cursor), "%s", page->element[0]->str);
        }
        freeReplyObject(page);
        progress_update(loader_progress(restore->loader), "checking that the cluster is empty", 0,
                        0, 0);
    } while (is_empty && strcmp(cursor, "0") != 0);
    if (!is_empty && loader_tick(restore->loader)) {
        refuse(restore,
               "the cluster is not empty: database %u has keys; nothing was written. To restore "
               "into it, use `--keep` or `--replace`",
               database);
    }
}

/* The cluster's marker names another snapshot: an earlier one of this backup, which the operator
 * can still finish, or one of another backup. */
static void refuse_other_snapshot(struct restore *restore, const char *identity)
{
    const struct layers *layers = restore->options->layers;
    const char *advice = "Discard it with `FLUSHALL`";
    char time[LAYER_TIME_SIZE];

    for (size_t i = 0; layers != NULL && i < layers->count; i++) {
        if (strcmp(layers->items[i].file, identity) == 0) {
            advice = arena_printf(&restore->arena,
                                  "Finish it with `--at %s`, or discard it with FLUSHALL",
                                  layer_format_time(layers->items[i].name.time_ms, time));
        }
    }
    refuse(restore,
           "the cluster is not empty: it holds an unfinished restore of another snapshot; nothing "
           "was written. %s",
           advice);
}

/* A whole restore needs an empty cluster, or one with an interrupted restore of this snapshot. */
static void check_cluster(struct restore *restore)
{
    redisReply *marker = restore->options->is_part ? NULL : call_marker(restore, "GET");
    bool has_marker = marker != NULL && marker->type == REDIS_REPLY_STRING;

    restore->is_repeated = has_marker && strcmp(marker->str, restore->source->identity) == 0;
    if (restore->is_repeated) {
        fprintf(stderr,
                "ringfort %s: an earlier restore of this data did not finish; repeating it\n",
                restore->options->subcommand);
    } else if (has_marker && is_whole(restore)) {
        refuse_other_snapshot(restore, marker->str);
    }
    freeReplyObject(marker);
    for (unsigned i = 0;
         i < QUORUM_DATABASES && is_whole(restore) && !has_marker && !restore->is_refused; i++) {
        check_database(restore, i);
    }
}

/* A backup from a higher feature level can have data types that this cluster would refuse. */
static void check_feature_level(struct restore *restore)
{
    unsigned needed = restore->source->manifest->feature_level;
    unsigned level = loader_feature_level(restore->loader);

    if (needed > level) {
        refuse(restore,
               "the backup needs feature level %u, and the cluster has level %u; nothing was "
               "written. Upgrade all members, and run `ringfort finalize-upgrade`",
               needed, level);
    }
}

/* -- Function libraries. */

/* Return the name in the first line of a library, which is "#!ENGINE name=NAME". */
static struct bytes library_name(struct bytes code)
{
    static const char PREFIX[] = "name=";
    size_t start = 0, end;

    while (start < code.size &&
           !bytes_equal_nocase(
               (struct bytes){code.data + start, MIN(code.size - start, strlen(PREFIX))}, PREFIX)) {
        start++;
    }
    start = MIN(start + strlen(PREFIX), code.size);
    start += start < code.size && (code.data[start] == '"' || code.data[start] == '\'');
    for (end = start; end < code.size && (isalnum(code.data[end]) || code.data[end] == '_');) {
        end++;
    }
    return (struct bytes){code.data + start, end - start};
}

/* Return the code of the cluster's library with this name, which is empty if there is none. */
static struct bytes present_code(const redisReply *libraries, struct bytes name)
{
    for (size_t i = 0; i < libraries->elements; i++) {
        const redisReply *fields = libraries->element[i];
        const redisReply *last =
            fields->elements > 0 ? fields->element[fields->elements - 1] : fields;
        const struct bytes code = redis_reply_bytes(last);
        if (code.size > 0 && bytes_equal(library_name(code), name)) {
            return code;
        }
    }
    return (struct bytes){0};
}

/* Return true if a library must be written. FLUSHALL leaves the libraries, so even an empty cluster
 * can have newer code. */
static bool wants_library(struct restore *restore, struct bytes code)
{
    const struct bytes list[] = {BYTES_LITERAL("FUNCTION"), BYTES_LITERAL("LIST"),
                                 BYTES_LITERAL("WITHCODE")};
    const struct restore_options *options = restore->options;
    enum restore_mode mode = mode_of(restore, options->functions);

    if (options->functions == RESTORE_NONE || (mode == RESTORE_NONE && options->is_part)) {
        return false;
    }
    if (restore->libraries == NULL) {
        restore->libraries = loader_read(restore->loader, 0, list, ARRAY_COUNT(list));
    }
    if (restore->libraries == NULL) {
        return false;
    }
    const char *name = restore_printable(library_name(code), &restore->arena);
    const struct bytes present = present_code(restore->libraries, library_name(code));
    progress_clear(loader_progress(restore->loader));
    if (bytes_equal(present, code)) {
        restore->result->libraries += mode != RESTORE_NONE;
    } else if (mode == RESTORE_NONE) {
        printf("The library %s is left out, because only keys are restored; `--no-keys --functions "
               "missing` creates it.\n",
               name);
    } else if (mode != RESTORE_REPLACE && restore->libraries->type == REDIS_REPLY_ERROR) {
        loader_report(restore->loader, "library %s: it is unknown whether it exists: %s", name,
                      restore->libraries->str);
    } else if (mode != RESTORE_REPLACE && present.size > 0) {
        printf("The library %s keeps its present code; `--no-keys --functions replace` restores "
               "the old one.\n",
               name);
    } else if (options->is_plan) {
        printf("The library %s would be %s.\n", name, present.size > 0 ? "replaced" : "created");
    } else {
        return true;
    }
    return false;
}

/* -- Keys. */

static bool take(void *context, const struct value *value)
{
    struct restore *restore = context;
    const struct restore_options *options = restore->options;
    struct value moved = *value;

    arena_reset(&restore->arena);
    if (value->records->kind == RDB_RECORD_LIBRARY) {
        bool is_first_pass = restore->writer == NULL && !options->is_plan;
        if (is_first_pass || !wants_library(restore, value->records->body)) {
            return true;
        }
        return key_writer_take(restore->writer, value);
    }
    if (options->into != RESTORE_ANY_DATABASE) {
        struct rdb_record *records =
            arena_copy(&restore->arena, value->records, value->count * sizeof(*records));
        for (uint32_t i = 0; i < value->count; i++) {
            records[i].database = options->into;
        }
        moved.records = records;
    }
    restore->selected_count++;
    if (restore->survey != NULL && !survey_take(restore->survey, &moved)) {
        return false;
    }
    return restore->writer == NULL || key_writer_take(restore->writer, &moved);
}

static bool reads_nothing(const struct restore_options *options)
{
    return options->omits_keys && options->functions <= RESTORE_NONE;
}

static bool read_values(struct restore *restore, const char *verb)
{
    struct value_reader reader = {.take = take,
                                  .context = restore,
                                  .takes_extents = true,
                                  .dialect = RDB_REDIS,
                                  .progress = loader_progress(restore->loader)};

    if (reads_nothing(restore->options)) {
        return true;
    }
    bool is_done = restore->source->read(restore->source->context, verb, &reader);
    restore->result->corrupt_keys = reader.corrupt_keys;
    restore->result->omissions = reader.omissions;
    restore->result->selects_nothing = restore->options->is_part && !restore->options->omits_keys &&
                                       restore->selected_count + reader.corrupt_keys == 0;
    return is_done;
}

/* Compare the keys with the cluster, for a plan or before a repetition replaces them. */
static bool survey_keys(struct restore *restore)
{
    bool is_unused = restore->options->existing == EXISTING_UNUSED;
    bool is_empty = is_unused && !restore->is_repeated && !restore->is_refused;

    restore->survey = survey_new(restore->loader, is_empty ? SURVEY_COUNTS : SURVEY_VALUES, NULL);
    bool is_done = read_values(restore, "comparing");
    is_done = loader_flush(restore->loader) && is_done;
    progress_clear(loader_progress(restore->loader));
    if (is_done && restore->options->is_plan) {
        survey_print(restore->survey, restore->settings);
    }
    restore->result->different_count = survey_changed_count(restore->survey);
    if (is_unused && restore->is_repeated && restore->result->different_count > 0) {
        refuse(restore,
               "clients have written %" PRIu64 " keys of the snapshot since the earlier restore "
               "began; nothing was written. To finish the restore, use `--keep`, which leaves "
               "them, or `--replace`",
               restore->result->different_count);
    }
    survey_free(restore->survey);
    restore->survey = NULL;
    return is_done;
}

static bool restore_keys(struct restore *restore)
{
    struct key_writer_counts *counts = &restore->result->counts;

    restore->writer = key_writer_new(
        restore->loader, restore->options->existing == EXISTING_UNUSED && !restore->is_repeated);
    /* With --keep, the survey counts the kept keys that differ, and its reads race with the writes.
     * That is harmless: a key being restored is absent or has the snapshot's value. */
    if (restore->options->existing == EXISTING_KEPT) {
        restore->survey = survey_new(restore->loader, SURVEY_KEPT, NULL);
    }
    bool is_done = read_values(restore, "loading");
    is_done = key_writer_finish(restore->writer, counts) && is_done;
    if (restore->survey != NULL) {
        restore->result->different_count = survey_changed_count(restore->survey);
        survey_free(restore->survey);
        restore->survey = NULL;
    }
    restore->result->libraries += counts->libraries;
    if (is_done) {
        progress_end(loader_progress(restore->loader), "loading",
                     counts->keys + counts->kept + counts->expired);
    }
    return is_done && loader_verify(restore->loader, NULL /* source */);
}

/* The cluster was empty at first. If it has more keys than were restored, clients have written. */
static void check_other_writers(struct restore *restore)
{
    uint64_t count = 0, own_count = restore->result->counts.keys + 1 /* marker */;

    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        redisReply *size = loader_read(restore->loader, i, &BYTES_LITERAL("DBSIZE"), 1);
        count += size != NULL && size->integer > 0 ? (uint64_t)size->integer : 0;
        freeReplyObject(size);
    }
    if (count > own_count) {
        fprintf(stderr,
                "ringfort %s: warning: clients have created %" PRIu64 " keys meanwhile; the "
                "restore may have replaced their writes to keys of the snapshot\n",
                restore->options->subcommand, count - own_count);
    }
}

/* -- Settings and users. */

static bool restore_settings(struct restore *restore)
{
    const struct restore_options *options = restore->options;
    const struct manifest *manifest = restore->source->manifest;
    const struct bytes list = is_whole(restore) || options->applies_settings
                                  ? manifest->fields[MANIFEST_TAG_SETTINGS]
                                  : (struct bytes){0};

    if (list.size == 0 && options->applies_settings && options->layers != NULL) {
        printf("The snapshot has no settings to apply.\n");
    }
    if (list.size == 0 && !options->is_plan) {
        return true;
    }
    if (!settings_read(restore->loader, restore->settings)) {
        printf("Without permission for CONFIG GET, the cluster's settings are taken to be the "
               "defaults.\n");
    }
    return settings_restore(restore->loader, list,
                            !options->applies_settings ? SETTINGS_SHOW
                            : options->is_plan         ? SETTINGS_PLAN
                                                       : SETTINGS_APPLY,
                            restore->settings);
}

/* If the user may not read the cluster's id, assume the same cluster: that creates no users. */
static bool is_same_cluster(struct restore *restore)
{
    const struct manifest *manifest = restore->source->manifest;
    const char *id = loader_data_id(restore->loader);
    char text[2 * MANIFEST_CLUSTER_ID_SIZE + 1];

    hex_encode(manifest->cluster_id, MANIFEST_CLUSTER_ID_SIZE, text);
    return id[0] == '\0' || strcmp(id, text) == 0;
}

static struct bytes latest_users(struct restore *restore)
{
    const struct layers *layers = restore->options->layers;
    const struct layer *latest = layers != NULL ? layers_at(layers, INT64_MAX) : NULL;
    struct manifest manifest;

    if (latest == NULL || latest->name.time_ms <= restore->source->time_ms) {
        return restore->source->manifest->users;
    }
    return manifest_get(layers->location, latest, &restore->arena, &manifest) == LOCATION_OK
               ? manifest.users
               : (struct bytes){0};
}

static void write_users(struct restore *restore)
{
    const struct restore_options *options = restore->options;
    struct restore_users_options users = {
        .mode = options->is_part ? mode_of(restore, options->users) : options->users,
        .is_in_use = !is_whole(restore),
        .users = restore->source->manifest->users,
        .is_same_cluster = is_same_cluster(restore),
        .own_name = options->client.user,
        .is_backup = options->layers != NULL,
        .is_plan = options->is_plan};

    if (users.mode == RESTORE_DEFAULT && !users.is_same_cluster && !users.is_in_use) {
        users.latest_users = latest_users(restore);
    }
    restore->result->users = restore_users(restore->loader, &users);
    (void)fflush(stdout);
}

/* -- The restore. */

/* Delete the marker if nothing is missing. Otherwise it must exist, even if it has been deleted or
 * flushed, so that the restore can be repeated. */
static bool end_marker(struct restore *restore)
{
    redisReply *marker = call_marker(restore, "GET");
    bool is_gone = marker != NULL && marker->type == REDIS_REPLY_NIL;

    freeReplyObject(marker);
    if (is_gone && loader_failures_count(restore->loader) == 0) {
        loader_report(restore->loader,
                      "the key " RESTORE_MARKER_KEY
                      " has disappeared, so keys were flushed or deleted meanwhile");
    }
    if (loader_failures_count(restore->loader) == 0) {
        return update_marker(restore, "DEL");
    }
    return !is_gone || update_marker(restore, "SET");
}

static bool write_all(struct restore *restore)
{
    if (!restore_settings(restore)) {
        return false;
    }
    if (is_whole(restore) && !update_marker(restore, "SET")) {
        return false;
    }
    if (!restore_keys(restore)) {
        return false;
    }
    if (is_whole(restore) && !restore->is_repeated) {
        check_other_writers(restore);
    }
    write_users(restore);
    return is_whole(restore) ? end_marker(restore) : loader_tick(restore->loader);
}

/* Report it if the node that is asked would refuse the first write. */
static void check_disk(struct restore *restore)
{
    const struct capacity *capacity = loader_capacity(restore->loader);

    if (capacity->disk_free_bytes != 0 &&
        capacity->disk_free_bytes < capacity->disk_reserve_bytes) {
        loader_report(restore->loader, "a node has less free disk space than disk-reserve, so it "
                                       "would refuse keys; free some space or lower disk-reserve");
    }
}

static bool show_plan(struct restore *restore)
{
    char time[LAYER_TIME_SIZE];

    printf("The snapshot is from %s.\n", layer_format_time(restore->source->time_ms, time));
    if (!restore_settings(restore) || !survey_keys(restore)) {
        return false;
    }
    check_disk(restore);
    write_users(restore);
    return loader_tick(restore->loader) && !restore->is_refused;
}

static bool run(struct restore *restore)
{
    check_feature_level(restore);
    check_cluster(restore);
    if (!goes_on(restore)) {
        return false;
    }
    if (!reads_nothing(restore->options) && restore->source->check != NULL &&
        !restore->source->check(restore->source->context, loader_progress(restore->loader))) {
        refuse(restore, "the snapshot cannot be read; nothing was written");
        return false;
    }
    if (restore->options->is_plan) {
        return show_plan(restore);
    }
    if (restore->is_repeated && restore->options->existing == EXISTING_UNUSED) {
        if (!survey_keys(restore) || restore->is_refused) {
            return false;
        }
    }
    bool is_done = write_all(restore);
    if (!is_done || loader_failures_count(restore->loader) > 0) {
        fprintf(stderr,
                "ringfort %s: the restore is incomplete; remove the cause, and run "
                "the same command again\n",
                restore->options->subcommand);
    }
    return is_done;
}

bool restore_run(const struct restore_options *options, const struct restore_source *source,
                 struct restore_result *result)
{
    struct restore restore = {.options = options, .source = source, .result = result};

    *result = (struct restore_result){0};
    restore.loader = loader_new(&(struct loader_options){.subcommand = options->subcommand,
                                                         .host = options->host,
                                                         .port = options->port,
                                                         .client = &options->client,
                                                         .existing = options->existing});
    if (restore.loader == NULL) {
        return false;
    }
    restore.settings = mem_alloc(sizeof(*restore.settings));
    arena_init(&restore.arena, 4096);
    bool is_done = run(&restore);
    result->has_failures = loader_failures_count(restore.loader) > 0;
    loader_free(restore.loader);
    freeReplyObject(restore.libraries);
    arena_release(&restore.arena);
    mem_free(restore.settings);
    return is_done;
}
