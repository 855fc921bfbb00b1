/* tests/transcripts/runner/mutants.c - enables the mutant that RINGFORT_MUTANT names, if it is set.
 *
 * The file is linked into transcripts-mutants and ringfort-crash-mutants. */
#include "base/base.h"
#include "base/mutant.h"

#include <stdlib.h>
#include <string.h>

enum mutant mutant_on = MUTANT_none;

__attribute__((constructor)) static void mutant_choose(void)
{
    static const char *const NAMES[] = {
#define X(name, guarantee, guard) [MUTANT_##name] = #name,
        MUTANT_LIST(X) MUTANT_DISK_LIST(X) MUTANT_TXN_LIST(X) MUTANT_CONVERGENT_LIST(X)
#undef X
    };
    const char *wanted = getenv("RINGFORT_MUTANT");
    for (size_t i = 0; wanted != NULL && i < ARRAY_COUNT(NAMES); i++) {
        if (NAMES[i] != NULL && strcmp(NAMES[i], wanted) == 0) {
            mutant_on = (enum mutant)i;
        }
    }
    ASSERT(wanted == NULL || mutant_on != MUTANT_none);
}
