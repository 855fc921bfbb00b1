/* node/io/disk.h - the store under a loop: the open batch, group commit, reads and scans.
 *
 * Shell. put, delete and commit run on the loop. One sync thread makes durable everything that was
 * committed since its last round: the more comes meanwhile, the more one sync covers. Reads look
 * into memory on the loop and go to libuv's pool of workers on a miss; scans always go there. No
 * more than DISK_RUNNING_MAX at a time: libuv hands over all that are done at once, and sockets
 * come next.
 *
 *     loop         put put commit 7 | put commit 8 | put commit 9 |  DURABLE 7     DURABLE 9
 *     sync thread                   [ sync covers 7             ] [ covers 8 and 9 ]
 *
 * What a sync has covered is then written into the anchor, before EVENT_DURABLE; the anchor itself
 * is synced at least every anchor-sync-ms, and soon after writing has stopped.
 *
 * The first failure of a commit or a sync ends the process: RocksDB can answer OK again after one
 * although its log then has a hole. After a full disk the process begins anew (spare.h). */
#pragma once

#include "base/list.h"
#include "node/io/blob_files.h"
#include "node/io/commit_marker.h"
#include "node/io/commit_shm.h"
#include "node/io/log.h"
#include "node/io/loop.h"
#include "node/io/wake.h"

enum { DISK_RUNNING_MAX = 64, DISK_PIECES_MAX = 16, DISK_SLOW_MS = 1000 };

struct disk {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    struct storage *storage;
    struct anchor_file *anchor_file;    /* The sync thread's, while it runs. */
    struct commit_marker commit_marker; /* Of the last commit. */
    struct witness_page *last_commit;   /* NULL: there is none. */
    size_t value_max;                   /* The largest record a read may return. */
    bool is_batch_open;                 /* Something was put since the last commit. */
    uint64_t committed;                 /* Sequence of the last commit. */
    uint64_t reported;                  /* ... and of the last EVENT_DURABLE. */
    unsigned tasks_count;               /* Reads and scans that have not come back. */
    unsigned running_count;             /* Of those, handed to libuv. */
    struct list tasks_waiting;          /* The others. */
    struct list pieces_waiting;         /* Reads of pieces, for disk_read_piece: */
    unsigned pieces_count;              /* so many. */
    struct list scans_waiting;          /* For the open batch. */
    struct piece_files files;           /* Of large values, beside the store. */
    uint64_t compactions_failed;        /* Until the last look. */
    uint64_t merge_words_ns;            /* From then on the log tells of more. */
    struct list removals;               /* Files of them that go after a commit. */
    uv_timer_t interval;                /* sync = interval. */

    uv_thread_t thread;
    struct wake wake_loop;
    uv_mutex_t mutex; /* Guards what follows. */
    uv_cond_t wake_thread;
    uint64_t wanted, synced; /* Sequences. */
    struct commit_marker wanted_anchor;
    bool is_stopping;
};

/* Take over an open store and start the sync thread. The anchor's file and the witness, which may
 * be NULL, are borrowed. */
void disk_init(struct disk *disk, struct loop *loop, struct log *log, const struct options *options,
               struct storage *storage, struct anchor_file *anchor_file,
               struct witness_page *last_commit);
/* Carry out an EFFECT_DISK_PUT. */
void disk_put(struct disk *disk, const struct effect_disk_put *effect);
void disk_delete(struct disk *disk, enum storage_family family, struct bytes key);
/* Commit the open batch. EVENT_DURABLE follows, perhaps together with later ones. */
void disk_commit(struct disk *disk, uint64_t sequence, const struct commit_marker *commit_marker);
/* Answered by EVENT_DISK_READ, in this turn when the record is in memory. */
void disk_read(struct disk *disk, uint64_t id, enum storage_family family, struct bytes key);
/* The end of a turn, once all that is small has left: read one of the pieces that were asked for. A
 * piece takes as long as several small requests, so no turn holds two. */
void disk_read_piece(struct disk *disk);
/* Answered by EVENT_DISK_SCAN; begins once the open batch has been committed. */
void disk_scan(struct disk *disk, uint64_t id, const struct storage_range *range);
/* End the process if the store's own work has failed since: called with fresh stats now and then,
 * for a store that nobody writes to. */
void disk_check(struct disk *disk, const struct storage_stats *stats);
/* True when no read or scan is on its way. */
bool disk_is_idle(const struct disk *disk);
/* Commit and sync what there is, end the sync thread, close the store. Only when idle; no event
 * follows, not even for scans that still wait. */
void disk_close(struct disk *disk);
/* The same, and disk_begin goes on with another store: what the loop knows of stays as it is. */
void disk_end(struct disk *disk);
void disk_begin(struct disk *disk, struct storage *storage, struct anchor_file *anchor_file,
                struct witness_page *last_commit);
