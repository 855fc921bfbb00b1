/* cli/bug_report/archive.h - writes a tar archive in the ustar format of POSIX, compressed by gzip.
 */
#pragma once

#include "base/bytes.h"

enum { ARCHIVE_NAME_SIZE = 100 };

struct archive {
    struct gzFile_s *file;
    int error; /* The errno value of the first failure, or 0. */
};

/* Create or replace the file `path`. Only its owner can read a new file. Return 0, after which
 * archive_close must follow, or an errno value. */
MUST_CHECK int archive_open(struct archive *archive, const char *path);
/* Add a file of less than 4 GB, whose name is shorter than ARCHIVE_NAME_SIZE. archive_close reports
 * a failure. */
void archive_add(struct archive *archive, const char *name, struct bytes contents);
/* Finish the archive. Return 0, or an errno value if it is incomplete. */
MUST_CHECK int archive_close(struct archive *archive);
