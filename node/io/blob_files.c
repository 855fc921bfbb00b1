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
    NICE = 10, /* Small requests get the CPU before this thread. */
    WRITEBACK = 1024 * 1024,
    POOL_MAX = BLOB_UNSYNCED_MAX / BLOB_CHUNK_MAX,
    POOL_IDLE_S = 1,
    FILE_MODE = 0600,
};

_Static_assert((int)BLOB_FILE_KEY_SIZE == (int)BLOB_CHUNK_KEY_SIZE, "the core builds the keys");

enum job_kind { JOB_WRITE, JOB_SYNC, JOB_REMOVE };

struct job {
    struct relay_link link;
    struct list pool_link;
    enum job_kind kind;
    uint8_t id[BLOB_ID_SIZE];
    uint32_t index;   /* Chunk index of a JOB_WRITE. */
    uint64_t request; /* Request id of a JOB_SYNC. */
    size_t size;
    uint8_t stored[];
};

/* --- Files ------------------------------------------------------------------------------------ */

static void path_of(const struct blob_files *files, const uint8_t *id, char path[PATH_SIZE])
{
    int size = snprintf(path, PATH_SIZE, "%s/store/blobs/", files->options->data_dir);

    ASSERT(size > 0 && size + BLOB_FILE_NAME_SIZE <= PATH_SIZE);
    for (size_t i = 0; i < BLOB_ID_SIZE; i++) {
        (void)snprintf(path + size + 2 * i, 3, "%02x", id[i]);
    }
}

static void file_close(struct blob_file *file)
{
    if (file->fd >= 0) {
        (void)close(file->fd); /* A write error is reported by the sync. */
        file->fd = -1;
        file->grows = false;
        file->is_dirty = false;
    }
}

/* Delete the files of incomplete values before the process ends. A restart on a full disk needs
 * their space before it can open the store to find them. */
static void drop_unfinished(struct blob_files *files)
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

/* End the thread and let the event loop end the process. A restart from this thread would inherit
 * its low priority. */
NORETURN static void die(struct blob_files *files, const char *what, int error)
{
    drop_unfinished(files);
    files->error = error;
    atomic_store(&files->failed, what);
    wake_send(files->wake_loop);
    pthread_exit(NULL);
}

/* This runs in the event loop. */
static void exit_if_failed(struct blob_files *files)
{
    const char *what = atomic_load(&files->failed);

    if (what != NULL) {
        ballast_exit(
            files->log, files->options, strerror(files->error),
            "a %s of a large value in %s failed, so this node stops and acknowledges nothing more",
            what, files->options->data_dir);
    }
}

static void file_sync(struct blob_files *files, struct blob_file *file)
{
    if (!MUTANT(disk_ack_unsynced) && fdatasync(file->fd) != 0) {
        die(files, "sync", errno);
    }
    file->is_dirty = false;
}

/* Return the open file of a value, or NULL. */
static struct blob_file *find_open(struct blob_files *files, const uint8_t *id)
{
    for (size_t i = 0; i < ARRAY_COUNT(files->open); i++) {
        if (files->open[i].fd >= 0 && memcmp(files->open[i].id, id, BLOB_ID_SIZE) == 0) {
            return &files->open[i];
        }
    }
    return NULL;
}

/* Return a free slot, evicting the least recently used file if necessary. That file is synced
 * first, because the kernel may report a write error only to a descriptor that was open. */
static struct blob_file *take_slot(struct blob_files *files)
{
    struct blob_file *slot = &files->open[0];

    for (size_t i = 0; i < ARRAY_COUNT(files->open) && slot->fd >= 0; i++) {
        struct blob_file *file = &files->open[i];
        slot = file->fd < 0 || file->used < slot->used ? file : slot;
    }
    if (slot->fd >= 0 && slot->is_dirty) {
        file_sync(files, slot);
    }
    file_close(slot);
    return slot;
}

/* Open the file of a value for writing, creating it and the directory if necessary. */
static struct blob_file *file_of(struct blob_files *files, const uint8_t *id)
{
    struct blob_file *file = find_open(files, id);
    char path[PATH_SIZE], directory[PATH_SIZE];
    struct stat status;

