#include "storage/file.h"

#include "storage/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILE_MODE = 0600, DIRECTORY_MODE = 0700, LINKS_MAX = 40 };

const char *file_error_text(int error)
{
    return error == ELOOP ? "the path has a symbolic link of another user, or too many links"
                          : strerror(error);
}

bool file_read_all(const char *path, struct buf *out)
{
    FILE *file = fopen(path, "rbe");
    uint8_t part[32 * 1024];
    size_t size = sizeof(part);

    if (file == NULL) {
        return false;
    }
    while (size == sizeof(part)) {
        size = fread(part, 1, sizeof(part), file);
        buf_put(out, part, size);
    }
    bool is_complete = ferror(file) == 0;
    (void)fclose(file); /* Closing a read-only file cannot lose data. */
    return is_complete;
}

int file_write_all(int fd, struct bytes bytes)
{
    for (size_t at = 0; at < bytes.size;) {
        ssize_t size = write(fd, bytes.data + at, bytes.size - at);
        if (size > 0) {
            at += (size_t)size;
        } else if (size == 0) {
            return errno = EIO;
        } else if (errno == EAGAIN) { /* Another process may have set O_NONBLOCK. */
            (void)poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1 /* timeout */);
        } else if (errno != EINTR) {
            return errno;
        }
    }
    return 0;
}

/* Close `fd` without changing errno, and return `result`. */
static int close_and_return(int fd, int result)
{
    int error = errno;

    (void)close(fd);
    errno = error;
    return result;
}

static int fail(int error)
{
    errno = error;
    return -1;
}

/* ---- Directories ---- */

static bool is_trusted(uid_t owner)
{
    struct stat root; /* In a user namespace, the id of root is not 0. */

    return owner == geteuid() || (stat("/", &root) == 0 && owner == root.st_uid);
}

/* Put the target of `link` before the names that remain in `rest`. Return false with errno set. */
static bool expand_link(int link, char rest[PATH_MAX])
{
    char target[PATH_MAX];
    ssize_t size = readlinkat(link, "", target, sizeof(target));
    size_t rest_size = strlen(rest) + 1;

    if (size < 0) {
        return false;
    }
    if ((size_t)size + 1 + rest_size > PATH_MAX) {
        errno = ENAMETOOLONG;
        return false;
    }
    memmove(rest + size + 1, rest, rest_size);
    memcpy(rest, target, (size_t)size);
    rest[size] = '/';
    return true;
}

/* Remove the first name from `rest`, and open it in `directory` without following a link. */
static int open_first(int directory, char rest[PATH_MAX], bool creates)
{
    char name[PATH_MAX];
    size_t size = MAX(strcspn(rest, "/"), (size_t)1); /* The first name of /a is "/". */
    const char *next = rest + size + strspn(rest + size, "/");

    snprintf(name, sizeof(name), "%.*s", (int)size, rest);
    memmove(rest, next, strlen(next) + 1);
    int fd = openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 && errno == ENOENT && creates &&
        (mkdirat(directory, name, DIRECTORY_MODE) == 0 || errno == EEXIST)) {
        return openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    }
    return fd;
}

int file_open_directory(const char *path, bool creates)
{
    char rest[PATH_MAX];
    unsigned links_count = 0;
    struct stat status;

    if (snprintf(rest, sizeof(rest), "%s", path) >= (int)sizeof(rest)) {
        return fail(ENAMETOOLONG);
    }
    int directory = open(path[0] == '/' ? "/" : ".", O_PATH | O_CLOEXEC);
    while (directory >= 0 && rest[0] != '\0') {
        int found = open_first(directory, rest, creates);
        if (found < 0) {
            return close_and_return(directory, -1);
        }
        bool is_ok = fstat(found, &status) == 0;
        if (is_ok && S_ISDIR(status.st_mode)) {
            directory = close_and_return(directory, found);
            continue;
        }
        if (is_ok) {
            errno = S_ISLNK(status.st_mode) ? ELOOP : ENOTDIR;
            is_ok = S_ISLNK(status.st_mode) && is_trusted(status.st_uid) &&
                    ++links_count <= LINKS_MAX && expand_link(found, rest);
        }
        if (!close_and_return(found, is_ok)) {
            return close_and_return(directory, -1);
        }
    }
    return directory;
}

int file_open_parent(const char *path, bool creates, const char **name)
{
    const char *slash = strrchr(path, '/');
    char parent[PATH_MAX];

    *name = slash == NULL ? path : slash + 1;
    if (snprintf(parent, sizeof(parent), "%.*s", (int)(*name - path), path) >= PATH_MAX) {
        return fail(ENAMETOOLONG);
    }
    return file_open_directory(parent, creates);
}

/* ---- New files ---- */

static int create_at(int directory, const char *name, int flags)
{
    flags |= O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC;
    int fd = openat(directory, name, flags, FILE_MODE);
    if (fd < 0 && errno == EEXIST && unlinkat(directory, name, 0) == 0) {
        return openat(directory, name, flags, FILE_MODE);
    }
    return fd;
}

