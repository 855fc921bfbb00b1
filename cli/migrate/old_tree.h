/* cli/migrate/old_tree.h - reads the counted B+tree of a collection of format 2.
 *
 * Such a tree is like today's (redis/types/tree/tree.h), but has no overflow pages: an element of
 * any size is in its leaf.
 *
 *     head          start (quorum/record/page.h) | size | header | version | next page | node
 *     page          version u64 | node
 *     node          level u8 | count | entry...
 *     leaf entry    size | key | size | value
 *     inner entry   size | key | page | version | elements | bytes
 *
 * Numbers without a width are varints. Only the nodes on the path to one leaf are in memory. */
#pragma once

#include "quorum/record/page.h"
#include "redis/types/generic/export.h"
#include "redis/types/tree/tree.h"

enum { OLD_TREE_LEVELS_MAX = 48 };

struct old_tree {
    struct bytes header; /* Of the data type. It points into the head. */
    uint64_t count;      /* Of the elements. */
    /* A page was missing or malformed, or the caller has found a malformed element. All results are
     * then empty. */
    bool has_failed;
    /* Private. */
    struct export_pages pages;
    struct collection_id id;
    bool has_pages;
    struct old_tree_node {
        uint64_t page;
        uint8_t level;
        struct old_tree_entry *entries;
        size_t count;
        struct arena arena;
    } path[OLD_TREE_LEVELS_MAX]; /* From the root. */
};

/* Open the tree of `head`, which is borrowed, and read its other nodes from `pages`. */
void old_tree_init(struct old_tree *tree, struct bytes head, struct export_pages pages);
/* Free the tree's memory. */
void old_tree_release(struct old_tree *tree);
/* Return the element with this index. It is valid until the next call for the tree. */
struct element old_tree_at(struct old_tree *tree, uint64_t index);
/* Return the number of elements whose keys are lower than `key`. */
uint64_t old_tree_rank(struct old_tree *tree, struct bytes key);
