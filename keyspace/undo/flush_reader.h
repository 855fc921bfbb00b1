/* keyspace/undo/flush_reader.h - reads the keys that a flush has deleted, from what the members
 * have kept of it (kept_flush.h).
 *
 * model/flush_undo_model.py is the specification. A replica that was behind has kept outdated
 * records, so the copies of a partition are merged as in a quorum read:
 *
 *  6. The copies suffice if they have together applied every write that the flush has deleted, or
 *     if they meet every write quorum.
 *  7. A version does not count if another copy had applied it and has no entry with it, unless the
 *     remaining copies suffice. A lost entry or a later write on one replica thus costs nothing.
 *  8. What an earlier flush has deleted on any copy stays deleted, and versions that are later
 *     than the flush do not count.
 *  9. Unless the copies also suffice without the overtaken ones, a key that was written again may
 *     be missing or outdated. Such a part is read, and reported.
 *
 * A partition without any copy was empty, unless the record of the flush (record/flush_record.h)
 * names it. It is then a part that cannot be read.
 *
 * The reader runs in a client, where its I/O functions may block. It keeps all descriptions in
 * memory, and one batch for each replica. Pure. */
#pragma once

#include "keyspace/undo/kept_flush.h"
#include "quorum/record/key.h"

/* Pipelined access to the members, with the contract of struct snapshot_io. */
struct flush_io {
    void *context;
    void (*send)(void *context, unsigned source, const struct kept_request *request);
    bool (*receive)(void *context, unsigned source, struct arena *arena, struct bytes *body);
};

/* One FLUSHDB or FLUSHALL, or in cluster mode the commands that a client has sent to each node. */
struct listed_flush {
    uint32_t id;
    uint8_t database; /* Or KEY_DATABASE_ALL. */
    int64_t wall_ms;  /* When it took place, in Unix ms. */
    uint64_t keys_count;
    uint64_t stored_size; /* On all members together. */
    /* The partitions in which it has deleted something are the parts from `first_part` on. */
    uint32_t first_part, parts_count;
    uint32_t lacking_count; /* The parts of which too few replicas have a copy. */
    bool is_kept;           /* Some member has a copy of some part. */
    /* The flush has no record, so the partitions without a part are not known to have been empty.
     */
    bool may_lack_parts;
};

/* One FLUSHDB or FLUSHALL that a client has sent to one node. */
struct flush_command {
    uint64_t label; /* Of its range tombstones. */
    uint8_t database;
    int64_t wall_ms;
    uint32_t flush; /* The index of the listed flush to which it belongs. */
};

struct flush_reader {
    struct flush_io io;
    unsigned sources_count;
    struct flush_source *sources;
    uint32_t partitions_count;
    struct flush_copy *copies; /* By partition and timestamp. */
    uint32_t copies_count;
    struct flush_part *parts;
    struct listed_flush *flushes; /* The newest first. */
    uint32_t flushes_count;
    /* By database: when a transaction has last flushed it, in Unix ms, or 0. */
    int64_t transaction_ms[QUORUM_DATABASES];
};

/* From the best result to the worst. */
enum flush_read {
    FLUSH_READ_DONE,
    /* All keys have been visited, but the copies suffice only with overtaken ones, so the result is
     * uncertain (rule 9 above). */
    FLUSH_READ_OVERTAKEN,
    FLUSH_READ_LACKING, /* Too few replicas have a copy. Some keys may have been visited. */
    FLUSH_READ_STOPPED, /* The visitor has returned false. */
};

/* Receives a stored key and its versions, which may all be deleted or expired. Both are valid
 * during the call, in which flush_reader_get_pages may be used. False ends the reading. */
struct flush_visitor {
    bool (*visit)(void *context, struct bytes key, const struct object *object);
    void *context;
};

/* Set the `flush` of commands[index], and append that flush to `flushes` if it is a new one. The
 * caller passes each command once, from the newest on. Return the number of flushes so far. */
uint32_t flush_reader_list_command(struct flush_command *commands, uint32_t index,
                                   struct listed_flush *flushes);

/* List the flushes of the members, which the caller numbers from 0. A member that fails is left
 * out. */
void flush_reader_init(struct flush_reader *reader, unsigned sources_count, struct flush_io io);
/* Free the reader's memory. */
void flush_reader_release(struct flush_reader *reader);
/* Return the partition of a part. */
uint16_t flush_reader_partition(const struct flush_reader *reader, uint32_t part);
/* Return true if a source has a copy of some part of `flush`. */
bool flush_reader_is_kept_by(const struct flush_reader *reader, const struct listed_flush *flush,
                             unsigned source);
/* Ask the members again for the state of the listed flushes, and for their disk space. */
void flush_reader_refresh(struct flush_reader *reader);
/* Return true if too few replicas of a part had finished their sweep when they were last asked. */
bool flush_reader_must_wait(const struct flush_reader *reader, uint32_t part);
/* Tell all members that an undo is running, as any read does (kept_flushes.h). */
void flush_reader_keep_alive(struct flush_reader *reader);
/* Visit the keys of a part in their stored order. */
MUST_CHECK enum flush_read flush_reader_scan(struct flush_reader *reader, uint32_t part,
                                             struct flush_visitor visitor);
/* Return true if its members have the disk space to store the keys of a part again, and count that
 * space as used. */
bool flush_reader_take_room(struct flush_reader *reader, uint32_t part);
/* Have the members delete a part that has been restored, unless other parts may need its pages. */
void flush_reader_release_part(struct flush_reader *reader, uint32_t part);
/* Read `count` pages of one collection that `flush` has ended into `objects`, with memory from
 * `arena`. The object of a page that no member has is empty. */
void flush_reader_get_pages(struct flush_reader *reader, const struct listed_flush *flush,
                            const struct bytes *keys, unsigned count, struct arena *arena,
                            struct object *objects);
