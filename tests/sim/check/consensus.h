/* tests/sim/check/consensus.h - randomised test of ring/membership/paxos.h without nodes.
 *
 * Proposals rarely compete in a full cluster, but here they always do. Messages are lost,
 * duplicated and reordered, acceptors restart from their durable state, and proposers restart with
 * a new run id. The test takes microseconds, so every simulator run begins with it. */
#pragma once

#include <stdint.h>

/* Run the test for `seed`. Return false if two different values were chosen. */
bool consensus_check(uint64_t seed);
