/* txn/commit/absence.h - identifies the delete that made a key absent, for WATCH.
 *
 * WATCH must notice a missing key that is created and deleted again. The key then has a tombstone
 * of a higher rank, but tombstone GC removes that within seconds. Each replica therefore remembers
 * the ranks of the tombstones that it has collected, in a hash table of a fixed size. Where the
 * table may have lost a rank, it reports until when it may have, and a watch from before that time
 * fails. */
#pragma once

#include "txn/commit/record.h"

struct env;
struct txn_absence_slot;
struct vnodes;

struct txn_absences {
    struct env *env;
    struct vnodes *vnodes;
    struct txn_absence_slot *slots; /* NULL until the first tombstone is collected. */
    uint64_t *since_ns; /* By partition: earlier collections are unknown. 0: there were none. */
};

/* Initialize an empty table, which observes `vnodes` from now on. */
void txn_absences_init(struct txn_absences *absences, struct vnodes *vnodes);
/* Free the table. */
void txn_absences_release(struct txn_absences *absences);
/* Record that the node begins to serve. What an earlier process collected is unknown. */
void txn_absences_serve(struct txn_absences *absences);
/* Set `stamp` and `collected_ms` of `record`, which is the absent record that `object` shows. */
void txn_absences_describe(const struct txn_absences *absences, const struct object *object,
                           struct txn_record *record);
