/* chaos/preload/shim_calls.c - the libc functions that the shim intercepts.
 *
 * Each function issues the system call itself. Only descriptors and paths below the root are
 * journalled and subject to faults. */
#include "chaos/preload/shim_state.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum { SYNC_US = 100, HUNG_POLL_US = 10 * 1000, BLOCK_BYTES = 512 };

static struct shim_fd *fd_find(int fd)
{
    return fd >= 0 && fd < SHIM_FDS_MAX && shim.fds[fd].file != 0 ? &shim.fds[fd] : NULL;
}

static void fd_forget(int fd)
{
    if (fd_find(fd) != NULL) {
        shim.fds[fd] = (struct shim_fd){0};
    }
}

/* Take the lock and never release it, so that the process cannot exit between another thread's
 * operation and its journal record. */
void _exit(int status)
{
    pthread_mutex_lock(&shim.lock);
    for (;;) {
        syscall(SYS_exit_group, status);
    }
}

/* --- free space ------------------------------------------------------------------------------- */

/* Take the space that a file needs to reach the offset `end`. If the disk is limited and lacks that
 * space, set errno and return false. The lock must be held. */
static bool take_space(int fd, uint64_t end)
{
    struct stat status;
    if (shim.control->is_limited == 0 || fstat(fd, &status) != 0) {
        return true;
    }
    uint64_t allocated = (uint64_t)status.st_blocks * BLOCK_BYTES;
    uint64_t growth = end > allocated ? end - allocated : 0;
    if (growth > shim.control->free_bytes) {
        errno = ENOSPC;
        return false;
    }
    shim.control->free_bytes -= growth;
    return true;
}

/* Remove a name, and give back the space of its file. The lock must be held. */
static int unlink_and_free(const char *path)
{
    struct stat status;
    if (shim.control->is_limited != 0 && lstat(path, &status) == 0 && status.st_nlink == 1) {
        shim.control->free_bytes += (uint64_t)status.st_blocks * BLOCK_BYTES;
    }
    return (int)syscall(SYS_unlinkat, AT_FDCWD, path, 0);
}

/* The node is built with 64-bit file offsets, so it checks its space with this call. */
int statvfs64(const char *restrict given, struct statvfs64 *restrict files)
{
    int (*next)(const char *, struct statvfs64 *) =
        (int (*)(const char *, struct statvfs64 *))(uintptr_t)dlsym(RTLD_NEXT, "statvfs64");
    char path[PATH_MAX];
    int result = next(given, files);
    if (result == 0 && shim_is_watched(AT_FDCWD, given, path) && shim.control->is_limited != 0) {
        files->f_bavail = shim.control->free_bytes / files->f_frsize;
        files->f_bfree = files->f_bavail;
    }
    return result;
}

/* --- writing ---------------------------------------------------------------------------------- */

static bool appends(int fd)
{
    return (syscall(SYS_fcntl, fd, F_GETFL) & O_APPEND) != 0;
}

/* Return the offset at which write(2) would write. */
static uint64_t position_of(int fd)
{
    return (uint64_t)syscall(SYS_lseek, fd, 0, appends(fd) ? SEEK_END : SEEK_CUR);
}

static void sleep_us(uint64_t duration)
{
    struct timespec left = {(time_t)(duration / 1000000), (long)(duration % 1000000 * 1000)};
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {
    }
}

/* Queue `size` bytes behind the earlier writes, and return the time until they are written. The
 * caller holds the lock. */
