/* node/shutdown.h - the graceful shutdown of a node.
 *
 * The node first announces the shutdown in a PING, and its peers stop forwarding requests to it. A
 * connection preserves order, so every forwarded request arrives before the PONG. The node finishes
 * all requests in flight, closes its peer connections, and writes the mark of a clean stop as its
 * last commit. If a peer's write is waiting for a sync at that time, the node stores it but sends
 * no acknowledgement.
 *
 * A load balancer needs time to notice a stop. With shutdown-delay-ms, a requested stop therefore
 * begins with a period in which the node serves as before, but is not ready and gives up its
 * clients (node/cluster/member_health.h). */
#pragma once

#include "base/timers.h"

struct node;

struct shutdown {
    bool is_announced;
    struct timer delay; /* The end of shutdown-delay-ms. */
    uint64_t began_ns;
    uint64_t mark_sequence; /* The commit that holds the mark; 0 until the mark is written. */
};

/* Give up the clients, and begin the shutdown after shutdown-delay-ms. A node that does not serve
 * clients begins it at once. Further calls have no effect. */
void shutdown_announce(struct node *node);
/* Begin the shutdown, or continue it. A node that is still loading stops at once. */
void shutdown_begin(struct node *node);
/* Write the mark if the node is stopping and has drained. */
void shutdown_step(struct node *node);
/* Return whether the mark has been written. Only its commit may happen afterward. */
bool shutdown_is_final(const struct node *node);
/* Handle EVENT_DURABLE: emit EFFECT_STOPPED once the mark is durable. */
void shutdown_on_durable(struct node *node, uint64_t sequence);
