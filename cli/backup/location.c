/* cli/backup/location.c - the place that holds a backup: a flat set of files, each written whole.
 */
#include "cli/backup/location.h"

#include "base/escape.h"
#include "base/hash.h"
#include "base/redact.h"
#include "cli/backup/child.h"
#include "cli/backup/scratch.h"
#include "client/clock.h"
#include "client/interrupt.h"
#include "client/retry.h"
#include "storage/file.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    JOBS_MAX = 6,
    ATTEMPTS_MAX = 3,
    RETRY_MS = 500,         /* For each attempt so far. */
    RETRIES_END_MS = 45000, /* After this time, rclone has already retried by itself. */
    SLOW_MS = 10000,
    RCLONE_NO_DIRECTORY = 3,
    PREFETCH_SIZE_MAX = LOCATION_WHOLE_SIZE_MAX + 1,
    LISTING_SIZE_MAX = 256 << 20, /* The names of more than 20 TB of data files. */
    KEY_FILE_SIZE_MAX = 1 << 20,
};

/* One run of rclone on a file or on the whole remote. */
struct rclone_job {
    const char *verb; /* For messages. */
    char name[NAME_MAX + 1], path[PATH_MAX], offset[32], size[32];
    struct location_part part; /* What a read asks for. Its name is not set. */
    uint64_t size_min;         /* A read that returns less is repeated. */
    const char *argv[10];
    struct child child;
};

struct location {
    struct location_options options;
    const char *path; /* The name with its credentials. */
    char *remote;     /* In rclone's syntax; NULL for a directory. */
    int directory;    /* Open and locked while a directory is written, and otherwise -1. */
    bool has_failed;
    bool knows_renames, renames; /* Whether the remote can rename a file, once that is known. */
    uint64_t disk_errors_count;
    struct buf mac_keys; /* LOCATION_MAC_SIZE bytes for each identity in the key file. */
    uint64_t stored_size;
    struct rclone_job *jobs[JOBS_MAX]; /* Oldest first; either all puts or all gets. */
    unsigned jobs_count;
    void (*on_wait)(void *context);
    void *context;
    struct arena arena;
};

bool location_report(const struct location *location, const char *format, ...)
{
    va_list arguments;

    (void)fflush(stdout);
    /* The cursor may be at the end of a progress line. */
    fprintf(stderr, "%sringfort %s: ", isatty(STDERR_FILENO) ? "\r\033[K" : "",
            location->options.subcommand);
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    return false;
}

bool location_report_file(const struct location *location, const char *name, const char *problem)
{
    return location_report(location, "%s/%s %s", location->options.name, name, problem);
}

/* `name` is empty for the location itself. */
static bool fail(const struct location *location, const char *verb, const char *name,
                 const char *reason)
{
    return location_report(location, "cannot %s %s%s%s: %s", verb, location->options.name,
                           name[0] != '\0' ? "/" : "", name, reason);
}

/* Return the reason for the failure of rclone, which repeats its arguments and its variables. */
static const char *rclone_error(const struct location *location, const struct child *child,
                                char out[REDACT_SIZE])
{
    (void)redact(child->error, location->path, out);
    for (char **variable = environ; *variable != NULL; variable++) {
        if (strncmp(*variable, "AWS_", strlen("AWS_")) == 0 ||
            strncmp(*variable, "RCLONE_", strlen("RCLONE_")) == 0 ||
            strcasestr(*variable, "_proxy=") != NULL) {
            (void)redact(out, *variable, out);
        }
    }
    return out;
}

const char *location_path(const struct location *location)
{
    return location->path;
}

const struct location_options *location_options(const struct location *location)
{
    return &location->options;
}

bool location_is_local(const struct location *location)
{
    return location->remote == NULL;
}

uint64_t location_disk_errors_count(const struct location *location)
{
    return location->disk_errors_count;
}

void location_on_wait(struct location *location, void (*on_wait)(void *context), void *context)
{
    location->on_wait = on_wait;
    location->context = context;
}

/* ---- rclone ---- */

/* rcat reads a shorter input before it uploads it, and can therefore send the checksum that a
 * bucket with Object Lock demands. */
#define CUTOFF "--streaming-upload-cutoff"

/* Start `rclone WORDS... PATH`. `words` ends with NULL. The word "--count" gets the size of
 * `part`, and "--offset" gets its offset. CUTOFF gets a size above that of `input`. */