static uint64_t queue_write_us(uint64_t size)
{
    static uint64_t idle_ns;
    uint64_t rate = shim.control->bytes_per_us;
    struct timespec now;

    if (rate == 0) {
        return 0;
    }
    clock_gettime(CLOCK_MONOTONIC, &now);
    uint64_t now_ns = (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
    idle_ns = (idle_ns > now_ns ? idle_ns : now_ns) + size * 1000 / rate;
    return (idle_ns - now_ns) / 1000;
}

static ssize_t write_at(const char *call, int fd, const void *data, size_t size, bool has_offset,
                        off_t offset)
{
    if (fd_find(fd) == NULL) {
        return has_offset ? syscall(SYS_pwrite64, fd, data, size, offset)
                          : syscall(SYS_write, fd, data, size);
    }
    shim_enter();
    ssize_t result = -1;
    enum shim_verdict verdict =
        shim_judge(SHIM_CLASS_WRITE, appends(fd) ? "append" : call, fd, NULL);
    if (verdict == SHIM_HALVE) {
        size = size / 2;
    }
    if (verdict == SHIM_HALVE && size == 0) {
        errno = ENOSPC; /* A single byte cannot be written partially. */
    } else if (verdict != SHIM_FAIL) {
        uint64_t at = has_offset ? (uint64_t)offset : position_of(fd);
        if (take_space(fd, at + size)) {
            result = has_offset ? syscall(SYS_pwrite64, fd, data, size, offset)
                                : syscall(SYS_write, fd, data, size);
        }
        if (result > 0) {
            shim_record(SHIM_WRITE, shim.fds[fd].file, at, data, (size_t)result);
        }
    }
    int error = errno;
    uint64_t wait_us = queue_write_us(size);
    shim_leave();
    if (wait_us > 0) {
        sleep_us(wait_us);
    }
    errno = error;
    return result;
}

ssize_t write(int fd, const void *data, size_t size)
{
    return write_at("write", fd, data, size, false, 0);
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset)
{
    return write_at("pwrite", fd, data, size, true, offset);
}

ssize_t pwrite64(int fd, const void *data, size_t size, off64_t offset)
{
    return write_at("pwrite", fd, data, size, true, offset);
}

/* Write the parts one at a time. Callers must handle short writes. */
static ssize_t writev_at(int fd, const struct iovec *parts, int count, bool has_offset,
                         off_t offset)
{
    ssize_t done = 0;
    for (int i = 0; i < count; i++) {
        ssize_t result =
            write_at("writev", fd, parts[i].iov_base, parts[i].iov_len, has_offset, offset + done);
        if (result < 0) {
            return done > 0 ? done : result;
        }
        done += result;
        if ((size_t)result < parts[i].iov_len) {
            break;
        }
    }
    return done;
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    return fd_find(fd) == NULL ? syscall(SYS_writev, fd, parts, count)
                               : writev_at(fd, parts, count, false, 0);
}

ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
    return fd_find(fd) == NULL ? syscall(SYS_pwritev, fd, parts, count, offset, 0)
                               : writev_at(fd, parts, count, true, offset);
}

static int resize(int fd, off_t size)
{
    if (fd_find(fd) == NULL) {
        return (int)syscall(SYS_ftruncate, fd, size);
    }
    shim_enter();
    int result = -1;
    if (!shim_is_refused(SHIM_CLASS_WRITE, "ftruncate", fd, NULL)) {
        result = (int)syscall(SYS_ftruncate, fd, size);
        if (result == 0) {
            shim_record(SHIM_TRUNCATE, shim.fds[fd].file, (uint64_t)size, NULL, 0);
        }
    }
    int error = errno;
    shim_leave();
    errno = error;
    return result;
}

int ftruncate(int fd, off_t size)
{
    return resize(fd, size);
}

int ftruncate64(int fd, off64_t size)
{
    return resize(fd, size);
}

/* Preallocation changes no data. A growth of the file is recorded as a truncate. */
static int reserve(int fd, int mode, off_t offset, off_t size)
{
    if (fd_find(fd) == NULL) {
        return (int)syscall(SYS_fallocate, fd, mode, offset, size);
    }
    shim_enter();
    int result = -1;
    struct stat before;
    struct stat after;
    if (!shim_is_refused(SHIM_CLASS_WRITE, "fallocate", fd, NULL) && fstat(fd, &before) == 0 &&
        take_space(fd, (uint64_t)(offset + size))) {
        result = (int)syscall(SYS_fallocate, fd, mode, offset, size);
        if (fstat(fd, &after) == 0 && after.st_size != before.st_size) {
            shim_record(SHIM_TRUNCATE, shim.fds[fd].file, (uint64_t)after.st_size, NULL, 0);
        }
    }
    int error = errno;
    shim_leave();
    errno = error;
    return result;
}

int fallocate(int fd, int mode, off_t offset, off_t size)
{
    return reserve(fd, mode, offset, size);
}

int posix_fallocate(int fd, off_t offset, off_t size)
{
    return reserve(fd, 0, offset, size) == 0 ? 0 : errno;
}

/* --- syncing ---------------------------------------------------------------------------------- */

