/* keyspace/undo/rules.h - the decisions of the undo: what a node keeps, and which copies a reader
 * believes. kept_flushes.h and flush_reader.h number the rules. Each function depends on its
 * arguments alone. Pure. */
#pragma once

#include "keyspace/undo/kept_flush.h"

enum {
    /* Each write goes through the kept flushes of its partition, so there must be few. */
    KEPT_PER_PARTITION_MAX = 16,
    /* So many stay whatever their size, so that a small accident outlasts the next few flushes. */
    KEPT_NEWEST = 4,
};

/* One member's kept flush. If no member has one of a recorded partition, a failed copy with the
 * number 0 stands in for it. */
struct flush_copy {
    struct kept_flush kept;
    unsigned source;
    uint16_t member;
    bool is_failed;
    bool is_recorded;
    uint32_t flush; /* The index of its struct listed_flush. */
    /* While a key is being merged: */
    struct object object; /* The versions and residual dots of its entries. */
    bool is_corrupt;      /* One of those entries cannot be decoded. */
};

/* The copies of one flush of one partition. There is at least one. */
struct flush_part {
    struct flush_copy *copies;
    unsigned count;
};

/* Return the free space below which a node gives up its entries of `stored_size` bytes. The other
 * arguments are the options disk-reserve and write-buffer-bytes. */
uint64_t undo_least_free_bytes(uint64_t stored_size, uint64_t reserve_bytes, uint64_t buffer_bytes);
/* Return true if a flush at `flush_ms` is no longer kept, given a limit of `limit_ms`. `wall_ms` is
 * the local clock, and `confirmed_ms` the time by which a TTL may end. Times are in Unix ms. */
bool undo_is_too_old(int64_t flush_ms, int64_t limit_ms, int64_t wall_ms, int64_t confirmed_ms);
/* Return the index of the flush that gives way to a new one. `sizes` begins with the oldest. */
unsigned undo_choose_victim(const uint64_t sizes[KEPT_PER_PARTITION_MAX]);
/* Return the timestamp of the newest implied tombstone, or 0. */
uint64_t undo_implied_timestamp(const struct object *object);
/* Return true if `flush` needs an entry for a record that changes from `stored` to `after`. `step`
 * provides temporary memory. */
bool undo_needs_entry(const struct kept_flush *flush, struct bytes key, const struct object *stored,
                      const struct object *after, struct arena *step);

/* Return true if a copy has not failed, so that it can be read now or after its sweep. */
bool undo_is_present(const struct flush_copy *copy);
/* Return true if a copy is present and complete, and has no corrupt entry of the current key. */
bool undo_is_readable(const struct flush_copy *copy);
/* Return true if the copies for which `counts` holds suffice to read the part (rule 6 of
 * model/flush_undo_model.py). */
bool undo_copies_suffice(const struct flush_part *part, bool (*counts)(const struct flush_copy *));
/* Return true if the readable copies show that no key is missing, so that the result is certain
 * (rule 9 of model/flush_undo_model.py). */
bool undo_is_certain(const struct flush_part *part);
/* Return true if a reader must wait for the sweep of further copies. */
bool undo_must_wait(const struct flush_part *part);
/* Return the number of keys of a part according to the replica that was least behind. */
uint64_t undo_count_keys(const struct flush_part *part);
/* Return true if a version in an entry was written before the flush `range`. Later versions do not
 * count (rule 8 of model/flush_undo_model.py). */
bool undo_precedes(const struct version *version, const struct range_tombstone *range);
/* Return what `key` held at the flush, given the objects of the readable copies. Versions that were
 * replaced, flushed earlier or written later do not count (rules 7 and 8 of
 * model/flush_undo_model.py). The result has memory from `arena`, and borrows their payloads. */
struct object undo_merge(const struct flush_part *part, struct bytes key, struct arena *arena);