/* Return true for the names directly in /dev, which only root can create, and for descriptors. */
static bool is_device(const char *path)
{
    static const char *const PARENTS[] = {"/dev/", "/dev/fd/", "/dev/pts/", "/proc/self/fd/"};

    for (size_t i = 0; i < ARRAY_COUNT(PARENTS); i++) {
        size_t size = strlen(PARENTS[i]);
        if (strncmp(path, PARENTS[i], size) == 0 && strchr(path + size, '/') == NULL) {
            return true;
        }
    }
    return false;
}

/* Return true for a link of this user or of root to such a name, and copy that name to `target`. */
static bool leads_to_device(int directory, const char *name, char target[PATH_MAX])
{
    int link = openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    struct stat status;

    target[0] = '\0';
    if (link < 0) {
        return false;
    }
    if (fstat(link, &status) == 0 && is_trusted(status.st_uid)) {
        ssize_t size = readlinkat(link, "", target, PATH_MAX - 1);
        target[MAX(size, (ssize_t)0)] = '\0';
    }
    return close_and_return(link, is_device(target));
}

/* Return true if no other user can have planted the entry. */
static bool may_reuse(const struct stat *status)
{
    bool is_file = S_ISREG(status->st_mode) || S_ISFIFO(status->st_mode);

    return status->st_nlink == 1 &&
           (S_ISCHR(status->st_mode) || (is_file && status->st_uid == geteuid()));
}

int file_create(const char *path, bool appends)
{
    int flags = O_WRONLY | O_CLOEXEC | (appends ? O_APPEND : 0);
    char target[PATH_MAX];
    const char *name;
    struct stat status;

    if (is_device(path)) {
        return open(path, appends ? flags : flags | O_TRUNC);
    }
    int directory = file_open_parent(path, false /* creates */, &name);
    if (directory < 0) {
        return -1;
    }
    if (leads_to_device(directory, name, target)) {
        return close_and_return(directory, open(target, appends ? flags : flags | O_TRUNC));
    }
    if (fstatat(directory, name, &status, AT_SYMLINK_NOFOLLOW) != 0 || !may_reuse(&status)) {
        return close_and_return(directory, create_at(directory, name, flags));
    }
    /* Others may have the file open. A mounted one, or one in a foreign directory, must stay. */
    bool empties = !appends && S_ISREG(status.st_mode);
    bool is_shared = empties && (status.st_mode & (S_IRWXG | S_IRWXO)) != 0;
    if (is_shared && unlinkat(directory, name, 0) == 0) {
        return close_and_return(directory, create_at(directory, name, flags));
    }
    int fd = close_and_return(directory, openat(directory, name, flags | O_NOFOLLOW));
    if (fd >= 0 && (fstat(fd, &status) != 0 || !may_reuse(&status))) {
        return close_and_return(fd, fail(EEXIST)); /* Somebody has just exchanged the file. */
    }
    if (fd >= 0 && empties && (fchmod(fd, FILE_MODE) != 0 || ftruncate(fd, 0) != 0)) {
        return close_and_return(fd, -1);
    }
    return fd;
}

FILE *file_create_stream(const char *path)
{
    int fd = file_create(path, false /* appends */);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");

    if (fd >= 0 && file == NULL) {
        (void)close_and_return(fd, -1);
    }
    return file;
}

int file_create_temporary(const char *directory)
{
    char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/ringfort-XXXXXX", directory);
    int fd = mkostemp(path, O_CLOEXEC);
    return fd < 0 || unlink(path) == 0 ? fd : close_and_return(fd, -1);
}

/* ---- Replacing a file ---- */

int file_draft_begin(struct file_draft *draft, int directory, const char *name, const char *suffix)
{
    if (snprintf(draft->temporary, PATH_MAX, "%s%s", name, suffix) >= PATH_MAX) {
        return ENAMETOOLONG;
    }
    snprintf(draft->name, PATH_MAX, "%s", name);
    draft->directory = directory;
    draft->fd = create_at(directory, draft->temporary, 0);
    return draft->fd < 0 ? errno : 0;
}

int file_draft_end(struct file_draft *draft, int error, bool syncs)
{
    if (error == 0 && syncs && fsync(draft->fd) != 0) {
        error = errno;
    }
    if (close(draft->fd) != 0 && error == 0) {
        error = errno;
    }
    draft->fd = -1;
    if (error == 0 &&
        renameat(draft->directory, draft->temporary, draft->directory, draft->name) != 0) {
        error = errno;
    }
    if (error != 0) {
        (void)unlinkat(draft->directory, draft->temporary, 0);
    }
    return error;
}

int file_replace(const char *path, struct bytes contents)
{
    struct file_draft draft;
    int error = file_draft_begin(&draft, AT_FDCWD, path, ".new");

    if (error == 0) {
        error = file_draft_end(&draft, file_write_all(draft.fd, contents), true /* syncs */);
    }
    return error != 0 ? error : directory_sync_parent(path);
}
