/* base/timers.c - all deadlines of a node, in one heap. */
#include "base/timers.h"

struct timers {
    struct timers_options options;
    struct timers *root; /* The group whose heap is used: this one until timers_join. */
    bool is_stopped;

    /* Only a root uses these. */
    struct heap heap;    /* By time. */
    struct heap due;     /* During a run: the timers that it has yet to fire, by rank. */
    uint64_t due_end_ns; /* During a run: the first time that is not due. Otherwise 0. */
    unsigned rank_ahead; /* During a run: the lowest rank that is still ahead. */
};

static struct timer *first_of(const struct heap *heap)
{
    struct heap_item *item = heap_first(heap);

    return item != NULL ? CONTAINER_OF(item, struct timer, item) : NULL;
}

struct timers *timers_new(struct timers_options options)
{
    struct timers *timers = mem_alloc(sizeof(*timers));

    ASSERT((options.enter == NULL) == (options.leave == NULL));
    *timers = (struct timers){.options = options, .root = timers};
    heap_init(&timers->heap);
    heap_init(&timers->due);
    return timers;
}

void timers_free(struct timers *timers)
{
    ASSERT(timers->root == timers || timers->is_stopped);
    heap_release(&timers->heap);
    heap_release(&timers->due);
    mem_free(timers);
}

void timers_join(struct timers *timers, struct timers *parent)
{
    ASSERT(timers->root == timers);
    ASSERT(parent->root != timers);
    timers->root = parent->root;
    for (struct timer *timer; (timer = first_of(&timers->heap)) != NULL;) {
        timer_set(timers, timer, timer->at_ns);
    }
}

/* Cancel the group's timers in `heap`. The others keep their order. */
static void cancel_all(struct timers *timers, struct heap *heap)
{
    struct heap kept;

    heap_init(&kept);
    for (struct timer *timer; (timer = first_of(heap)) != NULL;) {
        heap_remove(heap, &timer->item);
        if (timer->group == timers) {
            timer->heap = NULL;
        } else {
            heap_insert(&kept, &timer->item, timer->item.key);
        }
    }
    heap_release(heap);
    *heap = kept;
}

void timers_stop(struct timers *timers)
{
    if (!timers->is_stopped) {
        cancel_all(timers, &timers->root->heap);
        cancel_all(timers, &timers->root->due);
        timers->is_stopped = true;
    }
}

void timer_set(struct timers *timers, struct timer *timer, uint64_t at_ns)
{
    struct timers *root = timers->root;

    timer_cancel(timers, timer);
    if (at_ns != UINT64_MAX && !timers->is_stopped) {
        ASSERT(timer->fire != NULL);
        timer->group = timers;
        unsigned rank = (unsigned)timers->options.rank + timer->rank;
        bool is_due = at_ns < root->due_end_ns && rank >= root->rank_ahead;
        timer->at_ns = at_ns;
        timer->heap = is_due ? &root->due : &root->heap;
        heap_insert(timer->heap, &timer->item, is_due ? rank : at_ns);
    }
}

void timer_set_by(struct timers *timers, struct timer *timer, uint64_t at_ns)
{
    if (at_ns < timer_at_ns(timer) && timer->heap != &timers->root->due) {
        timer_set(timers, timer, at_ns);
    }
}

void timer_cancel(struct timers *timers, struct timer *timer)
{
    if (timer->heap != NULL) {
        ASSERT(timer->group == timers);
        heap_remove(timer->heap, &timer->item);
        timer->heap = NULL;
    }
}

uint64_t timers_deadline_ns(const struct timers *timers)
{
    const struct heap_item *first = heap_first(&timers->root->heap);

    return first != NULL ? first->key : UINT64_MAX;
}

void timers_run(struct timers *timers, struct now now)
{
    struct timers *root = timers->root;

    ASSERT(root->due_end_ns == 0);
    root->due_end_ns = now.ns + 1;
    root->rank_ahead = 0;
    while (timers_deadline_ns(root) <= now.ns) {
        struct timer *timer = first_of(&root->heap);
        timer_set(timer->group, timer, timer->at_ns); /* This moves it to `due`. */
    }
    for (struct timer *timer; (timer = first_of(&root->due)) != NULL;) {
        struct timers *group = timer->group;
        if (group->options.enter != NULL) {
            group->options.enter(group->options.context, now);
        }
        while ((timer = first_of(&root->due)) != NULL && timer->group == group) {
            root->rank_ahead = (unsigned)timer->item.key + !group->options.repeats;
            if (root->options.on_fire != NULL) {
                root->options.on_fire(root->options.context, (unsigned)timer->item.key);
            }
            timer_cancel(group, timer);
            timer->fire(timer->context, timer);
        }
        if (group->options.leave != NULL) {
            group->options.leave(group->options.context);
        }
    }
    root->due_end_ns = 0;
}

uint64_t timers_now_ns(const struct timers *timers)
{
    ASSERT(timers->root->due_end_ns != 0);
    return timers->root->due_end_ns - 1;
}
