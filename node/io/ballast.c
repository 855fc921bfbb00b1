#include "node/io/ballast.h"

#include "node/io/log_output.h"
#include "storage/rocks.h"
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
    RESERVE_DIVISOR = 4, /* The default disk-reserve is at most this fraction of the disk. */
    /* Such a reserve holds 96 write buffers, which is four compactions of the usual size. */
    BUFFER_DIVISOR = 384,
    BALLAST_DIVISOR = 2, /* The ballast file is at most this fraction of disk-reserve. */
    BALLAST_MAX = 64 * MEGABYTE,
    START_SIZE_MIN = 2 * MEGABYTE,
    FILES_MIN = 64, /* Free inodes: a compaction creates dozens of files before it deletes any. */
    TRY_AGAIN_S = 10,
};

static const char NO_SPACE[] = "No space left";
static atomic_bool is_stopping;
static char *const *_Atomic restart_command;
static atomic_bool was_full; /* At some time since this process started. */

static void path_of(const struct options *options, char path[PATH_SIZE])
{
    (void)snprintf(path, PATH_SIZE, "%s/ballast", options->data_dir);
}

/* The ballast file covers what replaying the write-ahead log usually writes. */
static uint64_t ballast_size(const struct options *options)
{
    return MIN(options->disk_reserve_bytes / BALLAST_DIVISOR / options->instances,
               (uint64_t)BALLAST_MAX);
}

/* Query the file system of data-dir, or of its nearest existing ancestor. */
static bool stat_file_system(const struct options *options, struct statvfs *files)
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

    return stat_file_system(options, &files) ? (uint64_t)files.f_blocks * files.f_frsize : 0;
}

void ballast_fit_reserve(struct options *options)
{
    struct options *initial = mem_alloc(sizeof(*initial));
    uint64_t total = total_bytes(options);

    options->disk_bytes = total / options->instances;
    options_init(initial);
    if (total > 0 && options->disk_reserve_bytes == initial->disk_reserve_bytes) {
        options->disk_reserve_bytes =
            MIN(initial->disk_reserve_bytes * options->instances, total / RESERVE_DIVISOR);
    }
    mem_free(initial);
}

uint64_t ballast_write_buffer_max(const struct options *options)
{
    uint64_t total = total_bytes(options);

    return total == 0 ? UINT64_MAX : total / BUFFER_DIVISOR / options->instances;
}

void ballast_note_full(void)
{
    atomic_store(&was_full, true);
}

/* A failed flush or compaction deletes its output, so no check may ever find the disk completely
 * full. It therefore counts as full whenever it lacks its reserve. */
static void note_free_bytes(const struct options *options, uint64_t free_bytes)
{
    if (free_bytes < options->disk_reserve_bytes) {
        ballast_note_full();
    }
}

/* Return true if creating the ballast file would leave disk-reserve free. */
static bool fits(const struct options *options, uint64_t free_bytes)
{
    return free_bytes - MIN(free_bytes, options->disk_reserve_bytes) >= ballast_size(options);
}

bool ballast_needs_space(const struct options *options, uint64_t free_bytes)
{
    char path[PATH_SIZE];

    path_of(options, path);
    return !fits(options, free_bytes) && access(path, F_OK) != 0;
}

void ballast_ensure(const struct options *options, uint64_t free_bytes)
{
    char path[PATH_SIZE];
    off_t size = (off_t)ballast_size(options);

    note_free_bytes(options, free_bytes);
    path_of(options, path);
    if (size == 0 || !fits(options, free_bytes) || access(path, F_OK) == 0) {
        return;
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, S_IRUSR | S_IWUSR);
    if (fd < 0) {
        return; /* The store will hit the same error and report it. */
    }
    /* posix_fallocate() would write the whole file on file systems that lack fallocate(). */
    if (fallocate(fd, 0, 0, size) != 0 && errno != EOPNOTSUPP) {
        (void)unlink(path); /* The next call tries again. */
    }
    close(fd);
}

uint64_t ballast_free_bytes(const struct options *options)
{
    struct statvfs files;

    if (!stat_file_system(options, &files) || files.f_blocks == 0) {
        return UINT64_MAX; /* Some file systems report no size. */
    }
    bool has_files = files.f_files == 0 || files.f_favail >= FILES_MIN;
    return has_files ? (uint64_t)files.f_bavail * files.f_frsize : 0;
}

/* Return the space needed to open the store. Replaying the write-ahead log writes at most the size
 * of the log, and usually less than the ballast file. */
static uint64_t startup_bytes(const struct options *options)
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
    return MAX(MIN(size, ballast_size(options) * 3 / 4), (uint64_t)START_SIZE_MIN);
}

void ballast_wait_for_space(struct log *log, const struct options *options)
{
    char path[PATH_SIZE];
    uint64_t needed = startup_bytes(options);

    if (options->disk_reserve_bytes == 0 || ballast_free_bytes(options) >= needed) {
        return;
    }
    path_of(options, path);
    if (unlink(path) == 0 && ballast_free_bytes(options) >= needed) {
        log_line(log, LOG_WARNING,
                 "the disk is full: deleted the ballast file %s to make space for starting", path);
        return;
    }
    log_line(log, LOG_ERROR,
             "the disk is full: this node will start once %s has %llu MB and %d inodes free",
             options->data_dir, (unsigned long long)needed / MEGABYTE + 1, FILES_MIN);
    while (ballast_free_bytes(options) < needed) {
        nanosleep(&(struct timespec){.tv_sec = 1}, NULL); /* A signal ends the process. */
    }
}

void ballast_set_command(char *const *command)
{
    atomic_store(&restart_command, command);
}

void ballast_disable_restart(void)
{
    atomic_store(&is_stopping, true);
}

/* Execute the same command line again, which discards all state as a crash would. Returns only on
 * failure. */
static void restart_process(void)
{
    char *const *command = atomic_load(&restart_command);
    sigset_t none;

    if (command != NULL) {
        log_output_flush();
        sigemptyset(&none);
        pthread_sigmask(SIG_SETMASK, &none, NULL); /* This may be one of RocksDB's threads. */
        execv("/proc/self/exe", command);
    }
}

bool ballast_log_open_failure(struct log *log, const struct options *options, const char *why)
{
    bool again = options->disk_reserve_bytes > 0 && strstr(why, NO_SPACE) != NULL;

    log_line(log, LOG_ERROR, "%s", why);
    if (again) {
        log_line(log, LOG_INFO, "trying again every %d s", TRY_AGAIN_S);
    }
    return again;
}

void ballast_retry_start(void)
{
    nanosleep(&(struct timespec){.tv_sec = TRY_AGAIN_S}, NULL);
    restart_process();
}

void ballast_exit(const struct log *log, const struct options *options, const char *why,
                  const char *format, ...)
{
    char text[LOG_LINE_MAX];
    uint64_t free_bytes = ballast_free_bytes(options);

    note_free_bytes(options, free_bytes);
    bool is_full = strstr(why, NO_SPACE) != NULL || free_bytes < (uint64_t)START_SIZE_MIN ||
                   (strstr(why, ROCKS_CAUSE_UNKNOWN) != NULL && atomic_load(&was_full));
    bool restarts = is_full && options->disk_reserve_bytes > 0 && !atomic_load(&is_stopping);
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    log_last(log, "%s: %s; %s", text, why,
             restarts ? "it restarts automatically; free some disk space" : storage_advice(why));
    if (restarts) {
        restart_process();
    }
    _exit(1);
}
