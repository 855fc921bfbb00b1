#include "cli/backup.h"

#include "base/redact.h"
#include "base/time_units.h"
#include "cli/backup/backup.h"
#include "cli/backup/inspect.h"
#include "cli/backup/restore.h"
#include "cli/backup/restore_point.h"
#include "cli/backup/times.h"
#include "client/interrupt.h"
#include "client/target.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>

enum { EXIT_USAGE = 2, EXIT_KEYS_REPORTED = 3, RETAIN_DAYS = 7 };

struct request {
    struct target target;
    struct cluster_snapshot_options cluster;
    const char *path; /* The operand. */
    const char *key_path, *at;
    int64_t at_ms;
    bool allows_unauthenticated, salvages, verifies;
    struct selection selection;
    bool has_losses; /* See report_losses. */
    struct location *location;
    struct layers layers;
};

/* Parse a command line whose only operand is a path. Return false after printing an error. */
static bool request_parse(struct request *request, const struct syntax *syntax, int count,
                          char **arguments)
{
    const struct target *target = &request->target;

    if (!target_parse(&request->target, syntax, &count, arguments)) {
        return false;
    }
    request->cluster.subcommand = syntax->subcommand;
    request->cluster.host = target->host;
    request->cluster.port = target->port;
    request->cluster.client = target->options;
    request->path = arguments[0];
    request->at_ms = RESTORE_POINT_LATEST;
    signal(SIGXFSZ, SIG_IGN); /* A file size limit then shows as a failed write. */
    return request->at == NULL || strcmp(request->at, "latest") == 0 ||
           times_parse_time(request->at, &request->at_ms) ||
           flags_refuse(syntax->subcommand,
                        "--at needs a time such as 2026-01-31T12:00:00Z, '2026-01-31 12:00' in the "
                        "local zone, seconds since 1970, or latest, not '%s'",
                        redact(request->at, request->at, (char[REDACT_SIZE]){0}));
}

/* Set request->location. Return false after printing an error. request_close must follow. */
static bool request_open(struct request *request, const char *name)
{
    request->location = location_new(&(struct location_options){
        request->cluster.subcommand, name, request->key_path, request->allows_unauthenticated});
    layers_init(&request->layers, request->location);
    return request->location != NULL;
}

/* Open a location and list its snapshots, in order to read them. request_close must follow. */
static bool request_load(struct request *request, const char *name)
{
    if (!request_open(request, name)) {
        return false;
    }
    request->layers.uses_copies = true;
    if (!layers_load(&request->layers)) {
        return false;
    }
    layers_warn(&request->layers);
    return true;
}

/* Open the snapshot that the request selects, and tell it what the request wants of it. Return NULL
 * after printing an error. */
static struct restore_point *request_choose(struct request *request, struct accident_scope scope)
{
    struct restore_point *point = restore_point_new(&request->layers, request->at_ms);

    scope.is_narrow = memchr(request->selection.skipped_slots, true, SLOTS_COUNT) != NULL;
    if (point == NULL || (request->at == NULL && !restore_point_check_accident(point, scope))) {
        restore_point_free(point);
        return NULL;
    }
    restore_point_select(point, &request->selection);
    if (request->salvages) {
        restore_point_salvage(point);
    }
    return point;
}

/* Return true if a salvage has missed data or a later snapshot is lost, and then print what. */
static bool report_losses(struct restore_point *point)
{
    bool has_losses = restore_point_print_losses(point);

    if (has_losses) {
        restore_point_advise(point);
    }
    return restore_point_print_lost_successor(point) || has_losses;
}

static void request_close(struct request *request)
{
    layers_release(&request->layers);
    location_free(request->location);
}

/* Return the exit status of a subcommand that has left out `count` corrupt collections. */
static int report_corrupt_keys(const struct request *request, uint64_t count)
{
    if (count == 0) {
        return request->has_losses ? EXIT_KEYS_REPORTED : 0;
    }
    (void)fflush(stdout);
    fprintf(stderr, "ringfort %s: %" PRIu64 " corrupt collections were left out, as listed above\n",
            request->cluster.subcommand, count);
    return EXIT_KEYS_REPORTED;
}

/* Return the exit status of a subcommand whose data has these omissions, after printing them. */
static int report_omissions(const struct request *request, uint64_t corrupt_keys,
                            struct value_omissions omissions)
{
    int status = report_corrupt_keys(request, corrupt_keys);

    return value_omissions_report(request->cluster.subcommand, omissions) ? EXIT_KEYS_REPORTED
                                                                          : status;
}

