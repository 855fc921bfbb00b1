/* redis/types/tree/patch.h - the difference between a node and its page, which the parent keeps.
 *
 *     patch of a leaf         count | (skipped | key size | key | value size | value)...
 *     patch of an inner node  (skipped | version | elements | bytes | patch size | patch)...
 *
 * All numbers are varints. `skipped` counts the entries of the page that lie between the previous
 * item and this one. The patch of a leaf inserts elements. The patch of an inner node replaces the
 * references to some children, including their own patches. For example, a page has the elements a,
 * b and d. The patch 2 | 2 c | 1 e makes that a, b, c, d and e.
 *
 * A patch never hides an element that is in a page, because deleted and overwritten data must leave
 * the disk (guarantee 5), and nothing may ever write that page again. So it cannot remove or change
 * an element, and does not replace a patch that has elements. Pure. */
#pragma once

#include "redis/types/tree/node.h"

/* Return the node that `page` and `patch` describe together, from `arena`. Its keys and values
 * point into both. `patch` may be empty. Return NULL if either is malformed. Every reader of a
 * child uses this function. */
struct tree_node *tree_patch_decode(struct bytes page, struct bytes patch, struct arena *arena);
/* Put the patch that turns `page` into `node` into `out`, after tree_reuse_buf. It is empty if they
 * are equal. Return false if there is no such patch of at most `size_max` bytes, which must not
 * exceed TREE_INLINE_MAX. */
MUST_CHECK bool tree_patch_make(struct bytes page, const struct tree_node *node, size_t size_max,
                                struct arena *arena, struct buf *out);
