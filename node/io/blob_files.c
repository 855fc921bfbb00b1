#include "node/io/blob_files.h"

#include "base/mutant.h"
#include "node/io/ballast.h"
#include "quorum/blob/blob.h"
#include "storage/directory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

enum {
    PATH_SIZE = OPTIONS_TEXT_MAX + 64,
    NICE = 10, /* Of the thread: whoever waits for a small request goes first. */
    WRITEBACK = 1024 * 1024,
    SPARE_MAX = BLOB_OWED_MAX / BLOB_PIECE_MAX, /* Jobs. */
    SPARE_KEEP_S = 1,
    FILE_MODE = 0600,
};

_Static_assert((int)PIECE_FILE_KEY_SIZE == (int)BLOB_PIECE_KEY_SIZE, "the core names pieces so");

enum job_kind { JOB_WRITE, JOB_KEEP, JOB_REMOVE };

struct job {
    struct relay_link link;
    struct list spare_link;
    enum job_kind kind;
    uint8_t id[BLOB_ID_SIZE];
    uint32_t index;   /* Of the piece. */
    uint64_t request; /* To keep. */
    size_t size;
    uint8_t stored[];
};

/* --- files ------------------------------------------------------------------------------------ */

static void path_of(const struct piece_files *files, const uint8_t *id, char path[PATH_SIZE])
{
    int size = snprintf(path, PATH_SIZE, "%s/store/pieces/", files->options->data_dir);

    ASSERT(size > 0 && size + PIECE_FILE_NAME_SIZE <= PATH_SIZE);
    for (size_t i = 0; i < BLOB_ID_SIZE; i++) {
        (void)snprintf(path + size + 2 * i, 3, "%02x", id[i]);
    }
}

static void file_close(struct piece_file *file)
{
    if (file->fd >= 0) {
        (void)close(file->fd); /* What could fail here fails in the sync. */
        file->fd = -1;
        file->grows = false;
        file->is_dirty = false;
    }
}

/* What is still coming is of no use any more, and a start on a full disk needs the space: only the
 * open store could tell that it may go. */
static void drop_unfinished(struct piece_files *files)
{
    char path[PATH_SIZE];

    for (size_t i = 0; i < ARRAY_COUNT(files->open); i++) {
        if (files->open[i].fd >= 0 && files->open[i].grows) {
            path_of(files, files->open[i].id, path);
            (void)unlink(path);
            file_close(&files->open[i]);
        }
    }
}

/* End the thread; the loop ends the process. A process that begins anew keeps the priority of the
 * thread that lets it, and this one's is low. */
NORETURN static void die(struct piece_files *files, const char *what, int error)
{
    drop_unfinished(files);
    files->error = error;
    atomic_store(&files->failed, what);
    wake_send(files->wake_loop);
    pthread_exit(NULL);
}

/* The loop's side. */
static void end_if_failed(struct piece_files *files)
{
    const char *what = atomic_load(&files->failed);

    if (what != NULL) {
        spare_end(
            files->log, files->options, strerror(files->error),
            "a %s of a large value in %s failed, so this node stops and acknowledges nothing more",
            what, files->options->data_dir);
    }
}

static void file_sync(struct piece_files *files, struct piece_file *file)
{
    bool syncs = files->options->sync != SYNC_OS && !MUTANT(disk_ack_unsynced);

    if (syncs && fdatasync(file->fd) != 0) {
        die(files, "sync", errno);
    }
    file->is_dirty = false;
}

/* NULL: it is not open. */
static struct piece_file *find_open(struct piece_files *files, const uint8_t *id)
{
    for (size_t i = 0; i < ARRAY_COUNT(files->open); i++) {
        if (files->open[i].fd >= 0 && memcmp(files->open[i].id, id, BLOB_ID_SIZE) == 0) {
            return &files->open[i];
        }
    }
    return NULL;
}

/* A place that is free, or was used least recently. Its file is synced first: that a write of it
 * has failed is told to who has it open, and may be forgotten else. */
static struct piece_file *take_place(struct piece_files *files)
{
    struct piece_file *place = &files->open[0];

