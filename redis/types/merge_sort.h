/* redis/types/merge_sort.h - a stable sort that yields to other clients, unlike qsort. Pure. */
#pragma once

#include "redis/types/data.h"

/* Sort `count` items of `item_size` bytes by bottom-up merging (Knuth, TAOCP 5.2.4). Equal items
 * keep their order. `compare` returns what it does for qsort, and charges for long strings. A
 * second array is taken from data_temporary_arena, and the other work is charged with data_charge.
 */
void merge_sort(struct data_call *call, void *items, size_t count, size_t item_size,
                int (*compare)(struct data_call *, const void *, const void *));
