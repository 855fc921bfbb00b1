/* base/mutant.h - the switch for the known bugs that tests/mutants/list.h lists.
 *
 * A mutant reintroduces a known bug, to prove that the tests detect it. Test programs built with
 * -DRINGFORT_MUTANTS enable one mutant at a time. Without that definition MUTANT() is the constant
 * false, so the release binary contains no mutant.
 *
 *     if (!MUTANT(low_timestamp)) {
 *         timestamp = MAX(timestamp, seen);
 *     }
 *
 * In production code, MUTANT() only switches off a guard. A mutant that needs wrong code of its own
 * is a patch in tests/mutants/, which the build applies to a copy of the file. */
#pragma once

#ifdef RINGFORT_MUTANTS
#include "tests/mutants/list.h"
extern enum mutant mutant_on; /* The enabled mutant. The test program defines it. */
#define MUTANT(name) (mutant_on == MUTANT_##name)
#else
#define MUTANT(name) (0)
#endif
