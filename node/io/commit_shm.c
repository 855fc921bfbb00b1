#include "node/io/commit_shm.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct shm_record {
    _Atomic uint64_t commit, hash;
};

struct commit_shm {
    struct shm_record *record; /* The shared mapping. */
    char name[64];
};

/* Map the named page. Return NULL on failure, or if another user has access to it. */
static struct shm_record *map_record(const char *name)
{
    struct stat status;
    struct shm_record *record = NULL;
    int fd = shm_open(name, O_RDWR | O_CREAT, 0600);

    if (fd < 0) {
        return NULL;
    }
    /* Without posix_fallocate(), a write to a full /dev/shm would raise SIGBUS. */
    if (fstat(fd, &status) == 0 && status.st_uid == geteuid() && (status.st_mode & 077) == 0 &&
        posix_fallocate(fd, 0, sizeof(*record)) == 0) {
        record = mmap(NULL, sizeof(*record), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    }
    close(fd);
    return record == MAP_FAILED ? NULL : record;
}

struct commit_shm *commit_shm_open(const char *directory, struct last_commit *found)
{
    struct stat status;
    char name[64];

    *found = (struct last_commit){0};
    if (stat(directory, &status) != 0) {
        return NULL;
    }
    (void)snprintf(name, sizeof(name), "/ringfort-%llx-%llx", (unsigned long long)status.st_dev,
                   (unsigned long long)status.st_ino);
    struct shm_record *record = map_record(name);
    if (record == NULL) {
        return NULL;
    }
    *found = (struct last_commit){atomic_load(&record->commit), atomic_load(&record->hash)};
    struct commit_shm *page = mem_alloc_zero(1, sizeof(*page));
    page->record = record;
    memcpy(page->name, name, sizeof(name));
    return page;
}

void commit_shm_write(struct commit_shm *page, uint64_t commit, uint64_t hash)
{
    if (page != NULL) { /* A half-written record matches no store, which is safe. */
        atomic_store_explicit(&page->record->commit, commit, memory_order_release);
        atomic_store_explicit(&page->record->hash, hash, memory_order_release);
    }
}

void commit_shm_close(struct commit_shm *page)
{
    if (page != NULL) {
        (void)shm_unlink(page->name); /* A leftover page is harmless. */
        (void)munmap(page->record, sizeof(*page->record));
        mem_free(page);
    }
}
