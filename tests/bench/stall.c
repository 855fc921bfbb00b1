/* tests/bench/stall.c - an LD_PRELOAD library that simulates a stalled disk.
 *
 * fsync and fdatasync block while the file named by RINGFORT_STALL_FILE exists. They poll for its
 * removal. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void wait_for_disk(void)
{
    const char *path = getenv("RINGFORT_STALL_FILE");
    const struct timespec nap = {.tv_nsec = 1000000};

    while (path != NULL && access(path, F_OK) == 0) {
        nanosleep(&nap, NULL);
    }
}

int fsync(int fd)
{
    wait_for_disk();
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    wait_for_disk();
    return (int)syscall(SYS_fdatasync, fd);
}
