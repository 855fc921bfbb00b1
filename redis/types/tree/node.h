/* redis/types/tree/node.h - one node of a counted B+tree, in memory and encoded.
 *
 *     node          level u8 | count | entry...
 *     leaf entry    key size | key | value size | value
 *     inner entry   key size | key | page | version | elements | bytes
 *
 * All numbers but the level are varints. A leaf has level 0. The key of an inner entry is a lower
 * bound for the keys below it, and is empty in the first entry. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

enum { TREE_LEVELS_MAX = 48 };

/* The totals of the elements below a node. */
struct tree_totals {
    uint64_t count;
    uint64_t size; /* Bytes of keys and values. */
};

/* The reference of an inner node to a child. */
struct tree_child {
    uint64_t page;    /* 0 until the child is first saved. */
    uint64_t version; /* The tree's version when the page was last written. */
    struct tree_totals totals;
    struct tree_node *node; /* NULL until the page is read. */
    bool prefetched;
};

struct tree_entry {
    struct bytes key;
    union {
        struct bytes value;       /* In a leaf. */
        struct tree_child *child; /* In an inner node. */
    };
};

struct tree_node {
    struct tree_entry *entries;
    uint32_t count, capacity;
    uint8_t level;
    bool dirty; /* The node differs from its page. */
    struct tree_totals totals;
    size_t size; /* The sum of tree_entry_size. */
};

/* Return a dirty node without entries, allocated from `arena`. */
struct tree_node *tree_node_new(struct arena *arena, uint8_t level);
/* Replace the `removed_count` entries from `index` on by copies of `added`. The caller must then
 * call tree_node_update. */
void tree_node_splice(struct tree_node *node, struct arena *arena, uint32_t index,
                      uint32_t removed_count, const struct tree_entry *added, uint32_t added_count);
/* Recompute `totals` and `size` after a change, and mark the node dirty. */
void tree_node_update(struct tree_node *node);
/* Return the approximate encoded size of entry `index`. */
size_t tree_entry_size(const struct tree_node *node, uint32_t index);
/* Return the approximate encoded size of a leaf with these totals. */
uint64_t tree_leaf_size(struct tree_totals totals);
/* Return `prefix` followed by the encoded node, allocated from `arena`. */
struct bytes tree_node_encode(const struct tree_node *node, struct bytes prefix,
                              struct arena *arena);
/* Decode all remaining input into a node from `arena`, whose keys and values point into the input.
 * Return NULL if the input is malformed. */
struct tree_node *tree_node_decode(struct reader *in, struct arena *arena);
