/* node/shutdown.h - the graceful shutdown of a node.
 *
 * The node first announces the shutdown in a PING, and its peers stop forwarding requests to it. A
 * connection preserves order, so every forwarded request arrives before the PONG. The node finishes
 * all requests in flight, closes its peer connections, and writes the mark of a clean stop as its
 * last commit. */
#pragma once

#include "base/base.h"

struct node;

struct shutdown {
    uint64_t began_ns;
    uint64_t mark_sequence; /* The commit that holds the mark; 0 until the mark is written. */
};

/* Begin the shutdown, or continue it. A node that is still loading stops at once. */
void shutdown_begin(struct node *node);
/* Write the mark if the node is stopping and has drained. */
void shutdown_step(struct node *node);
/* Return whether the mark has been written. Only its commit may happen afterward. */
bool shutdown_is_final(const struct node *node);
/* Handle EVENT_DURABLE: emit EFFECT_STOPPED once the mark is durable. */
void shutdown_on_durable(struct node *node, uint64_t sequence);
