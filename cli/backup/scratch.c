/* cli/backup/scratch.c - bytes that move from memory to a temporary file when they become many. */
#include "cli/backup/scratch.h"

#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

const char *scratch_directory(void)
{
    const char *directory = getenv("TMPDIR");

    return directory != NULL && directory[0] != '\0' ? directory : "/tmp";
}

void scratch_init(struct scratch *scratch, size_t memory_max)
{
    *scratch = (struct scratch){.memory_max = memory_max, .file = -1};
    buf_init(&scratch->memory, SIZE_MAX);
}

void scratch_release(struct scratch *scratch)
{
    if (scratch->file >= 0) {
        (void)close(scratch->file);
    }
    if (scratch->mapping.size > 0) {
        (void)munmap((void *)scratch->mapping.data, scratch->mapping.size);
    }
    buf_release(&scratch->memory);
    scratch_init(scratch, scratch->memory_max);
}

/* Write the bytes in memory to the file, and then `more`. */
static void move_to_file(struct scratch *scratch, struct bytes more)
{
    if (scratch->file < 0 && scratch->error == 0) {
        scratch->file = file_create_temporary(scratch_directory());
        scratch->error = scratch->file < 0 ? errno : 0;
    }
    if (scratch->error == 0) {
        scratch->error = file_write_all(scratch->file, buf_bytes(&scratch->memory));
    }
    if (scratch->error == 0) {
        scratch->error = file_write_all(scratch->file, more);
    }
    buf_clear(&scratch->memory);
}

void scratch_append(struct scratch *scratch, struct bytes bytes)
{
    scratch->size += bytes.size;
    if (scratch->memory.size + bytes.size > scratch->memory_max) {
        move_to_file(scratch, bytes);
    } else {
        buf_put_bytes(&scratch->memory, bytes);
    }
}

bool scratch_finish(struct scratch *scratch, struct bytes *out)
{
    if (scratch->size == scratch->memory.size) {
        *out = buf_bytes(&scratch->memory);
        return true;
    }
    move_to_file(scratch, (struct bytes){0});
    buf_release(&scratch->memory);
    errno = scratch->error;
    void *data = errno != 0 ? MAP_FAILED
                            : mmap(NULL, scratch->size, PROT_READ, MAP_PRIVATE, scratch->file, 0);
    if (data == MAP_FAILED) {
        return false;
    }
    (void)close(scratch->file); /* A long chain has more files than a process has descriptors. */
    scratch->file = -1;
    *out = scratch->mapping = (struct bytes){data, scratch->size};
    return true;
}

bool file_read(int file, uint64_t offset, uint64_t size_max, struct buf *out)
{
    struct stat status;

    buf_clear(out);
    if (fstat(file, &status) != 0) {
        return false;
    }
    uint64_t total =
        MIN((uint64_t)status.st_size - MIN(offset, (uint64_t)status.st_size), size_max);
    while (out->size < total) {
        size_t at = out->size, wanted = total - at;
        ssize_t size = pread(file, buf_reserve(out, wanted), wanted, (off_t)(offset + at));
        out->size = at + (size_t)MAX(size, 0);
        if (size <= 0) {
            return size == 0;
        }
    }
    return true;
}
