#include "cli/chaos.h"

#include "base/base.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    STATUS_CANNOT_RUN = 4,
    PATH_SIZE = PATH_MAX + 64,
    OWN_ARGUMENTS_COUNT = 5,
};

/* Write the path of `relative`, as seen from the directory of `program`. Return whether it
 * exists. */
static bool find_beside(const char *program, const char *relative, char path[PATH_SIZE])
{
    int directory_size = (int)(strrchr(program, '/') - program);

    (void)snprintf(path, PATH_SIZE, "%.*s/%s", directory_size, program, relative);
    return access(path, F_OK) == 0;
}

static bool find_tests(const char *program, char launcher[PATH_SIZE], char checker[PATH_SIZE])
{
    if (find_beside(program, "CMakeCache.txt", launcher)) {
        /* The tests explain how to build a missing checker, and --list needs none. */
        (void)find_beside(program, "chaos/check_history", checker);
        return find_beside(program, "../../packaging/ringfort-chaos", launcher);
    }
    return find_beside(program, "../libexec/ringfort/chaos/check_history", checker) &&
           find_beside(program, "../libexec/ringfort/chaos/ringfort-chaos", launcher);
}

/* Return whether only root, the caller or `owner` can have made the file, or can change it. A file
 * that does not exist passes. */
static bool is_trusted(const char *path, uid_t owner)
{
    struct stat link, file;

    if (lstat(path, &link) != 0) {
        return errno == ENOENT;
    }
    if (stat(path, &file) != 0 || (file.st_mode & S_IWOTH) != 0) {
        return false;
    }
    return (link.st_uid == 0 || link.st_uid == geteuid() || link.st_uid == owner) &&
           (file.st_uid == 0 || file.st_uid == geteuid() || file.st_uid == owner);
}

/* Check each name that find_beside has appended to the directory of `program`, and print the reason
 * if one is not trusted. For /tmp/download/ringfort, any user could create /tmp/libexec. */
static bool check_owners(const char *program, const char *path)
{
    char part[PATH_SIZE];
    struct stat own = {0}; /* If the program has been deleted, root stands in for its owner. */
    const char *end = path + (strrchr(program, '/') - program);

    (void)stat(program, &own);
    while (*end != '\0') {
        const char *name = end + 1;
        end = name + strcspn(name, "/");
        (void)snprintf(part, sizeof(part), "%.*s", (int)(end - path), path);
        if (strncmp(name, "../", 3) != 0 && !is_trusted(part, own.st_uid)) {
            fprintf(stderr,
                    "ringfort chaos: %s is not used, because another user could have put it there; "
                    "it must belong to root, to you or to the owner of %s, and must not be "
                    "writable by all users\n",
                    part, program);
            return false;
        }
    }
    return true;
}

int chaos_main(int count, char **arguments)
{
    char program[PATH_MAX] = "", launcher[PATH_SIZE], checker[PATH_SIZE];
    char program_flag[] = "--ringfort", checker_flag[] = "--checker";

    if (readlink("/proc/self/exe", program, sizeof(program) - 1) < 0) {
        fprintf(stderr, "ringfort chaos: /proc/self/exe: %s\n", strerror(errno));
        return STATUS_CANNOT_RUN;
    }
    if (!find_tests(program, launcher, checker)) {
        fprintf(stderr,
                "ringfort chaos: the chaos tests are not installed beside %s; use the Debian "
                "package or the whole portable archive, or run ./dev chaos in the source tree\n",
                program);
        return STATUS_CANNOT_RUN;
    }
    if (!check_owners(program, launcher) || !check_owners(program, checker)) {
        return STATUS_CANNOT_RUN;
    }
    char *own[OWN_ARGUMENTS_COUNT] = {launcher, program_flag, program, checker_flag, checker};
    char **command = mem_alloc_zero((size_t)count + OWN_ARGUMENTS_COUNT + 1, sizeof(*command));
    memcpy(command, own, sizeof(own));
    memcpy(command + OWN_ARGUMENTS_COUNT, arguments, (size_t)count * sizeof(*command));
    execv(launcher, command);
    fprintf(stderr, "ringfort chaos: cannot run %s, which needs /usr/bin/python3: %s\n", launcher,
            strerror(errno));
    mem_free(command);
    return STATUS_CANNOT_RUN;
}
