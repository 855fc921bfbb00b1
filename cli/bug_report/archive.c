#include "cli/bug_report/archive.h"

#include "storage/file.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

enum { BLOCK_SIZE = 512 };

/* The numbers are octal text. */
struct header {
    char name[ARCHIVE_NAME_SIZE];
    char mode[8], user[8], group[8], size[12], time[12], checksum[8];
    char type;
    char link[100], magic[6], version[2], unused[247];
};

static_assert(sizeof(struct header) == BLOCK_SIZE, "a header is one block");

static const uint8_t ZEROS[BLOCK_SIZE];

static void note_failure(struct archive *archive)
{
    if (archive->error == 0) {
        archive->error = errno != 0 ? errno : EIO;
    }
}

static void put(struct archive *archive, const void *data, size_t size)
{
    if (size > 0 && gzfwrite(data, size, 1, archive->file) != 1) {
        note_failure(archive);
    }
}

int archive_open(struct archive *archive, const char *path)
{
    int fd = file_create(path, false /* appends */);

    if (fd < 0) {
        return errno;
    }
    *archive = (struct archive){.file = gzdopen(fd, "wb")};
    if (archive->file == NULL) {
        (void)close(fd);
        return ENOMEM;
    }
    return 0;
}

void archive_add(struct archive *archive, const char *name, struct bytes contents)
{
    struct header header = {.mode = "0000644",
                            .user = "0000000",
                            .group = "0000000",
                            .type = '0',
                            .magic = "ustar",
                            .version = {'0', '0'}};
    unsigned checksum = 0;

    ASSERT(strlen(name) < sizeof(header.name));
    ASSERT(contents.size <= UINT32_MAX);
    memcpy(header.name, name, strlen(name));
    snprintf(header.size, sizeof(header.size), "%011o", (unsigned)contents.size);
    snprintf(header.time, sizeof(header.time), "%011o", (unsigned)time(NULL));
    memset(header.checksum, ' ', sizeof(header.checksum)); /* The field counts as spaces. */
    for (size_t i = 0; i < sizeof(header); i++) {
        checksum += ((const uint8_t *)&header)[i];
    }
    snprintf(header.checksum, sizeof(header.checksum), "%06o", checksum);
    put(archive, &header, sizeof(header));
    put(archive, contents.data, contents.size);
    put(archive, ZEROS, (BLOCK_SIZE - contents.size % BLOCK_SIZE) % BLOCK_SIZE);
}

int archive_close(struct archive *archive)
{
    put(archive, ZEROS, BLOCK_SIZE);
    put(archive, ZEROS, BLOCK_SIZE);
    if (gzclose(archive->file) != Z_OK) {
        note_failure(archive);
    }
    return archive->error;
}