/* Return true if a file begins like an RDB file, or cannot be read. */
static bool may_be_rdb_file(const char *path)
{
    FILE *file = fopen(path, "re");
    char start[5] = "";

    if (file == NULL) {
        return true;
    }
    size_t size = fread(start, 1, sizeof(start), file);
    (void)fclose(file);
    return memcmp(start, "REDIS", size) == 0 || memcmp(start, "VALKE", size) == 0;
}

/* The finished file is renamed into place. That must replace only an earlier export, and not a link
 * such as /dev/stdout, or a key file. */
static bool check_export_path(const char *subcommand, const char *path)
{
    struct stat status;

    if (path == NULL || lstat(path, &status) != 0) {
        return true;
    }
    if (!S_ISREG(status.st_mode)) {
        return flags_refuse(subcommand, "%s exists and is not a regular file", path);
    }
    return may_be_rdb_file(path) ||
           flags_refuse(subcommand,
                        "%s exists and is not an RDB file; remove it, or use another name", path);
}

static bool parse_duration(const char *flag, const char *text, int64_t *duration_ms)
{
    return text == NULL || times_parse_duration(text, duration_ms) ||
           flags_refuse("backup", "%s needs a duration such as 30s, 1m, 12h or 7d, not '%s'", flag,
                        text);
}

/* Raise the alert of the cluster whose backup is damaged, if the command line names one. */
static void report_damage(const struct request *request)
{
    struct progress progress = {0};

    if (!request->target.is_named && request->cluster.nodes == NULL) {
        (void)location_report(request->location,
                              "no alert was raised; for that, name the cluster with -h or -p");
        return;
    }
    struct cluster_snapshot *cluster = cluster_snapshot_new(&request->cluster, &progress);
    if (cluster != NULL) {
        (void)cluster_snapshot_report_damage(cluster);
    }
    cluster_snapshot_free(cluster);
}

int backup_main(int count, char **arguments)
{
    struct request request = {0};
    struct dump_result result = {0};
    struct backup_options options = {.result = &result};
    const char *every = NULL, *retain = NULL;
    bool lists = false, shows_users = false;
    const struct flag flags[] = {
        {"--every", .text = &every},
        {"--retain", .text = &retain},
        {"--full", .is_set = &options.is_full},
        {"--last", .is_set = &options.is_last},
        {"--export", .text = &options.export_path},
        {"--verify", .is_set = &request.verifies},
        {"--list", .is_set = &lists},
        {"--users", .is_set = &shows_users},
        {"--at", .text = &request.at},
        {"--key-file", .text = &request.key_path},
        {"--allow-unauthenticated", .is_set = &request.allows_unauthenticated},
        {"--nodes", .text = &request.cluster.nodes},
        {0}};
    const struct syntax syntax = {"backup",         flags, 1, 1, .missing = "LOCATION is missing",
                                  .takes_url = true};
    struct inspect_findings findings = {0};

    if (!request_parse(&request, &syntax, count, arguments)) {
        return EXIT_USAGE;
    }
    bool reads = request.verifies || lists || shows_users;
    bool writes = every != NULL || retain != NULL || options.is_full || options.is_last ||
                  options.export_path != NULL;
    const char *problem =
        request.verifies + lists + shows_users + writes > 1
            ? "--verify, --list and --users exclude each other and the options of a new snapshot"
        : request.at != NULL && !request.verifies && !shows_users ? "--at needs --verify or --users"
        : request.allows_unauthenticated && !reads
            ? "--allow-unauthenticated needs --verify, --list or --users"
        : every != NULL && options.is_last ? "--every and --last exclude each other"
                                           : NULL;
    options.retain_ms = every != NULL ? (int64_t)(RETAIN_DAYS * MS_PER_DAY) : 0;
    if (!(problem == NULL || flags_refuse("backup", "%s", problem)) ||
        !parse_duration("--every", every, &options.every_ms) ||
        !parse_duration("--retain", retain, &options.retain_ms)) {
        return EXIT_USAGE;
    }
    bool is_ok = (reads ? request_load : request_open)(&request, request.path);
    if (is_ok && reads) {
        is_ok = (lists         ? inspect_list(&request.layers)
                 : shows_users ? inspect_users(&request.layers, request.at_ms)
                               : inspect_verify(&request.layers, request.at_ms, &findings));
    } else if (is_ok) {
        interrupt_catch();
        options.cluster = request.cluster;
        options.location = request.location;
        is_ok = check_export_path("backup", options.export_path) && backup_run(&options);
    }
    if (request.verifies) {
        result.omissions = findings.omissions;
    }
    if (findings.has_damage) {
        report_damage(&request);
    }
    request_close(&request);
    return is_ok ? report_omissions(&request, findings.corrupt_keys + result.corrupt_keys,
                                    result.omissions)
                 : 1;
}

