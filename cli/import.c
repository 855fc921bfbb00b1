/* cli/import.c - the subcommand `ringfort import`, which copies the data of another server. */
#include "cli/import.h"

#include "base/redact.h"
#include "cli/bulk/capacity.h"
#include "cli/bulk/loader.h"
#include "cli/bulk/rdb_import.h"
#include "cli/follower/follower.h"
#include "cli/follower/work_list.h"
#include "cli/import/applier.h"
#include "cli/import/replication/expiries.h"
#include "client/clock.h"
#include "client/credential.h"
#include "client/interrupt.h"
#include "client/target.h"
#include "redis/rdb/file.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { POLL_MS = 100, SOURCE_TIMEOUT_MS = 10 * 1000, PROBED_KEYS = 1000 };
enum { EXIT_USAGE = 2, EXIT_KEYS_REPORTED = 3 };

struct import {
    struct target target;
    struct source source;
    const char *path; /* Of a file. */
    const char *name; /* For messages: the file, or the server's host and port. */
    const char *temporary_directory;
    const char *consumer_name; /* NULL for the default. */
    bool is_server, follows, keeps, overwrites;
    char password[OPTIONS_TEXT_MAX];
    struct arena arena;
    struct loader *loader;
    struct source_link *link; /* NULL for a file, and when it is no longer needed. */
    struct applier *applier;  /* NULL until the snapshot has been loaded. */
    struct expiries expiries;
    bool was_link_up;
};

/* ---- Arguments ---- */

static bool refuse(const char *problem)
{
    return flags_refuse("import", "%s; see ringfort help import", problem);
}

static const char *variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : otherwise;
}

static bool parse_source(struct import *import, char *text)
{
    const struct redis_client_options *options = &import->source.options;

    import->path = text;
    import->name = redact(text, text, arena_alloc(&import->arena, REDACT_SIZE));
    import->is_server = source_is_url(text);
    if (!import->is_server) {
        return !import->follows || refuse("--follow needs a redis:// or rediss:// URL");
    }
    const char *problem = source_parse_url(&import->source, text, &import->arena);
    if (problem != NULL) {
        return refuse(problem);
    }
    /* The target can be Redis, whose protected mode accepts only the usual loopback address. */
    import->target.options.is_operator = false;
    import->name = arena_printf(&import->arena, "%s:%d", import->source.host, import->source.port);
    if (options->user != NULL && options->password == NULL) {
        return refuse("the source's user needs a password");
    }
    return options->uses_tls || (options->tls.ca_file == NULL && options->tls.cert_file == NULL) ||
           refuse("certificates for the source need a rediss:// URL");
}

static bool parse_arguments(struct import *import, int count, char **arguments)
{
    struct redis_client_options *options = &import->source.options;
    const char *password_file = NULL;
    const struct flag flags[] = {
        {"--follow", .is_set = &import->follows},
        {"--keep", .is_set = &import->keeps},
        {"--overwrite", .is_set = &import->overwrites},
        {"--name", .text = &import->consumer_name},
        {"--source-user", .text = &options->user},
        {"--source-password-file", .text = &password_file},
        {"--source-cacert", .text = &options->tls.ca_file},
        {"--source-cert", .text = &options->tls.cert_file},
        {"--source-key", .text = &options->tls.key_file},
        {"--source-sni", .text = &options->server_name},
        {"--source-insecure", .is_set = &options->tls.is_insecure},
        {"--temp-dir", .text = &import->temporary_directory},
        {0},
    };
    const struct syntax syntax = {
        "import",
        flags,
        1,
        1,
        .missing = "SOURCE is missing: give an RDB file or a redis:// URL",
        .takes_url = true};

    options->user = variable("RINGFORT_SOURCE_USER", NULL);
    options->password = credential_variable("RINGFORT_SOURCE_PASSWORD");
    options->timeout_ms = SOURCE_TIMEOUT_MS;
    import->temporary_directory = variable("TMPDIR", "/tmp");
    if (!target_parse(&import->target, &syntax, &count, arguments)) {
        return false;
    }
    if (import->consumer_name != NULL &&
        (!import->follows || strlen(import->consumer_name) > WORK_LIST_NAME_MAX)) {
        return refuse("--name needs --follow, and at most 128 bytes");
    }
    if (import->keeps && import->follows) {
        return refuse("--keep and --follow exclude each other");
    }
    if (password_file != NULL) {
        options->password = import->password;
    }
    return (password_file == NULL || target_read_password("import", "--source-password-file",
                                                          password_file, import->password)) &&
           parse_source(import, arguments[0]);
}

