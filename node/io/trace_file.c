#include "node/io/trace_file.h"

#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

void trace_file_init(struct trace_file *file, uv_loop_t *uv, struct log *log,
                     const struct options *options)
{
    *file = (struct trace_file){.uv = uv, .log = log, .size_max = options->trace_file_max_bytes};
    snprintf(file->path, sizeof(file->path), "%s/traces-%s.jsonl",
             options->trace_dir[0] != '\0' ? options->trace_dir : options->data_dir,
             options->node_name);
    buf_init(&file->waiting.text, SIZE_MAX);
    buf_init(&file->writing.text, SIZE_MAX);
}

void trace_file_release(struct trace_file *file)
{
    ASSERT(file->writing.count == 0);
    buf_release(&file->waiting.text);
    buf_release(&file->writing.text);
}

/* -- The thread. */

/* Return a descriptor and set `size`, or return -1 and set errno. The directory may be shared with
 * a collector, so a link or a pipe is refused. The collector reads the file through its group. */
static int open_file(const char *path, uint64_t *size)
{
    int fd = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
    struct stat status;

    if (fd < 0) {
        return -1;
    }
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode) || status.st_nlink > 1) {
        close(fd);
        errno = EINVAL;
        return -1;
    }
    if (status.st_size == 0) {
        (void)fchmod(fd, 0640); /* The umask has removed the permissions of the group. */
    }
    *size = (uint64_t)status.st_size;
    return fd;
}

/* Return false if a crash or a full disk has left an incomplete line. */
static bool ends_with_newline(int fd, uint64_t size)
{
    char last = '\n';

    return size == 0 || (pread(fd, &last, 1, (off_t)size - 1) == 1 && last == '\n');
}

static void write_lines(uv_work_t *work)
{
    struct trace_file *file = work->data;
    struct bytes text = buf_bytes(&file->writing.text);
    char previous[sizeof(file->path) + 2];
    uint64_t size = 0;
    int fd = open_file(file->path, &size);

    if (fd >= 0 && size > 0 && size + 1 + text.size > file->size_max) {
        close(fd);
        snprintf(previous, sizeof(previous), "%s.1", file->path);
        fd = rename(file->path, previous) == 0 ? open_file(file->path, &size) : -1;
    }
    if (fd < 0) {
        file->error = errno;
        return;
    }
    file->error = ends_with_newline(fd, size) ? 0 : file_write_all(fd, BYTES_LITERAL("\n"));
    if (file->error == 0) {
        file->error = file_write_all(fd, text);
    }
    close(fd);
}

/* -- The event loop. */

static void start_writing(struct trace_file *file);

static void on_written(uv_work_t *work, int status)
{
    struct trace_file *file = work->data;

    ASSERT(status == 0); /* Nothing is ever cancelled. */
    *(file->error == 0 ? &file->written_count : &file->dropped_count) += file->writing.count;
    if (file->error != 0) {
        log_limited(file->log, &file->log_limit, LOG_WARNING,
                    "traces are dropped: cannot write the file %s: %s", file->path,
                    strerror(file->error));
    }
    buf_release(&file->writing.text);
    file->writing.count = 0;
    start_writing(file);
}

static void start_writing(struct trace_file *file)
{
    struct trace_lines empty = file->writing;

    if (file->writing.count == 0 && file->waiting.count > 0) {
        file->writing = file->waiting;
        file->waiting = empty;
        file->work.data = file;
        int result = uv_queue_work(file->uv, &file->work, write_lines, on_written);
        ASSERT(result == 0);
    }
}

void trace_file_append(struct trace_file *file, struct bytes line)
{
    if (file->waiting.text.size + line.size + 1 >
        MIN((uint64_t)TRACE_FILE_BUFFER_MAX, file->size_max)) {
        file->dropped_count++;
        return;
    }
    buf_put_bytes(&file->waiting.text, line);
    buf_put_u8(&file->waiting.text, '\n');
    file->waiting.count++;
    start_writing(file);
}
