/* tests/unit/node/io/test_ballast.c - which disk failures restart the process. */
#include "node/io/ballast.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "config/options.h"
#include "storage/rocks.h"
#include "tests/lib/unit.h"

enum { STOPPED = 1, RESTARTED = 42 };

static const char NO_CAUSE[] = "RocksDB aborted in file.h:1: " ROCKS_CAUSE_UNKNOWN;

int execv(const char *path, char *const arguments[])
{
    (void)path;
    (void)arguments;
    _exit(RESTARTED);
}

/* Return how a process ends after the failure `why`. Its disk has free space at that time. */
static int ending(bool was_full, const char *why)
{
    static struct options options;
    static struct log log_out;
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        options_init(&options);
        (void)snprintf(options.data_dir, sizeof(options.data_dir), "/proc");
        log_init(&log_out, &options);
        log_out.fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
        if (was_full) {
            ballast_ensure(&options, 0);
        }
        ballast_exit(&log_out, &options, why, "a write failed");
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return WEXITSTATUS(status);
}

TEST(only_a_full_disk_restarts_the_process)
{
    ck_assert_int_eq(ending(false, "No space left on device"), RESTARTED);
    ck_assert_int_eq(ending(false, "Input/output error"), STOPPED);
    ck_assert_int_eq(ending(true, "Input/output error"), STOPPED);
    ck_assert_int_eq(ending(false, NO_CAUSE), STOPPED);
}

TEST(a_failure_without_a_cause_after_a_full_disk_restarts_the_process)
{
    ck_assert_int_eq(ending(true, NO_CAUSE), RESTARTED);
}

UNIT_MAIN(only_a_full_disk_restarts_the_process,
          a_failure_without_a_cause_after_a_full_disk_restarts_the_process)