/* ---- Progress ---- */

static void show_link(struct import *import)
{
    const struct source_link_status *status = source_link_status(import->link);
    struct progress *progress = loader_progress(import->loader);
    bool is_up = status->state == SOURCE_LINK_UP;

    if (is_up != import->was_link_up && status->state != SOURCE_LINK_FAILED) {
        import->was_link_up = is_up;
        progress_clear(progress);
        if (is_up) {
            fprintf(stderr, "resumed the replication stream of %s\n", import->name);
        } else {
            fprintf(stderr, "lost the link to %s: %s; reconnecting\n", import->name, status->error);
        }
    }
    if (import->applier != NULL) {
        uint64_t offset = applier_offset(import->applier);
        progress_printf(progress,
                        "following: lag %" PRIu64 " bytes, %.1f s; offset %" PRIu64 ", %" PRIu64
                        " commands applied%s%s",
                        status->offset - offset, (double)source_link_lag_ms(import->link) / 1000,
                        offset, applier_commands_count(import->applier),
                        loader_failures_count(import->loader) == 0
                            ? ""
                            : "; INCOMPLETE, so WAIT cannot succeed",
                        is_up ? "" : "; LINK DOWN");
    }
}

static void on_tick(void *context)
{
    struct import *import = context;

    if (interrupt_is_requested() && import->applier == NULL) {
        loader_stop(import->loader, "interrupted before the snapshot was loaded completely");
    } else if (import->link != NULL) {
        source_link_poll(import->link, 0);
        show_link(import);
    }
}

/* ---- The snapshot ---- */

static bool follows_ringfort(const struct import *import)
{
    return import->link != NULL && source_link_status(import->link)->is_ringfort;
}

/* Return the server's snapshot. Return NULL after printing an error, or if follows_ringfort. */
static struct rdb_import *receive_snapshot(struct import *import)
{
    struct source_link *link =
        source_link_new(&import->source, import->temporary_directory, import->follows);
    const struct source_link_status *status = source_link_status(link);
    struct rdb_import *rdb = NULL;

    while (status->state == SOURCE_LINK_SNAPSHOT && loader_tick(import->loader)) {
        source_link_poll(link, POLL_MS);
        progress_update(loader_progress(import->loader),
                        status->snapshot_received_size == 0 ? "waiting for the source's snapshot"
                                                            : "receiving the snapshot",
                        0, status->snapshot_received_size, status->snapshot_size);
    }
    if (status->state == SOURCE_LINK_SNAPSHOT || status->state == SOURCE_LINK_FAILED) {
        if (!(status->is_ringfort && import->follows)) {
            loader_stop(import->loader, "cannot get a snapshot from %s: %s", import->name,
                        status->error);
        }
    } else if (status->is_ringfort || loader_require_ringfort(import->loader)) {
        int file = source_link_take_snapshot(link);
        loader_set_source_lead(import->loader, status->clock_lead_ms);
        if ((rdb = rdb_import_open_descriptor(file)) == NULL) {
            loader_stop(import->loader, "cannot read the temporary file: %s", strerror(errno));
        }
        (void)close(file);
    }
    if (import->follows) {
        import->link = link;
        import->was_link_up = true;
    } else {
        source_link_free(link);
    }
    return rdb;
}

static void on_expiry(void *context, const struct rdb_record *record)
{
    const struct replicated_key key = {(unsigned)record->database, record->key};

    expiries_set(context, key, record->expiry_ms);
    expiries_set_fields(context, key, record->type_byte, record->body);
}

static bool has_keys(struct loader *loader)
{
    bool has_any = false;

    for (unsigned database = 0; database < OPTIONS_DATABASES_COUNT && !has_any; database++) {
        redisReply *size = loader_require(loader, database, &BYTES_LITERAL("DBSIZE"), 1);
        has_any = size != NULL && size->integer > 0;
        freeReplyObject(size);
    }
    return has_any;
}

