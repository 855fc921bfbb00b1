/* keyspace/snapshot/reader.h - reads the committed state of a cluster from its members' snapshots.
 *
 * model/snapshot_model.py is the specification. The snapshots are what the disks could hold after a
 * simultaneous power failure, and the reader does what recovery would: it completes the
 * transactions that have committed (commits.h), and merges the replicas of each key (fetch.h). A
 * source may fail at any time; the reader continues while the others include a snapshot quorum.
 *
 * The I/O functions may block. The reader keeps a request in flight for each open partition, so its
 * speed depends little on the distance. Its memory holds one batch for each of these, and the
 * writes of those transactions. Pure. */
#pragma once

#include "keyspace/snapshot/changes.h"
#include "keyspace/snapshot/fetch.h"

enum {
    SNAPSHOT_GET_KEYS_MAX = 128,
    SNAPSHOT_OPEN_MAX = 256, /* The partitions that have begun and not ended. */
    /* So many of the oldest open partitions are *active*, and are read in full batches. The others
     * get only a few small ones, which is enough to finish a small partition. */
    SNAPSHOT_ACTIVE_MAX = 32,
};

struct snapshot_reader {
    const struct snapshot_sources *sources;
    struct snapshot_calls calls;
    struct snapshot_commits commits;
    const struct read_ahead *ahead; /* The pages of the head that is being visited, or NULL. */
    uint32_t partitions_done;       /* By the current or last pass over all partitions. */
    enum snapshot_failure failure;
    uint16_t failed_partition;
};

/* Receives a key and its committed versions, which may have expired. Both are valid during the
 * call, in which snapshot_reader_get may be used. False ends the scan. */
struct snapshot_visitor {
    bool (*visit)(void *context, struct bytes key, const struct object *object);
    void *context;
};

/* Receives the changes of each partition. Partitions begin in order, and the calls for different
 * ones interleave. The arguments are valid during a call. False ends the pass. */
struct snapshot_changes_visitor {
    /* If bit i of `replaced` is set, the visitor must drop the keys that it has of database i, and
     * all present ones follow. SNAPSHOT_WHOLE means the same for all keys, including pages and
     * internal databases. */
    bool (*begin)(void *context, uint16_t partition, uint32_t replaced);
    /* A stored key or page that may have changed, in order. An empty object means that the key is
     * deleted; that is not reported in a replaced database. */
    bool (*visit)(void *context, uint16_t partition, struct bytes key, const struct object *object);
    /* `cursor` stands for the state that the visitor now has. It is not empty, and may name keys.
     */
    bool (*end)(void *context, uint16_t partition, struct bytes cursor);
    void *context;
};

/* Initialize a reader, with snapshot_commits_load. `sources` is borrowed and must have at least one
 * source. */
void snapshot_reader_init(struct snapshot_reader *reader, struct snapshot_sources *sources,
                          struct snapshot_io io);
/* Free the reader's memory. After a call that has returned false, requests may be unanswered. */
void snapshot_reader_release(struct snapshot_reader *reader);
/* Return true if a source has failed since snapshot_reader_init. A write that was in flight may be
 * only in that source's snapshot, so two reads of a key may then differ. */
bool snapshot_reader_has_lost_source(const struct snapshot_reader *reader);
/* Visit what has changed since `cursors`, which has one for each partition, from earlier snapshots
 * of the same cluster. A partition comes whole if `cursors` is NULL, if its cursor is empty, or if
 * its changes cannot be listed. Return false if the visitor did, or with reader->failure set. */
MUST_CHECK bool snapshot_reader_read(struct snapshot_reader *reader, const struct bytes *cursors,
                                     struct snapshot_changes_visitor visitor);
/* Visit all keys that are not deleted, except pages, in no particular order. The first pages of a
 * collection are read before its head is visited. Return false if the visitor did, or with
 * reader->failure set. */
MUST_CHECK bool snapshot_reader_scan(struct snapshot_reader *reader,
                                     struct snapshot_visitor visitor);
/* Read the committed versions of 1 to SNAPSHOT_GET_KEYS_MAX keys of one partition into `objects`.
 * They are valid as long as `arena`, and at most until the current visit ends. Return false with
 * reader->failure set. */
MUST_CHECK bool snapshot_reader_get(struct snapshot_reader *reader, const struct bytes *keys,
                                    unsigned count, struct arena *arena, struct object *objects);
