/* tests/sim/check/subscriptions.h - checks that a confirmed subscription misses no message.
 *
 * A client of a healthy node subscribes to one new channel after another. A client of the node that
 * fails publishes consecutive numbers, on the channel that was confirmed last or on the first. Two
 * numbers that arrive on the same connection between these nodes must have no gap. */
#pragma once

#include "base/bytes.h"

struct sim;

/* The network knows the connections of these clients by the indexes from here on. */
enum { SUBSCRIPTIONS_FIRST_CLIENT = 2500 };

/* Start the clients, if the run has a node that fails alone. They disconnect when the faults end.
 */
void subscriptions_begin(struct sim *sim);
/* Cancel their events and free their memory. */
void subscriptions_release(struct sim *sim);
/* Record that the connection with the client index `index` has opened or ended. */
void subscriptions_on_change(struct sim *sim, unsigned index, bool is_open);
/* Handle the bytes that it has received, and fail the run at a gap. */
void subscriptions_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
