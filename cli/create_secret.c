#include "cli/create_secret.h"

#include "base/hex.h"
#include "client/flags.h"
#include "storage/directory.h"
#include "storage/file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

enum { LINE_SIZE = CREATE_SECRET_SIZE + 1 };

void create_secret_text(char out[CREATE_SECRET_SIZE + 1])
{
    uint8_t random[CREATE_SECRET_SIZE / 2];
    ssize_t size = getrandom(random, sizeof(random), 0);

    ASSERT(size == (ssize_t)sizeof(random));
    hex_encode(random, sizeof(random), out);
}

/* Return 0 or an errno value. */
static int create(const char *path)
{
    char line[LINE_SIZE];
    struct stat status;

    if (stat(path, &status) == 0 && S_ISREG(status.st_mode) && status.st_size > 0) {
        return 0;
    }
    create_secret_text(line);
    line[LINE_SIZE - 1] = '\n';
    int fd = file_create(path, true /* appends */);
    if (fd < 0) {
        return errno;
    }
    int error = file_write_all(fd, (struct bytes){(const uint8_t *)line, LINE_SIZE});
    if (error == 0 && fsync(fd) != 0) {
        error = errno;
    }
    close(fd);
    return error != 0 ? error : directory_sync_parent(path);
}

bool create_secret_file(const char *subcommand, const char *path)
{
    int error = create(path);

    return error == 0 ||
           flags_refuse(subcommand, "%s cannot be written: %s", path, file_error_text(error));
}

int create_secret_main(int count, char **arguments)
{
    const struct syntax syntax = {"create-secret", .operands_min = 1, .operands_max = INT_MAX,
                                  .missing = "FILE is missing"};

    if (!flags_parse(&syntax, NULL, &count, arguments)) {
        return 2;
    }
    for (int i = 0; i < count; i++) {
        if (!create_secret_file(syntax.subcommand, arguments[i])) {
            return 1;
        }
    }
    return 0;
}