static struct rclone_job *job_start(const struct location *location, const char *verb,
                                    const char *const *words, struct location_part part,
                                    struct bytes input)
{
    const char *name = part.name;
    struct rclone_job *job = mem_alloc_zero(1, sizeof(*job));
    bool has_separator = name[0] == '\0' || strchr(":/", strchr(location->remote, '\0')[-1]);
    bool has_operand = false;
    size_t count = 0;

    job->verb = verb;
    snprintf(job->name, sizeof(job->name), "%s", name);
    snprintf(job->path, sizeof(job->path), "%s%s%s", location->remote, has_separator ? "" : "/",
             name);
    snprintf(job->size, sizeof(job->size), "%" PRIu64, part.size);
    snprintf(job->offset, sizeof(job->offset), "%" PRIu64, part.offset);
    job->part = (struct location_part){NULL, part.offset, part.size};
    job->argv[count++] = "rclone";
    for (; *words != NULL; words++) {
        job->argv[count++] = *words;
        has_operand |= strcmp(*words, "--") == 0;
        if (strcmp(*words, CUTOFF) == 0) {
            snprintf(job->size, sizeof(job->size), "%zuB", input.size + 1);
            job->argv[count++] = job->size;
        } else if (strcmp(*words, "--count") == 0) {
            job->argv[count++] = job->size;
        } else if (strcmp(*words, "--offset") == 0) {
            job->argv[count++] = job->offset;
        }
    }
    if (!has_operand) {
        job->argv[count++] = "--";
    }
    job->argv[count++] = job->path;
    ASSERT(count < ARRAY_COUNT(job->argv));
    child_init(&job->child, input);
    child_start(&job->child, job->argv);
    return job;
}

static void job_free(struct rclone_job *job)
{
    child_release(&job->child);
    mem_free(job);
}

/* Wait for the end of a job's process. Return false if it is slow and the user gives up. */
static bool job_wait(const struct location *location, const struct rclone_job *job,
                     uint64_t began_ms)
{
    while (child_outlasts_second(&job->child)) {
        if (interrupt_is_requested() && clock_now_ms() - began_ms >= SLOW_MS) {
            return fail(location, job->verb, job->name, "the store does not answer");
        }
        if (location->on_wait != NULL) {
            location->on_wait(location->context);
        }
    }
    return true;
}

/* Wait for a job, repeat it if necessary, and free it. `out` receives its output and may be
 * NULL. A remote that does not exist has an empty listing.
 *
 * If the store fails to describe a file, rclone takes it for an empty directory and reports
 * success. A read that is too short is therefore repeated too, and the caller checks the size. */
static bool job_finish(const struct location *location, struct rclone_job *job, struct buf *out)
{
    bool is_listing = strcmp(job->verb, "list") == 0, is_ok = false, is_done = false;
    struct retry retry = retry_begin(RETRY_MS, RETRY_FOREVER);

    while (!is_done && retry.attempts < ATTEMPTS_MAX &&
           clock_now_ms() - retry.began_ms < RETRIES_END_MS && retry_next(&retry)) {
        if (retry.attempts > 1) {
            retry.pause_ms += RETRY_MS;
            child_start(&job->child, job->argv);
        }
        if (!job_wait(location, job, retry.began_ms)) {
            job_free(job);
            return false;
        }
        int status = child_wait(&job->child);
        is_ok = status == 0 || (status == RCLONE_NO_DIRECTORY && is_listing);
        if (is_ok && out != NULL) {
            is_ok = child_output(&job->child, job->part.size, out);
        }
        is_done = is_ok && (out == NULL || out->size >= job->size_min);
    }
    char error[REDACT_SIZE];
    if (!is_ok) {
        (void)fail(location, job->verb, job->name, rclone_error(location, &job->child, error));
    }
    job_free(job);
    return is_ok;
}

static struct rclone_job *take_job(struct location *location, unsigned index)
{
    struct rclone_job *job = location->jobs[index];

    location->jobs_count--;
    memmove(&location->jobs[index], &location->jobs[index + 1],
            (location->jobs_count - index) * sizeof(job));
    return job;
}

void location_cancel(struct location *location)
{
    while (location->jobs_count > 0) {
        job_free(take_job(location, 0));
    }
    location->has_failed = false;
}

/* ---- Encryption and authentication ---- */

static bool is_encrypted(const char *name)
{
    const char *suffix = strrchr(name, '.');

    return suffix != NULL && strcmp(suffix, LOCATION_ENCRYPTED) == 0;
}

