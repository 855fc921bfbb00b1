/* quorum/hints/hint_report.h - what a node tells the other members and the operator about hints. */
#pragma once

#include "base/base.h"

enum { HINT_DELAY_MEMBERS_MAX = 16 };

/* The members for which a node's vnodes keep their tombstones (hint_query.h). */
struct hint_delay {
    uint16_t count;
    uint16_t members[HINT_DELAY_MEMBERS_MAX]; /* The first of them; unused entries are 0. */
};

struct hint_report {
    uint64_t pending_count; /* The hints that the node stores. */
    bool is_nearly_full;    /* They take at least HINT_WARNING_PERCENT of hint-bytes-max. */
    struct hint_delay delay;
};

enum { HINT_WARNING_PERCENT = 80 };
