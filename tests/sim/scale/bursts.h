/* tests/sim/scale/bursts.h - checks that an overload ends when its cause does.
 *
 * Each scenario measures the capacity of a cluster with slow disks, in virtual time. Clients then
 * offer half of it, three times as much for five seconds, and half of it again. They give up after
 * a timeout, and try each request three times. The checks are:
 *
 *   - A part of the capacity is used for requests that end in time, also during the burst.
 *   - 99% of the requests that begin two seconds after the burst, or later, succeed.
 *   - Nothing is refused before the burst, a refused write is not applied, and the node stays
 * ready.
 *   - A pipeline is never refused.
 *   - A fixed number of clients that wait for their replies are not refused, except near a burst.
 */
#pragma once

#include "base/base.h"

/* Run the scenarios and print their figures. Return false after the first one that fails. */
bool bursts_run(uint64_t seed);