    if (file != NULL) {
        file->used = ++files->uses;
        return file;
    }
    file = take_slot(files);
    path_of(files, id, path);
    file->fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, FILE_MODE);
    if (file->fd < 0 && errno == ENOENT) {
        (void)snprintf(directory, sizeof(directory), "%s/store/blobs", files->options->data_dir);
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

/* Start writeback for each completed megabyte, so that the final sync is short and does not delay
 * the syncs of the store. */
static void write_back(struct blob_files *files, int fd, off_t end, size_t size)
{
    off_t done = (end - (off_t)size) / WRITEBACK * WRITEBACK;

    if (end / WRITEBACK * WRITEBACK > done &&
        sync_file_range(fd, done, WRITEBACK, SYNC_FILE_RANGE_WRITE) != 0 &&
        (errno == EIO || errno == ENOSPC)) {
        die(files, "sync", errno); /* Other errors mean that the call is unsupported. */
    }
}

static void write_chunk(struct blob_files *files, const struct job *job)
{
    struct blob_file *file = file_of(files, job->id);
    off_t at = (off_t)job->index * BLOB_FILE_STRIDE, end = at + (off_t)job->size;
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

static void sync_value(struct blob_files *files, const struct job *job)
{
    char path[PATH_SIZE];

    path_of(files, job->id, path);
    if (access(path, F_OK) != 0 && errno == ENOENT) {
        return; /* The value has been deleted in the meantime. */
    }
    struct blob_file *file = file_of(files, job->id);
    file_sync(files, file);
    int error = directory_sync_parent(path);
    if (error != 0) {
        die(files, "sync", error);
    }
    file->grows = false;
}

static void remove_value(struct blob_files *files, const struct job *job)
{
    struct blob_file *file = find_open(files, job->id);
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

/* Open a file only if its path and inode are cached, so that the call never blocks. */
static int open_cached(const char *path)
{
    const struct open_how how = {.flags = O_RDONLY | O_CLOEXEC, .resolve = RESOLVE_CACHED};

    return (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof(how));
}

/* Return whether a short read stopped at the end of the file rather than at an uncached page. */
static bool ends_at(int fd, off_t end)
{
    struct stat status;

    return fstat(fd, &status) == 0 && end == status.st_size;
}

enum err blob_files_read_cached(const struct blob_files *files, struct bytes key, struct buf *out)
{
    char path[PATH_SIZE];

    ASSERT(key.size == BLOB_FILE_KEY_SIZE);
    path_of(files, key.data, path);
    int fd = open_cached(path);
    if (fd < 0) {
        return ERR_WOULD_BLOCK; /* A blocking read finds the real cause. */
    }
    off_t at = (off_t)be32_at(key.data + BLOB_ID_SIZE) * BLOB_FILE_STRIDE;
    struct iovec into = {buf_reserve(out, BLOB_FILE_STRIDE), BLOB_FILE_STRIDE};
    ssize_t size = preadv2(fd, &into, 1, at, files->is_in_memory ? 0 : RWF_NOWAIT);
    bool found = size == BLOB_FILE_STRIDE || (size > 0 && ends_at(fd, at + (off_t)size));
    (void)close(fd);
    out->size -= BLOB_FILE_STRIDE - (found ? (size_t)size : 0);
    return found ? OK : ERR_WOULD_BLOCK;
}

enum err blob_files_read(const struct blob_files *files, struct bytes key, struct buf *out)
{
    char path[PATH_SIZE];

    ASSERT(key.size == BLOB_FILE_KEY_SIZE);
    path_of(files, key.data, path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? ERR_NOT_FOUND : ERR_IO;
    }
    uint8_t *into = buf_reserve(out, BLOB_FILE_STRIDE);
    ssize_t size = pread(fd, into, BLOB_FILE_STRIDE,
                         (off_t)be32_at(key.data + BLOB_ID_SIZE) * BLOB_FILE_STRIDE);
    (void)close(fd);
    out->size -= (size_t)(BLOB_FILE_STRIDE - MAX(size, (ssize_t)0));
    return size < 0 ? ERR_IO : size == 0 ? ERR_NOT_FOUND : OK;
}

/* --- The thread ------------------------------------------------------------------------------- */

/* Return a write job to the pool if there is space, and free any other job. */
static void job_free(struct blob_files *files, struct job *job)
{
    bool keeps = false;

    if (job->kind == JOB_WRITE && uv_mutex_trylock(&files->pool_lock) == 0) {
        keeps = files->pool_count < POOL_MAX;
        if (keeps) {
            list_push_back(&files->pool, &job->pool_link);
            files->pool_count++;
        }
        uv_mutex_unlock(&files->pool_lock);
    }
    if (!keeps) {
        mem_free(job);
    }
}

static void job_do(struct blob_files *files, struct job *job)
{
    if (job->kind == JOB_WRITE) {
        write_chunk(files, job);
    } else if (job->kind == JOB_REMOVE) {
        remove_value(files, job);
    } else {
        sync_value(files, job);
        relay_put(&files->synced, &job->link);
        wake_send(files->wake_loop);
        return;
    }
    job_free(files, job);
}

static struct job *pool_take(struct blob_files *files)
{
    struct job *job = NULL;

    if (uv_mutex_trylock(&files->pool_lock) == 0) {
        if (!list_empty(&files->pool)) {
            /* The most recently used job is still in the CPU cache. */
            job = CONTAINER_OF(files->pool.prev, struct job, pool_link);
            list_remove(&job->pool_link);
            files->pool_count--;
        }
        uv_mutex_unlock(&files->pool_lock);
    }
    return job;
}

static void pool_free(struct blob_files *files)
{
    for (struct job *job = pool_take(files); job != NULL; job = pool_take(files)) {
        mem_free(job);
    }
}

static void wait_for_job(struct blob_files *files)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += POOL_IDLE_S;
    if (files->pool_count == 0) {
        (void)sem_wait(&files->work);
    } else if (sem_timedwait(&files->work, &until) != 0 && errno == ETIMEDOUT) {
        pool_free(files);
    }
}

static void run(void *context)
{
    struct blob_files *files = context;

    int result = setpriority(PRIO_PROCESS, 0 /* this thread */, NICE);
    MAYBE(result != 0);
    for (;;) {
        bool is_stopping = atomic_load(&files->is_stopping); /* No job follows it. */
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

/* --- Calls from the event loop ---------------------------------------------------------------- */

/* Start the thread only when it is needed. After kill -9, sockets close when the last thread has
 * exited, and a low-priority thread takes ten times as long on a busy machine. */
static void start_thread(struct blob_files *files)
{
    if (!files->has_thread) {
        int result = uv_thread_create(&files->thread, run, files);
        ASSERT(result == 0);
        files->has_thread = true;
    }
}

static struct job *job_new(struct blob_files *files, enum job_kind kind)
{
    struct job *job = kind == JOB_WRITE ? pool_take(files) : NULL;

    return job != NULL ? job : mem_alloc(sizeof(*job) + (kind == JOB_WRITE ? BLOB_FILE_STRIDE : 0));
}

static void job_queue(struct blob_files *files, struct job *job, struct bytes key)
{
    ASSERT(key.size >= BLOB_ID_SIZE);
    memcpy(job->id, key.data, BLOB_ID_SIZE);
    job->index = key.size > BLOB_ID_SIZE ? be32_at(key.data + BLOB_ID_SIZE) : 0;
    relay_put(&files->jobs, &job->link);
    (void)sem_post(&files->work);
}

static void job_add(struct blob_files *files, enum job_kind kind, struct bytes key,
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

void blob_files_write(struct blob_files *files, struct bytes key, struct bytes stored)
{
    ASSERT(key.size == BLOB_FILE_KEY_SIZE);
    ASSERT(stored.size > 0 && stored.size <= BLOB_FILE_STRIDE);
    job_add(files, JOB_WRITE, key, 0, stored);
}

void blob_files_sync(struct blob_files *files, struct bytes id, uint64_t request)
{
    job_add(files, JOB_SYNC, id, request, (struct bytes){NULL, 0});
}

void blob_files_remove(struct blob_files *files, struct bytes id)
{
    job_add(files, JOB_REMOVE, id, 0, (struct bytes){NULL, 0});
}

bool blob_files_take_synced(struct blob_files *files, uint64_t *request)
{
    exit_if_failed(files);
    files->taken = files->taken != NULL ? files->taken : relay_take(&files->synced);
    if (files->taken == NULL) {
        return false;
    }
    struct job *job = CONTAINER_OF(files->taken, struct job, link);
    files->taken = files->taken->next;
    *request = job->request;
    mem_free(job);
    return true;
}

/* --- Startup and shutdown --------------------------------------------------------------------- */

/* Parse a file name into a value id. */
static bool id_of(const char *name, uint8_t id[BLOB_ID_SIZE])
{
    if (strlen(name) != BLOB_FILE_NAME_SIZE - 1) {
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
    return err != ERR_NOT_FOUND; /* After a read error the file is kept. */
}

/* Return the file size of a complete value. */
static off_t size_of(const struct blob_ref *ref)
{
    uint32_t last = (uint32_t)((ref->size - 1) / ref->chunk_size);

    return (off_t)last * BLOB_FILE_STRIDE + BLOB_FILE_STRIDE - (off_t)BLOB_CHUNK_MAX +
           (off_t)blob_chunk_size(ref, last);
}

/* If the store records the value as complete but its file is short or missing, mark it as
 * incomplete in the open batch and return true. */
static bool mark_if_truncated(const struct blob_files *files, struct storage *storage,
                              const struct storage_entry *stored)
{
    char path[PATH_SIZE];
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];
    struct blob_ref ref;
    struct stat status;
    uint16_t partition;
    uint64_t key;
    enum blob_state state;

    if (!blob_head_decode(stored->key, stored->value, &ref, &partition, &state, &key) ||
        state != BLOB_COMPLETE) {
        return false;
    }
    path_of(files, ref.id, path);
    if (stat(path, &status) == 0 ? status.st_size >= size_of(&ref) : errno != ENOENT) {
        return false;
    }
    (void)unlink(path); /* Otherwise the fetch overwrites the file. */
    blob_head_encode(&ref, partition, BLOB_INCOMPLETE, key, name, head);
    storage_put(storage, STORAGE_META, stored->key, (struct bytes){head, sizeof(head)});
    return true;
}

/* A faulty disk can lose a file but keep its records. Mark such values, so that the core fetches
 * them from the other replicas. */
static void mark_truncated(struct blob_files *files, struct storage *storage)
{
    struct storage_range range = {.family = STORAGE_META,
                                  .from = BYTES_LITERAL("b"),
                                  .to = BYTES_LITERAL("c"),
                                  .entries_max = 10000,
                                  .bytes_max = 1024 * 1024};
    struct storage_entry *heads;
    size_t count, marked = 0;
    struct buf from;
    struct arena arena;
    bool more = true;

    arena_init(&arena, 64 * 1024);
    buf_init(&from, SIZE_MAX);
    while (more && storage_scan(storage, &range, &arena, &heads, &count, &more) == OK) {
        for (size_t i = 0; i < count; i++) {
            marked += mark_if_truncated(files, storage, &heads[i]);
        }
        if (more) { /* Continue after the last key. */
            buf_clear(&from);
            buf_put_bytes(&from, heads[count - 1].key);
            buf_put_u8(&from, 0);
            range.from = buf_bytes(&from);
        }
        arena_reset(&arena);
    }
    buf_release(&from);
    arena_release(&arena);
    if (marked > 0) {
        log_line(files->log, LOG_WARNING,
                 "%zu large values have lost their files in %s: fetching them from other replicas",
                 marked, files->options->data_dir);
        if (storage_commit(storage) != OK) {
            return; /* The next commit reports the failure. */
        }
    }
}

static void remove_orphan_files(struct blob_files *files, struct storage *storage)
{
    char path[PATH_SIZE];
    uint8_t id[BLOB_ID_SIZE];
    struct stat status;

    (void)snprintf(path, sizeof(path), "%s/store/blobs", files->options->data_dir);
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

void blob_files_init(struct blob_files *files, struct log *log, const struct options *options,
                     struct storage *storage, const struct wake *wake_loop)
{
    *files = (struct blob_files){.log = log, .options = options, .wake_loop = wake_loop};
    atomic_init(&files->bytes, 0);
    struct statfs system;
    files->is_in_memory = statfs(options->data_dir, &system) == 0 && system.f_type == TMPFS_MAGIC;
    for (size_t i = 0; i < ARRAY_COUNT(files->open); i++) {
        files->open[i].fd = -1;
    }
    list_init(&files->pool);
    mark_truncated(files, storage);
    remove_orphan_files(files, storage);
    uv_mutex_init(&files->pool_lock);
    (void)sem_init(&files->work, 0, 0);
}

void blob_files_release(struct blob_files *files)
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
    while (blob_files_take_synced(files, &request)) {
    }
    pool_free(files);
    (void)sem_destroy(&files->work);
    uv_mutex_destroy(&files->pool_lock);
}
