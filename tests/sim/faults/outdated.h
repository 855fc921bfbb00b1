/* tests/sim/faults/outdated.h - makes one disk return earlier states of its records.
 *
 * An LSM store does that when it loses the newest version or the deletion of a record. The earlier
 * state has a valid checksum, and the rest of the store is current. */
#pragma once

#include "base/bytes.h"

struct sim;

enum { OUTDATED_RECORDS_MAX = 32 };

/* The earlier states. Their bytes are in the arena of the invariants. */
struct sim_outdated {
    struct {
        struct bytes key, record;
    } earlier[OUTDATED_RECORDS_MAX];
    unsigned count;
};

/* Remember some records of one node, or kill that node and put such records back. Clients must not
 * notice, so nothing is put back unless the other nodes have all writes of that node. */
void outdated_inject(struct sim *sim);
