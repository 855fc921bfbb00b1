/* cli/backup/scratch.h - bytes that move from memory to a temporary file when they become many.
 *
 * The file is in $TMPDIR, or else /tmp. It has no name, so it disappears with the process. */
#pragma once

#include "base/bytes.h"

struct scratch {
    struct buf memory; /* The bytes that are not in the file. */
    size_t memory_max;
    int file; /* -1 while there is none. */
    int error;
    uint64_t size;
    struct bytes mapping;
};

/* Return the directory of temporary files. */
const char *scratch_directory(void);
/* Initialize an empty scratch space that keeps about `memory_max` bytes in memory. */
void scratch_init(struct scratch *scratch, size_t memory_max);
/* Free the memory and the file. The space is then empty, and can be used again. */
void scratch_release(struct scratch *scratch);
/* Append bytes. A failure is reported by scratch_finish. */
void scratch_append(struct scratch *scratch, struct bytes bytes);
/* End the appending, and set `*out` to all bytes, which are valid until scratch_release. Return
 * false with errno set if the file could not be written. */
MUST_CHECK bool scratch_finish(struct scratch *scratch, struct bytes *out);

/* Replace `out` by at most `size_max` bytes of a regular file, from `offset` on. Return false with
 * errno set. */
MUST_CHECK bool file_read(int file, uint64_t offset, uint64_t size_max, struct buf *out);
