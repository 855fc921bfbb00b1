/* quorum/vnode/log_archive.h - the log archive: the part of the dot logs that is only on disk.
 *
 * An entry that some replica or cursor (holds.h) lacks when it leaves the tail (dotlog.h) is
 * written once into a block of the log family. The blocks of a partition are numbered in the order
 * of time. They sort after the segments, so a start does not read them.
 *
 *     key:   LOG_ARCHIVE_PREFIX u8 | partition u16 | block u64
 *     value: checksum u64 | (actor u64 | counter varint | key length varint | key)...
 *
 * As in a segment, the items with an empty key are dots that the next entry has replaced.
 *
 * Consecutive blocks form a run, of which the node keeps the size and each actor's range of
 * counters. A search skips the runs whose ranges a replica has, and runs are deleted as a whole. A
 * partition has few runs, whose sizes grow geometrically with their age, as in an exponential
 * histogram (Datar et al., SODA 2002). The memory is therefore constant, and a search reads a small
 * multiple of the entries since the first missed write. One meta record holds a partition's runs.
 *
 * Safety does not depend on the archive. What an entry says about its dot never changes, and a
 * replica that needs a lost entry falls back to a partition transfer. */
#pragma once

#include "base/bytes.h"
#include "base/callback.h"
#include "base/err.h"
#include "base/list.h"

struct dotlog_entry;
struct dotset;
struct log_query;
struct message;
struct partition_archive;
struct vnodes;

enum { LOG_ARCHIVE_PREFIX = 0xff };

struct log_archive {
    struct partition_archive **partitions; /* By partition; NULL: nothing is archived. */
    uint64_t bytes, entries;               /* In all runs. */
    struct list listings;                  /* The calls of log_archive_list that wait. */
};

enum archive_result {
    ARCHIVE_READY,   /* The next entries are returned. */
    ARCHIVE_END,     /* No further entry can help the replica. */
    ARCHIVE_WAITING, /* The pull must not be answered now. */
};

/* Initialize an empty archive. */
void log_archive_init(struct vnodes *vnodes);
/* Free all memory. */
void log_archive_release(struct vnodes *vnodes);
/* Restore a partition's runs from their meta record. Return ERR_MALFORMED for an unknown partition
 * or an invalid value. */
MUST_CHECK enum err log_archive_recover(struct vnodes *vnodes, uint16_t index, struct bytes value);

/* Return the limit in bytes of all tails together. */
uint64_t log_tail_bytes_max(const struct vnodes *vnodes);
/* Return the limit in bytes of the archive, which is small while the disk is nearly full. */
uint64_t log_archive_bytes_max(const struct vnodes *vnodes);

/* Return the number of a partition's entries in the archive. */
uint64_t log_archive_count(const struct vnodes *vnodes, uint16_t index);

/* Move the entries of a partition's tail into the archive, in the open batch. The caller
 * must checkpoint the dot set in the same batch. Nothing happens while the previous change of the
 * partition's archive is not durable. */
void log_archive_add(struct vnodes *vnodes, uint16_t index);
/* Record, in the open batch, that the vnode is about to add `dots` without log entries. A replica
 * that lacks one of the new dots is sent no entry of the archive. */
void log_archive_note_unlogged(struct vnodes *vnodes, uint16_t index, const struct dotset *dots);
/* Give up the runs of a partition that no replica or cursor can use, and delete up to `blocks_max`
 * blocks of such runs in the open batch. Return the number of deleted blocks. */
uint32_t log_archive_collect(struct vnodes *vnodes, uint16_t index, uint32_t blocks_max);
/* Give up the oldest runs of the largest partitions while the archive exceeds its limit. Only these
 * partitions then need a transfer. The work per call is bounded. */
void log_archive_trim(struct vnodes *vnodes);

/* Find the next entries that the sender of a MESSAGE_PULL, a replica, may lack. With ARCHIVE_READY,
 * `entries` is valid until the step ends or the archive is called again. With ARCHIVE_WAITING, this
 * pull or an overlapping one is dispatched again after a disk read, or was already answered. */
enum archive_result log_archive_read(struct vnodes *vnodes, uint16_t from,
                                     const struct message *pull, struct bytes *entries);
/* Move past the entries that log_archive_read has just returned, because `from` needs none. */
void log_archive_advance(struct vnodes *vnodes, uint16_t from, uint16_t index);
/* List the next entries of the archive, or after its end those of the tail, that a dot set lacks.
 * The query is copied. `waiter` receives a struct log_page, possibly before this function returns.
 * A block that cannot be read is left out, so only the dots prove that a listing is complete. */
void log_archive_list(struct vnodes *vnodes, const struct log_query *query, struct callback waiter);
/* Decode the next of those entries. Return false at the end, or at an invalid entry. */
bool log_archive_next(struct reader *in, struct dotlog_entry *entry);
