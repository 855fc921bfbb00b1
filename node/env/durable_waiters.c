#include "node/env/durable_waiters.h"

#include "keyspace/keyspace.h"
#include "node/env/env.h"

struct durable_query {
    struct durable_query *next;
    uint64_t sequence;
    struct callback waiter;
};

static struct callback take_first(struct durable_waiters *waiters)
{
    struct durable_query *first = waiters->first;
    const struct callback waiter = first->waiter;

    waiters->first = first->next;
    mem_free(first);
    return waiter;
}

void durable_waiters_release(struct durable_waiters *waiters)
{
    while (waiters->first != NULL) {
        (void)take_first(waiters);
    }
}

void durable_waiters_add(struct durable_waiters *waiters, const struct node_env *env,
                         struct callback waiter)
{
    uint64_t open = keyspace_sequence(env->keyspace);
    uint64_t newest = keyspace_batch_is_open(env->keyspace) ? open : open - 1;

    if (newest <= waiters->durable) {
        callback_run(&waiter, &(bool){true});
        return;
    }
    struct durable_query *added = mem_alloc(sizeof(*added));
    *added = (struct durable_query){.sequence = newest, .waiter = waiter};
    if (waiters->first == NULL) {
        waiters->first = added;
    } else {
        waiters->last->next = added;
    }
    waiters->last = added;
}

void durable_waiters_on_durable(struct durable_waiters *waiters, uint64_t sequence)
{
    waiters->durable = MAX(waiters->durable, sequence);
    while (waiters->first != NULL && waiters->first->sequence <= waiters->durable) {
        struct callback waiter = take_first(waiters);
        callback_run(&waiter, &(bool){true});
    }
}
