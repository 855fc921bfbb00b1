/* cli/bulk/sorter.h - sorts more items than fit into memory.
 *
 * This is an external merge sort (Knuth, The Art of Computer Programming, section 5.4): sorted runs
 * go to one temporary file, and are merged in one pass. It needs at most about 100 MB of memory,
 * and half of the directory's free space. When it is full, the caller takes all items and then adds
 * further ones, so a lack of space only makes the sorted sequences shorter. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

enum { SORTER_ITEM_SIZE_MAX = 16 * 1024 };

struct sorter;

struct sorter_options {
    const char *directory; /* Borrowed. NULL: no file is used, and one run makes the sorter full. */
    size_t run_size;       /* The bytes that are sorted in memory; less than 4 GB. */
};

/* Return an empty sorter. */
struct sorter *sorter_new(struct sorter_options options);
/* Free the sorter and its file. */
void sorter_free(struct sorter *sorter);
/* Add a copy of `item`, which has at most SORTER_ITEM_SIZE_MAX bytes. Return false if the sorter is
 * now full. After that, or after a call of sorter_take, no item may be added until it is empty. */
MUST_CHECK bool sorter_add(struct sorter *sorter, uint64_t order, struct bytes item);
/* Remove the item with the lowest order. `*item` is valid until the next call. Return OK,
 * ERR_NOT_FOUND if the sorter is empty, ERR_IO with errno set if the file cannot be read, or
 * ERR_CORRUPT if an item fails its checksum. After these two errors, every call fails. */
MUST_CHECK enum err sorter_take(struct sorter *sorter, uint64_t *order, struct bytes *item);
/* Return the number of items. */
uint64_t sorter_count(const struct sorter *sorter);
/* Return true if items are in the temporary file. */
bool sorter_uses_file(const struct sorter *sorter);
