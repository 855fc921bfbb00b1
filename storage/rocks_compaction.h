/* storage/rocks_compaction.h - plans and runs the compactions that remove deleted data.
 *
 * RocksDB compacts in response to writes, which suffices while the data grows or keeps its size.
 * Four more rules cover deleted data:
 *
 *   Age.        A periodic pass visits every key range: see rocks_pass.h.
 *   Shrinkage.  A key range is compacted once the bytes deleted from it are a fixed fraction of its
 *               files, so the cost is proportional to what was deleted. RocksDB's own trigger
 *               counts deletion markers, and knows neither how many bytes they hide nor how many
 *               files they are spread over.
 *   Garbage.    Blob files (rocks_blobs.h) are collected once their garbage is a third of the data
 *               family, or exceeds the spare disk space.
 *   Drop.       A range that was dropped (rocks_drop.h) is compacted as soon as possible.
 *
 * A plan is a list of key ranges of at most about 32 write buffers each. RocksDB compacts a range a
 * few files at a time, so the store needs no space for a second copy.
 *
 * A blob file has values of all key ranges, so no single range can free it. Garbage collection
 * therefore follows the steps of a plan, in sweeps. A sweep compacts all ranges of STORAGE_DATA,
 * and moves the live values out of some of the oldest blob files. Those values are stored twice
 * until the sweep ends, so the spare space limits the number of its files. */
#pragma once

#include "storage/rocks_blobs.h"

/* One key range. Both ends are inclusive, and an empty one is open. */
struct rocks_step {
    enum storage_family family;
    struct bytes first, last;
    uint64_t bytes; /* The estimated size of its files. */
    /* Also rewrite the files of the last level that no newer file overlaps. */
    bool rewrites_all;
    uint64_t blob_last; /* In a sweep: the number of the last blob file to empty. Otherwise 0. */
};

/* A garbage collection of blob files, which ends when it meets either limit. All zero: none. */
struct rocks_gc {
    /* The files that remain to be emptied. ROCKS_BLOB_FILES_ALL stands for those that exist when
     * the first sweep is planned. */
    struct rocks_blob_files files;
    uint64_t files_max;         /* So many of them may remain. */
    uint64_t garbage_bytes_max; /* So much garbage may remain, unless the files are too small. */
    uint64_t suspected_bytes; /* These count as garbage until the first sweep has examined them. */
};

struct rocks_plan {
    struct rocks_step *steps;
    size_t count;
    uint64_t bytes;     /* The sum over the steps. */
    struct rocks_gc gc; /* Follows the steps. */
    struct arena arena; /* Owns the keys. */
};

/* What rocks_plan_shrunk and rocks_plan_garbage remember between calls. It starts zeroed. */
struct rocks_planner {
    uint64_t shrinkage;                               /* The sum, as of the last call. */
    bool is_settled;                                  /* That sum needs no compaction. */
    uint64_t deletes_seen[STORAGE_FAMILIES_COUNT];    /* As of the last call. */
    uint64_t deletes_planned[STORAGE_FAMILIES_COUNT]; /* As of the family's last compaction. */
    bool has_live_bytes_min;
    uint64_t live_bytes_min; /* Of the blob files, since the last plan for their garbage. */
};

/* Initialize `plan` with steps that cover all keys of all families, in order. `rewrites_all` is
 * that of the steps, and is implied for a family whose last level is empty. The garbage collection
 * leaves no garbage. No file is read. */
void rocks_plan_all(struct storage *storage, bool rewrites_all, struct rocks_plan *plan);
/* Initialize `plan` with the ranges that are worth compacting, if any. `shrinkage` has the bytes by
 * which each range of STORAGE_DATA has shrunk (see STORAGE_RANGES_COUNT); the planned ranges are
 * reset to 0. Another family is planned whole, once a quarter of its entries have been deleted and
 * the deletions have paused. Call this every few seconds. No file is read. */
void rocks_plan_shrunk(struct storage *storage, struct rocks_planner *planner,
                       uint64_t shrinkage[STORAGE_RANGES_COUNT], struct rocks_plan *plan);
/* Return true and initialize `plan`, which may have no steps, if the blob files may have too much
 * garbage or are too many for their size. `spare_bytes` is the disk space that the store can take
 * without causing a shortage. Call this periodically while no plan runs. No file is read. */
bool rocks_plan_garbage(struct storage *storage, struct rocks_planner *planner,
                        uint64_t spare_bytes, struct rocks_plan *plan);
/* Record whether the disk `has_space` for compactions. Return true if a dropped range can be
 * compacted now. Call this periodically. No file is read. */
bool rocks_has_due_drop(struct storage *storage, bool has_space);
/* Initialize `plan` without steps, and with the garbage collection that follows such ranges. */
void rocks_plan_after_drops(struct storage *storage, struct rocks_plan *plan);
/* Update `gc`, and initialize `plan` with the next sweep, or with no steps if `gc` has ended.
 * Its bytes estimate the blob files to empty. It moves at most half of `spare_bytes` and half
 * of the family, or else 12 write buffers. Any thread may call this. Return OK, or ERR_IO and no
 * steps if the directory cannot be read. */
MUST_CHECK enum err rocks_plan_sweep(struct storage *storage, struct rocks_gc *gc,
                                     uint64_t spare_bytes, struct rocks_plan *plan);
/* Free the contents of a plan. */
void rocks_plan_release(struct rocks_plan *plan);

/* Compact one range down to the last level, and wait. Any thread may call this. Return OK, also if
 * the step was aborted, or ERR_IO, usually for lack of disk space. */
MUST_CHECK enum err rocks_compaction_run(struct storage *storage, const struct rocks_step *step);
/* Compact the oldest dropped range, and wait. Return ERR_NOT_FOUND if none can be compacted now.
 * The other results are those of rocks_compaction_run. */
MUST_CHECK enum err rocks_compaction_run_drop(struct storage *storage);
/* From the first step of a sweep on, RocksDB's own compactions move values too. Call this after
 * the last step that was run, to stop that. Return OK or ERR_IO. */
MUST_CHECK enum err rocks_compaction_end_sweep(struct storage *storage);
/* Abort the running step and all later ones, until the store is closed. */
void rocks_compaction_abort(struct storage *storage);
/* Make RocksDB compact the files of the last level that have deletion markers. Does not wait. */
void rocks_compaction_wake(struct storage *storage);
/* Restart a flush that rocks_flush or rocks_compaction_run may be waiting for. Call this
 * periodically while another thread is in those functions. RocksDB 7.8.3 forgets a requested flush
 * if an earlier one starts just afterwards, and then waits until more memtables are full. */
void rocks_compaction_resume_flush(struct storage *storage);
/* Start compactions that reclaim the space of deleted keys, one level per call. RocksDB postpones
 * that work while writes are few, so call this periodically when disk space is low. The call does
 * not wait; the next sync reports any failure. */
void rocks_reclaim_space(struct storage *storage);
/* Flush, then rewrite all table files to remove deleted and overwritten data. The time is
 * proportional to the size of the store. Return OK or ERR_IO. */
MUST_CHECK enum err rocks_compact(struct storage *storage);
