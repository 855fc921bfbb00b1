/* quorum/vnode/dotlog.h - the dot log: the key of every write that another replica may still lack.
 *
 * Anti-entropy uses the log to find the keys that a replica has missed. Each vnode keeps the recent
 * entries, the tail, in memory; older ones are in log_archive.h. On disk, all tail entries of one
 * batch share a segment in the log family, which costs one memtable insert per batch instead of one
 * per write:
 *
 *     key:   sequence u64
 *     value: (partition u16 | actor u64 | counter varint | key length varint | key)...
 *
 * A write can arrive before one that it has replaced. A replica that takes only the first entry
 * must still refuse the other write, so the entry names it. On disk, each such dot is an item with
 * an empty key, directly before the entry.
 *
 * A segment is deleted once none of its entries is needed, after the dot sets of their partitions
 * have been checkpointed. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/dotset.h"

struct dotlog_entry {
    struct dot dot;
    uint64_t segment; /* The sequence of the batch that wrote the entry. */
    struct bytes key; /* Borrowed from the log; valid until it changes. */
    /* The dots that the write has replaced, and that the vnode had not applied. Each is encoded by
     * dotlog_put_item with an empty key. Borrowed like `key`. */
    struct bytes replaced;
};

struct dotlog {
    struct buf entries; /* Encoded entries, oldest first. */
    uint32_t count;
    size_t kept;     /* The size of `entries` when some were last dropped or found to be needed. */
    uint64_t walked; /* Bytes that collections have scanned since the start. */
    /* At the last collection, every entry in the first `scanned` bytes was missing from one of the
     * reports in the bit mask `keepers`. Report number `keeper` is checked first. */
    size_t scanned;
    uint32_t keepers;
    unsigned keeper;
};

/* Marks a segment that was deleted or never written. */
enum { SEGMENT_DELETED = -1 };

/* A reference count per segment, for the consecutive sequences from `first`. */
struct segments {
    uint64_t first;
    int32_t *live; /* live[head] is the count of segment `first`. */
    size_t head, count, capacity;
    size_t cursor; /* Where segments_take_dead resumes, relative to `first`. */
    size_t dead;   /* Segments with a count of 0 that are not deleted yet. */
};

/* Initialize an empty log. */
void dotlog_init(struct dotlog *log);
/* Free the log without updating the segment counts. */
void dotlog_release(struct dotlog *log);
/* Append a copy of `entry`, and count it in its segment. */
void dotlog_append(struct dotlog *log, struct segments *segments, const struct dotlog_entry *entry);
/* Encode one item: actor u64 | counter varint | key length varint | key. */
void dotlog_put_item(struct buf *out, struct dot dot, struct bytes key);
/* Decode one item, and return its key, which points into the input. A truncated item or a counter
 * out of range sets `in->failed`. */
struct bytes dotlog_read_item(struct reader *in, struct dot *dot);
/* Read the entry at offset `*at`, which starts at 0, and advance. Return false at the end. */
bool dotlog_next(const struct dotlog *log, size_t *at, struct dotlog_entry *entry);
/* Drop the entries that all `vectors` contain. Bit i of `changed` means that vectors[i] may have
 * grown since the last call. Entries are scanned again only if a dot set that lacked them has
 * changed, so the long log of an absent replica costs nothing. Return the number of dropped
 * entries. */
uint32_t dotlog_collect(struct dotlog *log, struct segments *segments,
                        const struct dotset *const *vectors, unsigned vectors_count,
                        uint32_t changed);
/* Drop all entries. */
void dotlog_clear(struct dotlog *log, struct segments *segments);
/* Make the next dotlog_collect scan all entries, because it will get different dot sets. */
void dotlog_rescan(struct dotlog *log);
/* Drop the oldest entries until at most `bytes_max` bytes remain. Return their number. */
uint32_t dotlog_truncate(struct dotlog *log, struct segments *segments, size_t bytes_max);

/* Initialize without segments. */
void segments_init(struct segments *segments);
/* Free the counts. */
void segments_release(struct segments *segments);
/* Return an unreferenced segment below `before`, which the caller must delete. Each segment
 * examined decrements `*steps`. Return 0 if there is none, a pass has ended or the steps are used
 * up; the next call resumes the pass. */
uint64_t segments_take_dead(struct segments *segments, uint64_t before, size_t *steps);
