#include "ring/region.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct bytes region_of(const char *rack)
{
    const char *slash = strchr(rack, '/');

    return slash == NULL || slash == rack
               ? BYTES_LITERAL(REGION_DEFAULT)
               : (struct bytes){(const uint8_t *)rack, (size_t)(slash - rack)};
}

bool region_is_same(const char *rack, const char *other_rack)
{
    return bytes_equal(region_of(rack), region_of(other_rack));
}

static int find(const struct region_counts *counts, struct bytes name)
{
    for (int i = 0; i < counts->count; i++) {
        if (bytes_equal(name, bytes_of(counts->items[i].name))) {
            return i;
        }
    }
    return -1;
}

int region_counts_find(const struct region_counts *counts, const char *rack)
{
    return find(counts, region_of(rack));
}

/* Append one item, such as "eu=3". Return NULL or an error message. */
static const char *parse_item(struct bytes item, struct region_counts *counts)
{
    if (item.size < 3 || item.data[item.size - 2] != '=' || item.data[item.size - 1] < '1' ||
        item.data[item.size - 1] > '9') {
        return "each region needs a count from 1 to 9, as in eu=3,us=3,tie=1; a region that is "
               "not listed gets no replicas";
    }
    struct bytes name = {item.data, item.size - 2};
    uint8_t n = (uint8_t)(item.data[item.size - 1] - '0');
    if (name.size >= REGION_NAME_SIZE || !bytes_is_alphanumeric(name, "._-")) {
        return "the name of a region has at most 63 letters, digits, '.', '_' and '-'";
    }
    if (find(counts, name) >= 0) {
        return "a region is listed twice";
    }
    if (region_counts_total(counts) + n > REGION_REPLICAS_MAX) {
        return "all regions together can have at most 9 replicas";
    }
    memcpy(counts->items[counts->count].name, name.data, name.size);
    counts->items[counts->count++].n = n;
    return NULL;
}

static int compare_names(const void *a, const void *b)
{
    const struct region_count *left = a, *right = b;

    return strcmp(left->name, right->name);
}

const char *region_counts_parse(struct bytes text, struct region_counts *out)
{
    struct region_counts counts = {0};

    for (size_t start = 0, end = 0; end <= text.size; end++) {
        if (end == text.size || text.data[end] == ',') {
            struct bytes item = {end > start ? text.data + start : NULL, end - start};
            const char *problem = parse_item(item, &counts);
            if (problem != NULL) {
                return problem;
            }
            start = end + 1;
        }
    }
    qsort(counts.items, counts.count, sizeof(counts.items[0]), compare_names);
    *out = counts;
    return NULL;
}

const char *region_counts_format(const struct region_counts *counts,
                                 char text[REGION_COUNTS_TEXT_SIZE])
{
    size_t size = 0;

    text[0] = '\0';
    for (unsigned i = 0; i < counts->count; i++) {
        size += (size_t)snprintf(text + size, REGION_COUNTS_TEXT_SIZE - size, "%s%s=%u",
                                 i == 0 ? "" : ",", counts->items[i].name, counts->items[i].n);
        ASSERT(size < REGION_COUNTS_TEXT_SIZE);
    }
    return text;
}

bool region_counts_equal(const struct region_counts *a, const struct region_counts *b)
{
    return memcmp(a, b, sizeof(*a)) == 0;
}

uint8_t region_counts_total(const struct region_counts *counts)
{
    unsigned total = 0;

    for (unsigned i = 0; i < counts->count; i++) {
        total += counts->items[i].n;
    }
    return (uint8_t)total;
}

uint8_t region_counts_quorum(const struct region_counts *counts)
{
    unsigned quorum = region_counts_total(counts) / 2U + 1;

    for (unsigned i = 0; i < counts->count && counts->count > 1; i++) {
        quorum = MAX(quorum, counts->items[i].n + 1U);
    }
    return (uint8_t)quorum;
}

const char *region_counts_weakness(const struct region_counts *counts)
{
    unsigned total = region_counts_total(counts), quorum = region_counts_quorum(counts);

    if (counts->count > 1 && quorum == total) {
        return "a global quorum needs all replicas, so it is lost with any one node: give the "
               "smaller region more replicas, or none, with `ringfort set-n`";
    }
    for (unsigned i = 0; i < counts->count && counts->count > 2; i++) {
        if (total - counts->items[i].n < quorum) {
            return "one region has at least half of the replicas, so the others have no global "
                   "quorum without it: change the counts with `ringfort set-n`";
        }
    }
    return NULL;
}
