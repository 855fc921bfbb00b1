#include "node/io/relay.h"

void relay_put(struct relay *relay, struct relay_link *link)
{
    link->next = atomic_load(&relay->last);
    while (!atomic_compare_exchange_weak(&relay->last, &link->next, link)) {
    }
}

struct relay_link *relay_take(struct relay *relay)
{
    struct relay_link *link = atomic_exchange(&relay->last, NULL), *first = NULL;

    while (link != NULL) { /* The newest item is first. */
        struct relay_link *before = link->next;
        link->next = first;
        first = link;
        link = before;
    }
    return first;
}
