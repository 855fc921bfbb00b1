/* tests/unit/node/io/test_ballast.c - the ballast file, and which disk failures restart the
 * process. */
#include "node/io/ballast.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "config/options.h"
#include "node/io/log_output.h"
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

/* When the free space is below disk-reserve. No check ever finds the disk completely full. */
enum shortage { NEVER, EARLIER, NOW };

/* Return how a process ends after the failure `why`. */
static int ending(enum shortage shortage, const char *why)
{
    static struct options options;
    static struct log log_out;
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        options_init(&options);
        (void)snprintf(options.data_dir, sizeof(options.data_dir), shortage == NOW ? "." : "/proc");
        options.disk_reserve_bytes = UINT64_MAX / 2;
        log_init(&log_out, &options);
        log_output_redirect(open("/dev/null", O_WRONLY | O_CLOEXEC));
        if (shortage == EARLIER) {
            ballast_ensure(&options, options.disk_reserve_bytes - 1);
        }
        char program[] = "ringfort";
        char *const command[] = {program, NULL};
        ballast_set_command(command);
        ballast_exit(&log_out, &options, why, "a write failed");
    }
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    return WEXITSTATUS(status);
}

TEST(only_a_full_disk_restarts_the_process)
{
    ck_assert_int_eq(ending(NEVER, "No space left on device"), RESTARTED);
    ck_assert_int_eq(ending(NEVER, "Input/output error"), STOPPED);
    ck_assert_int_eq(ending(EARLIER, "Input/output error"), STOPPED);
    ck_assert_int_eq(ending(NOW, "Input/output error"), STOPPED);
    ck_assert_int_eq(ending(NEVER, NO_CAUSE), STOPPED);
}

TEST(a_failure_without_a_cause_on_a_nearly_full_disk_restarts_the_process)
{
    ck_assert_int_eq(ending(EARLIER, NO_CAUSE), RESTARTED);
    ck_assert_int_eq(ending(NOW, NO_CAUSE), RESTARTED);
}

TEST(the_file_is_created_as_soon_as_it_fits_beside_the_reserve)
{
    enum { RESERVE = 64 * 1024, ENOUGH = RESERVE + RESERVE / 2 };
    static struct options options;
    char directory[] = "/tmp/ringfort-ballast-XXXXXX", path[sizeof(directory) + 16];

    ck_assert_ptr_nonnull(mkdtemp(directory));
    options_init(&options);
    options.disk_reserve_bytes = RESERVE;
    (void)snprintf(options.data_dir, sizeof(options.data_dir), "%s", directory);
    (void)snprintf(path, sizeof(path), "%s/ballast", directory);
    ballast_ensure(&options, ENOUGH - 1);
    ck_assert_int_ne(access(path, F_OK), 0);
    ck_assert(ballast_needs_space(&options, ENOUGH - 1));
    ballast_ensure(&options, ENOUGH);
    ck_assert(!ballast_needs_space(&options, 0));
    ck_assert_int_eq(unlink(path), 0);
    ck_assert_int_eq(rmdir(directory), 0);
}

UNIT_MAIN(the_file_is_created_as_soon_as_it_fits_beside_the_reserve,
          only_a_full_disk_restarts_the_process,
          a_failure_without_a_cause_on_a_nearly_full_disk_restarts_the_process)
