/* node/io/relay.h - what one thread hands over to another, while neither ever waits.
 *
 * Shell. A thread that gives way to all others may stand still for long at any point. Whoever wants
 * a lock that it holds stands still with it, and the loop must not. So things are put into a list
 * by an exchange of one pointer, and taken out all at once. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>

/* Lies in what is handed over. */
struct relay_link {
    struct relay_link *next;
};

/* Zeroed: empty. */
struct relay {
    _Atomic(struct relay_link *) last;
};

/* From any thread. */
void relay_put(struct relay *relay, struct relay_link *link);
/* Take all that is there, in the order in which it was put; NULL: nothing is. By one thread. */
struct relay_link *relay_take(struct relay *relay);
