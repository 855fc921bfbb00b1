/* storage/rocks_pass.h - schedules the periodic pass that bounds the age of deleted data.
 *
 * A pass compacts one key range after another, from level 0 down to the last level, and leaves the
 * files alone that nothing newer overlaps. It begins every three quarters of the maximum age, and
 * its steps are spread over a fifth of that age, so no range waits for the whole of it. It also
 * deletes the write-ahead logs that a start has set aside (rocks_wal.h).
 *
 * RocksDB's `ttl` option does the same work without pauses, and all at once if the files have the
 * same age. Its rate limiter would also slow down the compactions that writes are waiting for.
 *
 * The file `compaction-pass` in the store lets a pass continue after a restart:
 *   start of the latest pass in Unix seconds u64, family u8, key size u8, key
 * The family and the key, cut to 64 bytes, are the position; STORAGE_FAMILIES_COUNT is the end. The
 * file is not synced, because an older position only repeats work. */
#pragma once

#include "storage/rocks_compaction.h"

enum { ROCKS_PASS_PATH_SIZE = 512 };

struct rocks_pass {
    char directory[ROCKS_PASS_PATH_SIZE];
    char path[ROCKS_PASS_PATH_SIZE];
    uint32_t age_s;
    bool is_loaded;
    uint64_t began_s;
    struct rocks_plan plan; /* Has no steps between two passes. */
    size_t next;            /* The first step that is not done. */
    uint64_t done_bytes;    /* The sum over the steps before it. */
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
