/* cli/bulk/large_value.h - writes a value that is too large for one RESTORE or SET.
 *
 * The key is deleted, filled by a series of transactions, and given its TTL last. Each transaction
 * has an idempotency token, so a retry never appends twice. Clients can see the key partly filled.
 * If loader_hides_parts, that key is therefore ringfort:restoring:HASH, and is renamed at the end.
 * Each part checks that the key still exists, because the later parts would otherwise make an
 * evicted key look complete.
 *
 * What a transaction costs depends on the pages that it touches and on the cluster's limits. A part
 * that is refused is therefore halved, down to one element, group, consumer or pending entry.
 *
 * The row of the data type supplies the commands (redis/types/rebuild.h).
 *
 * Hashes, sets and sorted sets are stored in hash order (redis/types/member.h). Their elements are
 * therefore sorted in runs of 32 MB, so that one transaction changes few pages. */
#pragma once

#include "redis/rdb/file.h"

struct loader;

enum { LARGE_VALUE_NAME_SIZE = 64 };

/* Return the name of the key that exists while `key` is unfinished. It is written to `out`. */
struct bytes large_value_temporary_name(struct bytes key, char out[LARGE_VALUE_NAME_SIZE]);

/* Replace the key of `record`, a collection or a non-empty string from rdb_file_next. If the
 * cluster refuses an element, the key is deleted and reported through the loader. `on_progress` is
 * called like that of struct rdb_file, with an offset in the body. */
void large_value_load(struct loader *loader, const struct rdb_record *record,
                      void (*on_progress)(void *context, size_t offset), void *context);