static void print_restored(const struct restore_options *options,
                           const struct restore_result *result, int64_t time_ms)
{
    char time[LAYER_TIME_SIZE];

    printf("%s %" PRIu64 " keys", result->has_failures ? "Sent" : "Restored", result->counts.keys);
    if (options->existing == EXISTING_UNUSED || result->libraries + result->users > 0) {
        printf(", %" PRIu64 " function libraries and %" PRIu64 " users", result->libraries,
               result->users);
    }
    if (options->existing == EXISTING_KEPT && !options->omits_keys) {
        printf(" and kept %" PRIu64 " existing keys", result->counts.kept);
    }
    printf("; %" PRIu64 " keys had expired. The snapshot is from %s.\n", result->counts.expired,
           layer_format_time(time_ms, time));
}

/* Tell the operator of keys that the options have left out. That is no failure. */
static void print_unrestored(const struct request *request, const struct restore_options *options,
                             const struct restore_result *result)
{
    (void)fflush(stdout);
    if (result->selects_nothing && !request->has_losses) {
        fprintf(stderr, "ringfort restore: warning: no key of the snapshot is selected; check "
                        "--match, --db and --slots, or choose an earlier snapshot with --at\n");
    }
    if (result->different_count == 0 || result->has_failures) {
        return;
    }
    fprintf(stderr, "ringfort restore: warning: %" PRIu64 " keys exist with other values, and %s\n",
            result->different_count,
            options->existing == EXISTING_KEPT
                ? "--keep leaves them as they are. `--replace` writes the snapshot's values "
                  "instead, and `--db N --into M` writes them to another database"
                : "would be replaced");
}

static int restore(struct request *request, const struct restore_options *options)
{
    const struct accident_scope scope = {.databases =
                                             (uint16_t)~request->selection.skipped_databases,
                                         .is_partial = options->existing != EXISTING_UNUSED};
    struct restore_point *point =
        request_load(request, request->path) ? request_choose(request, scope) : NULL;
    struct restore_result result;
    int status = 1;

    if (point != NULL && restore_run(options, restore_point_source(point), &result)) {
        if (!options->is_plan) {
            print_restored(options, &result, restore_point_time_ms(point));
        }
        request->has_losses = report_losses(point);
        print_unrestored(request, options, &result);
        /* A restore of a part may not have read the marker's partition. */
        result.omissions.has_marker |= !options->omits_keys && restore_point_is_unfinished(point);
        status = report_omissions(request, result.corrupt_keys, result.omissions);
        if (result.has_failures) {
            status = EXIT_KEYS_REPORTED;
        }
    }
    if (options->is_plan) {
        printf("Nothing was changed. The restore would %s.\n", status == 0   ? "be complete"
                                                               : status == 1 ? "fail"
                                                                             : "be incomplete");
    }
    restore_point_free(point);
    request_close(request);
    return status;
}

/* Narrow request->selection. The texts may be NULL. Return false after printing an error. */
static bool select_keys(struct request *request, uint64_t database, const char *pattern,
                        const char *slots)
{
    if (database != RESTORE_ANY_DATABASE) {
        request->selection.skipped_databases = ~(1U << database);
    }
    if (pattern != NULL) {
        selection_match(&request->selection, pattern);
    }
    return slots == NULL || selection_parse_slots(&request->selection, slots) ||
           flags_refuse("restore",
                        "--slots needs a list such as 0-255,300, with slots from 0 to %d",
                        SLOTS_COUNT - 1);
}

