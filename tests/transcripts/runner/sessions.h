/* tests/transcripts/runner/sessions.h - a client with a session wanders about a cluster whose
 * network fails.
 *
 * Random scripts of tests/lib/transcript.h: it writes ever higher numbers, counts on, sets times to
 * live and reads, at another node each time and with R and W of 1 or 2, while others count. It must
 * never read less than it has written or read before. */
#pragma once

#include <stdbool.h>

/* Seeds 1 to `seeds`. Print the first story that breaks the promise, and return false. */
bool sessions_hold(unsigned seeds);
/* Stories without faults, at default quorums: they are the same to the message and millisecond for
 * a client that has a session as for one that has none. */
bool sessions_are_free(unsigned seeds);
