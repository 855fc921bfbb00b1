/* quorum/vnode/orphan_set.h - dots that a stored record names and no dot set contains.
 *
 * A dot enters dot sets only with its own replicated write. If the coordinator fails or loses data
 * after read repair has spread the version, the version is an orphan: no dot log will ever send it,
 * and as a tombstone it could never be collected. A residual dot can be orphaned in the same way.
 *
 * A replica records each such dot when it stores it, and resolves those that are still in no dot
 * set after a few seconds (`settle` in model/partition_model.py). Resolution first repairs all
 * replicas, like a read. If all replicas have responded with the same versions and no dot set
 * contains the dot, the resolver adds it to its own dot set and log, and anti-entropy spreads it.
 * Versions that only the lost write would have replaced may reappear, which is safe because that
 * write was never acknowledged.
 *
 * No dot is resolved while its issuer is a replica and is down, because the issuer may return with
 * the write. The set is bounded. Its keys are in the journal, so that a start finds them. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "base/map.h"

struct dot;
struct dotset;
struct env;
struct object;
struct vnodes;

/* Starts the resolution of one key. The key is borrowed. */
struct orphan_resolver {
    void (*resolve)(void *context, struct bytes key);
    void *context;
};

/* Dots that a stored record names and no dot set is known to contain. */
struct orphan_set {
    struct env *env;
    struct vnodes *vnodes;

    struct list notes;
    struct map by_dot; /* The notes, by a hash of partition, dot and kind. */
    size_t bytes;      /* The total size of their keys. */
    uint64_t moved_ns; /* When a replica last became available or unavailable. */
};

/* Remove the orphans of `key` that `object`, its current record, no longer names. */
void orphan_set_prune(struct orphan_set *orphans, struct bytes key, const struct object *object);
/* Initialize an empty set. */
void orphan_set_init(struct orphan_set *orphans, struct vnodes *vnodes);
/* Free all entries. */
void orphan_set_release(struct orphan_set *orphans);
/* Record the dots of `object` that neither the vnode's dot set nor `theirs` contains, and counters
 * that need compaction. If `theirs` is NULL, nothing is recorded during a partition transfer. In
 * any case, dots outside the dot set are passed to vnode_note_stored. */
void orphan_set_note(struct orphan_set *orphans, struct bytes key, const struct object *object,
                     const struct dotset *theirs);
/* Add all keys to the journal again, for a checkpoint. */
void orphan_set_add_to_journal(const struct orphan_set *orphans);
/* Reset the backoff of all entries, because the available replicas have changed. */
void orphan_set_retry(struct orphan_set *orphans);
/* Return true if a recorded dot is still missing from its vnode's dot set, or if the set is
 * full. */
bool orphan_set_has_any(const struct orphan_set *orphans);
/* Call `visit`, unless it is NULL, for each recorded dot that is still missing from its vnode's dot
 * set. Return their number. */
size_t orphan_set_for_each(const struct orphan_set *orphans,
                           void (*visit)(void *context, struct dot dot, struct bytes key),
                           void *context);
/* Return one flag per slot of a partition, in the step's arena: a recorded dot of that slot is
 * still missing from the vnode's dot set. */
const bool *orphan_set_slots(const struct orphan_set *orphans, uint16_t partition);
/* Return true if the last orphan_set_retry was long enough ago that messages from a member's
 * earlier process have arrived or are lost. */
bool orphan_set_is_quiet(const struct orphan_set *orphans);
/* Call `resolver` for a bounded number of keys whose orphans are due. Return true if the bound was
 * reached, so that more may be due. */
bool orphan_set_resolve_due(struct orphan_set *orphans, struct orphan_resolver resolver);
