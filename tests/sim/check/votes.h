/* tests/sim/check/votes.h - ring/paxos.h alone: several proposers, few voters, one number.
 *
 * Whole nodes rarely want different things at the same time. Here they always do, messages are
 * lost, repeated and late, voters restart with what was durable, proposers as somebody new; and all
 * takes microseconds, so that every run of the simulator begins with it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Return false when two values were chosen. */
bool votes_agree(uint64_t seed);
