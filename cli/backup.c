#include "cli/backup.h"

#include "cli/backup/backup.h"
#include "cli/backup/dump.h"
#include "cli/backup/restore.h"
#include "cli/common/target.h"

#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>

enum { EXIT_KEYS_REPORTED = 3 };

struct request {
    struct target target;
    struct cluster_snapshot_options cluster;
    const char *path;
    bool verifies;
};

static volatile sig_atomic_t is_interrupted;

static void on_signal(int number)
{
    (void)number;
    is_interrupted = 1;
}

/* Let the subcommand remove its unfinished files. A second signal ends the process at once. */
static void catch_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};

    (void)sigaction(SIGINT, &action, NULL);
    (void)sigaction(SIGTERM, &action, NULL);
}

/* Parse a command line whose only operand is a path. Return false after printing an error. */
static bool request_parse(struct request *request, const struct syntax *syntax, int count,
                          char **arguments)
{
    const struct target *target = &request->target;

    if (!target_parse(&request->target, syntax, &count, arguments)) {
        return false;
    }
    request->cluster.subcommand = syntax->subcommand;
    request->cluster.is_interrupted = &is_interrupted;
    request->cluster.host = target->host;
    request->cluster.port = target->port;
    request->cluster.client = target->options;
    request->path = arguments[0];
    signal(SIGXFSZ, SIG_IGN); /* A file size limit then shows as a failed write. */
    return true;
}

/* Print the size and the time of a backup, and end the line. */
static void print_summary(const struct manifest *manifest)
{
    time_t seconds = (time_t)(manifest->wall_ms / 1000);
    struct tm fields = {0};
    char time_text[32] = "";
    uint64_t size = 0;

    for (unsigned i = 0; i < BACKUP_FILES_COUNT; i++) {
        size += manifest->files[i].size;
    }
    (void)gmtime_r(&seconds, &fields);
    (void)strftime(time_text, sizeof(time_text), "%Y-%m-%d %H:%M:%S UTC", &fields);
    printf("%" PRIu64 " keys, %" PRIu64 " function libraries, %" PRIu64 " bytes, as of %s\n",
           manifest->keys, manifest->libraries, size, time_text);
}

/* Return false after printing why the backup cannot be used, followed by `consequence`. */
static bool verify(const struct request *request, const char *consequence,
                   struct manifest *manifest)
{
    struct arena arena;

    arena_init(&arena, 4096);
    const char *problem = backup_verify(request->path, manifest, &arena);
    if (problem != NULL) {
        fprintf(stderr, "ringfort %s: %s%s\n", request->cluster.subcommand, problem, consequence);
    }
    arena_release(&arena);
    return problem == NULL;
}

/* Return the exit status of a dump that has left out `count` corrupt collections. */
static int report_corrupt_keys(const struct request *request, uint64_t count)
{
    if (count == 0) {
        return 0;
    }
    (void)fflush(stdout);
    fprintf(stderr, "ringfort %s: %" PRIu64 " corrupt collections were left out, as listed above\n",
            request->cluster.subcommand, count);
    return EXIT_KEYS_REPORTED;
}

int backup_main(int count, char **arguments)
{
    struct request request = {0};
    const struct flag flags[] = {{"--verify", .is_set = &request.verifies},
                                 {"--nodes", .text = &request.cluster.nodes},
                                 {0}};
    const struct syntax syntax = {"backup", flags, 1, 1, .missing = "DIR is missing"};
    struct manifest manifest;
    uint64_t corrupt_keys = 0;

    if (!request_parse(&request, &syntax, count, arguments)) {
        return 2;
    }
    if (!request.verifies) {
        catch_signals();
    }
    if (!(request.verifies
              ? verify(&request, "", &manifest)
              : backup_create(&request.cluster, request.path, &manifest, &corrupt_keys))) {
        return 1;
    }
    printf("The backup in %s is %s: ", request.path,
           request.verifies   ? "intact"
           : corrupt_keys > 0 ? "usable"
                              : "complete");
    print_summary(&manifest);
    return report_corrupt_keys(&request, corrupt_keys);
}

int restore_main(int count, char **arguments)
{
    const struct syntax syntax = {"restore", NULL, 1, 1, .missing = "DIR is missing"};
    struct request request = {0};
    struct manifest manifest;
    struct restore_result result;

    if (!request_parse(&request, &syntax, count, arguments)) {
        return 2;
    }
    const struct restore_options options = {request.cluster.host, request.cluster.port,
                                            request.cluster.client, request.path};
    if (!verify(&request, "; nothing was written", &manifest) ||
        !restore_run(&options, &manifest, &result)) {
        return 1;
    }
    printf("Restored %" PRIu64 " keys, %" PRIu64 " function libraries and %" PRIu64
           " users; %" PRIu64 " keys had expired.\n",
           result.keys, result.libraries, result.users, result.expired);
    return 0;
}

int export_main(int count, char **arguments)
{
    struct request request = {0};
    const char *format = "redis";
    const struct flag flags[] = {
        {"--format", .text = &format}, {"--nodes", .text = &request.cluster.nodes}, {0}};
    const struct syntax syntax = {"export", flags, 1, 1, .missing = "FILE is missing"};
    struct dump_result result;
    struct stat status;

    if (!request_parse(&request, &syntax, count, arguments)) {
        return 2;
    }
    bool is_for_valkey = strcmp(format, "valkey") == 0;
    if (!is_for_valkey && strcmp(format, "redis") != 0) {
        fprintf(stderr, "ringfort export: --format must be redis or valkey\n");
        return 2;
    }
    /* The finished file is renamed into place, which would replace a link such as /dev/stdout. */
    if (lstat(request.path, &status) == 0 && !S_ISREG(status.st_mode)) {
        fprintf(stderr, "ringfort export: %s exists and is not a regular file\n", request.path);
        return 1;
    }
    catch_signals();
    const struct dump_options options = {.cluster = request.cluster,
                                         .verb = "exporting",
                                         .data_path = request.path,
                                         .is_for_valkey = is_for_valkey};
    if (!dump_cluster(&options, &result)) {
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
    int status_of_keys = report_corrupt_keys(&request, result.corrupt_keys);
    if (result.incomplete_keys > 0) {
        (void)fflush(stdout);
        fprintf(stderr,
                "ringfort export: the older siblings of %" PRIu64
                " keys were left out, as listed above\n",
                result.incomplete_keys);
        return EXIT_KEYS_REPORTED;
    }
    return status_of_keys;
}
