/* tests/transcripts/runner/expiries.h - values expire while clocks differ: what is gone stays gone.
 *
 * Random scripts of tests/lib/transcript.h: values that end soon are read through any node, whose
 * clocks differ by up to max-clock-drift-ms and are set, while the network fails. */
#pragma once

#include <stdbool.h>

/* Seeds 1 to `seeds`. Print the first story that shows a value again, and return false. */
bool expiries_hold(unsigned seeds);
