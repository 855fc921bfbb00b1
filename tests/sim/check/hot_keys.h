/* tests/sim/check/hot_keys.h - writers that change one key at a steady rate, and its readers.
 *
 * The other clients of a run wait for their replies, so they all end up behind a starving request,
 * which then succeeds. These writers follow a clock instead, and send several writes in the time of
 * one round. A run has one kind of key, such as a string, a counter or siblings. Its readers send
 * reads, transactions and scans through all nodes. Four things are checked:
 *
 *   - refusals.h judges every reply. The writers go on until the last reader has been answered.
 *   - A plain read takes a bounded number of rounds.
 *   - Transfers and membership changes end although the writers go on.
 *   - A GET in the linearizable database reflects the writes that were acknowledged before it. */
#pragma once

#include "base/bytes.h"

struct sim;

enum {
    HOT_KEYS_FIRST_CLIENT = 5000, /* The network knows the connections by the indexes from here. */
    HOT_KEYS_DATABASE = 3,
    HOT_KEYS_QUORUM_DATABASE = 4,
    HOT_KEYS_LARGE_BYTES = 4096, /* The option `large-value-bytes` of these runs. */
};

/* Start the clients, if the run has them. */
void hot_keys_begin(struct sim *sim);
/* After the faults, run until nothing waits for the writers any more, and stop them. */
void hot_keys_finish(struct sim *sim);
/* Cancel the event and free the memory. */
void hot_keys_release(struct sim *sim);
/* Handle the opening of the connection of client `index`. */
void hot_keys_on_open(struct sim *sim, unsigned index);
/* Handle the bytes that it has received. */
void hot_keys_on_bytes(struct sim *sim, unsigned index, struct bytes bytes);
/* Handle the end of its connection. */
void hot_keys_on_closed(struct sim *sim, unsigned index);
