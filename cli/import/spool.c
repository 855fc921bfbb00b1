/* cli/import/spool.c - a queue of bytes in a temporary file. */
#include "cli/import/spool.h"

#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { FREE_STEP_SIZE = 16 << 20 };

bool spool_open(struct spool *spool, const char *directory)
{
    *spool = (struct spool){.file = file_create_temporary(directory)};
    return spool->file >= 0;
}

void spool_close(struct spool *spool)
{
    if (spool->file >= 0) {
        (void)close(spool->file);
    }
    *spool = (struct spool){.file = -1};
}

bool spool_write(struct spool *spool, struct bytes bytes)
{
    if (bytes.size == 0) {
        return true; /* The spool may be closed. */
    }
    if (lseek(spool->file, (off_t)spool->end, SEEK_SET) < 0 ||
        file_write_all(spool->file, bytes) != 0) {
        return false;
    }
    spool->end += bytes.size;
    return true;
}

bool spool_read(struct spool *spool, size_t size_max, struct buf *out)
{
    size_t wanted = MIN(spool->end - spool->start, size_max);

    if (wanted == 0) {
        return true;
    }
    ssize_t size = pread(spool->file, buf_reserve(out, wanted), wanted, (off_t)spool->start);
    if (size <= 0) {
        out->size -= wanted;
        if (size == 0) {
            errno = EIO;
        }
        return false;
    }
    out->size -= wanted - (size_t)size;
    spool->start += (size_t)size;
    if (spool->start - spool->freed_size < FREE_STEP_SIZE) {
        return true;
    }
    if (spool->start == spool->end) {
        spool->start = spool->end = spool->freed_size = 0;
        return ftruncate(spool->file, 0) == 0;
    }
    spool->freed_size = spool->start; /* Not every file system can free a part of a file. */
    (void)!fallocate(spool->file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0,
                     (off_t)spool->start);
    return true;
}
