/* tests/sim/check/ranges.h - clients that scan and flush a database while others rename its keys.
 *
 * The database is empty, or has the counter p and one key, whose name is t and the value of p. Each
 * script keeps that true, so a script that sees anything else was not isolated. The clients move
 * the key, create both keys, compare p with KEYS, SCAN and DBSIZE, and flush in a script. The first
 * one also sends plain flushes. In half of the runs, they compete for a single seat instead. */
#pragma once

#include "base/bytes.h"

struct sim;

/* The network knows the connections by the indexes from here. */
enum { RANGES_FIRST_CLIENT = 1500 };

/* Start the clients, if the run has them. */
void ranges_begin(struct sim *sim);
/* Cancel their events and free their memory. */
void ranges_release(struct sim *sim);
/* Handle the opening of a connection, the bytes that it has received, and its end. */
void ranges_on_open(struct sim *sim, unsigned index);
void ranges_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
void ranges_on_closed(struct sim *sim, unsigned index);
