/* quorum/snapshot/reader.h - reads the committed state of a cluster from its members' snapshots.
 *
 * model/snapshot_model.py is the specification. The snapshots are what the disks could hold after a
 * simultaneous power failure, and the reader does what recovery would: it completes the
 * transactions that have committed (commits.h), and merges the replicas of each key. A source may
 * fail at any time; the reader continues while the others include a snapshot quorum.
 *
 * The reader runs in a client, where its I/O functions may block. It keeps one batch per replica in
 * memory, and the writes of those transactions. Pure. */
#pragma once

#include "quorum/snapshot/commits.h"

enum { SNAPSHOT_GET_KEYS_MAX = 64 };

/* Why the reader has stopped. */
enum snapshot_failure {
    SNAPSHOT_FAILURE_NONE,
    SNAPSHOT_FAILURE_QUORUM,  /* Too many sources have failed. */
    SNAPSHOT_FAILURE_CORRUPT, /* Too few replicas have a readable copy of some record. */
};

struct snapshot_reader {
    const struct snapshot_sources *sources;
    struct snapshot_io io;
    struct snapshot_commits commits;
    enum snapshot_failure failure;
    uint16_t failed_partition;
};

/* Receives a key and its committed versions, which may all be deleted or expired. Both are valid
 * during the call, in which the other functions of the reader may be used. False ends the scan. */
struct snapshot_visitor {
    bool (*visit)(void *context, struct bytes key, const struct object *object);
    void *context;
};

/* Initialize a reader, with snapshot_commits_load. `sources` is borrowed and must have at least one
 * source. */
void snapshot_reader_init(struct snapshot_reader *reader, struct snapshot_sources *sources,
                          struct snapshot_io io);
/* Free the reader's memory. */
void snapshot_reader_release(struct snapshot_reader *reader);
/* Visit the keys of a partition in their stored order, except pages and range
 * tombstones. Return false if the visitor did, or with reader->failure set. */
MUST_CHECK bool snapshot_reader_scan(struct snapshot_reader *reader, uint16_t partition,
                                     struct snapshot_visitor visitor);
/* Read the committed versions of 1 to SNAPSHOT_GET_KEYS_MAX keys of one partition into `objects`,
 * with memory from `arena`. Return false with reader->failure set. */
MUST_CHECK bool snapshot_reader_get(struct snapshot_reader *reader, const struct bytes *keys,
                                    unsigned count, struct arena *arena, struct object *objects);