/* Replace `out` by the result of age with `mode` on `input`, which may point into `out`. */
static enum location_result run_age(const struct location *location, const char *mode,
                                    const char *name, struct bytes input, struct buf *out)
{
    const char *const argv[] = {"age", mode, "--identity", location->options.key_path, NULL};
    struct child child;

    if (location->options.key_path == NULL) {
        (void)fail(location, "read", name, "it is encrypted; give the key with --key-file");
        return LOCATION_FAILED;
    }
    child_init(&child, input);
    child_start(&child, argv);
    int status = child_wait(&child);
    bool is_ok = status == 0 && child_output(&child, UINT64_MAX, out);
    if (!is_ok) {
        char *advice = strstr(child.error, " age: report"); /* Omit age's request for a report. */
        *(advice != NULL ? advice : strchr(child.error, '\0')) = '\0';
        (void)fail(location, mode + strlen("--"), name, child.error);
    }
    child_release(&child);
    return is_ok ? LOCATION_OK : status > 0 ? LOCATION_DAMAGED : LOCATION_FAILED;
}

static void add_mac_key(struct location *location, struct bytes identity)
{
    hash_hmac_sha256(identity, BYTES_LITERAL("ringfort backup authentication"),
                     buf_reserve(&location->mac_keys, LOCATION_MAC_SIZE));
}

/* A key file may be edited or copied between systems, so each MAC key comes from one identity,
 * without comments and line ends. A file without identities of age has one key of SSH. */
static bool derive_mac_keys(struct location *location)
{
    int file = open(location->options.key_path, O_RDONLY | O_CLOEXEC);
    struct buf text, others;

    buf_init(&text, SIZE_MAX);
    buf_init(&others, SIZE_MAX);
    bool is_ok = file >= 0 && file_read(file, 0, KEY_FILE_SIZE_MAX, &text);
    if (!is_ok) {
        (void)location_report(location, "cannot read %s: %s", location->options.key_path,
                              strerror(errno));
    }
    buf_put_u8(&text, '\0');
    for (char *rest = (char *)text.data, *line; (line = strsep(&rest, "\r\n")) != NULL;) {
        if (strncmp(line, "AGE-", strlen("AGE-")) == 0) {
            add_mac_key(location, bytes_of(line));
        } else {
            buf_put_bytes(&others, bytes_of(line));
        }
    }
    if (is_ok && location->mac_keys.size == 0 && others.size == 0) {
        is_ok = location_report(location, "--key-file needs a regular file");
    } else if (is_ok && location->mac_keys.size == 0) {
        add_mac_key(location, buf_bytes(&others));
    }
    buf_release(&others);
    buf_release(&text);
    if (file >= 0) {
        (void)close(file);
    }
    return is_ok;
}

void location_authenticate(const struct location *location, struct bytes message,
                           uint8_t out[LOCATION_MAC_SIZE])
{
    ASSERT(location->mac_keys.size > 0);
    hash_hmac_sha256((struct bytes){location->mac_keys.data, LOCATION_MAC_SIZE}, message, out);
}

bool location_is_authentic(const struct location *location, struct bytes message, struct bytes mac)
{
    uint8_t expected[LOCATION_MAC_SIZE];

    for (size_t at = 0; at < location->mac_keys.size; at += LOCATION_MAC_SIZE) {
        hash_hmac_sha256((struct bytes){location->mac_keys.data + at, LOCATION_MAC_SIZE}, message,
                         expected);
        if (mac.size <= sizeof(expected) && hash_equal(expected, mac.data, mac.size)) {
            return true;
        }
    }
    return false;
}

/* ---- Life cycle ---- */

static const char *first_variable(const char *name, const char *other_name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : getenv(other_name);
}

/* Remove the variables that would change what rclone prints, which files it sees, or whether it
 * writes them. Those that say how to reach a store stay. */
