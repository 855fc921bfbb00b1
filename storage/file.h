/* storage/file.h - reads, creates, writes and replaces files.
 *
 * A subcommand may run as root in a directory in which other users write. They can put a symbolic
 * link, a hard link or a file of their own at any name. The functions here therefore replace such
 * an entry by a new file with mode 0600, and never write to it. For the directories of a path, they
 * follow only the links of this user and of root. chaos/folder.py has the same rules.
 *
 * Functions that return a descriptor return -1 and set errno on failure. Others that return an int
 * return 0 or an errno value. */
#pragma once

#include "base/bytes.h"

#include <limits.h>
#include <stdio.h>

/* Return the text of an errno value of this module. ELOOP also stands for a link of another user.
 */
const char *file_error_text(int error);

/* Append the contents of the file `path` to `out`. Return false if it cannot be read to its end. */
bool file_read_all(const char *path, struct buf *out);
/* Write all bytes, also to a descriptor that does not block. A failure also sets errno. */
MUST_CHECK int file_write_all(int fd, struct bytes bytes);

/* Return an O_PATH descriptor of the directory `path`. With `creates`, missing directories are
 * created with mode 0700. */
int file_open_directory(const char *path, bool creates);
/* Do the same for the directory that contains `path`, and point *name at the rest of `path`. */
int file_open_parent(const char *path, bool creates, const char **name);

/* Open the output file of a subcommand for writing. A file of this user that has no other name is
 * continued with `appends`. Otherwise it gets mode 0600 and is emptied, or replaced if others could
 * read it and that is possible. A named pipe of this user, a character device, and this user's link
 * to a name such as /dev/stdout are opened as they are. Anything else is replaced. */
int file_create(const char *path, bool appends);
/* Return a stream for file_create(path, false), or NULL with errno set. */
FILE *file_create_stream(const char *path);
/* Create a file without a name in `directory`, for reading and writing. */
int file_create_temporary(const char *directory);

/* A file that gets its name when it is complete. */
struct file_draft {
    int fd;
    int directory; /* Borrowed. With AT_FDCWD, the names are paths that the caller trusts. */
    char name[PATH_MAX], temporary[PATH_MAX];
};

/* Create draft->fd, under `name` with `suffix`. After a success, call file_draft_end. */
MUST_CHECK int file_draft_begin(struct file_draft *draft, int directory, const char *name,
                                const char *suffix);
/* Close the draft. If `error` is 0, give it its name, with `syncs` after an fsync(2); otherwise, or
 * if that fails, delete it. The directory is not synced. Return the first error. */
MUST_CHECK int file_draft_end(struct file_draft *draft, int error, bool syncs);
/* Create or replace the file `path` of a node, atomically and durably. Its directory is trusted. */
MUST_CHECK int file_replace(const char *path, struct bytes contents);
