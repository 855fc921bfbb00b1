/* tests/sim/check/scans.h - a client that scans its own keys while it changes them.
 *
 * The client sends one command at a time, so it knows the state of each key unless a write was
 * uncertain. Between two calls of SCAN it sets, deletes and retypes keys, and it often moves to
 * another node. Three things are checked, with and without MATCH and TYPE:
 *
 *   - A reply has no key that was absent, or did not pass the filter, when the call was sent.
 *   - A full scan, or KEYS, returns every key that passed the filter throughout.
 *   - It returns no key twice.
 *
 * With the profile `changes`, the client does not scan, and runs the consumer of changes.h. */
#pragma once

#include "base/bytes.h"

struct sim;

/* The network knows the client's connection by this index, which follows those of the caches. */
enum { SCANS_CLIENT = 1000 };

/* Start the client, if the run has it. */
void scans_begin(struct sim *sim);
/* Cancel its events and free its memory. */
void scans_release(struct sim *sim);
/* Return true if the client has yet to delete its consumer. */
bool scans_have_consumer(const struct sim *sim);
/* Handle the opening of its connection. */
void scans_on_open(struct sim *sim);
/* Handle the bytes that it has received. */
void scans_on_bytes(struct sim *sim, struct bytes bytes);
/* Handle the end of its connection. */
void scans_on_closed(struct sim *sim);