static void remove_rclone_preferences(void)
{
    static const char PATTERN[] =
        "RCLONE_@(PROGRESS*|VERBOSE|QUIET|STATS*|LOG_FILE*|SYSLOG*|DUMP*|HUMAN_READABLE|RC|RC_*|"
        "METRICS_*|DRY_RUN|INTERACTIVE|ERROR_ON_NO_TRANSFER|"
        "EXCLUDE*|INCLUDE*|FILTER*|FILES_FROM*|HASH_FILTER|METADATA_@(EXCLUDE|INCLUDE|FILTER)*|"
        "@(MIN|MAX)_@(AGE|SIZE|DEPTH)|DELETE_EXCLUDED|"
        "IGNORE_*|IMMUTABLE|UPDATE|NO_CHECK_DEST|BACKUP_DIR|SUFFIX*|@(COMPARE|COPY)_DEST|NAME_"
        "TRANSFORM|"
        "HEAD|TAIL|DISCARD|SEPARATOR|CSV|ABSOLUTE|RECURSIVE|DIRS_ONLY|SIZE)=*";
    char name[NAME_MAX + 1];

    for (size_t i = 0; environ[i] != NULL; i++) {
        size_t size = strcspn(environ[i], "=");
        if (size < sizeof(name) && fnmatch(PATTERN, environ[i], FNM_EXTMATCH) == 0) {
            snprintf(name, sizeof(name), "%.*s", (int)size, environ[i]);
            (void)unsetenv(name);
            i = SIZE_MAX; /* The array has changed, so the search begins again. */
        }
    }
}

/* The user may have set RCLONE_* variables, which flags would override. The settings are therefore
 * passed as variables too, and only where none exists. */
static bool prepare_rclone(const struct location *location, bool is_s3)
{
    const char *endpoint = first_variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
    const char *const settings[][2] = {
        {"RCLONE_ASK_PASSWORD", "false"},
        {"RCLONE_LOG_LEVEL", "ERROR"},
        {"RCLONE_RETRIES", "1"},
        {"RCLONE_LOW_LEVEL_RETRIES", "2"},
        {"RCLONE_CONTIMEOUT", "10s"},
        {"RCLONE_TIMEOUT", "20s"},
        {"RCLONE_S3_NO_CHECK_BUCKET", "true"},
        {"RCLONE_S3_ENV_AUTH", is_s3 ? "true" : NULL},
        {"RCLONE_S3_PROVIDER", !is_s3             ? NULL
                               : endpoint != NULL ? "Other"
                                                  : "AWS"},
        {"RCLONE_S3_ENDPOINT", is_s3 ? endpoint : NULL},
        {"RCLONE_CA_CERT", is_s3 ? first_variable("AWS_CA_BUNDLE", "RCLONE_CA_CERT") : NULL},
        {"RCLONE_S3_REGION", is_s3 ? first_variable("AWS_REGION", "AWS_DEFAULT_REGION") : NULL}};
    char error[REDACT_SIZE];
    struct child child;

    remove_rclone_preferences();
    for (size_t i = 0; i < ARRAY_COUNT(settings); i++) {
        if (settings[i][1] != NULL) {
            (void)setenv(settings[i][0], settings[i][1], false /* replaces */);
        }
    }
    (void)unsetenv("AWS_CA_BUNDLE"); /* With this variable, rclone cannot use any S3 store. */
    child_init(&child, (struct bytes){0});
    child_start(&child, (const char *const[]){"rclone", "version", NULL});
    bool is_ok = child_wait(&child) == 0;
    if (!is_ok) {
        (void)location_report(location, "%s needs the program rclone: %s", location->options.name,
                              rclone_error(location, &child, error));
    }
    child_release(&child);
    return is_ok;
}

