/* base/heap.h - an intrusive binary min-heap, used for deadlines.
 *
 * Each item stores its index, so any item can be removed in O(log n). The caller owns the items. */
#pragma once

#include "base/base.h"

struct heap_item {
    uint64_t key;   /* The smallest key comes first. Equal keys keep their insertion order. */
    uint64_t order; /* Insertion sequence number. */
    size_t place;   /* 1-based index in the heap, or 0 if the item is not in a heap. */
};

struct heap {
    struct heap_item **items;
    size_t count, capacity;
    uint64_t order_next;
};

/* Initialise an empty heap. */
void heap_init(struct heap *heap);
/* Free the heap's array, but not the items. */
void heap_release(struct heap *heap);
/* Insert `item`, which must not be in a heap, with the given key. */
void heap_insert(struct heap *heap, struct heap_item *item, uint64_t key);
/* Remove `item`. Do nothing if it is not in a heap. */
void heap_remove(struct heap *heap, struct heap_item *item);
/* Return the item with the smallest key, or NULL if the heap is empty. */
struct heap_item *heap_first(const struct heap *heap);
