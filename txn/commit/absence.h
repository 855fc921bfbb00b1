/* txn/commit/absence.h - identifies the delete that made a key absent, for WATCH.
 *
 * Suppose that a client watches a key that does not exist, and that another client creates the key
 * and deletes it again. The key is absent as before, but EXEC must fail. The new tombstone shows
 * the change by its higher rank, but tombstones are collected within seconds.
 *
 * Each replica therefore remembers the ranks of the tombstones that it has collected, in a hash
 * table of a fixed size. A flush leaves no tombstone of the key, so the table takes the rank of the
 * version that it has removed.
 *
 * A rank can be lost, when another key takes its place or the node restarts.
 * For a key that is not in the table, the replica reports the latest time at which it may have
 * collected a tombstone that it has forgotten. If the WATCH is older than that, EXEC fails. */
#pragma once

#include "txn/commit/record.h"

struct env;
struct txn_absence_slot;
struct vnodes;

struct txn_absences {
    struct env *env;
    struct vnodes *vnodes;
    struct txn_absence_slot *slots; /* NULL until the first tombstone is collected. */
    /* By partition: the time when this node started or copied it. The tombstones that were
     * collected earlier are unknown. It is 0 if the partition had no writes then. */
    uint64_t *since_ns;
};

/* Initialize an empty table, which observes `vnodes` from now on. */
void txn_absences_init(struct txn_absences *absences, struct vnodes *vnodes);
/* Free the table. */
void txn_absences_release(struct txn_absences *absences);
/* Record that the node begins to serve. What an earlier process collected is unknown. */
void txn_absences_serve(struct txn_absences *absences);
/* Complete `record`, which is the absent record that `object` shows. Its `stamp` gets the rank of
 * the last delete, or zero if that is unknown. Its `collected_ms` becomes the latest Unix ms at
 * which that tombstone can have been collected, or INT64_MAX if it is still stored. */
void txn_absences_describe(const struct txn_absences *absences, const struct object *object,
                           struct txn_record *record);