/* An import that is started again after the cut-over would replace newer values, and follow the
 * flush of the old server. The primaries of a Redis Cluster share a target, and no flush of theirs
 * is followed, so only their own keys count. */
static bool may_follow(struct import *import, struct rdb_import *rdb)
{
    bool is_standalone = source_link_status(import->link)->is_standalone;

    if (is_standalone ? has_keys(import->loader)
                      : rdb_import_has_existing_key(rdb, import->loader, PROBED_KEYS)) {
        loader_stop(import->loader,
                    "the cluster %s, and following could destroy them; nothing was written. Empty "
                    "the cluster for an exact copy. If the source's keys are to replace those of "
                    "the cluster, add `--overwrite`",
                    is_standalone ? "has keys" : "already has keys of this source");
    }
    return loader_tick(import->loader);
}

/* Return true if the target suits the import. Otherwise stop the loader. */
static bool check_target(struct import *import)
{
    const struct capacity *capacity = loader_capacity(import->loader);
    int64_t lead_ms = loader_clock_lead_ms(import->loader);

    if (import->follows && lead_ms > EXPIRIES_MARGIN_MS) {
        loader_stop(import->loader,
                    "the cluster's clock is %" PRId64 " ms ahead of this machine's, so keys could "
                    "expire unnoticed; nothing was written. Synchronize the clocks to within %d ms",
                    lead_ms, EXPIRIES_MARGIN_MS);
        return false;
    }
    if (capacity_occupied_databases(capacity) != 0 && !import->keeps) {
        progress_clear(loader_progress(import->loader));
        fprintf(stderr, "ringfort import: warning: the target is not empty: keys of the same name "
                        "are replaced, and those that the source lacks stay\n");
    }
    return true;
}

/* Return false if the loader has stopped. */
static bool verify(struct import *import)
{
    struct redis_client *source = import->follows ? source_connect(&import->source) : NULL;
    bool is_running = loader_verify(import->loader, source);

    redis_client_free(source);
    return is_running && loader_tick(import->loader);
}

static bool load_snapshot(struct import *import, struct rdb_import *rdb)
{
    const struct rdb_import_options options = {.temporary_directory = import->temporary_directory,
                                               .on_expiry = import->follows ? on_expiry : NULL,
                                               .context = &import->expiries,
                                               .keeps_libraries = import->keeps};
    uint64_t began_ms = clock_now_ms();
    const char *problem = rdb_import_verify(rdb, import->loader);
    struct rdb_import_counts counts = {0};

    if (problem != NULL) {
        loader_stop(import->loader, "cannot import %s%s: %s; nothing was written",
                    import->is_server ? "the snapshot of " : "", import->name, problem);
        return false;
    }
    if (import->follows && !import->overwrites && !may_follow(import, rdb)) {
        return false;
    }
    if (!check_target(import) || !rdb_import_load(rdb, import->loader, &options, &counts) ||
        (!import->follows && !verify(import))) {
        return false;
    }
    uint64_t kept_count = loader_kept_count(import->loader);
    counts.keys -= MIN(kept_count, counts.keys);
    double seconds = (double)(clock_now_ms() - began_ms + 1) / 1000;
    printf("%s %" PRIu64 " keys and %" PRIu64
           " function libraries in %.1f s (%.0f keys/s); skipped %" PRIu64 " expired keys.\n",
           loader_failures_count(import->loader) == 0 ? "Imported" : "Sent", counts.keys,
           counts.libraries, seconds, (double)counts.keys / seconds, counts.expired);
    if (import->keeps) {
        printf("Kept %" PRIu64 " existing keys.\n", kept_count);
    }
    (void)fflush(stdout);
    return true;
}

/* ---- The stream ---- */

/* Apply the stream until a signal, and then up to what had arrived by that time. Return whether the
 * import has ended that way, with the link up. */
