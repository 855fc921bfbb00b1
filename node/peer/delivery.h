/* node/peer/delivery.h - holds a pub/sub message until those that it follows have been delivered.
 *
 * The module follows the rules for holding a publication and for giving up a missing one (rules 4,
 * 6 and 7 of model/message_order_model.py). The messages of writes to one key come from the nodes
 * of their clients, and so can arrive in any order. A message that is missing after
 * PUBLICATION_WAIT_MS is passed over once no live node can still send it, and so is one for which
 * there is no room to wait.
 *
 * A message also waits when the current step of the loop has done enough work, and all later ones
 * then queue behind it. */
#pragma once

#include "base/recent_map.h"
#include "node/env/env.h"
#include "redis/host/cluster_view.h"

struct delivery {
    struct node_env *env;
    bool (*step_is_long)(void *context);
    void *context;

    struct recent_map delivered; /* A set of ids. */
    struct list held;            /* In the order of arrival. */
    struct list ready;           /* Those of them that wait for nothing any more. */
    struct map by_id;            /* Those of them that have an id. */
    struct map awaited;          /* By a missing id: a ring of the messages that wait for it. */
    struct heap waiting;         /* The messages of those rings, by that id. */
    uint64_t received_ns;        /* See delivery_set_received. */
    uint64_t ordered_ns;         /* When a message with an id or a predecessor last arrived. */
    uint64_t held_size;
    bool is_behind;       /* A step has had no time for a message that is still ready. */
    uint64_t turns_count; /* The steps that have ended so. */
    uint64_t passed_over; /* The ids that were awaited in vain. */
    struct timer timer;
};

/* Initialize the module. The caller has set its first three fields, and zeroed the rest. */
void delivery_init(struct delivery *delivery);
/* Free all held messages, without a callback. */
void delivery_release(struct delivery *delivery);
/* Record that the live nodes will send no further message of a transaction that began before the
 * monotonic time `received_ns`. The time falls when a node returns. */
void delivery_set_received(struct delivery *delivery, uint64_t received_ns);
/* Return true if the caller must deliver `message` now. Otherwise it has been copied, and `waiter`
 * gets it as a struct publication in a later turn of the event loop. */
MUST_CHECK bool delivery_admit(struct delivery *delivery, const struct publication *message,
                               struct callback waiter);