static int sync_fd(const char *call, long number, int fd)
{
    if (fd_find(fd) == NULL) {
        return (int)syscall(number, fd);
    }
    shim_enter();
    bool is_directory = shim.fds[fd].is_directory;
    bool lies = (shim.control->lies & (is_directory ? 2 : 1)) != 0;
    uint64_t id = ++shim.syncs;
    char path[PATH_MAX] = "";
    if (is_directory) {
        shim_fd_path(fd, path);
    }
    shim_record(SHIM_SYNC_BEGIN, shim.fds[fd].file, id, path, strlen(path));
    int result = shim_is_refused(SHIM_CLASS_SYNC, call, fd, NULL) ? -1 : 0;
    int error = errno;
    shim_leave();
    if (result == 0 && !lies) {
        /* Durability is computed from the journal, so skip the slow real sync. Sleep instead, so
         * that other threads write during the sync. */
        sleep_us(SYNC_US + shim.control->sync_delay_us);
        while (__atomic_load_n(&shim.control->is_hung, __ATOMIC_SEQ_CST) != 0) {
            sleep_us(HUNG_POLL_US);
        }
        if (__atomic_load_n(&shim.control->is_real, __ATOMIC_SEQ_CST) != 0) {
            result = (int)syscall(number, fd);
            error = errno;
        }
    }
    shim_enter();
    if (!lies) {
        shim_record(result == 0 ? SHIM_SYNC_END : SHIM_SYNC_FAILED, 0, id, NULL, 0);
    }
    shim_leave();
    errno = error;
    return result;
}