static bool follow(struct import *import, uint64_t database)
{
    const struct source_link_status *status = source_link_status(import->link);
    uint64_t stop_offset = UINT64_MAX;
    bool is_busy = true;

    loader_require_order(import->loader);
    loader_end_pacing(import->loader);
    import->applier = applier_new(&(struct applier_options){
        &import->source, import->link, import->loader, &import->expiries, database});
    printf("Following %s. Stop with Ctrl-C.\n", import->name);
    (void)fflush(stdout);
    while (loader_tick(import->loader) && applier_offset(import->applier) < stop_offset) {
        bool is_stopping = interrupt_is_requested();
        source_link_poll(import->link, is_busy ? 0 : POLL_MS);
        if (is_stopping) {
            stop_offset = MIN(stop_offset, status->offset);
        }
        is_busy = applier_step(import->applier);
        if (!is_busy && status->state != SOURCE_LINK_UP &&
            (is_stopping || status->state == SOURCE_LINK_FAILED)) {
            break;
        }
    }
    if (status->state != SOURCE_LINK_UP) {
        loader_stop(import->loader,
                    "the link to %s is down, so its latest writes may be missing: %s", import->name,
                    status->error);
    }
    bool is_complete = verify(import);
    progress_clear(loader_progress(import->loader));
    printf("Stopped at replication offset %" PRIu64 " after %" PRIu64 " commands.\n",
           applier_offset(import->applier), applier_commands_count(import->applier));
    applier_free(import->applier);
    return is_complete;
}

static int follow_ringfort(struct import *import)
{
    loader_free(import->loader);
    import->loader = NULL;
    enum follower_result result = follower_run(
        &(struct follower_options){.source = &import->source,
                                   .host = import->target.host,
                                   .port = import->target.port,
                                   .client = &import->target.options,
                                   .name = import->consumer_name,
                                   .overwrites = import->overwrites,
                                   .temporary_directory = import->temporary_directory});
    if (result == FOLLOWER_INCOMPLETE) {
        fprintf(stderr, "ringfort import: the import is incomplete: this run or an earlier one has "
                        "listed what it left out\n");
        return EXIT_KEYS_REPORTED;
    }
    return result == FOLLOWER_CAUGHT_UP ? EXIT_SUCCESS : EXIT_FAILURE;
}

static int run(struct import *import)
{
    struct rdb_import *rdb = import->is_server ? NULL : rdb_import_open(import->path);

    if (!import->is_server && rdb == NULL) {
        fprintf(stderr, "ringfort import: cannot read %s: %s\n", import->name,
                errno == ESPIPE ? "it is not a regular file" : strerror(errno));
        return EXIT_FAILURE;
    }
    import->loader = loader_new(
        &(struct loader_options){.subcommand = "import",
                                 .host = import->target.host,
                                 .port = import->target.port,
                                 .client = &import->target.options,
                                 .accepts_redis = import->is_server,
                                 .on_tick = on_tick,
                                 .context = import,
                                 .existing = import->keeps ? EXISTING_KEPT : EXISTING_UNUSED});
    if (import->loader != NULL && import->is_server) {
        rdb = receive_snapshot(import);
    }
    if (follows_ringfort(import)) {
        return follow_ringfort(import);
    }
    bool is_done = import->loader != NULL && rdb != NULL && load_snapshot(import, rdb);
    uint64_t database = is_done ? rdb_import_stream_database(rdb) : 0;
    rdb_import_free(rdb);
    if (!is_done || (import->follows && !follow(import, database))) {
        return EXIT_FAILURE;
    }
    if (loader_failures_count(import->loader) > 0) {
        fprintf(stderr,
                "ringfort import: the import is incomplete, as listed above; remove the cause, "
                "%sand run the same command again\n",
                import->follows ? "run FLUSHALL on the target, " : "");
        return EXIT_KEYS_REPORTED;
    }
    return EXIT_SUCCESS;
}

int import_main(int count, char **arguments)
{
    struct import import = {0};
    int status = EXIT_USAGE;

    arena_init(&import.arena, 1024);
    if (parse_arguments(&import, count, arguments)) {
        interrupt_catch();
        status = run(&import);
    }
    source_link_free(import.link);
    loader_free(import.loader);
    expiries_release(&import.expiries);
    arena_release(&import.arena);
    return status;
}
