#include "cli/create_secret.h"

#include "cli/common/flags.h"
#include "storage/directory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

enum { RANDOM_SIZE = 24, LINE_SIZE = 2 * RANDOM_SIZE + 1 };

/* Return 0 or an errno value. */
static int create(const char *path)
{
    uint8_t random[RANDOM_SIZE];
    char line[LINE_SIZE + 1];
    struct stat status;

    if (stat(path, &status) == 0 && S_ISREG(status.st_mode) && status.st_size > 0) {
        return 0;
    }
    if (getrandom(random, sizeof(random), 0) != (ssize_t)sizeof(random)) {
        return errno;
    }
    for (size_t i = 0; i < sizeof(random); i++) {
        snprintf(line + 2 * i, 3, "%02x", random[i]);
    }
    line[LINE_SIZE - 1] = '\n';
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    errno = ENOSPC; /* A short write does not set it. */
    int error = write(fd, line, LINE_SIZE) == LINE_SIZE && fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return error != 0 ? error : directory_sync_parent(path);
}

int create_secret_main(int count, char **arguments)
{
    const struct syntax syntax = {"create-secret", .operands_min = 1, .operands_max = INT_MAX,
                                  .missing = "FILE is missing"};

    if (!flags_parse(&syntax, NULL, &count, arguments)) {
        return 2;
    }
    for (int i = 0; i < count; i++) {
        int error = create(arguments[i]);
        if (error != 0) {
            flags_refuse(syntax.subcommand, "%s cannot be written: %s", arguments[i],
                         strerror(error));
            return 1;
        }
    }
    return 0;
}
