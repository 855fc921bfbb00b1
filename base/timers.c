/* base/timers.c - all deadlines of the quorum. */
#include "base/timers.h"

void timers_init(struct timers *timers)
{
    *timers = (struct timers){0};
    heap_init(&timers->heap);
}

void timers_release(struct timers *timers)
{
    heap_release(&timers->heap);
}

void timer_set(struct timers *timers, struct timer *timer, uint64_t at_ns)
{
    ASSERT(timer->fire != NULL);
    heap_remove(&timers->heap, &timer->item);
    if (at_ns != UINT64_MAX) {
        heap_insert(&timers->heap, &timer->item, at_ns);
    }
}

void timer_cancel(struct timers *timers, struct timer *timer)
{
    heap_remove(&timers->heap, &timer->item);
}

void timers_add_task(struct timers *timers, struct task task)
{
    ASSERT(task.deadline_ns != NULL);
    ASSERT(task.run != NULL);
    ASSERT(timers->tasks_count < TIMERS_TASKS_MAX);
    timers->tasks[timers->tasks_count++] = task;
}

uint64_t timers_deadline_ns(const struct timers *timers)
{
    const struct heap_item *first = heap_first(&timers->heap);
    uint64_t deadline_ns = first != NULL ? first->key : UINT64_MAX;

    for (unsigned i = 0; i < timers->tasks_count; i++) {
        uint64_t task_ns = timers->tasks[i].deadline_ns(timers->tasks[i].context);
        deadline_ns = MIN(deadline_ns, task_ns);
    }
    return deadline_ns;
}

void timers_run(struct timers *timers, uint64_t now_ns)
{
    for (struct heap_item *item = heap_first(&timers->heap); item != NULL && item->key <= now_ns;
         item = heap_first(&timers->heap)) {
        struct timer *timer = CONTAINER_OF(item, struct timer, item);
        heap_remove(&timers->heap, item);
        timer->fire(timer->context, timer);
    }
    for (unsigned i = 0; i < timers->tasks_count; i++) {
        const struct task *task = &timers->tasks[i];
        if (task->eager || task->deadline_ns(task->context) <= now_ns) {
            task->run(task->context);
        }
    }
}
