/* quorum/vnode/quarantine.h - the set of records that cannot be read.
 *
 * Discarding such a record makes the key absent, and a dot set that covers the record's versions
 * would then tell other replicas that they were deleted. Records are therefore discarded in the
 * same batch that resets the vnode's dot set, and a partition transfer restores them. The set is
 * bounded and is not stored. */
#pragma once

#include "base/bytes.h"
#include "base/map.h"

struct dotset;
struct env;
struct message_key;
struct object;
struct summary;
struct vnodes;

/* The records that cannot be read. */
struct quarantine {
    struct env *env;
    struct vnodes *vnodes;
    struct summary *summary;

    struct map records; /* By the hash of the key. */
};

/* Initialize an empty set. */
void quarantine_init(struct quarantine *quarantine, struct summary *summary);
/* Free all entries. */
void quarantine_release(struct quarantine *quarantine);
/* Add a copy of `key`, whose record a scan could not read. A full set ignores the key. */
void quarantine_add(struct quarantine *quarantine, struct bytes key);
/* Return true if `key` is in the set. */
bool quarantine_has(const struct quarantine *quarantine, struct bytes key);
/* Release `key` from the set, if it is there, because its record has been rewritten. */
void quarantine_on_saved(struct quarantine *quarantine, struct bytes key);
/* At the only replica of a quarantined key, merge the copy of the leaving member `leaver`
 * (`theirs`, with dot set `vector`) with the copies received so far. `together` gets the result, in
 * the step's arena. Return true once all leaving members have contributed. */
bool quarantine_gather(struct quarantine *quarantine, uint16_t leaver,
                       const struct message_key *theirs, const struct dotset *vector,
                       struct object *together);
/* Discard the copies gathered for a partition, because its replicas have changed. */
void quarantine_on_replicas(struct quarantine *quarantine, uint16_t partition);
/* Take `key` out of the set. A key from quarantine_keys is invalid afterwards. */
void quarantine_remove(struct quarantine *quarantine, struct bytes key);
/* Return the quarantined keys of a partition, in the step's arena, and set `count`. */
struct bytes *quarantine_keys(struct quarantine *quarantine, uint16_t partition, size_t *count);
