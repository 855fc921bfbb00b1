/* storage/rocks_pass.h - schedules the periodic pass that bounds the age of deleted data.
 *
 * A pass compacts one key range after another, from level 0 down to the last level, and leaves the
 * files alone that nothing newer overlaps. It begins every three quarters of the maximum age, and
 * its steps are spread over a fifth of that age, so no range waits for the whole of it. It also
 * deletes the write-ahead logs that a start has set aside (rocks_wal.h).
 *
 * If the store has blob files, the steps take only half of that time. All values that were deleted
 * before the pass are then garbage, and the other half empties the files that exist at that point.
 *
 * RocksDB's `ttl` option does the same work without pauses, and all at once if the files have the
 * same age. Its rate limiter would also slow down the compactions that writes are waiting for.
 *
 * The file `compaction-pass` in the store lets a pass continue after a restart:
 *   start of the latest pass in Unix seconds u64, family u8, key size u8, key
 * The family and the key, cut to 64 bytes, are the position; STORAGE_FAMILIES_COUNT is the end of
 * the steps, and its key is the number u64 of the last blob file to empty, if any. The file is not
 * synced, because an older position only repeats work. */
#pragma once

#include "storage/rocks_compaction.h"

enum { ROCKS_PASS_PATH_SIZE = 512 };

struct rocks_pass {
    char directory[ROCKS_PASS_PATH_SIZE];
    char path[ROCKS_PASS_PATH_SIZE];
    uint32_t age_s;
    bool is_loaded;
    uint64_t began_s;
    struct rocks_plan plan;        /* Has no steps between two passes. */
    size_t next;                   /* The first step that is not done. */
    uint64_t done_bytes;           /* The sum over the steps before it. */
    struct rocks_blob_files blobs; /* After the steps: the files that remain to be emptied. */
    uint64_t blobs_count_first;    /* Their first count, which sets the pace; 0 before that. */
};

/* Initialize `pass` for the store in `directory` and a maximum age of `age_s`. No file is read. */
void rocks_pass_init(struct rocks_pass *pass, const char *directory, uint32_t age_s);
/* Free the contents of `pass`, if any. */
void rocks_pass_release(struct rocks_pass *pass);
/* Return how many steps from `next` on are due at the Unix time `now_s`. Without a valid file, the
 * time until the first pass counts from now. */
size_t rocks_pass_count_due(struct rocks_pass *pass, struct storage *storage, uint64_t now_s);
/* Record that step `next` has been run. After the last step, the plan is freed. A failure to write
 * the file is ignored. */
void rocks_pass_advance(struct rocks_pass *pass);
/* Return true and set *gc if a garbage collection is due at `now_s`. Call this after
 * rocks_pass_count_due has returned 0 for that time. */
bool rocks_pass_is_gc_due(const struct rocks_pass *pass, uint64_t now_s, struct rocks_gc *gc);
/* Record how far that collection has come. A failure to write the file is ignored. */
void rocks_pass_advance_gc(struct rocks_pass *pass, const struct rocks_gc *gc);
