/* cli/bulk/sorter.c - sorts more items than fit into memory.
 *
 * A run is a sequence of records: a struct header, and then the item. */
#include "cli/bulk/sorter.h"

#include "base/hash.h"
#include "base/heap.h"
#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum {
    RUNS_MAX = 2048,
    READ_SIZE = 2 * SORTER_ITEM_SIZE_MAX,
    WRITE_SIZE = 256 * 1024,
    FREE_SIZE = 1024 * 1024, /* The file's space is given back in steps of this size. */
};

struct header {
    uint64_t order;
    uint32_t size;
    union {
        uint32_t offset;   /* In memory: of the item in `items`. */
        uint32_t checksum; /* In the file: of the fields above and the item. */
    };
};

/* A run in the file. */
struct run {
    struct heap_item first; /* The key is the order of the record at `at`. */
    uint64_t start, end;    /* The part of the file that is not in `buffer` yet. */
    uint64_t freed;         /* The space of the run before this offset is given back. */
    uint8_t *buffer;        /* READ_SIZE bytes. */
    size_t at, size;
};

struct sorter {
    struct sorter_options options;
    uint64_t count;
    bool is_merging;
    enum err err; /* The first failure to read the file. */
    /* The last run, which stays in memory. */
    struct buf headers, items;
    size_t taken;
    /* The other runs. */
    int file; /* -1 while there are none. */
    uint64_t file_size, file_size_max;
    struct run runs[RUNS_MAX];
    unsigned runs_count;
    struct heap heap;
    struct run *used; /* The run of the last item. It is not in the heap. */
};

struct sorter *sorter_new(struct sorter_options options)
{
    struct sorter *sorter = mem_alloc_zero(1, sizeof(*sorter));

    sorter->options = options;
    sorter->file = -1;
    buf_init(&sorter->headers, SIZE_MAX);
    buf_init(&sorter->items, SIZE_MAX);
    heap_init(&sorter->heap);
    return sorter;
}

static void clear(struct sorter *sorter)
{
    heap_release(&sorter->heap);
    heap_init(&sorter->heap);
    while (sorter->runs_count > 0) {
        mem_free(sorter->runs[--sorter->runs_count].buffer);
    }
    if (sorter->file >= 0) {
        (void)close(sorter->file);
    }
    buf_clear(&sorter->headers);
    buf_clear(&sorter->items);
    sorter->file = -1;
    sorter->file_size = sorter->taken = 0;
    sorter->used = NULL;
    sorter->is_merging = false;
}

void sorter_free(struct sorter *sorter)
{
    clear(sorter);
    buf_release(&sorter->headers);
    buf_release(&sorter->items);
    mem_free(sorter);
}

uint64_t sorter_count(const struct sorter *sorter)
{
    return sorter->count;
}

bool sorter_uses_file(const struct sorter *sorter)
{
    return sorter->runs_count > 0;
}

/* ---- Writing runs ---- */

static struct header *headers_of(const struct sorter *sorter, size_t *count)
{
    *count = sorter->headers.size / sizeof(struct header);
    return (struct header *)(void *)sorter->headers.data;
}

static int compare_headers(const void *left, const void *right)
{
    const struct header *a = left, *b = right;

    return (a->order > b->order) - (a->order < b->order);
}

static void sort_memory(struct sorter *sorter)
{
    size_t count;
    struct header *headers = headers_of(sorter, &count);

    if (count > 0) {
        qsort(headers, count, sizeof(headers[0]), compare_headers);
    }
}

static uint32_t checksum_of(const struct header *header, const uint8_t *item)
{
    return (uint32_t)hash_xxh3_2(
        (struct bytes){(const uint8_t *)header, offsetof(struct header, checksum)},
        (struct bytes){item, header->size});
}

static bool open_file(struct sorter *sorter)
{
    struct statvfs space;

    sorter->file = file_create_temporary(sorter->options.directory);
    if (sorter->file < 0 || fstatvfs(sorter->file, &space) != 0) {
        return false;
    }
    sorter->file_size_max = (uint64_t)space.f_bavail * space.f_frsize / 2;
    return true;
}

