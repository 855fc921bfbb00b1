/* tests/sim/stories.h - the other checker of known bugs: do the stories of tests/transcripts go
 * otherwise with one? For bugs that need one exact order of things, which swarms meet too rarely.
 */
#pragma once

#include "base/base.h"

/* Whether transcripts-mutants, which lies beside `program` (argv[0]), tells some story otherwise
 * with this bug, or none ("") switched on. False as well when there is no such program. */
bool stories_differ(const char *program, const char *mutant);
