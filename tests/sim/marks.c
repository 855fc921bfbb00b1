#include "tests/sim/marks.h"

static const struct {
    const char *name, *description;
} MARKS[] = {
#define X(name, description) {#name, description},
    MARK_LIST(X)
#undef X
};

const char *mark_name(enum mark mark)
{
    ASSERT(mark < MARKS_COUNT);
    return MARKS[mark].name;
}

const char *mark_description(enum mark mark)
{
    ASSERT(mark < MARKS_COUNT);
    return MARKS[mark].description;
}
