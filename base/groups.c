#include "base/groups.h"

#include <stdlib.h>

struct item {
    struct bytes key;
    uint16_t index;
};

static int compare_items(const void *a, const void *b)
{
    const struct item *left = a, *right = b;
    int order = bytes_compare(left->key, right->key);

    return order != 0 ? order : left->index - right->index;
}

unsigned groups_find(const struct bytes *keys, unsigned count, uint16_t *firsts)
{
    struct item *items = mem_alloc_zero(count, sizeof(*items));
    unsigned distinct = 0;

    ASSERT(count <= UINT16_MAX);
    for (uint16_t i = 0; i < count; i++) {
        items[i] = (struct item){keys[i], i};
    }
    qsort(items, count, sizeof(*items), compare_items);
    for (unsigned i = 0; i < count; i++) {
        bool is_first = i == 0 || !bytes_equal(items[i].key, items[i - 1].key);
        firsts[items[i].index] = is_first ? items[i].index : firsts[items[i - 1].index];
        distinct += is_first;
    }
    mem_free(items);
    return distinct;
}
