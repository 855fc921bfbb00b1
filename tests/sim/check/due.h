/* tests/sim/check/due.h - checks that the due index leads to every value that will expire. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct sim;

/* Return true if each node will visit each of its values with a TTL: the key has an entry that
 * the cursor of its queue has not passed, and which is still to come unless the value is overdue.
 * Likewise, the hash fields whose TTL has ended must be gone, and the others must have an entry.
 * Otherwise describe a difference in `detail`. */
bool expiries_are_indexed(struct sim *sim, char *detail, size_t detail_size);
/* Return the ms for which some node will still keep values that have expired by its wall clock. */
uint64_t due_unconfirmed_ms(const struct sim *sim);
