#include "node/io/departure.h"

#include "node/io/commit_shm.h"
#include "storage/directory.h"
#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PATH_SIZE = OPTIONS_TEXT_MAX + 64, TEXT_SIZE = 128 };

static const char MARK[] = "store/left", ID[] = "store/rejoin-id";

static const char *path_of(const char *data_dir, const char *name, char out[PATH_SIZE])
{
    snprintf(out, PATH_SIZE, "%s/%s", data_dir, name);
    return out;
}

/* Return false if the file cannot be read. `out` is then empty. */
static bool read_text(const char *data_dir, const char *name, char out[TEXT_SIZE])
{
    char path[PATH_SIZE];
    int fd = open(path_of(data_dir, name, path), O_RDONLY | O_CLOEXEC);
    ssize_t size = fd < 0 ? -1 : read(fd, out, TEXT_SIZE - 1);

    out[MAX(size, (ssize_t)0)] = '\0';
    if (fd >= 0) {
        close(fd);
    }
    return size >= 0;
}

static void write_text(const char *data_dir, const char *name, const char *text)
{
    char path[PATH_SIZE];

    (void)!file_replace(path_of(data_dir, name, path), bytes_of(text));
}

enum departure departure_of(const char *data_dir, const char *rejoin_id)
{
    char text[TEXT_SIZE];

    if (!read_text(data_dir, MARK, text)) {
        return DEPARTURE_NONE;
    }
    (void)read_text(data_dir, ID, text);
    return rejoin_id[0] == '\0' || strcmp(rejoin_id, text) == 0 ? DEPARTURE_FINAL
                                                                : DEPARTURE_REJOINS;
}

void departure_note_start(const struct options *options)
{
    char text[TEXT_SIZE];

    if (options->rejoin_id[0] != '\0' && !read_text(options->data_dir, ID, text)) {
        write_text(options->data_dir, ID, options->rejoin_id);
    }
}

void departure_note_member(const struct options *options)
{
    char text[TEXT_SIZE];

    if (options->rejoin_id[0] != '\0' &&
        (!read_text(options->data_dir, ID, text) || strcmp(text, options->rejoin_id) != 0)) {
        write_text(options->data_dir, ID, options->rejoin_id);
    }
}

void departure_mark(const struct options *options, bool has_handed_off)
{
    char text[TEXT_SIZE];

    if (has_handed_off || !read_text(options->data_dir, MARK, text)) {
        write_text(options->data_dir, MARK, has_handed_off ? "handed off\n" : "");
    }
}

/* Rename the store to `aside`. The records of its last commit go first, because they would report
 * an empty store as a loss of data. Return 0 or an errno value. */
static int move_store(const char *data_dir, const char *aside)
{
    char path[PATH_SIZE];
    struct last_commit last;

    commit_shm_close(commit_shm_open(data_dir, &last));
    if (unlink(path_of(data_dir, "commit-marker", path)) != 0 && errno != ENOENT) {
        return errno;
    }
    int error = directory_sync_parent(path);
    if (error == 0 && rename(path_of(data_dir, "store", path), aside) != 0) {
        error = errno;
    }
    return error != 0 ? error : directory_sync_parent(path);
}

bool departure_discard_if_due(struct log *log, const struct options *options)
{
    const char *data_dir = options->data_dir;
    char mark[TEXT_SIZE], obsolete[PATH_SIZE], kept[PATH_SIZE];

    path_of(data_dir, "store.obsolete", obsolete);
    /* An earlier process may have left it. */
    int error = access(obsolete, F_OK) == 0 ? directory_remove(obsolete) : 0;
    snprintf(kept, sizeof(kept), "%s/store.left-%lld", data_dir, (long long)time(NULL));
    if (error == 0 && departure_of(data_dir, options->rejoin_id) == DEPARTURE_REJOINS) {
        bool has_handed_off = read_text(data_dir, MARK, mark) && mark[0] != '\0';
        log_line(log, has_handed_off ? LOG_INFO : LOG_WARNING,
                 "this node has left the cluster, and joins again because rejoin-id has changed; "
                 "its old store is %s%s",
                 has_handed_off ? "deleted" : "kept, in case the cluster lacks some of it, as ",
                 has_handed_off ? "" : kept);
        error = move_store(data_dir, has_handed_off ? obsolete : kept);
    }
    if (error == 0 && access(obsolete, F_OK) == 0) {
        error = directory_remove(obsolete);
    }
    if (error != 0) {
        log_line(log, LOG_ERROR, "the old store in %s cannot be discarded: %s", data_dir,
                 strerror(error));
    }
    return error == 0;
}