static bool parse_name(struct location *location)
{
    const char *name = location->path;

    if (strncmp(name, "s3://", strlen("s3://")) == 0 &&
        strchr("/", name[strlen("s3://")]) == NULL) {
        const char *bucket = name + strlen("s3://");
        if (strcspn(bucket, ":@") < strcspn(bucket, "/")) {
            return location_report(location,
                                   "the location must have the form s3://BUCKET/PATH; give the "
                                   "credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
        }
        location->remote = arena_printf(&location->arena, ":s3:%s", bucket);
    } else if (strncmp(name, "rclone:", strlen("rclone:")) == 0) {
        const char *remote = name + strlen("rclone:");
        /* rclone would take anything else for a local path. Parameters follow a comma. */
        if (strchr(remote, ':') == NULL || strcspn(remote, "/\\") < strcspn(remote, ":,")) {
            return location_report(location, "the location must have the form rclone:REMOTE:PATH, "
                                             "with a colon after the name of the remote");
        }
        location->remote = arena_printf(&location->arena, "%s", remote);
    } else if (name[strcspn(name, ":/")] == ':' && strstr(name, "://") != NULL) {
        return location_report(location,
                               "the location must be a directory, s3://BUCKET/PATH or "
                               "rclone:REMOTE:PATH, not '%.*s://...'",
                               (int)strcspn(name, ":"), name);
    }
    location->knows_renames = name[0] == 's';
    return location->remote == NULL || prepare_rclone(location, name[0] == 's');
}

static bool check_key(struct location *location)
{
    struct buf output;

    if (strstr(location->options.key_path, "AGE-SECRET-KEY-") != NULL) {
        return location_report(location, "--key-file needs the name of a file, not the key itself");
    }
    buf_init(&output, SIZE_MAX);
    bool is_ok = run_age(location, "--encrypt", "", (struct bytes){0}, &output) == LOCATION_OK;
    if (!is_ok) {
        (void)location_report(
            location, "--key-file needs the program age, and a file that age-keygen has written");
    }
    buf_release(&output);
    return is_ok;
}

struct location *location_new(const struct location_options *options)
{
    struct location *location = mem_alloc_zero(1, sizeof(*location));

    location->options = *options;
    location->directory = -1;
    arena_init(&location->arena, 256);
    buf_init(&location->mac_keys, SIZE_MAX);
    location->path = options->name;
    location->options.name =
        redact(options->name, options->name, arena_alloc(&location->arena, REDACT_SIZE));
    bool is_ok = parse_name(location);
    if (is_ok && options->key_path != NULL) {
        is_ok = check_key(location) && derive_mac_keys(location);
    }
    if (!is_ok) {
        location_free(location);
        return NULL;
    }
    return location;
}

void location_free(struct location *location)
{
    if (location != NULL) {
        location_end_writing(location);
        buf_release(&location->mac_keys);
        arena_release(&location->arena);
        mem_free(location);
    }
}

/* ---- Writing ---- */

/* Wait for the lock of the directory. A periodic backup may release it only for a moment, which
 * polling would miss. */
static bool await_lock(const struct location *location)
{
    interrupt_set_restart(false);
    (void)location_report(location, "waiting for another backup that is writing to %s",
                          location->options.name);
    bool is_locked = flock(location->directory, LOCK_EX) == 0;
    interrupt_set_restart(true);
    return is_locked;
}

/* Open the directory for changes. Return false with errno set. */
static bool open_directory(struct location *location)
{
    int found = file_open_directory(location->path, false /* creates */);

    if (found >= 0) {
        location->directory = openat(found, ".", O_RDONLY | O_CLOEXEC);
        (void)close(found);
    }
    return location->directory >= 0;
}

bool location_begin_writing(struct location *location, bool waits)
{
    if (location->remote != NULL) {
        return true;
    }
    bool is_created = !open_directory(location) && errno == ENOENT;
    if (is_created && mkdir(location->path, 0700) != 0 && errno != EEXIST) {
        return fail(location, "create", "", strerror(errno));
    }
    if (location->directory < 0 && !open_directory(location)) {
        return fail(location, "use", "", file_error_text(errno));
    }
    bool is_taken = flock(location->directory, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
    if (is_taken && waits) {
        is_taken = !await_lock(location);
    }
    if (is_taken) {
        return location_report(location, "another backup is writing to %s", location->options.name);
    }
    int parent = is_created ? openat(location->directory, "..", O_RDONLY | O_CLOEXEC) : -1;
    if (parent < 0) {
        return true; /* The directory is not new, or the user may not read its parent. */
    }
    bool is_ok = fsync(parent) == 0 || fail(location, "sync", "..", strerror(errno));
    (void)close(parent);
    return is_ok;
}

bool location_begin_marking(struct location *location)
{
    if (location->remote != NULL || location->directory >= 0) {
        return true;
    }
    return open_directory(location) || fail(location, "use", "", file_error_text(errno));
}

uint64_t location_stored_size(const struct location *location)
{
    return location->stored_size;
}

void location_end_writing(struct location *location)
{
    location_cancel(location);
    if (location->directory >= 0) {
        (void)close(location->directory);
    }
    location->directory = -1;
}

/* An operator may run a backup with sudo in the directory of ringfort-backup.service, which must be
 * able to read the new files. The owner of any other directory is not trusted with the data. */
static void give_to_service(int directory, int file)
{
    struct stat status;

    if (geteuid() != 0 || fstat(directory, &status) != 0 || status.st_uid == 0) {
        return;
    }
    const struct passwd *owner = getpwuid(status.st_uid);
    if (owner != NULL && strcmp(owner->pw_name, "ringfort") == 0) {
        (void)!fchown(file, status.st_uid, status.st_gid); /* Some file systems have no owners. */
    }
}

static bool put_in_directory(struct location *location, const char *name, struct bytes contents)
{
    struct file_draft draft;
    int error = file_draft_begin(&draft, location->directory, name, ".tmp");

    if (error == 0) {
        give_to_service(location->directory, draft.fd);
        error = file_draft_end(&draft, file_write_all(draft.fd, contents), true /* syncs */);
    }
    return error == 0 || fail(location, "write", name, strerror(error));
}

/* Wait until at most `count` files are being stored, or one has failed. */
static bool wait_for_puts(struct location *location, unsigned count)
{
    while (!location->has_failed && location->jobs_count > count) {
        location->has_failed = !job_finish(location, take_job(location, 0), NULL);
    }
    return !location->has_failed;
}

static struct rclone_job *start_put(struct location *location, const char *name,
                                    struct bytes contents)
{
    static const char *const WORDS[] = {"rcat", CUTOFF, NULL};

    return job_start(location, "write", WORDS, (struct location_part){.name = name}, contents);
}

/* Set location->renames. An object store cannot rename, and stores a file whole or not at all. A
 * file server can, and keeps what it has received of an interrupted upload. */
static bool ask_for_renames(struct location *location)
{
    static const char *const WORDS[] = {"backend", "features", NULL};
    const struct location_part all = {"", .size = LOCATION_WHOLE_SIZE_MAX};
    struct buf text;

    if (location->remote == NULL || location->knows_renames) {
        return true;
    }
    buf_init(&text, SIZE_MAX);
    location->knows_renames =
        job_finish(location, job_start(location, "write to", WORDS, all, (struct bytes){0}), &text);
    buf_put_u8(&text, '\0');
    location->renames = strstr((const char *)text.data, "\"Move\": true") != NULL;
    buf_release(&text);
    return location->knows_renames;
}

/* Two backups may write LATEST at once, so each draft has a name of its own. */
static bool put_and_rename(struct location *location, const char *name, struct bytes contents)
{
    char draft[NAME_MAX + 1], path[PATH_MAX];

    snprintf(draft, sizeof(draft), "%s.%" PRId64 "-%d.tmp", name, clock_unix_ms(), (int)getpid());
    struct rclone_job *job = start_put(location, draft, contents);
    memcpy(path, job->path, sizeof(path));
    const char *const words[] = {"moveto", "--ignore-times", "--", path, NULL};
    return job_finish(location, job, NULL) &&
           job_finish(location,
                      job_start(location, "write", words, (struct location_part){.name = name},
                                (struct bytes){0}),
                      NULL);
}

static bool put(struct location *location, const char *name, struct bytes contents, bool renames)
{
    bool is_ok = wait_for_puts(location, JOBS_MAX - 1);
    struct buf encrypted;

    buf_init(&encrypted, SIZE_MAX);
    if (is_ok && is_encrypted(name)) {
        is_ok = run_age(location, "--encrypt", name, contents, &encrypted) == LOCATION_OK;
        contents = buf_bytes(&encrypted);
    }
    if (is_ok && renames) {
        is_ok = put_and_rename(location, name, contents);
    } else if (is_ok && location->remote != NULL) {
        location->jobs[location->jobs_count++] = start_put(location, name, contents);
    } else if (is_ok) {
        is_ok = put_in_directory(location, name, contents);
    }
    location->stored_size += contents.size;
    location->has_failed = !is_ok;
    buf_release(&encrypted);
    return is_ok;
}

bool location_put(struct location *location, const char *name, struct bytes contents)
{
    location->has_failed = location->has_failed || !ask_for_renames(location);
    return put(location, name, contents, location->renames);
}

bool location_put_data(struct location *location, const char *name, struct bytes contents)
{
    return put(location, name, contents, false /* renames */);
}

bool location_sync(struct location *location)
{
    if (wait_for_puts(location, 0) && location->directory >= 0 && fsync(location->directory) != 0) {
        location->has_failed = true;
        (void)fail(location, "sync", "", strerror(errno));
    }
    return !location->has_failed;
}

void location_create_bucket(struct location *location)
{
    static const char *const WORDS[] = {"mkdir", NULL};
    static const char VARIABLE[] = "RCLONE_S3_NO_CHECK_BUCKET";

    if (location->remote != NULL) {
        /* Some releases of rclone ignore a flag that would restore the default. */
        const char *setting = arena_printf(&location->arena, "%s", getenv(VARIABLE));
        (void)setenv(VARIABLE, "false", true /* replaces */);
        struct rclone_job *job = job_start(location, "create", WORDS,
                                           (struct location_part){.name = ""}, (struct bytes){0});
        (void)setenv(VARIABLE, setting, true /* replaces */);
        (void)job_wait(location, job, clock_now_ms());
        job_free(job);
    }
}

bool location_delete(struct location *location, const char *const *names, size_t count)
{
    static const char *const WORDS[] = {"delete", "--files-from-raw=-", "--no-traverse", NULL};
    struct buf list;
    bool is_ok = true;

    buf_init(&list, SIZE_MAX);
    for (size_t i = 0; i < count && is_ok; i++) {
        if (location->remote != NULL) {
            buf_printf(&list, "%s\n", names[i]);
        } else if (unlinkat(location->directory, names[i], 0) != 0 && errno != ENOENT) {
            is_ok = fail(location, "delete", names[i], strerror(errno));
        }
    }
    if (list.size > 0) {
        const struct location_part all = {.name = ""};
        struct rclone_job *job = job_start(location, "delete from", WORDS, all, buf_bytes(&list));
        is_ok = job_finish(location, job, NULL);
    }
    buf_release(&list);
    return is_ok;
}

/* ---- Reading ---- */

static void add_file(struct buf *files, struct arena *arena, const char *name, uint64_t size)
{
    const char *shown = escape_text(arena, bytes_of(name), ESCAPE_MASK, "");

    buf_put(files, &(struct location_file){shown, size}, sizeof(struct location_file));
}

static bool list_directory(struct location *location, struct arena *arena, struct buf *files)
{
    DIR *entries = opendir(location->path);
    const struct dirent *entry;
    struct stat status;

    if (entries == NULL) {
        return errno == ENOENT || fail(location, "list", "", strerror(errno));
    }
    for (errno = 0; (entry = readdir(entries)) != NULL; errno = 0) {
        if (arena->used + files->size > LISTING_SIZE_MAX) {
            errno = EOVERFLOW;
            break;
        }
        if (fstatat(dirfd(entries), entry->d_name, &status, AT_SYMLINK_NOFOLLOW) == 0 &&
            S_ISREG(status.st_mode)) {
            add_file(files, arena, entry->d_name, (uint64_t)status.st_size);
        }
    }
    bool is_ok = errno == 0 || fail(location, "list", "", strerror(errno));
    (void)closedir(entries);
    return is_ok;
}

/* Replace `out` by a line "SIZE;NAME" for the file `name`, or for all files if that is empty. */
static bool describe_remote(struct location *location, const char *name, struct buf *out)
{
    static const char *const WORDS[] = {"lsf", "--files-only", "--format=sp", NULL};
    const struct location_part part = {name, .size = LISTING_SIZE_MAX};

    return job_finish(location, job_start(location, "list", WORDS, part, (struct bytes){0}), out);
}

static bool list_remote(struct location *location, struct arena *arena, struct buf *files)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    bool is_ok = describe_remote(location, "", &text);
    buf_put_u8(&text, '\0');
    for (char *line = (char *)text.data, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        *end = '\0';
        uint64_t size = strtoull(line, &line, 10);
        add_file(files, arena, line + (*line == ';'), size);
    }
    buf_release(&text);
    return is_ok;
}

static int compare_files(const void *a, const void *b)
{
    return strcmp(((const struct location_file *)a)->name, ((const struct location_file *)b)->name);
}

bool location_list(struct location *location, struct arena *arena, struct location_file **files,
                   size_t *count)
{
    struct buf found;

    buf_init(&found, SIZE_MAX);
    bool is_ok = location->remote != NULL ? list_remote(location, arena, &found)
                                          : list_directory(location, arena, &found);
    *files = arena_copy(arena, found.data, found.size);
    *count = found.size / sizeof(**files);
    qsort(*files, *count, sizeof(**files), compare_files);
    buf_release(&found);
    return is_ok;
}

/* A file of unknown size may exceed the limit. Asking for one byte more shows whether it does. */
static struct location_part whole_file(const char *name)
{
    return (struct location_part){name, .size = LOCATION_WHOLE_SIZE_MAX + 1};
}

static struct rclone_job *start_get(struct location *location, struct location_part part)
{
    static const char *const WORDS[] = {"cat", "--no-traverse", "--offset", "--count", NULL};

    return job_start(location, "read", WORDS, part, (struct bytes){0});
}

/* Return the index of the job of a part, or their number. */
static unsigned find_job(const struct location *location, struct location_part part)
{
    unsigned index = 0;

    for (; index < location->jobs_count; index++) {
        const struct rclone_job *job = location->jobs[index];
        if (strcmp(job->name, part.name) == 0 && job->part.offset == part.offset &&
            job->part.size == part.size) {
            break;
        }
    }
    return index;
}

bool location_prefetch_part(struct location *location, struct location_part part)
{
    unsigned index = find_job(location, part);

    if (location->remote == NULL || index == JOBS_MAX || part.size > PREFETCH_SIZE_MAX) {
        return false;
    }
    if (index == location->jobs_count) {
        location->jobs[location->jobs_count++] = start_get(location, part);
    }
    return true;
}

bool location_prefetch(struct location *location, const char *name)
{
    return location_prefetch_part(location, whole_file(name));
}

static bool get_from_directory(struct location *location, struct location_part part,
                               struct buf *out)
{
    char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/%s", location->path, part.name);
    int file =
        open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK); /* A FIFO must not block. */
    bool is_ok = file >= 0 && file_read(file, part.offset, part.size, out);
    if (!is_ok) {
        location->disk_errors_count += errno == EIO || errno == EBADMSG || errno == EUCLEAN;
        (void)fail(location, "read", part.name, strerror(errno));
    }
    if (file >= 0) {
        (void)close(file);
    }
    return is_ok;
}

