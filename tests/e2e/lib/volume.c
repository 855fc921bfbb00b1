/* tests/e2e/lib/volume.c - an LD_PRELOAD library that limits the reads of a process as a cloud
 * volume does.
 *
 * RINGFORT_VOLUME_FILE names a file that holds a struct volume, and that the test maps too. Syncs
 * return at once, so that the real disk has no part in the result. */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct volume {
    atomic_uint_least64_t turn_us;  /* Only one read at a time spends this time. */
    atomic_uint_least64_t delay_us; /* Every read then takes so long, or until this is lowered. */
    atomic_uint_least64_t reads_count;
};

enum { POLL_US = 10000 };

static struct volume *volume;

__attribute__((constructor)) static void map_volume(void)
{
    const char *path = getenv("RINGFORT_VOLUME_FILE");
    int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    void *map = mmap(NULL, sizeof(*volume), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    if (map == MAP_FAILED) {
        abort();
    }
    volume = map;
    (void)close(fd);
}

/* Reserve the next free turn, and sleep until it ends. */
static void wait_for_turn(void)
{
    enum { US_PER_SECOND = 1000000 };
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static uint64_t free_us;
    struct timespec now;

    pthread_mutex_lock(&mutex);
    clock_gettime(CLOCK_MONOTONIC, &now);
    uint64_t now_us = (uint64_t)now.tv_sec * US_PER_SECOND + (uint64_t)now.tv_nsec / 1000;
    uint64_t wait_us = (free_us > now_us ? free_us - now_us : 0) + volume->turn_us;
    free_us = now_us + wait_us;
    pthread_mutex_unlock(&mutex);
    (void)usleep((useconds_t)wait_us);
}

ssize_t pread(int fd, void *to, size_t size, off_t offset)
{
    if (volume != NULL) {
        wait_for_turn();
        for (uint64_t waited_us = 0; waited_us < volume->delay_us; waited_us += POLL_US) {
            (void)usleep(POLL_US);
        }
        volume->reads_count++;
    }
    return syscall(SYS_pread64, fd, to, size, offset);
}

int fsync(int fd)
{
    (void)fd;
    return 0;
}

int fdatasync(int fd)
{
    (void)fd;
    return 0;
}
