/* quorum/vnode/orphan_set.h - dots that wait for orphan resolution. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "base/map.h"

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
void orphan_set_init(struct orphan_set *orphans, struct vnodes *vnodes);
void orphan_set_release(struct orphan_set *orphans);
/* Note what the object names and neither our clock nor `theirs` has. NULL: the vnode is READY, or
 * nothing is noted. */
void orphan_set_note(struct orphan_set *orphans, struct bytes key, const struct object *object,
                     const struct dotset *theirs);
/* Other owners are there, or READY, than before: what could not be settled may be now. */
void orphan_set_retry(struct orphan_set *orphans);
/* Something is stored here that is in no clock, as far as is known. */
bool orphan_set_has_any(const struct orphan_set *orphans);
/* Some seconds have passed since: what an earlier life had sent has arrived, or is lost. */
bool orphan_set_is_quiet(const struct orphan_set *orphans);
/* Call `resolver` for a bounded number of keys whose orphans are due. */
void orphan_set_resolve_due(struct orphan_set *orphans, struct orphan_resolver resolver);
