/* tests/lib/fakes/memory.h - a deterministic in-memory store with fault injection.
 *
 * The store models a node's disk, so it outlives the simulated process: memory_crash ends a process
 * and memory_reopen starts the next. A commit is visible at once and durable after a sync. A crash
 * can lose the newest unsynced commits.
 *
 * The store is single-threaded and has no clock or random source. The caller supplies the numbers
 * that select each fault, and simulates latency. */
#pragma once

#include "storage/storage.h"

struct prng;

/* Return an empty store. storage_close frees it and all its data. */
struct storage *memory_new(void);

/* What a crash loses besides the open batch. */
enum memory_crash {
    MEMORY_CRASH_PROCESS, /* kill -9: nothing, because the kernel has every commit. */
    MEMORY_CRASH_POWER,   /* Worst-case power failure: every unsynced commit. */
    /* Power failure: a random prefix of the unsynced commits survives, possibly ending with a
     * commit that failed. */
    MEMORY_CRASH_PREFIX,
    /* The disk ignored fsync: all unsynced commits, and a random number of the synced ones retained
     * by memory_keep_history. */
    MEMORY_CRASH_LOST_SYNC,
};

struct memory_loss {
    uint64_t kept;        /* Unsynced commits that survived. */
    uint64_t lost;        /* Unsynced commits that were lost. */
    uint64_t lost_synced; /* Synced commits that were lost (MEMORY_CRASH_LOST_SYNC only). */
};

/* Simulate a crash and return what was lost. Until memory_reopen, only storage_stats, storage_close
 * and another crash (a power failure after kill -9) are allowed. */
struct memory_loss memory_crash(struct storage *storage, enum memory_crash how, uint64_t random);
/* Open the store for a new process. This discards the open batch, clears failures, armed faults and
 * counters, and makes all surviving commits durable. Corrupt entries stay corrupt. */
void memory_reopen(struct storage *storage);
/* Erase all data, as if the disk had been replaced, and reopen the store. */
void memory_wipe(struct storage *storage);
/* Retain undo information for the last `commits_max` synced commits. The default is 0. */
void memory_keep_history(struct storage *storage, uint64_t commits_max);
/* Return the number of commits that a power failure could lose. */
uint64_t memory_unsynced(const struct storage *storage);
/* Like storage_sync, but make only the oldest `count` of those commits durable. */
MUST_CHECK enum err memory_sync_oldest(struct storage *storage, uint64_t count);

/* -- Fault injection. `nth` is 1 for the next call; 0 disarms the fault. */

/* Make the nth get or scan fail once with `err`, which is ERR_IO or ERR_CORRUPT. */
void memory_fail_read(struct storage *storage, uint64_t nth, enum err err);
/* Make the nth non-empty commit fail, along with every later commit and sync. */
void memory_fail_commit(struct storage *storage, uint64_t nth);
/* Make the nth sync fail, along with every later commit and sync. */
void memory_fail_sync(struct storage *storage, uint64_t nth);
/* Make gets from STORAGE_TIER_MEMORY return ERR_WOULD_BLOCK with probability 1 / `one_in` (0:
 * never). `prng` is borrowed until the next memory_miss or memory_reopen. */
void memory_miss(struct storage *storage, struct prng *prng, uint64_t one_in);

enum memory_corruption {
    MEMORY_CORRUPT_BIT,        /* One bit of the value flips, undetected by the storage engine. */
    MEMORY_CORRUPT_UNREADABLE, /* Every get or scan that reaches the entry returns ERR_CORRUPT. */
    MEMORY_CORRUPT_LOST,       /* The entry is silently lost: gets and scans skip it. */
};

/* Corrupt one entry until it is next written. `random` selects the bit to flip. Return false if the
 * key does not exist or there is no bit to flip. */
bool memory_corrupt(struct storage *storage, enum storage_family family, struct bytes key,
                    enum memory_corruption how, uint64_t random);
/* Set *key to the key at index `random` modulo the key count, borrowed until the next write. Return
 * false if the family is empty. */
bool memory_pick(const struct storage *storage, enum storage_family family, uint64_t random,
                 struct bytes *key);

/* -- Inspection for checkers. Injected read faults do not apply. */

/* Return true if `key` exists, and no power failure can remove it. */
bool memory_is_durable(const struct storage *storage, enum storage_family family, struct bytes key);
/* Return the number of keys in `family`. */
uint64_t memory_keys(const struct storage *storage, enum storage_family family);
/* Return the total size of the keys and values in `family`. */
uint64_t memory_bytes(const struct storage *storage, enum storage_family family);
/* Call `visit` for every entry in key order. `visit` must not write to the store. */
void memory_for_each(const struct storage *storage, enum storage_family family,
                     void (*visit)(void *context, struct bytes key, struct bytes value),
                     void *context);
/* Like memory_for_each for STORAGE_DATA, but append each separate payload to its metadata, in a
 * copy from `arena`, instead of visiting it. */
void memory_for_each_record(const struct storage *storage, struct arena *arena,
                            void (*visit)(void *context, struct bytes key, struct bytes value),
                            void *context);
/* Return the key of the record to which a key of STORAGE_DATA belongs, allocated from `arena`. */
struct bytes memory_record_key_of(struct bytes key, struct arena *arena);
/* Return true if a drop of `slots` deletes this key of STORAGE_DATA. */
bool memory_is_dropped(const struct storage_drop *slots, struct bytes key);
