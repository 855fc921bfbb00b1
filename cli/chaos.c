#include "cli/chaos.h"

#include "base/base.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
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
                "ringfort chaos: the chaos tests are not installed beside %s; install the Debian "
                "package, or run ./dev chaos in the source tree\n",
                program);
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
