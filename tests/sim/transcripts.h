/* tests/sim/transcripts.h - runs the transcripts against a mutant.
 *
 * Transcripts kill the mutants that need one exact order of events, which random runs rarely
 * produce. */
#pragma once

#include "base/base.h"

/* Return whether any transcript fails with `mutant` enabled ("" enables none). The function runs
 * transcripts-mutants from the directory of `program` (argv[0]), and returns false if that program
 * is missing. */
bool transcripts_differ(const char *program, const char *mutant);
