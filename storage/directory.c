#include "storage/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mutant.h"

enum { DIRECTORY_MODE = 0700 };

int directory_sync_parent(const char *path)
{
    return directory_sync_parent_at(AT_FDCWD, path);
}

int directory_sync_parent_at(int directory, const char *path)
{
    char text[PATH_MAX];
    if (MUTANT(disk_directory_unsynced)) {
        return 0;
    }
    if (snprintf(text, sizeof(text), "%s", path) >= (int)sizeof(text)) {
        return ENAMETOOLONG;
    }
    int fd = openat(directory, dirname(text), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return errno;
    }
    int error = fsync(fd) != 0 ? errno : 0;
    close(fd);
    return error;
}

static int make_one(const char *path)
{
    struct stat status;
    bool is_made = mkdir(path, DIRECTORY_MODE) == 0;
    if (!is_made && errno != EEXIST) {
        return errno;
    }
    /* The umask may have cleared permission bits. */
    if (is_made && chmod(path, DIRECTORY_MODE) != 0) {
        return errno;
    }
    if (stat(path, &status) != 0) {
        return errno;
    }
    if (!S_ISDIR(status.st_mode)) {
        return ENOTDIR;
    }
    int error = directory_sync_parent(path);
    /* For a directory that already existed, ignore errors showing that this process cannot have
     * created it: the parent is unreadable, read-only or does not support fsync. */
    bool is_old = error == EACCES || error == EPERM || error == EROFS || error == EINVAL;
    return !is_made && is_old ? 0 : error;
}

int directory_make(const char *path)
{
    char text[PATH_MAX];
    if (path[0] == '\0' || snprintf(text, sizeof(text), "%s", path) >= (int)sizeof(text)) {
        return path[0] == '\0' ? ENOENT : ENAMETOOLONG;
    }
    for (char *at = text + 1; *at != '\0'; at++) {
        if (*at == '/') {
            *at = '\0';
            int error = make_one(text);
            if (error != 0) {
                return error;
            }
            *at = '/';
        }
    }
    return make_one(text);
}

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *at)
{
    (void)status;
    (void)type;
    (void)at;
    return remove(path);
}

int directory_remove(const char *path)
{
    enum { FILES_OPEN = 16 };

    return nftw(path, remove_one, FILES_OPEN, FTW_DEPTH | FTW_PHYS) == 0 || errno == ENOENT ? 0
                                                                                            : errno;
}
