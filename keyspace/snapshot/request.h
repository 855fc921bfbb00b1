/* keyspace/snapshot/request.h - the requests that take and read one member's snapshot, and the
 * encoding of the records in their replies.
 *
 *     options   flags u8 | entries varint | bytes varint | wanted | list of prefixes
 *     batch     next key | (key | record)...         or, of digests:  next key | u64...
 *     log page  next position i64 | (actor u64 | counter varint | key)...
 *
 * Keys, records and `wanted` are fields: a varint size and the bytes. The next key is where the
 * scan continues; it is empty at the end of the range. Replicas with the same records end a batch
 * at the same key, unless one of them is too slow to fill it. Pure. */
#pragma once

#include "base/bytes.h"
#include "quorum/record/encoded_reply.h"

struct quorum_scanned;

enum snapshot_action {
    SNAPSHOT_CREATE, /* Take the snapshot and raise the barrier. The reply is a description. */
    SNAPSHOT_RESUME, /* Lower the barrier. The reply is empty. */
    SNAPSHOT_SCAN,   /* The reply is a batch from [key, end), as `options` selects it. */
    SNAPSHOT_GET,    /* The reply is the record of `key`; empty if there is none. */
    /* The reply is a page of the live dot log. `key` is the partition, `end` the dot set whose
     * entries are left out, and `options` the position. Both numbers are in decimal. */
    SNAPSHOT_LOG,
    SNAPSHOT_RELEASE, /* Free the snapshot. The reply is empty. */
};

struct snapshot_request {
    enum snapshot_action action;
    struct bytes key, end, options;
};

enum {
    SNAPSHOT_BATCH_ENTRIES = 8192, /* The usual limits. */
    SNAPSHOT_BATCH_BYTES = 1024 * 1024,
    SNAPSHOT_BATCH_TIMES_MAX = 8, /* A request may ask for this multiple of them. */
    SNAPSHOT_PREFIXES_MAX = 512,
};

/* The decoded options of a scan. */
struct snapshot_selection {
    bool has_pages;        /* The batch includes the pages of collections. */
    bool has_digests;      /* It has snapshot_digest of each entry instead of the entry. */
    uint32_t entries_max;  /* It ends with this many entries, ... */
    uint32_t bytes_max;    /* ... or with the one that exceeds this size. */
    struct bytes wanted;   /* If not empty: entry i is left out unless bit i is set. */
    struct bytes prefixes; /* As in base/prefix_filter.h. */
};

/* A batch that is being filled from one or more disk scans. */
struct snapshot_batch {
    struct snapshot_selection selection;
    struct buf next; /* Where the next disk scan starts; empty at the end of the range. */
    struct buf body;
    size_t entries_count, bytes; /* What counts toward the limits. */
};

/* Append the options for a selection. */
void snapshot_selection_encode(const struct snapshot_selection *selection, struct buf *out);
/* Decode options, into which `*out` then points. Empty options select records without pages. Return
 * false if the options are malformed or exceed the limits above. */
MUST_CHECK bool snapshot_selection_decode(struct bytes options, struct snapshot_selection *out);

/* Initialize a batch that starts at `from`. It borrows what `selection` points to. */
void snapshot_batch_init(struct snapshot_batch *batch, const struct snapshot_selection *selection,
                         struct bytes from);
/* Free a batch. */
void snapshot_batch_release(struct snapshot_batch *batch);
/* Add the result of a disk scan that began at batch->next and kept to what remains of the limits.
 * `more` means that it stopped before the end of its range; `count` must then be positive. Return
 * true if the batch is complete. */
bool snapshot_batch_add(struct snapshot_batch *batch, const struct quorum_scanned *entries,
                        size_t count, bool more);
/* Append the encoding of a batch, to which something must have been added. */
void snapshot_batch_encode(const struct snapshot_batch *batch, struct buf *out);
/* Return the digest of a stored key and its record. */
uint64_t snapshot_digest(struct bytes key, struct bytes record);
