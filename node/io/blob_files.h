/* node/io/blob_files.h - stores the chunks of each large value in a file of its own.
 *
 * Large values bypass RocksDB, which would write them twice (log and table files). One low-priority
 * thread writes, syncs and deletes the files in the order of the requests, so the event loop only
 * copies the chunks. The files are inside the store's directory and move with it:
 *
 *     store/blobs/<value id in hex>     chunk i starts at offset i * BLOB_FILE_STRIDE
 *
 * The files are not part of the store's commits. A record may refer to a value only after
 * blob_files_sync(), and the file is deleted only after the commit that removes the last reference
 * is durable. At startup, files that the store does not know are deleted, and values whose file is
 * incomplete are marked in the store so that the core fetches them again.
 *
 * A failed write or sync ends the process, as it does for the store. Unless noted otherwise, the
 * functions must be called from the event loop. */
#pragma once

#include "base/list.h"
#include "node/io/log.h"
#include "node/io/relay.h"
#include "node/io/wake.h"
#include "quorum/quorum.h"
#include "storage/storage.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <uv.h> /* Last: it defines MIN and MAX unless base/ already has. */

enum {
    BLOB_FILE_NAME_SIZE = 2 * BLOB_ID_SIZE + 1,
    BLOB_FILE_KEY_SIZE = BLOB_ID_SIZE + 4, /* The value id and the chunk index. */
    BLOB_FILES_OPEN_MAX = 64,
    BLOB_FILE_STRIDE = 8 + BLOB_CHUNK_MAX, /* A checksum precedes each chunk. */
};

/* A file that the thread has open. */
struct blob_file {
    uint8_t id[BLOB_ID_SIZE];
    int fd; /* -1 if the slot is free. */
    int64_t size;
    uint64_t used; /* Value of blob_files.uses at the last use, for LRU eviction. */
    bool grows;    /* The file has grown since blob_files_sync(), so nothing refers to it. */
    bool is_dirty; /* Written since its last sync. */
};

struct blob_files {
    struct log *log;
    const struct options *options;
    const struct wake *wake_loop; /* Signalled when a sync completes or a job fails. */
    bool is_in_memory;            /* The files are on tmpfs, so reads never block. */
    atomic_uint_least64_t bytes;  /* Total size of the files. */
    struct blob_file open[BLOB_FILES_OPEN_MAX]; /* Used only by the thread. */
    uint64_t uses;
    uv_thread_t thread; /* Started with the first job. */
    bool has_thread;
    sem_t work;               /* Posted once per job. */
    struct relay jobs;        /* Jobs for the thread; the core's flow control bounds them. */
    struct relay synced;      /* Completed sync jobs. */
    struct relay_link *taken; /* Completed sync jobs taken from `synced` but not yet reported. */
    _Atomic(const char *) failed; /* The operation that failed, or NULL. */
    int error;                    /* Its errno value. */
    atomic_bool is_stopping;
    /* Finished write jobs, kept because new memory causes page faults. The lock is only tried,
     * never waited for. */
    uv_mutex_t pool_lock;
    struct list pool;
    atomic_uint pool_count;
};

/* Reconcile the files with `storage` as described above. All arguments are borrowed. */
void blob_files_init(struct blob_files *files, struct log *log, const struct options *options,
                     struct storage *storage, const struct wake *wake_loop);
/* Finish the queued jobs, stop the thread and free everything. */
void blob_files_release(struct blob_files *files);
/* Queue a write of one chunk with its checksum; `stored` is copied. `key` is the value id followed
 * by the big-endian chunk index. */
void blob_files_write(struct blob_files *files, struct bytes key, struct bytes stored);
/* Queue a sync of all chunks written to the value so far. blob_files_take_synced() then returns
 * `request`. */
void blob_files_sync(struct blob_files *files, struct bytes id, uint64_t request);
/* Get the request of one completed sync, or return false if there is none. Ends the process if a
 * job has failed. */
bool blob_files_take_synced(struct blob_files *files, uint64_t *request);
/* Queue the deletion of a value's file. */
void blob_files_remove(struct blob_files *files, struct bytes id);
/* Append a chunk to `out`, possibly followed by padding. Blocks; thread-safe. Return OK,
 * ERR_NOT_FOUND or ERR_IO. */
MUST_CHECK enum err blob_files_read(const struct blob_files *files, struct bytes key,
                                    struct buf *out);
/* Append a chunk to `out` if it is in the page cache. Return OK, or ERR_WOULD_BLOCK without
 * appending anything. */
MUST_CHECK enum err blob_files_read_cached(const struct blob_files *files, struct bytes key,
                                           struct buf *out);
