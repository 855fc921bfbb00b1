/* node/io/blob_files.h - pieces of large values, each value in a file of its own.
 *
 * Shell. What large values cost is processor time and the disk's: so their bytes go past the store,
 * whose log and files would take them twice, and past the loop, which only hands them over. One
 * thread writes them, syncs them and deletes files, in the order in which it was told to, and gives
 * way to all others. Files lie in the store's directory, so they go where it goes:
 *
 *     store/pieces/ID of the value, in hex     piece i begins at i * PIECE_FILE_STRIDE
 *
 * They are no part of the store's commits. A value counts once it is kept (piece_files_keep), and
 * its file goes once the commit is durable after which nothing names it. A file that the store
 * knows nothing of was left by a power failure, and is deleted at the start; a value whose file is
 * not whole any more is forgotten there, so that the core fetches it again.
 *
 * A write or sync that fails ends the process, as one of the store does. */
#pragma once

#include "base/list.h"
#include "node/io/log.h"
#include "node/io/relay.h"
#include "node/io/wake.h"
#include "quorum/quorum.h"
#include "storage/storage.h"

#include <semaphore.h>
#include <stdatomic.h>
#include <uv.h> /* Last: it brings the system's MIN and MAX, which then give way to ours. */

enum {
    PIECE_FILE_NAME_SIZE = 2 * BLOB_ID_SIZE + 1,
    PIECE_FILE_KEY_SIZE =
        BLOB_ID_SIZE + 4, /* With the number of the piece, as the core names it. */
    PIECE_FILES_OPEN = 64,
    PIECE_FILE_STRIDE = 8 + BLOB_PIECE_MAX, /* A checksum goes before each. */
};

/* One that the thread has open. */
struct piece_file {
    uint8_t id[BLOB_ID_SIZE];
    int fd; /* -1: none. */
    int64_t size;
    uint64_t used; /* The larger, the later it was. */
    bool grows;    /* It has since it was last kept: so nothing names the value yet. */
    bool is_dirty; /* Written since its last sync. */
};

struct piece_files {
    struct log *log;
    const struct options *options;
    const struct wake *wake_loop; /* Something is kept. */
    bool is_in_memory;            /* The file system: then no read waits. */
    atomic_uint_least64_t bytes;
    struct piece_file open[PIECE_FILES_OPEN]; /* The thread's. */
    uint64_t uses;
    uv_thread_t thread;           /* From the first job on; */
    bool has_thread;              /* the loop's. */
    sem_t work;                   /* Counts what was put into */
    struct relay jobs;            /* this; as much as the core lets be owed: BLOB_OWED_MAX. */
    struct relay kept;            /* Jobs that are done, */
    struct relay_link *told;      /* and those that piece_files_kept has taken out of it. */
    _Atomic(const char *) failed; /* NULL: nothing has. */
    int error;
    atomic_bool is_stopping;
    /* Memory of jobs that are done: what is new has to be zeroed first. Who does not get the lock
     * at once does without. */
    uv_mutex_t spare_lock;
    struct list spare;
    atomic_uint spare_count;
};

/* See to it that the store and the files know of each other, and start the thread. All is borrowed.
 */
void piece_files_begin(struct piece_files *files, struct log *log, const struct options *options,
                       struct storage *storage, const struct wake *wake_loop);
/* Do what is left to do and end the thread. */
void piece_files_end(struct piece_files *files);
/* Write a piece, which is copied. `key` is the value's id and the number of the piece. */
void piece_files_write(struct piece_files *files, struct bytes key, struct bytes stored);
/* Make all durable that was written of a value so far; then piece_files_kept tells `request`. */
void piece_files_keep(struct piece_files *files, struct bytes id, uint64_t request);
/* Take one that is done. Return false when there is none. Ends the process after a failure. */
bool piece_files_kept(struct piece_files *files, uint64_t *request);
/* Delete a value's file. */
void piece_files_remove(struct piece_files *files, struct bytes id);
/* Append a piece, and perhaps bytes behind it. Any thread. Return OK, ERR_NOT_FOUND or ERR_IO. */
MUST_CHECK enum err piece_files_read(const struct piece_files *files, struct bytes key,
                                     struct buf *out);
/* The same for the loop, from the system's memory, where new pieces are. Return OK; or
 * ERR_WOULD_BLOCK for all else, and append nothing then. */
MUST_CHECK enum err piece_files_read_cached(const struct piece_files *files, struct bytes key,
                                            struct buf *out);
