/* storage/rocks_filters.h - decides whether the open table files hold their filters and indexes.
 *
 * While all filters and indexes fit in the budget and all files can stay open, each file holds its
 * own, and new files get whole filters. Otherwise they compete for the block cache, and new files
 * get partitioned filters, so that a miss reads little. A partitioned filter costs an index search
 * and a cache lookup before each test. Either kind of file can be read in either way.
 *
 * RocksDB fixes both settings when it opens the database, so a change needs a reopening:
 *
 *     HELD ---- outgrown ----> REWRITING ---- all files rewritten ----> CACHED
 *       ^------------ a start finds that half of the limits suffice -------/
 *
 * The empty file `whole-filters` exists in the first two states. Losing it costs only speed. */
#pragma once

#include "storage/rocks_db.h"

/* Return true if the store in `directory` is new or may have whole filters. It need not be open. */
bool rocks_filters_may_be_whole(const char *directory);
/* Return true if the files of a database that has just been opened should hold their filters. This
 * reads the properties of each table file. If that fails, the result is the present setting. */
bool rocks_filters_should_hold(const struct rocks_db *db);
/* Set db->filters, and create or delete the file accordingly. Errors are ignored. */
void rocks_filters_set(struct rocks_db *db, enum rocks_filters filters);
/* Return the memory that the open files and the block cache use. This reads no file. */
uint64_t rocks_filters_count_bytes(const struct rocks_db *db);
/* Return true if the filters and indexes, or the files, exceed `times` their limit for the state
 * ROCKS_FILTERS_HELD. This reads no file while the memory in use is within that limit. */
bool rocks_filters_exceed(const struct rocks_db *db, unsigned times);
