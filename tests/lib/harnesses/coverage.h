/* tests/lib/harnesses/coverage.h - counts how often one coverage mark (base/coverage.h) is reached.
 */
#pragma once

#include <stdint.h>

#include "base/coverage.h"

/* Count the mark `name` from now on, starting at zero; NULL counts none. The string is borrowed
 * until the next call. */
void coverage_watch(const char *name);
/* Return how often the watched mark has been reached. */
uint64_t coverage_hits(void);
