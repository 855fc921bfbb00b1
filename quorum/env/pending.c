/* quorum/env/pending.c - the table of this node's requests in flight. */
#include "quorum/env/pending.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/record/message.h"

/* Only the types below this number can be responses, because each is a bit of `responses`. */
enum { RESPONSE_TYPES_END = 64 };

void pending_init(struct env *env)
{
    map_init(&env->pending.by_id);
    for (enum pending_list i = 0; i < PENDING_LISTS; i++) {
        list_init(&env->pending.lists[i]);
    }
}

void pending_release(struct env *env)
{
    map_release(&env->pending.by_id);
}

/* -- One request. */

static enum pending_list list_of(const struct pending_kind *kind)
{
    if (kind->on_epoch != NULL) {
        return PENDING_ON_EPOCH;
    }
    if (kind->on_member != NULL) {
        return PENDING_ON_MEMBER;
    }
    return PENDING_OTHERS;
}

static void arm(struct env *env, struct pending_request *request)
{
    ASSERT(request->id != 0);
    timer_set(env->timers, &request->timer, MIN(request->wake_ns, request->deadline_ns));
}

static uint64_t enter_trace(struct env *env, const struct pending_request *request)
{
    return tracer_enter(&env->tracer, trace_scope_span(&request->trace));
}

static void on_timer(void *context, struct timer *timer)
{
    struct env *env = context;
    struct pending_request *request = CONTAINER_OF(timer, struct pending_request, timer);
    uint64_t outer = enter_trace(env, request);

    if (request->deadline_ns <= env->now.ns) {
        trace_scope_fail(&request->trace, "timeout");
        request->kind->on_timeout(request);
    } else {
        ASSERT(request->wake_ns <= env->now.ns);
        pending_wake_at(env, request, UINT64_MAX);
        request->kind->on_wake(request);
    }
    tracer_leave(&env->tracer, outer);
}

static void insert(struct env *env, struct pending_request *request)
{
    struct pending_table *table = &env->pending;

    request->id = env_next_id(env);
    (void)map_set(&table->by_id, request->id, request);
    list_push_back(&table->lists[list_of(request->kind)], &request->link);
}

static void erase(struct env *env, struct pending_request *request)
{
    ASSERT(request->id != 0);
    (void)map_remove(&env->pending.by_id, request->id);
    list_remove(&request->link);
    request->id = 0;
}

void pending_add(struct env *env, struct pending_request *request, const struct pending_kind *kind,
                 void *context, uint64_t deadline_ns)
{
    ASSERT(request->id == 0);
    request->wake_ns = UINT64_MAX;
    request->kind = kind;
    request->context = context;
    request->timer = (struct timer){.fire = on_timer, .context = env};
    insert(env, request);
    pending_set_deadline(env, request, deadline_ns);
    request->trace = (struct trace_scope){.span = 0};
    pending_join_trace(env, request);
}

void pending_join_trace(struct env *env, struct pending_request *request)
{
    if (env->tracer.current != 0 && request->trace.span == 0 && request->id != 0) {
        request->trace = (struct trace_scope){.tracer = &env->tracer, .span = env->tracer.current};
        if (request->kind->holds_trace) {
            tracer_hold(&env->tracer, request->trace.span);
        }
    }
}

void pending_remove(struct env *env, struct pending_request *request)
{
    if (request->id == 0) {
        return;
    }
    timer_cancel(env->timers, &request->timer);
    erase(env, request);
    trace_scope_stage(&request->trace, NULL);
    if (request->trace.span != 0 && request->kind->holds_trace) {
        tracer_unhold(&env->tracer, request->trace.span);
    }
}

void pending_renumber(struct env *env, struct pending_request *request)
{
    erase(env, request);
    insert(env, request);
}

void pending_set_deadline(struct env *env, struct pending_request *request, uint64_t deadline_ns)
{
    bool times_out = request->kind->on_timeout != NULL;

    ASSERT(times_out || deadline_ns == UINT64_MAX);
    request->deadline_ns = times_out ? MIN(deadline_ns, env->drain_ns) : UINT64_MAX;
    arm(env, request);
}

void pending_wake_at(struct env *env, struct pending_request *request, uint64_t at_ns)
{
    ASSERT(request->kind->on_wake != NULL);
    request->wake_ns = at_ns;
    arm(env, request);
}

/* -- Lookup. */

struct pending_request *pending_find(const struct env *env, const struct pending_kind *kind,
                                     uint64_t id)
{
    struct pending_request *request = map_get(&env->pending.by_id, id);

    return request != NULL && request->kind == kind ? request : NULL;
}

bool pending_is_background(const struct env *env, uint64_t id)
{
    const struct pending_request *request = map_get(&env->pending.by_id, id);

    return request != NULL && request->kind->is_background;
}

static struct pending_request *request_at(const struct list *link)
{
    return CONTAINER_OF(link, struct pending_request, link);
}

/* Begin an iteration over the lists from `first` to `last`, and over `kind` unless that is NULL. */
static struct pending_iterator iterate(struct env *env, enum pending_list first,
                                       enum pending_list last, const struct pending_kind *kind)
{
    const struct list *lists = env->pending.lists, *heads[PENDING_LISTS];
    size_t count = 0;

