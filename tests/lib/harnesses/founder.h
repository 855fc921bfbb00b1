/* tests/lib/harnesses/founder.h - creates a cluster with the first configuration of release 2.0.
 *
 * Such a cluster records feature level 0, and has no copysets. A node reaches this state only by
 * opening a store of 2.0, so the first member is made to overlook the levels of its peers while it
 * creates the cluster. That needs three or more initial members. */
#pragma once

#include "node/wiring.h"

#include <string.h>

/* Call this before and after each step of the first member, until some node has served. */
static inline void founder_hide_levels(struct node *node, bool is_before_step)
{
    if (node->levels.required > 0 || (is_before_step && node->identity.phase != PHASE_EMPTY)) {
        return;
    }
    memset(node->levels.announced, is_before_step ? 0 : node->levels.supported,
           sizeof(node->levels.announced));
}
