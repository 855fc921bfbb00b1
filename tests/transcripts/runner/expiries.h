/* tests/transcripts/runner/expiries.h - checks that an expired value never reappears.
 *
 * Random scripts (tests/lib/harnesses/transcript.h) read expiring values through random nodes,
 * while links fail and wall clocks jump by up to max-clock-drift-ms. */
#pragma once

/* Run seeds 1 to `seeds`. Print the first script in which a value reappears, and return false. */
bool expiries_hold(unsigned seeds);
