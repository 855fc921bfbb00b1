#include "node/io/commit_shm.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct witness_words {
    _Atomic uint64_t commit, hash;
};

struct witness_page {
    struct witness_words *words; /* Shared. */
    char name[64];
};

/* Map the page of this name, which must be ours alone. Return NULL when that cannot be. */
static struct witness_words *map_words(const char *name)
{
    struct stat status;
    struct witness_words *words = NULL;
    int fd = shm_open(name, O_RDWR | O_CREAT, 0600);

    if (fd < 0) {
        return NULL;
    }
    if (fstat(fd, &status) == 0 && status.st_uid == geteuid() && (status.st_mode & 077) == 0 &&
        posix_fallocate(fd, 0, sizeof(*words)) == 0) { /* Else a full one kills who writes. */
        words = mmap(NULL, sizeof(*words), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    }
    close(fd);
    return words == MAP_FAILED ? NULL : words;
}

struct witness_page *witness_open(const char *directory, struct last_commit *found)
{
    struct stat status;
    char name[64];

    *found = (struct last_commit){0};
    if (stat(directory, &status) != 0) {
        return NULL;
    }
    (void)snprintf(name, sizeof(name), "/ringfort-%llx-%llx", (unsigned long long)status.st_dev,
                   (unsigned long long)status.st_ino);
    struct witness_words *words = map_words(name);
    if (words == NULL) {
        return NULL;
    }
    *found = (struct last_commit){atomic_load(&words->commit), atomic_load(&words->hash)};
    struct witness_page *page = mem_alloc_zero(1, sizeof(*page));
    page->words = words;
    memcpy(page->name, name, sizeof(name));
    return page;
}

void witness_note(struct witness_page *page, uint64_t commit, uint64_t hash)
{
    if (page != NULL) { /* Half of it is no commit of any store. */
        atomic_store_explicit(&page->words->commit, commit, memory_order_release);
        atomic_store_explicit(&page->words->hash, hash, memory_order_release);
    }
}

void witness_close(struct witness_page *page)
{
    if (page != NULL) {
        (void)shm_unlink(page->name); /* What stays says nothing that is wrong. */
        (void)munmap(page->words, sizeof(*page->words));
        mem_free(page);
    }
}
