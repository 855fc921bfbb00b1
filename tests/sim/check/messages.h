/* tests/sim/check/messages.h - publishers and subscribers, and the check of guarantee 19.
 *
 * Every node except the one that fails has a subscriber and a publisher. The publishers run a
 * script that increments one of a few keys and publishes the result. They also take turns to
 * PUBLISH the next number of a further series, each after the reply to the last. The node that
 * fails has two publishers that only run the script. Checked are:
 *
 *   - Every subscriber receives each series in ascending order. A message of the node that fails
 *     may be late only if another node has taken it for down since its command was sent. Any
 *     message may be late if a replica of its key has restarted since then.
 *   - Every subscriber receives all messages of the other nodes.
 *   - PUBLISH counts all subscribers.
 *   - No command of the other nodes fails. */
#pragma once

#include "base/bytes.h"

struct sim;

/* The network knows the connections of these clients by the indexes from here on. */
enum { MESSAGES_FIRST_CLIENT = 2000 };

/* Start the clients, if the run has them. */
void messages_begin(struct sim *sim);
/* Cancel their events and free their memory. */
void messages_release(struct sim *sim);
/* Handle the opening of the connection with the client index `index`. */
void messages_on_open(struct sim *sim, unsigned index);
/* Handle the bytes that it has received. */
void messages_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
/* Handle its end, which fails the run unless its node is the one that fails. */
void messages_on_closed(struct sim *sim, unsigned index);
/* Fail the run unless all replies and messages have arrived, and disconnect. */
void messages_check(struct sim *sim);
