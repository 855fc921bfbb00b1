/* tests/sim/check/caches.h - clients with a cache, and the check that no stale entry stays.
 *
 * Each client turns CLIENT TRACKING on in a random mode, stores what it reads, and drops what is
 * invalidated. The clients read and write one key for a few milliseconds. Later they write it
 * only while it is cached, so that few writes can hide a lost invalidation. A client with BCAST
 * reads each key that is announced. Three things are checked:
 *
 *   - An error needs a fault (refusals.h).
 *   - An entry is gone two seconds after a later SET or APPEND of its key was acknowledged.
 *   - After the recovery, every entry equals the value of its key. */
#pragma once

#include "base/bytes.h"
#include "tests/sim/world/client.h"

/* The network knows the connections of these clients by the indexes from here on. */
enum { CACHES_FIRST_CLIENT = CLIENTS_MAX };

/* Start the clients, if the run has them. */
void caches_begin(struct sim *sim);
/* Cancel their events and free their memory. */
void caches_release(struct sim *sim);
/* Handle the opening of the connection with the client index `index`. */
void caches_on_open(struct sim *sim, unsigned index);
/* Handle the bytes that it has received. */
void caches_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
/* Handle its end. */
void caches_on_closed(struct sim *sim, unsigned index);
/* Compare the caches with the converged cluster, fail the run if needed, and disconnect. */
void caches_check(struct sim *sim);
