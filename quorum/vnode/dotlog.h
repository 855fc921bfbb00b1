/* quorum/vnode/dotlog.h - dot -> key for every dot that some owner may still lack: the hint store.
 *
 * In memory each vnode's log is a queue of entries. On disk all writes of one loop turn share one
 * *segment* of the log family: key = sequence u64, value = entries (partition u16, actor u64,
 * counter varint, stored key length varint, stored key). One put per turn instead of one per write:
 * the memtable insert is what a log entry would cost. A segment is deleted once none of its entries
 * is needed; before that the clocks of their partitions are checkpointed.
 *
 * After a power failure a segment may be gone, with what its batch wrote, although later batches
 * are there (storage/storage.h). So nothing on the disk may claim a dot whose segment is not
 * synced: it stays in the log, and out of the checkpoint, until it is. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"

struct dotlog_entry {
    struct dot dot;
    uint64_t segment;
    struct bytes key; /* Borrowed from the log; valid until it changes. */
};

struct dotlog {
    struct buf entries; /* Encoded one after the other, oldest first. */
    uint32_t count;
    uint64_t truncated; /* Entries dropped for the byte limit, since the start. */
    uint64_t walked;    /* Bytes that collections have looked at, since the start. */
    /* Each of the first `scanned` bytes of entries is kept by one of the clocks in `keepers`, which
     * are bits, as it was at the last collection; `keeper` is tried first. */
    size_t scanned;
    size_t synced; /* The segments of so many bytes were on the disk when it was last looked. */
    uint32_t keepers;
    unsigned keeper;
};

/* How many entries of each segment are still in some log. Segments are numbered without gaps from
 * `first` on; those that are deleted already are marked SEGMENT_DELETED until they reach the front.
 */
enum { SEGMENT_DELETED = -1 };

struct segments {
    uint64_t first;
    int32_t *live; /* live[head] is that of `first`. */
    size_t head, count, capacity;
    size_t cursor;     /* Where segments_take_dead goes on, counted from `first`. */
    size_t dead;       /* Without a live entry, and not taken yet. */
    uint64_t unsynced; /* Entries from this segment on stay; UINT64_MAX: all may go. */
};

void dotlog_init(struct dotlog *log);
void dotlog_release(struct dotlog *log);
void dotlog_append(struct dotlog *log, struct segments *segments, struct dot dot, uint64_t segment,
                   struct bytes key);
/* Walk the log: *at starts as 0. Return false at the end. */
bool dotlog_next(const struct dotlog *log, size_t *at, struct dotlog_entry *entry);
/* Drop entries whose dot is in every one of `clocks`; of the others, from the oldest on, what
 * passes `bytes_max`. Bit i of `changed`: clocks[i] may hold more than at the last call. Only what
 * that, or having been appended since, makes worth a look is looked at: with one owner away a log
 * is long and all that is in it stays for that owner. Return how many were dropped. */
uint32_t dotlog_collect(struct dotlog *log, struct segments *segments,
                        const struct dotset *const *clocks, unsigned clocks_count, size_t bytes_max,
                        uint32_t changed);
/* Drop all entries. */
void dotlog_clear(struct dotlog *log, struct segments *segments);
/* Walk on from here, with dotlog_next, to see the entries of segments from `unsynced` on. */
size_t dotlog_unsynced(struct dotlog *log, uint64_t unsynced);
/* The next dotlog_collect has other clocks: it looks at everything. */
void dotlog_rescan(struct dotlog *log);
/* Only what passes `bytes_max`, the oldest first. Return how many were dropped. */
uint32_t dotlog_truncate(struct dotlog *log, struct segments *segments, size_t bytes_max);

void segments_init(struct segments *segments);
void segments_release(struct segments *segments);
/* A segment numbered below `before` without live entries, which the caller now deletes. 0 at the
 * end of one pass over all of them, when there is none, or when `steps`, which counts down with
 * each segment looked at, is spent; the next call goes on there. */
uint64_t segments_take_dead(struct segments *segments, uint64_t before, size_t *steps);
