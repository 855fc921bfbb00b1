#include "node/io/disk_wait.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { BLOCK_SIZE = 4096 }; /* O_DIRECT needs whole, aligned blocks. */

void disk_wait_add(struct disk_wait *wait, uint64_t took_ns)
{
    wait->sum_ns += (double)took_ns;
    wait->sum_of_squares += (double)took_ns * (double)took_ns;
}

uint64_t disk_wait_take(struct disk_wait *wait)
{
    uint64_t mean_ns = wait->sum_ns > 0 ? (uint64_t)(wait->sum_of_squares / wait->sum_ns) : 0;

    *wait = (struct disk_wait){0};
    return mean_ns;
}

/* Return false if the file cannot be read, as when a compaction has just deleted it. */
static bool read_block(int directory, const char *name)
{
    _Alignas(BLOCK_SIZE) char block[BLOCK_SIZE];
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC | O_DIRECT);

    if (fd < 0) {
        fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    }
    if (fd < 0) {
        return false;
    }
    bool has_read = pread(fd, block, sizeof(block), 0) > 0;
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