    for (enum pending_list i = first; i <= last; i++) {
        heads[i] = lists[i].next;
        LIST_FOR (link, &lists[i]) {
            count += kind == NULL || request_at(link)->kind == kind;
        }
    }
    uint64_t *ids = ARENA_ARRAY(&env->step, uint64_t, count);
    for (size_t at = 0; at < count;) { /* Merge the lists. */
        const struct list **lowest = NULL;
        for (enum pending_list i = first; i <= last; i++) {
            if (heads[i] != &lists[i] &&
                (lowest == NULL || request_at(heads[i])->id < request_at(*lowest)->id)) {
                lowest = &heads[i];
            }
        }
        ASSERT(lowest != NULL);
        if (kind == NULL || request_at(*lowest)->kind == kind) {
            ids[at++] = request_at(*lowest)->id;
        }
        *lowest = (*lowest)->next;
    }
    return (struct pending_iterator){ids, count};
}

struct pending_iterator pending_iterate(struct env *env, const struct pending_kind *kind)
{
    return kind != NULL ? iterate(env, list_of(kind), list_of(kind), kind)
                        : iterate(env, PENDING_ON_EPOCH, PENDING_OTHERS, NULL);
}

struct pending_request *pending_next(const struct env *env, struct pending_iterator *iterator)
{
    struct pending_request *request = NULL;

    for (; request == NULL && iterator->count > 0; iterator->count--) {
        request = map_get(&env->pending.by_id, *iterator->ids++);
    }
    return request;
}

struct pending_request *pending_first(const struct env *env, const struct pending_kind *kind)
{
    LIST_FOR (link, &env->pending.lists[list_of(kind)]) {
        if (request_at(link)->kind == kind) {
            return request_at(link);
        }
    }
    return NULL;
}

/* -- Events. */

bool pending_on_response(struct env *env, uint16_t from, const struct message *message)
{
    struct pending_request *request = map_get(&env->pending.by_id, message->request);

    if (request == NULL || (int)message->type >= RESPONSE_TYPES_END ||
        (request->kind->responses & PENDING_RESPONSE(message->type)) == 0) {
        return false;
    }
    uint64_t outer = enter_trace(env, request);
    request->kind->on_response(request, from, message);
    tracer_leave(&env->tracer, outer);
    return true;
}

void pending_on_member(struct env *env, struct member_change change)
{
    struct pending_iterator all = iterate(env, PENDING_ON_EPOCH, PENDING_ON_MEMBER, NULL);

    for (struct pending_request *request; (request = pending_next(env, &all)) != NULL;) {
        if (request->kind->on_member != NULL) {
            uint64_t outer = enter_trace(env, request);
            request->kind->on_member(request, change);
            tracer_leave(&env->tracer, outer);
        }
    }
}

void pending_on_epoch(struct env *env, uint16_t partition, const struct replica_list *before)
{
    struct pending_iterator all = iterate(env, PENDING_ON_EPOCH, PENDING_ON_EPOCH, NULL);

    for (struct pending_request *request; (request = pending_next(env, &all)) != NULL;) {
        if (request->kind->on_epoch != NULL) {
            uint64_t outer = enter_trace(env, request);
            request->kind->on_epoch(request, partition, before);
            tracer_leave(&env->tracer, outer);
        }
    }
}

void pending_on_resume(struct env *env, uint64_t paused_ns)
{
    struct pending_iterator all = pending_iterate(env, NULL);

    for (struct pending_request *request; (request = pending_next(env, &all)) != NULL;) {
        uint64_t deadline_ns = request->deadline_ns;
        pending_set_deadline(env, request, deadline_ns + MIN(paused_ns, UINT64_MAX - deadline_ns));
        if (request->kind->on_resume != NULL) {
            request->kind->on_resume(request, paused_ns);
        }
    }
}

uint64_t pending_transit_deadline_ns(const struct env *env)
{
    return env->now.ns + env->config->request_timeout_ms * NS_PER_MS;
}

uint64_t pending_transit_interval_ns(const struct env *env)
{
    enum { REPORTS_PER_TIMEOUT = 8 };

    return env->config->request_timeout_ms * NS_PER_MS / REPORTS_PER_TIMEOUT;
}

void pending_on_transit(struct env *env, uint64_t id, enum transit_cause cause)
{
    struct pending_request *request = id != 0 ? map_get(&env->pending.by_id, id) : NULL;

    if (request != NULL && request->kind->on_transit != NULL) {
        pending_set_deadline(env, request,
                             MAX(request->deadline_ns, pending_transit_deadline_ns(env)));
        request->kind->on_transit(request, cause);
    }
}

void pending_drain(struct env *env)
{
    struct pending_iterator all = pending_iterate(env, NULL);

    for (struct pending_request *request; (request = pending_next(env, &all)) != NULL;) {
        pending_set_deadline(env, request, request->deadline_ns);
        if (request->kind->on_drain != NULL) {
            request->kind->on_drain(request);
        }
    }
}
