/* tests/transcripts/runner/sessions.h - randomised tests of session guarantees.
 *
 * In each random script (tests/lib/harnesses/transcript.h), a client moves its session between
 * nodes while links and nodes fail. The client writes increasing numbers, increments, sets TTLs and
 * reads, with R and W of 1 or 2. It must never read less than it has already written or read. */
#pragma once

/* Run seeds 1 to `seeds`. Print the first script that violates the guarantee, and return false. */
bool sessions_hold(unsigned seeds);
/* Return whether a session adds no message and no delay at the default quorums, in fault-free
 * scripts for seeds 1 to `seeds`. Print the first difference. */
bool sessions_are_free(unsigned seeds);
