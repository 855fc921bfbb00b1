#include "tests/lib/harnesses/coverage.h"

#include <string.h>

static const char *watched;
static uint64_t hits;

void coverage_watch(const char *name)
{
    watched = name;
    hits = 0;
}

void coverage_count(const char *name, bool reached)
{
    hits += reached && watched != NULL && strcmp(name, watched) == 0;
}

uint64_t coverage_hits(void)
{
    return hits;
}