/* Replace `out` by the bytes of a part that exist. A remote is asked again for less than
 * `size_min`. */
static bool fetch(struct location *location, struct location_part part, uint64_t size_min,
                  struct buf *out)
{
    if (location->remote == NULL) {
        return get_from_directory(location, part, out);
    }
    unsigned index = find_job(location, part);
    struct rclone_job *job =
        index < location->jobs_count ? take_job(location, index) : start_get(location, part);
    job->size_min = size_min;
    return job_finish(location, job, out);
}

static enum location_result decrypt(struct location *location, const char *name,
                                    struct buf *contents)
{
    if (!is_encrypted(name)) {
        return LOCATION_OK;
    }
    enum location_result result =
        run_age(location, "--decrypt", name, buf_bytes(contents), contents);
    /* age also fails if the key file has become unusable, which must not count as damage. */
    if (result == LOCATION_DAMAGED && !check_key(location)) {
        return LOCATION_FAILED;
    }
    return result;
}

/* Return true if a remote confirms that a file is empty. Otherwise print an error. */
static bool check_empty(struct location *location, const char *name)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    bool is_empty = describe_remote(location, name, &text);
    if (is_empty && (text.size == 0 || text.data[0] != '0')) {
        is_empty = fail(location, "read", name, "the store has returned nothing");
    }
    buf_release(&text);
    return is_empty;
}