    for (size_t i = 0; i < ARRAY_COUNT(files->open) && place->fd >= 0; i++) {
        struct piece_file *file = &files->open[i];
        place = file->fd < 0 || file->used < place->used ? file : place;
    }
    if (place->fd >= 0 && place->is_dirty) {
        file_sync(files, place);
    }
    file_close(place);
    return place;
}

/* The file of a value, opened to write; made, and the directory with it, when it is new. */
static struct piece_file *file_of(struct piece_files *files, const uint8_t *id)
{
    struct piece_file *file = find_open(files, id);
    char path[PATH_SIZE], directory[PATH_SIZE];
    struct stat status;

    if (file != NULL) {
        file->used = ++files->uses;
        return file;
    }
    file = take_place(files);
    path_of(files, id, path);
    file->fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, FILE_MODE);
    if (file->fd < 0 && errno == ENOENT) {
        (void)snprintf(directory, sizeof(directory), "%s/store/pieces", files->options->data_dir);
        int error = directory_make(directory);
        if (error != 0) {
            die(files, "write", error);
        }
        file->fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, FILE_MODE);
    }
    if (file->fd < 0 || fstat(file->fd, &status) != 0) {
        die(files, "write", errno);
    }
    memcpy(file->id, id, BLOB_ID_SIZE);
    file->size = status.st_size;
    file->used = ++files->uses;
    return file;
}

/* The disk begins with each megabyte as soon as it is complete, so that a sync finds little to do
 * and holds up nobody else's. */
static void write_back(struct piece_files *files, int fd, off_t end, size_t size)
{
    off_t done = (end - (off_t)size) / WRITEBACK * WRITEBACK;

    if (end / WRITEBACK * WRITEBACK > done &&
        sync_file_range(fd, done, WRITEBACK, SYNC_FILE_RANGE_WRITE) != 0 &&
        (errno == EIO || errno == ENOSPC)) {
        die(files, "sync", errno); /* Else this file system or sandbox knows no such call. */
    }
}

static void write_piece(struct piece_files *files, const struct job *job)
{
    struct piece_file *file = file_of(files, job->id);
    off_t at = (off_t)job->index * PIECE_FILE_STRIDE, end = at + (off_t)job->size;
    size_t done = 0;

    file->grows = file->grows || end > file->size;
    file->is_dirty = true;
    while (done < job->size) {
        ssize_t size = pwrite(file->fd, job->stored + done, job->size - done, at + (off_t)done);
        if (size < 0 && errno != EINTR) {
            die(files, "write", errno);
        }
        done += size > 0 ? (size_t)size : 0;
    }
    if (end > file->size) {
        atomic_fetch_add(&files->bytes, (uint64_t)(end - file->size));
        file->size = end;
    }
    write_back(files, file->fd, end, job->size);
}

static void sync_value(struct piece_files *files, const struct job *job)
{
    char path[PATH_SIZE];

    path_of(files, job->id, path);
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return; /* It has been removed since. */
    }
    struct piece_file *file = file_of(files, job->id);
    file_sync(files, file);
    int error = files->options->sync != SYNC_OS ? directory_sync_parent(path) : 0;
    if (error != 0) {
        die(files, "sync", error);
    }
    file->grows = false;
}

static void remove_value(struct piece_files *files, const struct job *job)
{
    struct piece_file *file = find_open(files, job->id);
    char path[PATH_SIZE];
    struct stat status;

    if (file != NULL) {
        file_close(file);
    }
    path_of(files, job->id, path);
    if (stat(path, &status) == 0 && unlink(path) == 0) {
        atomic_fetch_sub(&files->bytes, (uint64_t)status.st_size);
    }
}

/* Without waiting for a disk, or an error: a file whose name and inode are in memory. */
static int open_cached(const char *path)
{
    const struct open_how how = {.flags = O_RDONLY | O_CLOEXEC, .resolve = RESOLVE_CACHED};

    return (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof(how));
}

/* What is read has ended where the file does: nothing of it was left out for lack of time. */
static bool is_whole(int fd, off_t end)
{
    struct stat status;

    return fstat(fd, &status) == 0 && end == status.st_size;
}

enum err piece_files_read_cached(const struct piece_files *files, struct bytes key, struct buf *out)
{
    char path[PATH_SIZE];

