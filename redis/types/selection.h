/* redis/types/selection.h - keeps the first items of a long sequence, in the order of a comparison.
 *
 * SORT with LIMIT and GEOSEARCH with COUNT read many elements and return few. A selection collects
 * up to twice as many items as are wanted, sorts them, and reuses the memory of the second half.
 * Its size thus does not depend on the length of the sequence. Pure. */
#pragma once

#include "redis/types/data.h"

/* The caller sets the first four fields and zeroes the rest. All memory is from data_arena. */
struct selection {
    struct data_call *call;
    size_t item_size; /* An item begins with a struct bytes, its text. */
    int (*compare)(struct data_call *, const void *, const void *); /* As for merge_sort. */
    uint64_t count_max;                                             /* The items that are wanted. */
    void *items;
    size_t count;
    size_t slots_count; /* The items, and the discarded ones behind them. */
};

/* Add a copy of `item` and of its text. Return that copy, which is valid until the next call. */
void *selection_add(struct selection *selection, const void *item);
/* Sort the items like merge_sort, and discard all but the first `count_max`. */
void selection_sort(struct selection *selection);
