/* node/io/ballast.c - how much a disk has, the spare file, and the process that takes its own
 * place. */
#include "node/io/ballast.h"

#include "storage/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

enum {
    MEGABYTE = 1024 * 1024,
    PATH_SIZE = OPTIONS_TEXT_MAX + 64,
    RESERVE_PART = 4, /* Of a small disk. */
    BUFFER_PART =
        384, /* The same: merging has been seen to take 58 buffers, 60 percent of the reserve. */
    SPARE_PART = 2, /* Of the reserve, at most. */
    SPARE_MAX = 64 * MEGABYTE,
    START_SIZE_MIN = 2 * MEGABYTE,
    FILES_MIN = 64, /* A store that merges files makes dozens before it deletes any. */
    TRY_AGAIN_S = 10,
    ARGUMENTS_MAX = 1024,   /* Of a command line. */
    COMMAND_MAX = MEGABYTE, /* Its bytes. */
};

static const char NO_SPACE[] = "No space left";
static atomic_bool is_stopping;

static void path_of(const struct options *options, char path[PATH_SIZE])
{
    (void)snprintf(path, PATH_SIZE, "%s/spare", options->data_dir);
}

/* What replaying the store's log may write, usually. */
static uint64_t spare_size(const struct options *options)
{
    return MIN(options->disk_reserve_bytes / SPARE_PART, (uint64_t)SPARE_MAX);
}

/* What is not there yet will be made on the file system of what is above it. */
static bool look(const struct options *options, struct statvfs *files)
{
    char path[OPTIONS_TEXT_MAX + 1];
    int result;

    (void)snprintf(path, sizeof(path), "%s", options->data_dir);
    while ((result = statvfs(path, files)) != 0 && errno == ENOENT && strcmp(path, ".") != 0) {
        char *slash = strrchr(path, '/');
        if (slash == NULL) {
            path[0] = '.';
            slash = path + 1;
        }
        slash[slash == path ? 1 : 0] = '\0';
    }
    return result == 0;
}

static uint64_t total_bytes(const struct options *options)
{
    struct statvfs files;

    return look(options, &files) ? (uint64_t)files.f_blocks * files.f_frsize : 0;
}

void spare_fit(struct options *options)
{
    struct options *initial = mem_alloc(sizeof(*initial));
    uint64_t total = total_bytes(options);

    options_init(initial);
    if (total > 0 && options->disk_reserve_bytes == initial->disk_reserve_bytes) {
        options->disk_reserve_bytes = MIN(initial->disk_reserve_bytes, total / RESERVE_PART);
    }
    mem_free(initial);
}

uint64_t spare_buffer_max(const struct options *options)
{
    uint64_t total = total_bytes(options);

    return total == 0 ? UINT64_MAX : total / BUFFER_PART;
}

void spare_keep(const struct options *options, uint64_t free_bytes)
{
    char path[PATH_SIZE];
    off_t size = (off_t)spare_size(options);

    path_of(options, path);
    if (size == 0 || free_bytes / 2 < options->disk_reserve_bytes || access(path, F_OK) == 0) {
        return;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
    if (fd < 0) {
        return; /* The store will meet the same, and say so. */
    }
    /* Not posix_fallocate: where it is not there, that would write the file. */
    if (fallocate(fd, 0, 0, size) != 0 && errno != EOPNOTSUPP) {
        (void)unlink(path); /* The next time, then. */
    }
    close(fd);
}

uint64_t spare_room(const struct options *options)
{
    struct statvfs files;

    if (!look(options, &files) || files.f_blocks == 0) {
        return UINT64_MAX; /* Some file systems do not tell. */
    }
    bool has_files = files.f_files == 0 || files.f_favail >= FILES_MIN;
    return has_files ? (uint64_t)files.f_bavail * files.f_frsize : 0;
}

/* Replaying the store's log writes no more than the log has, and usually less than the spare file;
 * and then a new one begins. */
static uint64_t start_needs(const struct options *options)
{
    char path[PATH_SIZE];
    uint64_t size = 0;

    (void)snprintf(path, sizeof(path), "%s/store", options->data_dir);
    DIR *dir = opendir(path);
    for (struct dirent *entry; dir != NULL && (entry = readdir(dir)) != NULL;) {
        const char *end = strrchr(entry->d_name, '.');
        struct stat file;
        if (end != NULL && strcmp(end, ".log") == 0 &&
            fstatat(dirfd(dir), entry->d_name, &file, 0) == 0) {
            size += (uint64_t)file.st_size;
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return MAX(MIN(size, spare_size(options) * 3 / 4), (uint64_t)START_SIZE_MIN);
}

void spare_wait(struct log *log, const struct options *options)
{
    char path[PATH_SIZE];
    uint64_t needed = start_needs(options);

    if (options->disk_reserve_bytes == 0 || spare_room(options) >= needed) {
        return;
    }
    path_of(options, path);
    if (unlink(path) == 0 && spare_room(options) >= needed) {
        log_line(log, LOG_WARNING, "the disk is full: the start uses the space of %s", path);
        return;
    }
    log_line(log, LOG_ERROR,
             "the disk is full: this node starts by itself once %s has %llu MB and %d files free",
             options->data_dir, (unsigned long long)needed / MEGABYTE + 1, FILES_MIN);
    while (spare_room(options) < needed) {
        nanosleep(&(struct timespec){.tv_sec = 1}, NULL); /* A signal ends the process. */
    }
}

void spare_forgo(void)
{
    atomic_store(&is_stopping, true);
}

/* Take the process's place with the same command: all that it knew is gone, as after kill -9.
 * Return when that is not possible. */
static void begin_anew(void)
{
    static char command[COMMAND_MAX];
    char *arguments[ARGUMENTS_MAX + 1];
    size_t count = 0;
    sigset_t none;

    FILE *file = fopen("/proc/self/cmdline", "re");
    size_t size = file == NULL ? 0 : fread(command, 1, sizeof(command) - 1, file);
    for (char *at = command; at < command + size && count < ARGUMENTS_MAX; at += strlen(at) + 1) {
        arguments[count++] = at;
    }
    arguments[count] = NULL;
    if (size > 0 && size < sizeof(command) - 1 && count < ARGUMENTS_MAX) {
        sigemptyset(&none);
        pthread_sigmask(SIG_SETMASK, &none, NULL); /* This may be one of RocksDB's threads. */
        execv("/proc/self/exe", arguments);
    }
}

bool spare_failed_start(struct log *log, const struct options *options, const char *why)
{
    bool again = options->disk_reserve_bytes > 0 && strstr(why, NO_SPACE) != NULL;

    log_line(log, LOG_ERROR, "%s", why);
    if (again) {
        log_line(log, LOG_INFO, "trying again every %d s", TRY_AGAIN_S);
    }
    return again;
}

void spare_try_again(void)
{
    nanosleep(&(struct timespec){.tv_sec = TRY_AGAIN_S}, NULL);
    begin_anew();
}

void spare_end(const struct log *log, const struct options *options, const char *why,
               const char *format, ...)
{
    char text[LOG_LINE_MAX];
    bool is_full = strstr(why, NO_SPACE) != NULL || spare_room(options) < (uint64_t)START_SIZE_MIN;
    bool begins = is_full && options->disk_reserve_bytes > 0 && !atomic_load(&is_stopping);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    log_last(log, "%s: %s; %s", text, why,
             begins ? "it starts again by itself; free disk space" : storage_advice(why));
    if (begins) {
        begin_anew();
    }
    _exit(1);
}
