/* storage/rocks_files.h - finds the table and blob files that a closed store has lost.
 *
 * RocksDB opens most files when it first reads them. At an opening, it checks no blob file, and
 * from version 10.5 on only a few table files. It also deletes the logs that a repair of the
 * MANIFEST needs (rocks_manifest.h). This module therefore reads the list of files from the
 * MANIFEST before the store is opened, and changes nothing.
 *
 * Each file costs one stat(2), and is not opened. */
#pragma once

#include "base/base.h"

enum { ROCKS_FILE_NAME_SIZE = 32 };

struct rocks_files {
    uint64_t bytes; /* The size of the files that the store needs, as the MANIFEST records it. */
    char lost[ROCKS_FILE_NAME_SIZE]; /* One of them that is missing or truncated, or "". */
};

/* Compare the valid records of the current MANIFEST with the directory. The result is empty if
 * the MANIFEST cannot be read or has an unknown field. If another process has the store open, a
 * file that it has just deleted can appear as lost. */
struct rocks_files rocks_files_check(const char *directory);
