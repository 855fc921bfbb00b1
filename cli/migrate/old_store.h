/* cli/migrate/old_store.h - the data directory of one stopped node of format 2 or 5, for reading.
 *
 * No file is changed. RocksDB replays the write-ahead log into memory, and a shared lock keeps the
 * node from starting until the store is freed. docs/internals/old-formats.md describes the files.
 */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum old_family { OLD_FAMILY_DATA, OLD_FAMILY_LOG, OLD_FAMILY_META, OLD_FAMILIES_COUNT };

enum { OLD_ID_SIZE = 16 }; /* Of a node, a cluster or a large value. */

/* What the files show about commits that the store no longer has. */
enum old_loss {
    OLD_LOSS_NONE,
    OLD_LOSS_UNSYNCED, /* A power failure has left a gap among commits that were never synced. */
    OLD_LOSS_SYNCED,   /* Commits that may have been acknowledged are missing. */
};

struct old_store {
    const char *directory; /* Borrowed. */
    uint8_t format;
    uint8_t node_id[OLD_ID_SIZE], cluster_id[OLD_ID_SIZE];
    struct bytes initial_ids; /* The node ids of the initial members, by member number. */
    uint64_t commit;          /* The number of the last one. Each start of the node raises it. */
    enum old_loss loss;
    /* Private. */
    int lock;
    struct rocksdb_t *db;
    struct rocksdb_column_family_handle_t *families[OLD_FAMILIES_COUNT];
    struct rocksdb_readoptions_t *read_options;
    struct arena arena;
};

/* A position in one family. */
struct old_cursor {
    struct rocksdb_iterator_t *iterator;
    struct bytes key, value; /* Valid until the cursor moves. The key is empty at the end. */
    bool has_failed;         /* The end has come early, because a file is unreadable. */
};

/* Open the store in a data directory. Return NULL after printing an error if it is missing, in use,
 * unreadable, of another format, or not that of a member. */
struct old_store *old_store_new(const char *directory);
/* Close a store, which must have no cursor. NULL is allowed. */
void old_store_free(struct old_store *store);
/* Set `*value` to a copy of a record in `arena`, which is empty if there is none. Return false if a
 * file is unreadable. */
MUST_CHECK bool old_store_get(const struct old_store *store, enum old_family family,
                              struct bytes key, struct arena *arena, struct bytes *value);
/* Print that `what` is damaged in the store, and what to do. Return false. */
bool old_store_refuse_damage(const struct old_store *store, const char *what);

/* Initialize a cursor, which has no position until old_cursor_seek. */
void old_cursor_init(struct old_cursor *cursor, const struct old_store *store,
                     enum old_family family);
/* Free a cursor's memory. */
void old_cursor_release(struct old_cursor *cursor);
/* Move to the first key at or after `key`. */
void old_cursor_seek(struct old_cursor *cursor, struct bytes key);
/* Move to the first stored key of `slot` or a later one. Return true if it is before `end_slot`. */
bool old_cursor_seek_slots(struct old_cursor *cursor, uint16_t slot, uint16_t end_slot);
/* Move to the next key. The cursor must not be at the end. */
void old_cursor_next(struct old_cursor *cursor);
