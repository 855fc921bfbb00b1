/* storage/rocks_wal.h - makes RocksDB recover a prefix of the commits, and detects missing WALs.
 *
 * RocksDB replays a WAL file even if the previous file has lost its end or does not exist. Each
 * batch in a WAL begins with its sequence number and its number of operations, so such a gap shows
 * before the store is opened. RocksDB syncs all closed WAL files before it installs a table file,
 * so the position of a gap tells its cause:
 *
 *   - After all flushed data: a power failure, and the commits behind the gap were never synced.
 *     They are removed. If the disk has lost synced commits instead, the commit marker reports that
 *     (node/io/commit_marker.h).
 *   - Before flushed data: a synced file is missing or truncated, and the store is corrupt.
 *
 * A file may end in zeros (rocks_zeros.h). RocksDB skips whole blocks of them, but takes a rest
 * that is shorter than a header for a torn record. It would then refuse a store with later table
 * files, so zeros that end within a block are removed too.
 *
 * All writes must go through the WAL, or their sequence numbers would look like a gap. */
#pragma once

#include "base/base.h"

#include <limits.h>

enum rocks_wal_state {
    ROCKS_WAL_COMPLETE,
    ROCKS_WAL_UNSYNCED_GAP,
    ROCKS_WAL_SYNCED_GAP,
    ROCKS_WAL_PARTIAL_ZEROS, /* The zeros of a file end within a block. A gap may follow. */
};

struct rocks_wal_gap {
    enum rocks_wal_state state;
    uint64_t number; /* The WAL file with the first commit behind the gap, or with the zeros. */
    uint64_t offset; /* The end of the last record before them. */
};

/* Read the WAL files that opening the store would replay, and return the first gap. The result is
 * ROCKS_WAL_COMPLETE if a file cannot be read, which RocksDB then reports. */
struct rocks_wal_gap rocks_wal_find_gap(const char *directory);
/* Durably remove the commits behind `gap`. Whole files are renamed to `after-gap.N`, and replace
 * those of an earlier call. For ROCKS_WAL_PARTIAL_ZEROS, remove only the zeros. The caller must
 * hold the store's lock. Return 0 or an errno value. */
MUST_CHECK int rocks_wal_cut(const char *directory, struct rocks_wal_gap gap);
/* Delete the files that rocks_wal_cut has set aside up to the Unix time `until_s`. They hold values
 * that may have been deleted since. Errors are ignored, because a later call tries again. */
void rocks_wal_delete_dropped(const char *directory, uint64_t until_s);
/* Return true if all WAL files can be read, and hold only records with correct checksums, which
 * zeros may follow. */
bool rocks_wal_is_intact(const char *directory);
/* Set `path` to the WAL file with the highest number, to which RocksDB writes. Return false if
 * there is none, or if the directory cannot be read. */
bool rocks_wal_find_newest(const char *directory, char path[PATH_MAX]);