    ASSERT(key.size == PIECE_FILE_KEY_SIZE);
    path_of(files, key.data, path);
    int fd = open_cached(path);
    if (fd < 0) {
        return ERR_WOULD_BLOCK; /* Or an old kernel, or a sandbox: who waits finds out. */
    }
    off_t at = (off_t)be32_at(key.data + BLOB_ID_SIZE) * PIECE_FILE_STRIDE;
    struct iovec into = {buf_reserve(out, PIECE_FILE_STRIDE), PIECE_FILE_STRIDE};
    ssize_t size = preadv2(fd, &into, 1, at, files->is_in_memory ? 0 : RWF_NOWAIT);
    bool found = size == PIECE_FILE_STRIDE || (size > 0 && is_whole(fd, at + (off_t)size));
    (void)close(fd);
    out->size -= PIECE_FILE_STRIDE - (found ? (size_t)size : 0);
    return found ? OK : ERR_WOULD_BLOCK;
}

enum err piece_files_read(const struct piece_files *files, struct bytes key, struct buf *out)
{
    char path[PATH_SIZE];

    ASSERT(key.size == PIECE_FILE_KEY_SIZE);
    path_of(files, key.data, path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? ERR_NOT_FOUND : ERR_IO;
    }
    uint8_t *into = buf_reserve(out, PIECE_FILE_STRIDE);
    ssize_t size = pread(fd, into, PIECE_FILE_STRIDE,
                         (off_t)be32_at(key.data + BLOB_ID_SIZE) * PIECE_FILE_STRIDE);
    (void)close(fd);
    out->size -= (size_t)(PIECE_FILE_STRIDE - MAX(size, (ssize_t)0));
    return size < 0 ? ERR_IO : size == 0 ? ERR_NOT_FOUND : OK;
}

/* --- the thread ------------------------------------------------------------------------------- */

/* While pieces come their memory is kept: the loop would wait until the system has zeroed new one.
 */
static void job_free(struct piece_files *files, struct job *job)
{
    bool keeps = false;

    if (job->kind == JOB_WRITE && uv_mutex_trylock(&files->spare_lock) == 0) {
        keeps = files->spare_count < SPARE_MAX;
        if (keeps) {
            list_push_back(&files->spare, &job->spare_link);
            files->spare_count++;
        }
        uv_mutex_unlock(&files->spare_lock);
    }
    if (!keeps) {
        mem_free(job);
    }
}

static void job_do(struct piece_files *files, struct job *job)
{
    if (job->kind == JOB_WRITE) {
        write_piece(files, job);
    } else if (job->kind == JOB_REMOVE) {
        remove_value(files, job);
    } else {
        sync_value(files, job);
        relay_put(&files->kept, &job->link);
        wake_send(files->wake_loop);
        return;
    }
    job_free(files, job);
}

static struct job *take_spare(struct piece_files *files)
{
    struct job *job = NULL;

    if (uv_mutex_trylock(&files->spare_lock) == 0) {
        if (!list_empty(&files->spare)) {
            /* The one used last: it is still in the processor's caches. */
            job = CONTAINER_OF(files->spare.prev, struct job, spare_link);
            list_remove(&job->spare_link);
            files->spare_count--;
        }
        uv_mutex_unlock(&files->spare_lock);
    }
    return job;
}

/* Nobody else has any more to do with it, or takes one now and then. */
static void free_spare(struct piece_files *files)
{
    for (struct job *job = take_spare(files); job != NULL; job = take_spare(files)) {
        mem_free(job);
    }
}

static void wait_for_job(struct piece_files *files)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += SPARE_KEEP_S;
    if (files->spare_count == 0) {
        (void)sem_wait(&files->work);
    } else if (sem_timedwait(&files->work, &until) != 0 && errno == ETIMEDOUT) {
        free_spare(files);
    }
}

static void run(void *context)
{
    struct piece_files *files = context;

    int result = setpriority(PRIO_PROCESS, 0 /* this thread */, NICE);
    MAYBE(result != 0);
    for (;;) {
        bool is_stopping = atomic_load(&files->is_stopping); /* Then no more comes. */
        struct relay_link *link = relay_take(&files->jobs);
        if (link == NULL && is_stopping) {
            return;
        }
        if (link == NULL) {
            wait_for_job(files);
        }
        while (link != NULL) {
            struct job *job = CONTAINER_OF(link, struct job, link);
            link = link->next;
            job_do(files, job);
        }
    }
}