int fsync(int fd)
{
    return sync_fd("fsync", SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return sync_fd("fdatasync", SYS_fdatasync, fd);
}

/* This call guarantees no durability, so it is not recorded. */
int sync_file_range(int fd, off64_t offset, off64_t size, unsigned flags)
{
    if (fd_find(fd) != NULL && flags != 0) { /* RocksDB probes for the call with flags 0. */
        shim_enter();
        bool refused = shim_is_refused(SHIM_CLASS_SYNC, "sync_file_range", fd, NULL);
        shim_leave();
        if (refused) {
            return -1;
        }
    }
    return (int)syscall(SYS_sync_file_range, fd, offset, size, flags);
}

/* --- directory operations */

static void fd_remember(int fd, int flags)
{
    struct stat status;
    if (fd >= SHIM_FDS_MAX || fstat(fd, &status) != 0) {
        shim_die("crash shim: a descriptor beyond the table\n");
    }
    bool is_directory = S_ISDIR(status.st_mode);
    if (!is_directory && (flags & O_ACCMODE) == O_RDONLY) {
        return; /* The descriptor is read-only. */
    }
    shim.fds[fd] = (struct shim_fd){status.st_ino, is_directory};
}

static int open_at(int at, const char *given, int flags, mode_t mode)
{
    char path[PATH_MAX];
    if (!shim_is_watched(at, given, path)) {
        int fd = (int)syscall(SYS_openat, at, given, flags, mode);
        fd_forget(fd);
        return fd;
    }
    bool reads = (flags & (O_ACCMODE | O_CREAT | O_TRUNC)) == O_RDONLY;
    const char *call = reads ? "open to read" : (flags & O_APPEND) != 0 ? "open to append" : "open";
    shim_enter();
    int fd = -1;
    struct stat status;
    if (!shim_is_refused(SHIM_CLASS_NAME, call, -1, path)) {
        bool was_there = fstatat(AT_FDCWD, path, &status, 0) == 0;
        fd = (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
        if (fd >= 0) {
            fd_forget(fd);
            fd_remember(fd, flags);
            if (!was_there && (flags & O_CREAT) != 0) {
                shim_record(SHIM_CREATE, shim.fds[fd].file, 0, path, strlen(path));
            } else if ((flags & O_TRUNC) != 0) {
                shim_record(SHIM_TRUNCATE, shim.fds[fd].file, 0, NULL, 0);
            }
        }
    }
    int error = errno;
    shim_leave();
    errno = error;
    return fd;
}

#define OPEN(name, at, path)                                                                       \
    {                                                                                              \
        va_list more;                                                                              \
        va_start(more, name);                                                                      \
        mode_t mode = (name & (O_CREAT | __O_TMPFILE)) != 0 ? va_arg(more, mode_t) : 0;            \
        va_end(more);                                                                              \
        return open_at(at, path, name, mode);                                                      \
    }
int open(const char *path, int flags, ...)
    OPEN(flags, AT_FDCWD, path) int open64(const char *path, int flags, ...)
        OPEN(flags, AT_FDCWD, path) int openat(int at, const char *path, int flags, ...)
            OPEN(flags, at, path) int openat64(int at, const char *path, int flags, ...)
                OPEN(flags, at, path)

                    int creat(const char *path, mode_t mode)
{
    return open_at(AT_FDCWD, path, O_CREAT | O_WRONLY | O_TRUNC, mode);
}

int close(int fd)
{
    if (fd_find(fd) != NULL) {
        shim_enter();
        fd_forget(fd);
        shim_leave();
    }
    return (int)syscall(SYS_close, fd);
}

int fclose(FILE *file)
{
    int (*next)(FILE *) = (int (*)(FILE *))(uintptr_t)dlsym(RTLD_NEXT, "fclose");
    if (fd_find(fileno(file)) != NULL) {
        shim_enter();
        fd_forget(fileno(file));
        shim_leave();
    }
    return next(file);
}

/* Fail a directory operation on one or two paths, or perform and record it. */
static int name_call(const char *call, enum shim_type type, const char *from, const char *to,
                     mode_t mode)
{
    shim_enter();
    int result = -1;
    if (!shim_is_refused(SHIM_CLASS_NAME, call, -1, from)) {
        switch (type) {
        case SHIM_RENAME:
            result = (int)syscall(SYS_renameat, AT_FDCWD, from, AT_FDCWD, to);
            break;
        case SHIM_LINK:
            result = (int)syscall(SYS_linkat, AT_FDCWD, from, AT_FDCWD, to, 0);
            break;
        case SHIM_UNLINK:
            result = unlink_and_free(from);
            break;
        case SHIM_MKDIR:
            result = (int)syscall(SYS_mkdirat, AT_FDCWD, from, mode);
            break;
        default:
            result = (int)syscall(SYS_unlinkat, AT_FDCWD, from, AT_REMOVEDIR);
        }
        if (result == 0) {
            shim_record_paths(type, from, to);
        }
    }
    int error = errno;
    shim_leave();
    errno = error;
    return result;
}

int rename(const char *from, const char *to)
{
    char path[PATH_MAX];
    char other[PATH_MAX];
    bool is_ours = shim_is_watched(AT_FDCWD, to, other);
    if (!shim_is_watched(AT_FDCWD, from, path)) {
        return is_ours ? (errno = EXDEV, -1)
                       : (int)syscall(SYS_renameat, AT_FDCWD, from, AT_FDCWD, to);
    }
    return is_ours ? name_call("rename", SHIM_RENAME, path, other, 0) : (errno = EXDEV, -1);
}

int renameat(int from_at, const char *from, int to_at, const char *to)
{
    char path[PATH_MAX];
    char other[PATH_MAX];
    bool is_ours = shim_is_watched(from_at, from, path);
    return shim_is_watched(to_at, to, other) && is_ours
               ? name_call("rename", SHIM_RENAME, path, other, 0)
               : (int)syscall(SYS_renameat, from_at, from, to_at, to);
}

int link(const char *from, const char *to)
{
    char path[PATH_MAX];
    char other[PATH_MAX];
    bool is_ours = shim_is_watched(AT_FDCWD, from, path);
    return shim_is_watched(AT_FDCWD, to, other) && is_ours
               ? name_call("link", SHIM_LINK, path, other, 0)
               : (int)syscall(SYS_linkat, AT_FDCWD, from, AT_FDCWD, to, 0);
}

int unlinkat(int at, const char *given, int flags)
{
    char path[PATH_MAX];
    return flags == 0 && shim_is_watched(at, given, path)
               ? name_call("unlink", SHIM_UNLINK, path, NULL, 0)
               : (int)syscall(SYS_unlinkat, at, given, flags);
}

int unlink(const char *given)
{
    return unlinkat(AT_FDCWD, given, 0);
}

int mkdir(const char *given, mode_t mode)
{
    char path[PATH_MAX];
    return shim_is_watched(AT_FDCWD, given, path)
               ? name_call("mkdir", SHIM_MKDIR, path, NULL, mode)
               : (int)syscall(SYS_mkdirat, AT_FDCWD, given, mode);
}

int rmdir(const char *given)
{
    char path[PATH_MAX];
    return shim_is_watched(AT_FDCWD, given, path)
               ? name_call("rmdir", SHIM_RMDIR, path, NULL, 0)
               : (int)syscall(SYS_unlinkat, AT_FDCWD, given, AT_REMOVEDIR);
}

int truncate(const char *given, off_t size)
{
    int fd = open_at(AT_FDCWD, given, O_WRONLY | O_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    int result = resize(fd, size);
    close(fd);
    return result;
}
