/* ring/region.h - the region of a member, and the number of replicas that each region holds.
 *
 * A member's region is the part of its rack before the first slash. A rack without a slash is in
 * the region "default". A member keeps its region for life. Pure. */
#pragma once

#include "base/bytes.h"

enum {
    REGION_NAME_SIZE = 64,
    REGION_REPLICAS_MAX = 9, /* In all regions together. This also limits the number of regions. */
    REGION_COUNTS_TEXT_SIZE = REGION_REPLICAS_MAX * (REGION_NAME_SIZE + 2),
};

#define REGION_DEFAULT "default"

/* The replicas of each partition by region, as in "eu=3,tie=1,us=3". The items are sorted by name
 * and unused bytes are zero. Without items, placement ignores regions. */
struct region_counts {
    uint8_t count;
    struct region_count {
        char name[REGION_NAME_SIZE];
        uint8_t n; /* At least 1. */
    } items[REGION_REPLICAS_MAX];
};

/* Return the region of `rack`. The result points into `rack` or is a constant. */
struct bytes region_of(const char *rack);
/* Return whether two racks are in the same region. */
bool region_is_same(const char *rack, const char *other_rack);

/* Parse text such as "eu=3,us=3,tie=1". Return NULL, or a static message that says what is wrong,
 * in which case *out is unchanged. */
MUST_CHECK const char *region_counts_parse(struct bytes text, struct region_counts *out);
/* Write `counts` in the syntax of region_counts_parse, and return `text`. */
const char *region_counts_format(const struct region_counts *counts,
                                 char text[REGION_COUNTS_TEXT_SIZE]);
/* Return whether both have the same regions and counts. */
bool region_counts_equal(const struct region_counts *a, const struct region_counts *b);
/* Return the index of the item for the region of `rack`, or -1 if that region has no replicas. */
int region_counts_find(const struct region_counts *counts, const char *rack);
/* Return N: the sum of the counts. */
uint8_t region_counts_total(const struct region_counts *counts);
/* Return the global R and W: a majority of N or, with several regions, one more than the largest
 * count if that is more. Every acknowledged write is then stored in two regions. */
uint8_t region_counts_quorum(const struct region_counts *counts);
/* Return a static message if global quorums do not survive the loss of one node or, with three
 * regions or more, of one region. Otherwise return NULL. */
const char *region_counts_weakness(const struct region_counts *counts);
