/* node/io/relay.h - a lock-free queue with many producers and one consumer.
 *
 * A low-priority thread can be descheduled for a long time, so the event loop must never wait for a
 * lock that such a thread holds. Producers push onto a stack with compare-and-swap (Treiber 1986),
 * and the consumer takes the whole stack at once and reverses it. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>

/* Embedded in each item. */
struct relay_link {
    struct relay_link *next;
};

/* A zeroed relay is empty. */
struct relay {
    _Atomic(struct relay_link *) last;
};

/* Append an item. Thread-safe. */
void relay_put(struct relay *relay, struct relay_link *link);
/* Remove all items and return them as a list, oldest first; NULL if there are none. */
struct relay_link *relay_take(struct relay *relay);
