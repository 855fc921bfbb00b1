/* storage/rocks_manifest.h - repairs RocksDB's MANIFEST after a power failure, and detects
 * its loss of synced records.
 *
 * The MANIFEST is the log of a database's table files, in the format of RocksDB's WAL. A power
 * failure can leave two states that RocksDB refuses to open although no data is lost:
 *
 *   - A torn record. An unsynced append can persist as any mix of old and new sectors. RocksDB
 *     tolerates a truncated record, but not a wrong checksum. The record never took effect, so
 *     truncating it is safe.
 *   - A dangling CURRENT. At startup RocksDB creates table files and a MANIFEST, points CURRENT at
 *     it, and only then syncs the directory. If the file system reorders these entries, CURRENT can
 *     refer to missing files. Nothing is deleted before that sync, so the previous MANIFEST is
 *     still valid.
 *
 * A disk that loses synced records can leave a MANIFEST that looks the same. Mostly that costs
 * nothing, or shows as a missing file or a gap in the WAL. But only the MANIFEST knows of a table
 * file that was ingested, or deleted without a compaction. After such a change, the file
 * `manifest-mark` therefore notes how far the MANIFEST is durable. A power failure can tear only
 * what follows the mark:
 *
 *     number of the MANIFEST u64 | its size u64 | XXH3-64 of both
 *
 * A later MANIFEST begins with a list of all table files, without which RocksDB refuses it. */
#pragma once

#include "base/base.h"
#include "base/bytes.h"

/* What the current MANIFEST says about the WAL. */
struct rocks_manifest_state {
    uint64_t number;        /* The file number of the MANIFEST. */
    uint64_t wal_min;       /* WAL files with a lower number are obsolete. */
    uint64_t wal_flushed;   /* Some family needs no WAL file with a lower number. */
    uint64_t last_sequence; /* The highest sequence number in a table file. */
};

/* A position in the series of MANIFEST files. */
struct rocks_manifest_mark {
    uint64_t number, size;
};

/* Sync the current MANIFEST, and durably note its end, unless that is still *mark. The caller keeps
 * *mark, which begins as zeros, and makes one call at a time. Return 0 or an errno value.
 *
 * Call this only after a change of the table files has succeeded. Otherwise the MANIFEST may end in
 * a record whose sync has failed, which no later sync makes durable. RocksDB begins a new MANIFEST
 * with the next change. */
MUST_CHECK int rocks_manifest_set_mark(const char *directory, struct rocks_manifest_mark *mark);
/* Return whether the valid records of the current MANIFEST end before the mark. Return false if
 * either file is missing or unreadable, or if the mark is damaged. */
bool rocks_manifest_is_short(const char *directory);
/* Append the bytes of the current MANIFEST to `out`. Return false if it is missing or unreadable.
 */
bool rocks_manifest_read_file(const char *directory, struct buf *out);
/* Read the current MANIFEST. Return false if it is missing, unreadable or torn. */
bool rocks_manifest_read(const char *directory, struct rocks_manifest_state *out);
/* Return whether the current MANIFEST ends in a torn record. If so, `path` (of `path_size` bytes)
 * is the file and *at is the offset to truncate to. Return false if the file is intact, is
 * unreadable or has no complete record. */
bool rocks_manifest_is_torn(const char *directory, char *path, size_t path_size, uint64_t *at);
/* Truncate the file to `at` bytes and sync it. Return 0 or an errno value. */
MUST_CHECK int rocks_manifest_truncate(const char *path, uint64_t at);
/* Return whether a MANIFEST older than the current one exists, and write the newest such to
 * `path`. */
bool rocks_manifest_has_previous(const char *directory, char *path, size_t path_size);
/* Return whether CURRENT names the initial MANIFEST. RocksDB durably replaces that file before the
 * first open completes, so such a store has never been written to. */
bool rocks_manifest_is_first(const char *directory);
/* Durably point CURRENT at the MANIFEST `path`. Return 0 or an errno value. */
MUST_CHECK int rocks_manifest_set_current(const char *directory, const char *path);
/* Durably back up the store `from` into the new directory `to`, copying MANIFESTs and the mark
 * and hard-linking other files. Return 0 or an errno value; a failure leaves a partial backup. */
MUST_CHECK int rocks_manifest_back_up(const char *from, const char *to);
