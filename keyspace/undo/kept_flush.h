/* keyspace/undo/kept_flush.h - what one replica keeps of one flush of one partition, so that the
 * flush can be undone.
 *
 * A kept flush describes the replica at the instant before the flush reached it. Its entries are
 * the records that the flush has changed since, in their earlier form. They are local to the node,
 * and follow the hints in their family. kept_flushes.h writes them, and flush_reader.h
 * reads them.
 *
 *     description   format u8 = 1 | number u64 | partition u16 | state u8 | Unix ms u64
 *                   | flags u8 | keys varint | their size varint | stored size varint
 *                   | epoch varint | w u8 | count u8 | members, u16 each | version vector
 *                   | range tombstone | count varint | earlier range tombstones
 *     flags         1: has foreign pages; 2: is overtaken. Release 2.0 takes any flag for the
 *                   first, and then merely keeps the entries longer.
 *     entry key     0xffff | number u64 | stored key | XXH3-64 of the record
 *     list          member u16 | partitions varint | next partition varint
 *                   | bytes of disk that writes may take before the flushes are given up, varint
 *                   | descriptions
 *     batch         more u8 | (entry key | record)...   each is a varint size and its bytes
 *
 * A key can have several entries, which count together. An empty record was unreadable. Pure. */
#pragma once

#include "quorum/record/encoded_reply.h"
#include "quorum/record/replicas.h"
#include "quorum/vnode/vnode.h"

struct quorum_scanned;

enum { KEPT_PREFIX_SIZE = 10, KEPT_SUFFIX_SIZE = 8 };

/*     IMPLIED -> SWEEPING -> COMPLETE       Each of the three can become GIVEN_UP.
 *
 * The numbers are on disk. */
enum kept_state {
    KEPT_IMPLIED,  /* Only implied tombstones have arrived, so `range` has only a dot and a rank. */
    KEPT_SWEEPING, /* The range tombstone is stored, and some records still lack their entries. */
    KEPT_COMPLETE, /* A key without an entry did not exist here. Pages can still be added. */
    KEPT_GIVEN_UP, /* The entries are being deleted. */
};

struct kept_flush {
    uint64_t number; /* Unique on its node, and never 0. */
    uint16_t partition;
    enum kept_state state;
    int64_t wall_ms;             /* When the flush took place, in Unix ms. */
    bool has_foreign_pages;      /* The keys of other partitions may need its entries. */
    bool is_overtaken;           /* A later write may have replaced a record before the flush. */
    uint64_t keys_count;         /* The keys that the flush has deleted on this replica. */
    uint64_t flushed_size;       /* Their logical size. */
    uint64_t stored_size;        /* Of the entries. */
    uint64_t epoch;              /* Of `replicas`. */
    struct replica_set replicas; /* Those that held the acknowledged writes. `r` is 0. */
    struct dotset vector;        /* The writes that this replica had applied. */
    struct range_tombstone range;
    struct range_tombstone *earlier; /* The range tombstones that this replica held. */
    uint32_t earlier_count;
};

/* A request of `ringfort undo-flush` to one node. */
struct kept_request {
    enum kept_action {
        /* The reply is a list of the flushes of some partitions, from `partition` on. It omits the
         * states IMPLIED and GIVEN_UP. */
        KEPT_LIST,
        /* The reply is a batch of the entries of flush `number` in [from, to), where the bounds and
         * the returned keys lack the prefix. Number 0 stands for the live records. */
        KEPT_SCAN,
        /* Give up all flushes. The reply has the bytes that remain to be deleted, as a varint. */
        KEPT_DISCARD,
        KEPT_RELEASE, /* Give up flush `number` of `partition`. The reply is the same. */
    } action;
    uint32_t partition;
    uint64_t number;
    struct bytes from, to;
};

/* Append the description of a flush. */
void kept_flush_encode(const struct kept_flush *flush, struct buf *out);
/* Read a description, which the caller releases. Return false if it is malformed; there is then
 * nothing to release. */
MUST_CHECK bool kept_flush_decode(struct reader *in, struct kept_flush *out);
/* Free the contents of a description. */
void kept_flush_release(struct kept_flush *flush);
/* Return true if the flush deletes the keys of `database`, or may do so while it is IMPLIED. */
bool kept_flush_covers(const struct kept_flush *flush, uint8_t database);
/* Apply the earlier range tombstones to `object`, with memory from `arena`. */
void kept_flush_apply_earlier(const struct kept_flush *flush, struct bytes key,
                              struct object *object, struct arena *arena);

/* Return the prefix of the entries of flush `number`, followed by `rest`, from `arena`. */
struct bytes kept_entry_key(struct arena *arena, uint64_t number, struct bytes rest);
/* Return the static key before which the hints end and the entries begin. */
struct bytes kept_entries_begin(void);
/* Append the batch for the result of the disk scan of a KEPT_SCAN with this `number`. */
void kept_batch_encode(uint64_t number, const struct quorum_scanned *entries, size_t count,
                       bool more, struct buf *out);
