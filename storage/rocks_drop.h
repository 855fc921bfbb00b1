/* storage/rocks_drop.h - deletes ranges of slots from RocksDB, and compacts them afterwards.
 *
 * A drop has three steps, for the records and for the separate payloads:
 *
 *  1. The table files that lie wholly inside the range are deleted unread. RocksDB ignores
 *     snapshots in this step, and does not count the garbage that it leaves in blob files. The step
 *     is therefore left out while the store has either.
 *  2. If anything is left, a range deletion is written. It comes second, because a deleted file
 *     could hold it.
 *  3. The compactor (node/io/compactor.h) compacts the range. Until then, every read pays for the
 *     range deletion. A compaction keeps what an older snapshot can read, so it waits for those.
 *
 * A small range is instead deleted key by key, which slows down no read and needs no flush. Step 3
 * then only frees space, so it waits until such ranges add up to a write buffer.
 *
 * The ranges that await step 3 are known only in memory. Any thread may call these functions. */
#pragma once

#include "storage/rocks_db.h"

#include <pthread.h>

/* A range of keys of STORAGE_DATA, by their first two bytes, that has a range deletion. */
struct rocks_dropped {
    uint16_t first, end;
    uint64_t sequence;    /* Snapshots below this sequence number can still read the range. */
    bool follows_another; /* Another range has been compacted while this one was waiting. */
};

struct rocks_drops {
    pthread_mutex_t mutex;        /* Protects the other fields. It is never held during I/O. */
    struct rocks_dropped *ranges; /* The oldest first. No range is listed twice. */
    size_t count;
    struct rocks_dropped *small; /* The ranges that were deleted key by key, and are not listed. */
    size_t small_count;
    uint64_t small_bytes; /* Of their keys and values. */
    bool lacks_space;
};

/* Initialize without any range. */
void rocks_drops_init(struct rocks_drops *drops);
/* Free all memory. */
void rocks_drops_release(struct rocks_drops *drops);
/* Run steps 1 and 2 of `drop`. `has_snapshot` says whether a snapshot of rocks.h is held. Return
 * NULL, or the status of a failed write, which the caller frees. */
char *rocks_drops_delete(struct rocks_drops *drops, const struct rocks_db *db,
                         const struct storage_drop *drop, bool has_snapshot);
/* Return how far step 3 of `drop` has come. */
enum storage_dropped rocks_drops_state(struct rocks_drops *drops, const struct rocks_db *db,
                                       const struct storage_drop *drop, bool has_snapshot);
/* Set the corrupt slots of `stats`, if the message `failure` names a table file that step 1 can
 * delete: one of STORAGE_DATA below level 0, in a store without blob files. */
void rocks_drop_locate(const struct rocks_db *db, const char *failure, struct storage_stats *stats);
/* Record whether the disk has enough space for compactions. */
void rocks_drops_set_space(struct rocks_drops *drops, bool has_space);
/* Get the oldest range, and return true, if it can be compacted now. */
bool rocks_drops_next(struct rocks_drops *drops, const struct rocks_db *db,
                      struct rocks_dropped *out);
/* Return true if the store may still have a key or a deletion marker of `range`. */
bool rocks_dropped_has_entries(const struct rocks_db *db, struct rocks_dropped range);
/* Record that a result of rocks_drops_next has been compacted. */
void rocks_drops_on_compacted(struct rocks_drops *drops, struct rocks_dropped range);
