#include "node/peer/shared_query.h"

#include <string.h>

/* A reply to INFO grows with the members, and thousands of clients may wait for one. */
enum { WAITERS_PER_TURN = 16 };

/* A waiter may join again. It still counts during its callback, so that no round starts then. */
static void run_waiters(struct shared_query *shared)
{
    for (unsigned i = 0; i < WAITERS_PER_TURN && shared->round_count > 0; i++) {
        struct callback waiter;
        memcpy(&waiter, buf_bytes(&shared->waiters).data, sizeof(waiter));
        buf_consume(&shared->waiters, sizeof(waiter));
        callback_run(&waiter, shared->result);
        shared->round_count--;
    }
    if (shared->waiters.size > 0) {
        timer_set(shared->env->timers, &shared->timer, shared->env->now.ns + 1);
    }
}

static void on_result(void *context, uint64_t token, const void *result)
{
    struct shared_query *shared = context;

    (void)token;
    ASSERT(shared->round_count > 0);
    memcpy(shared->result, result, shared->result_size);
    run_waiters(shared);
}

static void start_round(struct shared_query *shared)
{
    struct cluster_query query = shared->latest;

    shared->round_count = shared->waiters.size / sizeof(struct callback);
    query.waiter = (struct callback){.on_result = on_result, .context = shared};
    shared->start(shared->context, &query);
}

static void on_timer(void *context, struct timer *timer)
{
    struct shared_query *shared = context;

    (void)timer;
    if (shared->round_count > 0) {
        run_waiters(shared);
    } else {
        start_round(shared);
    }
}

void shared_query_join(struct shared_query *shared, const struct cluster_query *query)
{
    bool is_idle = shared->round_count == 0 && shared->waiters.size == 0;

    shared->latest = *query;
    buf_put(&shared->waiters, &query->waiter, sizeof(query->waiter));
    if (is_idle) {
        start_round(shared);
    }
}

void shared_query_init(struct shared_query *shared)
{
    buf_init(&shared->waiters, SIZE_MAX);
    shared->result = mem_alloc(shared->result_size);
    shared->timer = (struct timer){.fire = on_timer, .context = shared};
}

void shared_query_release(struct shared_query *shared)
{
    buf_release(&shared->waiters);
    mem_free(shared->result);
}