bool location_confirm_missing(struct location *location, const char *name)
{
    struct buf text;

    buf_init(&text, SIZE_MAX);
    bool is_missing = location->remote == NULL || describe_remote(location, name, &text);
    if (is_missing && text.size > 0) {
        is_missing = fail(location, "list", "", "the listing was incomplete; try again");
    }
    buf_release(&text);
    return is_missing;
}

enum location_result location_get(struct location *location, const char *name, struct buf *out)
{
    if (!fetch(location, whole_file(name), 1 /* size_min */, out)) {
        return LOCATION_FAILED;
    }
    if (out->size == 0 && location->remote != NULL && !check_empty(location, name)) {
        return LOCATION_FAILED;
    }
    if (out->size > LOCATION_WHOLE_SIZE_MAX) {
        buf_release(out);
        (void)location_report_file(location, name, "is damaged: it is too large");
        return LOCATION_DAMAGED;
    }
    return decrypt(location, name, out);
}

enum location_result location_get_part(struct location *location, struct location_part part,
                                       struct buf *out)
{
    if (!fetch(location, part, part.size, out)) {
        return LOCATION_FAILED;
    }
    if (out->size < part.size) {
        (void)fail(location, "read", part.name, "fewer bytes have arrived than were listed");
        return LOCATION_FAILED;
    }
    return decrypt(location, part.name, out);
}
