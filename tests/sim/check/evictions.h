/* tests/sim/check/evictions.h - clients of databases with a limit, and the check of eviction.
 *
 * The cluster has a volatile policy. Two databases, of which one has consistency = quorum, have
 * room for a few keys. A third is above its limit with any key, but has the policy noeviction, like
 * all others. The clients write new keys with a TTL, and overwrite some without one, which races
 * with their eviction. Checked are:
 *
 *   - A key that was overwritten, or that is in the third database, is found by a later read.
 *   - An error needs a fault (refusals.h), unless it is -OOM for a write while the keys without a
 *     TTL may exceed the limit. Every command gets a reply.
 *   - After the faults, every node has the same figures, and no database is above its limit unless
 *     it has no key left to evict. */
#pragma once

#include "base/bytes.h"

struct options;
struct sim;

/* The network knows the connections of these clients by the indexes from here on. */
enum { EVICTIONS_FIRST_CLIENT = 3000 };

/* Set the limits and policies in the options of a node, if the run has these clients. */
void evictions_configure(const struct sim *sim, struct options *options);
/* Start the clients, if the run has them. */
void evictions_begin(struct sim *sim);
/* Cancel their events and free their memory. */
void evictions_release(struct sim *sim);
/* Handle the opening of the connection with the client index `index`. */
void evictions_on_open(struct sim *sim, unsigned index);
/* Handle the bytes that it has received. */
void evictions_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
/* Handle its end. */
void evictions_on_closed(struct sim *sim, unsigned index);
/* Fail the run unless the sizes settle within the limits, and disconnect. */
void evictions_check(struct sim *sim);