/* Move the run in memory to the file. Return false, and keep it, if that is not possible. */
static bool write_run(struct sorter *sorter)
{
    uint64_t end = sorter->file_size;
    size_t count;
    const struct header *headers = headers_of(sorter, &count);
    bool is_ok = true;
    struct buf out;

    if (sorter->options.directory == NULL || sorter->runs_count == RUNS_MAX ||
        (sorter->file < 0 && !open_file(sorter)) ||
        end + sorter->headers.size + sorter->items.size > sorter->file_size_max) {
        return false;
    }
    sort_memory(sorter);
    buf_init(&out, SIZE_MAX);
    for (size_t i = 0; i < count && is_ok; i++) {
        struct header header = headers[i];
        const uint8_t *item = sorter->items.data + header.offset;
        header.checksum = checksum_of(&header, item);
        buf_put(&out, &header, sizeof(header));
        buf_put(&out, item, header.size);
        if (out.size >= WRITE_SIZE || i + 1 == count) {
            is_ok = pwrite(sorter->file, out.data, out.size, (off_t)end) == (ssize_t)out.size;
            end += out.size;
            buf_clear(&out);
        }
    }
    buf_release(&out);
    if (is_ok) {
        sorter->runs[sorter->runs_count++] =
            (struct run){.start = sorter->file_size, .end = end, .freed = sorter->file_size};
        sorter->file_size = end;
        buf_clear(&sorter->headers);
        buf_clear(&sorter->items);
    }
    return is_ok;
}

bool sorter_add(struct sorter *sorter, uint64_t order, struct bytes item)
{
    const struct header header = {order, (uint32_t)item.size, {(uint32_t)sorter->items.size}};

    ASSERT(!sorter->is_merging);
    ASSERT(item.size <= SORTER_ITEM_SIZE_MAX);
    buf_put(&sorter->headers, &header, sizeof(header));
    buf_put_bytes(&sorter->items, item);
    sorter->count++;
    return sorter->headers.size + sorter->items.size + SORTER_ITEM_SIZE_MAX <
               sorter->options.run_size ||
           write_run(sorter);
}

/* ---- Merging ---- */

/* Return the size of the run's next record, or 0 if it is not completely in the buffer. */
static size_t peek(const struct run *run, struct header *header)
{
    if (run->size - run->at < sizeof(*header)) {
        return 0;
    }
    memcpy(header, run->buffer + run->at, sizeof(*header));
    size_t size = sizeof(*header) + header->size;
    return size <= run->size - run->at ? size : 0;
}

static bool refill(struct sorter *sorter, struct run *run)
{
    size_t kept = run->size - run->at;
    size_t wanted = (size_t)MIN((uint64_t)(READ_SIZE - kept), run->end - run->start);

    memmove(run->buffer, run->buffer + run->at, kept);
    errno = EIO; /* For a short read. */
    if (pread(sorter->file, run->buffer + kept, wanted, (off_t)run->start) != (ssize_t)wanted) {
        return false;
    }
    run->start += wanted;
    run->at = 0;
    run->size = kept + wanted;
    if (run->start - run->freed >= FREE_SIZE) {
        (void)fallocate(sorter->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)run->freed,
                        (off_t)(run->start - run->freed));
        run->freed = run->start;
    }
    return true;
}

/* Put a run into the heap, unless it has ended. Return the errors of sorter_take. */
static enum err enqueue(struct sorter *sorter, struct run *run)
{
    struct header header;

    if (run->start == run->end && run->at == run->size) {
        return OK;
    }
    if (peek(run, &header) == 0 && !refill(sorter, run)) {
        return ERR_IO;
    }
    if (peek(run, &header) == 0 ||
        header.checksum != checksum_of(&header, run->buffer + run->at + sizeof(header))) {
        return ERR_CORRUPT;
    }
    heap_insert(&sorter->heap, &run->first, header.order);
    return OK;
}

static enum err begin_merge(struct sorter *sorter)
{
    enum err err = OK;

    sorter->is_merging = true;
    sort_memory(sorter);
    for (unsigned i = 0; i < sorter->runs_count && err == OK; i++) {
        sorter->runs[i].buffer = mem_alloc(READ_SIZE);
        err = enqueue(sorter, &sorter->runs[i]);
    }
    return err;
}

enum err sorter_take(struct sorter *sorter, uint64_t *order, struct bytes *item)
{
    size_t count;
    const struct header *headers = headers_of(sorter, &count);
    struct header header = {0};

    if (sorter->count == 0) {
        clear(sorter);
        return ERR_NOT_FOUND;
    }
    if (sorter->err == OK && !sorter->is_merging) {
        sorter->err = begin_merge(sorter);
    } else if (sorter->err == OK && sorter->used != NULL) {
        sorter->err = enqueue(sorter, sorter->used);
    }
    if (sorter->err != OK) {
        return sorter->err;
    }
    struct heap_item *first = heap_first(&sorter->heap);
    if (first == NULL || (sorter->taken < count && headers[sorter->taken].order < first->key)) {
        sorter->used = NULL;
        header = headers[sorter->taken++];
        *item = (struct bytes){sorter->items.data + header.offset, header.size};
    } else {
        struct run *run = sorter->used = CONTAINER_OF(first, struct run, first);
        heap_remove(&sorter->heap, first);
        run->at += peek(run, &header);
        *item = (struct bytes){run->buffer + run->at - header.size, header.size};
    }
    *order = header.order;
    sorter->count--;
    return OK;
}