/* --- the loop's side -------------------------------------------------------------------------- */

/* Not before there is something to do. After a kill -9 clients see their connections end when the
 * last thread has, and one of low priority takes ten times as long for that on a busy machine. */
static void start_thread(struct piece_files *files)
{
    if (!files->has_thread) {
        int result = uv_thread_create(&files->thread, run, files);
        ASSERT(result == 0);
        files->has_thread = true;
    }
}

static struct job *job_new(struct piece_files *files, enum job_kind kind)
{
    struct job *job = kind == JOB_WRITE ? take_spare(files) : NULL;

    return job != NULL ? job
                       : mem_alloc(sizeof(*job) + (kind == JOB_WRITE ? PIECE_FILE_STRIDE : 0));
}

static void job_queue(struct piece_files *files, struct job *job, struct bytes key)
{
    ASSERT(key.size >= BLOB_ID_SIZE);
    memcpy(job->id, key.data, BLOB_ID_SIZE);
    job->index = key.size > BLOB_ID_SIZE ? be32_at(key.data + BLOB_ID_SIZE) : 0;
    relay_put(&files->jobs, &job->link);
    (void)sem_post(&files->work);
}

static void job_add(struct piece_files *files, enum job_kind kind, struct bytes key,
                    uint64_t request, struct bytes stored)
{
    struct job *job = job_new(files, kind);

    *job = (struct job){.kind = kind, .request = request, .size = stored.size};
    if (stored.size > 0) {
        memcpy(job->stored, stored.data, stored.size);
    }
    start_thread(files);
    job_queue(files, job, key);
}

void piece_files_write(struct piece_files *files, struct bytes key, struct bytes stored)
{
    ASSERT(key.size == PIECE_FILE_KEY_SIZE);
    ASSERT(stored.size > 0 && stored.size <= PIECE_FILE_STRIDE);
    job_add(files, JOB_WRITE, key, 0, stored);
}

void piece_files_keep(struct piece_files *files, struct bytes id, uint64_t request)
{
    job_add(files, JOB_KEEP, id, request, (struct bytes){NULL, 0});
}

void piece_files_remove(struct piece_files *files, struct bytes id)
{
    job_add(files, JOB_REMOVE, id, 0, (struct bytes){NULL, 0});
}

bool piece_files_kept(struct piece_files *files, uint64_t *request)
{
    end_if_failed(files);
    files->told = files->told != NULL ? files->told : relay_take(&files->kept);
    if (files->told == NULL) {
        return false;
    }
    struct job *job = CONTAINER_OF(files->told, struct job, link);
    files->told = files->told->next;
    *request = job->request;
    mem_free(job);
    return true;
}

/* --- life cycle ------------------------------------------------------------------------------- */

/* The name of a file as the id that it stands for. */
static bool id_of(const char *name, uint8_t id[BLOB_ID_SIZE])
{
    if (strlen(name) != PIECE_FILE_NAME_SIZE - 1) {
        return false;
    }
    for (size_t i = 0; i < BLOB_ID_SIZE; i++) {
        unsigned byte;
        if (sscanf(name + 2 * i, "%2x", &byte) != 1) {
            return false;
        }
        id[i] = (uint8_t)byte;
    }
    return true;
}

static bool is_known(struct storage *storage, const uint8_t *id)
{
    uint8_t name[BLOB_NAME_SIZE] = {'b'};
    struct buf head;

    memcpy(name + 1, id, BLOB_ID_SIZE);
    buf_init(&head, SIZE_MAX);
    enum err err = storage_get(storage, STORAGE_META, (struct bytes){name, sizeof(name)},
                               STORAGE_TIER_ALL, &head);
    buf_release(&head);
    return err != ERR_NOT_FOUND; /* Who cannot read it deletes nothing. */
}

/* How long the file of a whole value is. */
static off_t size_of(const struct blob_ref *ref)
{
    uint32_t last = (uint32_t)((ref->size - 1) / ref->piece_size);

    return (off_t)last * PIECE_FILE_STRIDE + PIECE_FILE_STRIDE - (off_t)BLOB_PIECE_MAX +
           (off_t)blob_piece_size(ref, last);
}

