#include "node/io/commit_shm.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* Version 2.2 wrote each commit as it closed it, and knows only the first two fields. A page that
 * it has left in a crash shows that by a `closed` beyond `known_commit`. Without its last written
 * commit, a store with unsynced commits would have to be rebuilt. */
struct shm_record {
    struct shm_id {
        _Atomic uint64_t commit, hash;
    } closed, written;
    _Atomic uint64_t known_commit;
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

static struct commit_id load_id(const struct shm_id *from)
{
    return (struct commit_id){atomic_load(&from->commit), atomic_load(&from->hash)};
}

/* A process that is killed between the two stores leaves the previous number with the new hash.
 * That id matches no store, so the next process takes a new actor. It does not rebuild, because its
 * store is ahead of that number. */
static void store_id(struct shm_id *to, struct commit_id id)
{
    atomic_store_explicit(&to->hash, id.hash, memory_order_release);
    atomic_store_explicit(&to->commit, id.commit, memory_order_release);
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
    if (atomic_load(&record->closed.commit) > atomic_load(&record->known_commit)) {
        store_id(&record->written, load_id(&record->closed));
    }
    *found = (struct last_commit){load_id(&record->closed), load_id(&record->written)};
    struct commit_shm *page = mem_alloc_zero(1, sizeof(*page));
    page->record = record;
    memcpy(page->name, name, sizeof(name));
    return page;
}

void commit_shm_note_closed(struct commit_shm *page, struct commit_id id)
{
    if (page != NULL) {
        atomic_store_explicit(&page->record->known_commit, id.commit, memory_order_release);
        store_id(&page->record->closed, id);
    }
}

void commit_shm_note_written(struct commit_shm *page, struct commit_id id)
{
    if (page != NULL) {
        store_id(&page->record->written, id);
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
