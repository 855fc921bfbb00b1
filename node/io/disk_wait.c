#include "node/io/disk_wait.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

enum { BLOCK_SIZE = 4096 }; /* O_DIRECT needs whole, aligned blocks. */

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER; /* Of every struct disk_wait. */
static thread_local struct disk_timer *thread_timer;

void disk_wait_add(struct disk_wait *wait, uint64_t took_ns)
{
    pthread_mutex_lock(&mutex);
    wait->sum_ns += (double)took_ns;
    wait->sum_of_squares += (double)took_ns * (double)took_ns;
    pthread_mutex_unlock(&mutex);
}

uint64_t disk_wait_take(struct disk_wait *wait)
{
    pthread_mutex_lock(&mutex);
    const struct disk_wait taken = *wait;
    *wait = (struct disk_wait){0};
    pthread_mutex_unlock(&mutex);
    return taken.sum_ns > 0 ? (uint64_t)(taken.sum_of_squares / taken.sum_ns) : 0;
}

/* --- Timing system calls ---------------------------------------------------------------------- */

void disk_timer_use(struct disk_timer *timer)
{
    thread_timer = timer;
}

uint64_t disk_timer_running_ns(const struct disk_timer *timer, uint64_t now_ns)
{
    uint64_t began_ns = atomic_load(&timer->began_ns);

    return began_ns == 0 ? 0 : now_ns - MIN(began_ns, now_ns);
}

static void begin_call(void)
{
    if (thread_timer != NULL) {
        atomic_store(&thread_timer->began_ns, uv_hrtime());
    }
}

/* Return `result`, and leave errno as the call has set it. */
static ssize_t end_call(ssize_t result)
{
    if (thread_timer != NULL) {
        int error = errno;
        disk_wait_add(thread_timer->wait, uv_hrtime() - atomic_load(&thread_timer->began_ns));
        atomic_store(&thread_timer->began_ns, 0);
        errno = error;
    }
    return result;
}

/* The linker's option --wrap dictates these names. */
ssize_t __real_pread(int fd, void *to, size_t size, off_t offset);
ssize_t __real_readahead(int fd, off_t offset, size_t size);
ssize_t __real_write(int fd, const void *from, size_t size);
__attribute__((used)) ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset);
__attribute__((used)) ssize_t __wrap_readahead(int fd, off_t offset, size_t size);
__attribute__((used)) ssize_t __wrap_write(int fd, const void *from, size_t size);

ssize_t __wrap_pread(int fd, void *to, size_t size, off_t offset)
{
    begin_call();
    return end_call(__real_pread(fd, to, size, offset));
}

ssize_t __wrap_readahead(int fd, off_t offset, size_t size)
{
    begin_call();
    return end_call(__real_readahead(fd, offset, size));
}

ssize_t __wrap_write(int fd, const void *from, size_t size)
{
    begin_call();
    return end_call(__real_write(fd, from, size));
}

/* --- Testing reads ---------------------------------------------------------------------------- */

/* Return false if the file cannot be read, as when a compaction has just deleted it. */
static bool read_block(int directory, const char *name)
{
    alignas(BLOCK_SIZE) char block[BLOCK_SIZE];
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC | O_DIRECT);

    if (fd < 0) {
        fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    }
    if (fd < 0) {
        return false;
    }
    bool has_read = __wrap_pread(fd, block, sizeof(block), 0) > 0;
    (void)close(fd);
    return has_read;
}

void disk_wait_probe_read(const char *data_dir)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/store", data_dir);
    DIR *directory = opendir(path);
    if (directory == NULL) {
        return;
    }
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        const char *suffix = strrchr(entry->d_name, '.');
        if (suffix != NULL && strcmp(suffix, ".sst") == 0 &&
            read_block(dirfd(directory), entry->d_name)) {
            break;
        }
    }
    (void)closedir(directory);
}
