/* tests/sim/check/users.h - checks that a node serves only with the users of the cluster.
 *
 * A few clients move between the nodes. They create users with passwords, or run a script and then
 * list the node's users. If the node has run the script, its list must have every user whose
 * creation was acknowledged before the node started, or more than ten seconds before the script
 * was sent. That fails if a change is lost, and if a node that is cut off serves for too long. */
#pragma once

#include "base/bytes.h"

struct sim;

/* The network knows the connections by the indexes from here. */
enum { USERS_FIRST_CLIENT = 6000 };

/* Start the clients, if the run has them. They disconnect when the faults end. */
void users_begin(struct sim *sim);
/* Cancel their events and free their memory. */
void users_release(struct sim *sim);
/* Record that the connection with the client index `index` has opened or ended. */
void users_on_change(struct sim *sim, unsigned index, bool is_open);
/* Handle the bytes that it has received, and fail the run if a list lacks a user. */
void users_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
