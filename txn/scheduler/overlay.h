/* txn/scheduler/overlay.h - applies the buffered writes of a view to a page of SCAN.
 *
 * The replicas list committed keys. The overlay removes those that the view has written, and adds
 * those that it has set. To find the latter without a pass over the view for each page, it indexes
 * the view's entries by position in a digital search tree (Knuth, The Art of Computer Programming,
 * volume 3, section 6.3). Pure. */
#pragma once

#include "quorum/record/key_range.h"
#include "quorum/record/multikey_op.h"
#include "txn/scheduler/view.h"

struct txn_overlay_node;

/* Set `view`, which is borrowed, and leave the rest zeroed. */
struct txn_overlay {
    struct txn_view *view;
    struct txn_overlay_node *nodes; /* One for each of the first `count` entries of the view. */
    uint32_t count, capacity;
    uint32_t roots[QUORUM_DATABASES]; /* 1 + the index of a node; 0: none. */
};

/* Free the index. */
void txn_overlay_release(struct txn_overlay *overlay);
/* Return `page`, the successful result of `query`, as the view sees it. The result ends earlier
 * than `page` if it would gain many more keys than the query has asked for. Its arrays
 * are allocated from `arena`, and its keys point into `page` and the view. */
struct list_result txn_overlay_page(struct txn_overlay *overlay, const struct list_query *query,
                                    const struct list_result *page, struct arena *arena);