/* The file of a value that this head says is whole is not, and so the core has to know. */
static bool is_broken(const struct piece_files *files, const struct storage_entry *head)
{
    char path[PATH_SIZE];
    struct blob_ref ref;
    struct stat status;
    uint16_t partition;
    uint64_t key;
    bool whole;

    if (!blob_head_decode(head->key, head->value, &ref, &partition, &whole, &key) || !whole) {
        return false;
    }
    path_of(files, ref.id, path);
    return stat(path, &status) == 0 ? status.st_size < size_of(&ref) : errno == ENOENT;
}

/* With `sync = os` a power failure can take a value's file and leave the records. What nothing is
 * noted of, and a record names, is fetched from the other owners (blob_on_named). */
static void forget_broken(struct piece_files *files, struct storage *storage)
{
    struct storage_range range = {.family = STORAGE_META,
                                  .from = BYTES_LITERAL("b"),
                                  .to = BYTES_LITERAL("c"),
                                  .entries_max = 10000,
                                  .bytes_max = 1024 * 1024};
    struct storage_entry *heads;
    size_t count, forgotten = 0;
    struct buf from;
    struct arena arena;
    bool more = true;

    arena_init(&arena, 64 * 1024);
    buf_init(&from, SIZE_MAX);
    while (more && storage_scan(storage, &range, &arena, &heads, &count, &more) == OK) {
        for (size_t i = 0; i < count; i++) {
            if (is_broken(files, &heads[i])) {
                storage_delete(storage, STORAGE_META, heads[i].key);
                forgotten++;
            }
        }
        if (more) { /* Behind the last one. */
            buf_clear(&from);
            buf_put_bytes(&from, heads[count - 1].key);
            buf_put_u8(&from, 0);
            range.from = buf_bytes(&from);
        }
        arena_reset(&arena);
    }
    buf_release(&from);
    arena_release(&arena);
    if (forgotten > 0) {
        log_line(files->log, LOG_WARNING,
                 "%zu large values have lost their files in %s: fetching them from their other "
                 "owners",
                 forgotten, files->options->data_dir);
        if (storage_commit(storage) != OK) {
            return; /* The next commit says so, too. */
        }
    }
}

static void look_at_files(struct piece_files *files, struct storage *storage)
{
    char path[PATH_SIZE];
    uint8_t id[BLOB_ID_SIZE];
    struct stat status;

    (void)snprintf(path, sizeof(path), "%s/store/pieces", files->options->data_dir);
    DIR *dir = opendir(path);
    for (struct dirent *entry = dir == NULL ? NULL : readdir(dir); entry != NULL;
         entry = readdir(dir)) {
        if (!id_of(entry->d_name, id)) {
            continue;
        }
        if (!is_known(storage, id)) {
            path_of(files, id, path);
            (void)unlink(path);
        } else if (fstatat(dirfd(dir), entry->d_name, &status, 0) == 0) {
            atomic_fetch_add(&files->bytes, (uint64_t)status.st_size);
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
}

void piece_files_begin(struct piece_files *files, struct log *log, const struct options *options,
                       struct storage *storage, const struct wake *wake_loop)
{
    *files = (struct piece_files){.log = log, .options = options, .wake_loop = wake_loop};
    atomic_init(&files->bytes, 0);
    struct statfs system;
    files->is_in_memory = statfs(options->data_dir, &system) == 0 && system.f_type == TMPFS_MAGIC;
    for (size_t i = 0; i < ARRAY_COUNT(files->open); i++) {
        files->open[i].fd = -1;
    }
    list_init(&files->spare);
    forget_broken(files, storage);
    look_at_files(files, storage);
    uv_mutex_init(&files->spare_lock);
    (void)sem_init(&files->work, 0, 0);
}

void piece_files_end(struct piece_files *files)
{
    uint64_t request;

    atomic_store(&files->is_stopping, true);
    (void)sem_post(&files->work);
    if (files->has_thread) {
        uv_thread_join(&files->thread);
    }
    for (size_t i = 0; i < ARRAY_COUNT(files->open); i++) {
        file_close(&files->open[i]);
    }
    while (piece_files_kept(files, &request)) {
    }
    free_spare(files);
    (void)sem_destroy(&files->work);
    uv_mutex_destroy(&files->spare_lock);
}