int restore_main(int count, char **arguments)
{
    struct request request = {0};
    struct restore_options options = {.subcommand = "restore",
                                      .database = RESTORE_ANY_DATABASE,
                                      .into = RESTORE_ANY_DATABASE,
                                      .layers = &request.layers};
    const char *pattern = NULL, *slots = NULL, *users = NULL, *functions = NULL;
    bool keeps = false, replaces = false;
    const struct flag flags[] = {
        {"--at", .text = &request.at},
        {"--key-file", .text = &request.key_path},
        {"--db", .integer = &options.database, .max = OPTIONS_DATABASES_COUNT - 1},
        {"--into", .integer = &options.into, .max = OPTIONS_DATABASES_COUNT - 1},
        {"--match", .text = &pattern},
        {"--slots", .text = &slots},
        {"--salvage", .is_set = &request.salvages},
        {"--allow-unauthenticated", .is_set = &request.allows_unauthenticated},
        {"--keep", .is_set = &keeps},
        {"--replace", .is_set = &replaces},
        {"--no-keys", .is_set = &options.omits_keys},
        {"--users", .text = &users},
        {"--functions", .text = &functions},
        {"--settings", .is_set = &options.applies_settings},
        {"--plan", .is_set = &options.is_plan},
        {0}};
    const struct syntax syntax = {"restore",        flags, 1, 1, .missing = "LOCATION is missing",
                                  .takes_url = true};

    if (!request_parse(&request, &syntax, count, arguments) ||
        !select_keys(&request, options.database, pattern, slots) ||
        !restore_parse_mode("restore", "--users", users, &options.users) ||
        !restore_parse_mode("restore", "--functions", functions, &options.functions)) {
        return EXIT_USAGE;
    }
    bool has_database = options.database != RESTORE_ANY_DATABASE;
    bool selects_other = options.users > RESTORE_NONE || options.functions > RESTORE_NONE ||
                         options.applies_settings;
    const char *problem = keeps && replaces ? "--keep and --replace exclude each other"
                          : options.into != RESTORE_ANY_DATABASE && !has_database
                              ? "--into needs --db, the database in the backup"
                          : options.functions > RESTORE_NONE && (pattern != NULL || slots != NULL)
                              ? "--functions cannot be combined with --match or --slots"
                          : options.omits_keys && !selects_other
                              ? "--no-keys needs --users, --functions or --settings"
                              : NULL;
    if (problem != NULL) {
        (void)flags_refuse("restore", "%s", problem);
        return EXIT_USAGE;
    }
    options.host = request.cluster.host;
    options.port = request.cluster.port;
    options.client = request.cluster.client;
    options.is_part = has_database || pattern != NULL || slots != NULL || options.omits_keys;
    options.existing = replaces                   ? EXISTING_REPLACED
                       : keeps || options.is_part ? EXISTING_KEPT
                                                  : EXISTING_UNUSED;
    request.selection.skips_libraries = options.is_part && options.functions <= RESTORE_NONE;
    request.selection.skipped_databases |= options.omits_keys ? UINT32_MAX : 0;
    return restore(&request, &options);
}

static bool export_backup(struct request *request, const char *name,
                          const struct dump_options *options, struct dump_result *result)
{
    struct restore_point *point =
        request_load(request, name)
            ? request_choose(request, (struct accident_scope){.databases = UINT16_MAX})
            : NULL;
    bool is_ok = point != NULL && dump_restore_point(options, point, result);

    request->has_losses = is_ok && report_losses(point);
    restore_point_free(point);
    request_close(request);
    return is_ok;
}

int export_main(int count, char **arguments)
{
    struct request request = {0};
    const char *format = "redis", *from = NULL;
    const struct flag flags[] = {
        {"--format", .text = &format},
        {"--nodes", .text = &request.cluster.nodes},
        {"--from", .text = &from},
        {"--at", .text = &request.at},
        {"--key-file", .text = &request.key_path},
        {"--salvage", .is_set = &request.salvages},
        {"--allow-unauthenticated", .is_set = &request.allows_unauthenticated},
        {0}};
    const struct syntax syntax = {"export", flags, 1, 1, .missing = "FILE is missing"};
    struct dump_result result;

    if (!request_parse(&request, &syntax, count, arguments)) {
        return EXIT_USAGE;
    }
    bool is_for_valkey = strcmp(format, "valkey") == 0;
    if (!is_for_valkey && strcmp(format, "redis") != 0) {
        fprintf(stderr, "ringfort export: --format must be redis or valkey\n");
        return EXIT_USAGE;
    }
    if (from == NULL && (request.at != NULL || request.key_path != NULL || request.salvages ||
                         request.allows_unauthenticated)) {
        fprintf(stderr, "ringfort export: --at, --key-file, --salvage and --allow-unauthenticated "
                        "need --from\n");
        return EXIT_USAGE;
    }
    interrupt_catch();
    const struct dump_options options = {.cluster = request.cluster,
                                         .verb = "exporting",
                                         .data_path = request.path,
                                         .is_for_valkey = is_for_valkey};
    if (!check_export_path("export", request.path) ||
        !(from != NULL ? export_backup(&request, from, &options, &result)
                       : dump_cluster(&options, &result))) {
        return 1;
    }
    printf("Exported %" PRIu64 " keys and %" PRIu64 " function libraries to %s.\n", result.keys,
           result.libraries, request.path);
    if (result.keys_with_field_ttls > 0) {
        printf("%" PRIu64 " hashes have field TTLs, so the file needs %s.\n",
               result.keys_with_field_ttls,
               is_for_valkey ? "Valkey 9 or later"
                             : "Redis 7.4 or later; for Valkey 9, use --format valkey");
    }
    return report_omissions(&request, result.corrupt_keys, result.omissions);
}
