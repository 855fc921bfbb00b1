/* quorum/transfer/fill_piece.h - the part of a fill (fill.h) that runs on a worker.
 *
 * A *piece* is the content of one chunk: the sender's records as they are stored, in key order.
 *
 *     key size varint | key | record size varint | record and separate payload | ...
 *
 * The worker verifies each record, and adds it to the checksum of its slot and to the key counts.
 * It picks out the few records that the event loop must see, such as those with a TTL. The others
 * go to the store without the event loop having read them.
 *
 * Pure. The functions use no state of the node, so any thread may call them. */
#pragma once

#include "quorum/env/io.h"
#include "quorum/record/dotset.h"
#include "quorum/vnode/summary.h"

/* The fills that a node receives at a time, and those that it sends. */
enum { FILLS_MAX = 4 };

struct fill_piece {
    uint32_t number; /* Of the load in the store, below FILLS_MAX. */
    bool is_first;   /* What the load has been given before is discarded, unless it is ingested. */
    bool is_last;    /* All records of the load are in the store afterwards. */
    bool notes_all;  /* The event loop must see every record. */
    struct bytes records;
    struct bytes after, last;      /* The keys must be above `after`, and end with `last`. */
    uint32_t first_slot, end_slot; /* Of the partition. */
    struct dotset vector;          /* The sender's dot set. */
};

/* The result of one piece. */
struct fill_report {
    uint32_t number;
    /* OK, ERR_CORRUPT if the sender's records are at fault, or ERR_IO if the local store is. After
     * an error, the other fields mean nothing. */
    enum err err;
    bool store_is_behind; /* Compaction lags, so all transfers must wait. */
    uint64_t records_count;
    uint32_t first_slot, slots_count; /* The range in which the records lie. */
    struct content *sums;             /* By slot of that range. */
    struct key_counts counts;
    struct quorum_scanned *noted; /* The records that the event loop must see. */
    size_t noted_count;
    struct quorum_scanned *entries; /* For the store. A separate payload has its own entry. */
    size_t entries_count;
};

/* Return a copy of `piece` in `arena`. It shares only `records` with the original. */
struct fill_piece *fill_piece_copy(const struct fill_piece *piece, struct arena *arena);
/* Verify the records of `piece`, and return their report. It is allocated from `arena`, and points
 * into the piece. Its `err` is ERR_CORRUPT if a record is unreadable, out of order or outside the
 * partition. */
struct fill_report *fill_piece_check(const struct fill_piece *piece, struct arena *arena);
/* Return true if the event loop may act on a noted record only once the fill has succeeded.
 * `vector` is the sender's dot set. The effects of the other records are harmless if it fails. */
bool fill_record_awaits_end(struct bytes key, const struct object *object,
                            const struct dotset *vector);
