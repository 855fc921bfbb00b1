/* quorum/env/tracer.c - records the spans of traced requests, and collects them from all members.
 *
 * A span is the key of its trace or fragment plus its index there:
 *
 *     | requested (1 bit) | 1 (1 bit) | a request id (50 bits) | index (12 bits) | */
#include "quorum/env/tracer.h"

#include "base/time_units.h"
#include "quorum/env/env.h"

enum {
    INDEX_BITS = 12,
    FRAGMENT_MS = 60000,   /* A fragment is reported after this time, even if it has open spans. */
    EXPENDABLE_MS = 10000, /* An older trace, as of a blocked client, makes room for a new one. */
};

static_assert(TRACE_SPANS_MAX <= 1 << INDEX_BITS, "a span has room for its index");

static const uint64_t REQUESTED = 1ULL << 63, INDEX_MASK = (1U << INDEX_BITS) - 1;

/* A trace that began here, or a fragment: what one message of another member's trace has caused. */
struct recording {
    uint64_t key;
    struct list link;
    struct span_tree trace;
    uint32_t capacity;
    uint32_t holds_count;                    /* The open spans, and the calls of tracer_hold. */
    uint32_t messages_count, arrivals_count; /* The spans of these kinds. */
    struct message_trace source;             /* Its `parent` is unused. */
    struct trace_request request;            /* Only at the origin. */
    uint64_t began_ns, deadline_ns;
    struct timer timer;
};

static void on_timer(void *context, struct timer *timer);

void tracer_init(struct tracer *tracer, struct env *env)
{
    *tracer =
        (struct tracer){.env = env, .now = env->options.now != NULL ? env->options.now : &env->now};
    map_init(&tracer->by_key);
    list_init(&tracer->expendable);
}

void tracer_release(struct tracer *tracer)
{
    MAP_FOR (i, &tracer->by_key) {
        struct recording *recording = tracer->by_key.slots[i].value;
        mem_free(recording->trace.spans);
        mem_free(recording);
    }
    map_release(&tracer->by_key);
}

uint64_t tracer_clock_ns(const struct tracer *tracer)
{
    uint64_t (*clock_ns)(void) = tracer->env->options.clock_ns;
    uint64_t now_ns = clock_ns != NULL ? clock_ns() : tracer->now->ns;

    return MIN(now_ns, SPAN_TIME_MAX);
}

/* -- Recordings. */

static struct recording *recording_of(const struct tracer *tracer, uint64_t span)
{
    return map_get(&tracer->by_key, span & ~INDEX_MASK);
}

static bool is_origin(const struct recording *recording)
{
    return recording->source.hops == 0;
}

static void recording_free(struct tracer *tracer, struct recording *recording)
{
    ASSERT(tracer->spans_count >= recording->trace.count);
    tracer->spans_count -= recording->trace.count;
    (void)map_remove(&tracer->by_key, recording->key);
    list_remove(&recording->link);
    timer_cancel(tracer->env->timers, &recording->timer);
    mem_free(recording->trace.spans);
    mem_free(recording);
}

static bool has_room(const struct tracer *tracer, uint64_t key, uint32_t traces_count)
{
    uint32_t divisor = (key & REQUESTED) != 0 ? 1 : 2;

    return tracer->by_key.count + traces_count <= TRACER_TRACES_MAX / divisor &&
           tracer->spans_count < TRACER_SPANS_MAX / divisor;
}

/* Return a recording that has room for its first span, or NULL. */
static struct recording *recording_new(struct tracer *tracer, bool is_requested)
{
    uint64_t flag = is_requested ? REQUESTED : 0, now_ns = tracer->now->ns;

    while (!has_room(tracer, flag, 1) && !list_empty(&tracer->expendable)) {
        struct recording *oldest = CONTAINER_OF(tracer->expendable.next, struct recording, link);
        if (now_ns < oldest->began_ns + EXPENDABLE_MS * NS_PER_MS) {
            break;
        }
        tracer->env->stats.trace_spans_dropped += oldest->trace.count;
        recording_free(tracer, oldest);
    }
    if (!has_room(tracer, flag, 1)) {
        tracer->env->stats.trace_spans_dropped++;
        return NULL;
    }
    struct recording *recording = mem_alloc_zero(1, sizeof(*recording));
    recording->key = flag | REQUESTED >> 1 | (env_next_id(tracer->env) << INDEX_BITS & ~REQUESTED);
    recording->began_ns = now_ns;
    recording->deadline_ns = UINT64_MAX;
    recording->timer = (struct timer){.fire = on_timer, .context = tracer};
    list_init(&recording->link);
    (void)map_set(&tracer->by_key, recording->key, recording);
    return recording;
}

/* The recording is examined from the timer, because the running code may add further spans. */
static void schedule(struct tracer *tracer, struct recording *recording)
{
    timer_set(tracer->env->timers, &recording->timer,
              recording->holds_count == 0 ? tracer->now->ns : recording->deadline_ns);
}

/* Return a new, zeroed span, or NULL if there is no room. */
static struct span *append(struct tracer *tracer, struct recording *recording, enum span_kind kind)
{
    struct span_tree *trace = &recording->trace;

    if (trace->count == TRACE_SPANS_MAX || !has_room(tracer, recording->key, 0)) {
        trace->dropped_count += trace->dropped_count < UINT32_MAX;
        tracer->env->stats.trace_spans_dropped++;
        return NULL;
    }
    if (trace->count == recording->capacity) {
        recording->capacity = MAX(4U, 2 * recording->capacity);
        trace->spans = mem_resize(trace->spans, recording->capacity * sizeof(struct span));
    }
    tracer->spans_count++;
    recording->messages_count += kind == SPAN_MESSAGE;
    recording->arrivals_count += kind == SPAN_ARRIVAL;
    trace->spans[trace->count] = (struct span){.kind = kind};
    return &trace->spans[trace->count++];
}

/* Return a new span of this node that begins and ends now, or NULL. `recording` may be NULL. */
static struct span *record(struct tracer *tracer, struct recording *recording, enum span_kind kind,
                           uint64_t parent, const char *name)
{
    struct span *span = recording != NULL ? append(tracer, recording, kind) : NULL;

    if (span != NULL) {
        span->id = recording->key + recording->trace.count - 1;
        span->parent = parent;
        span->member = tracer->env->options.self;
        span->start_ns = span->end_ns = (int64_t)tracer_clock_ns(tracer);
        span_set_text(span->name, bytes_of(name));
    }
    return span;
}

/* -- Spans. */

uint64_t tracer_start(struct tracer *tracer, const struct trace_request *request, const char *name)
{
    struct recording *recording = recording_new(tracer, request->is_requested);
    struct span *root = record(tracer, recording, SPAN_WORK, 0, name);

    if (root == NULL) {
        return 0;
    }
    root->start_ns = (int64_t)MIN(request->start_ns, (uint64_t)root->start_ns);
    root->is_open = true;
    recording->holds_count = 1;
    recording->request = *request;
    recording->source =
        (struct message_trace){.trace = recording->key, .origin = tracer->env->options.self};
    if (!request->is_requested) {
        list_push_back(&tracer->expendable, &recording->link);
    }
    return root->id;
}

uint64_t tracer_open(struct tracer *tracer, uint64_t parent, const char *name, const char *detail)
{
    struct recording *recording = recording_of(tracer, parent);
    struct span *span = record(tracer, recording, SPAN_WORK, parent, name);

    if (span == NULL) {
        return 0;
    }
    span_set_text(span->detail, bytes_of(detail));
    span->is_open = true;
    recording->holds_count++;
    return span->id;
}

void tracer_add(struct tracer *tracer, uint64_t parent, const char *name, uint64_t start_ns)
{
    struct span *span = record(tracer, recording_of(tracer, parent), SPAN_WORK, parent, name);

    if (span != NULL) {
        span->start_ns = (int64_t)MIN(start_ns, (uint64_t)span->start_ns);
    }
}

static struct span *span_of(const struct tracer *tracer, uint64_t id)
{
    struct recording *recording = recording_of(tracer, id);

    ASSERT(recording == NULL || (id & INDEX_MASK) < recording->trace.count);
    return recording != NULL ? &recording->trace.spans[id & INDEX_MASK] : NULL;
}

uint64_t tracer_close(struct tracer *tracer, uint64_t id, const char *error)
{
    struct span *span = span_of(tracer, id);

    if (span == NULL || !span->is_open) {
        return span != NULL ? span->parent : 0;
    }
    span->is_open = false;
    span->end_ns = (int64_t)tracer_clock_ns(tracer);
    span_set_text(span->error, bytes_of(error != NULL ? error : ""));
    if ((id & INDEX_MASK) == 0) { /* A fragment begins with an arrival, which is never open. */
        recording_of(tracer, id)->deadline_ns = tracer->now->ns + TRACE_WAIT_MS * NS_PER_MS;
    }
    tracer_unhold(tracer, id);
    return span->parent;
}

void tracer_hold(struct tracer *tracer, uint64_t span)
{
    struct recording *recording = recording_of(tracer, span);

    if (recording != NULL) {
        recording->holds_count++;
    }
}

void tracer_unhold(struct tracer *tracer, uint64_t span)
{
    struct recording *recording = recording_of(tracer, span);

    if (recording != NULL) {
        ASSERT(recording->holds_count > 0);
        recording->holds_count--;
        schedule(tracer, recording);
    }
}

void tracer_set_stage(struct trace_scope *scope, const char *name, const char *detail,
                      const char *error)
{
    const struct span *stage = span_of(scope->tracer, scope->stage);

    if (stage != NULL && name != NULL && strcmp(stage->name, name) == 0) {
        return;
    }
    (void)tracer_close(scope->tracer, scope->stage, error);
    scope->stage = name != NULL ? tracer_open(scope->tracer, scope->span, name, detail) : 0;
}

/* -- The end of a recording. */

/* Send a fragment to its origin. No span is current, so the report needs no announcement. */
static void report(struct tracer *tracer, const struct recording *recording)
{
    struct env *env = tracer->env;
    const struct span_tree *trace = &recording->trace;
    struct message_span *spans = ARENA_ARRAY(&env->step, struct message_span, trace->count);

    for (uint32_t i = 0; i < trace->count; i++) {
        const struct span *span = &trace->spans[i];
        spans[i] = (struct message_span){
            .id = span->id,
            .parent = span->parent,
            .start_ns = (uint64_t)span->start_ns,
            .end_ns = (uint64_t)span->end_ns,
            .is_open = span->is_open,
            .kind = span->kind,
            .peer = span->peer,
            .name = bytes_of(span->name),
            .detail = bytes_of(span->detail),
            .error = bytes_of(span->error),
        };
    }
    const struct message message = {.type = MESSAGE_TRACE_REPORT,
                                    .hlc = env->hlc,
                                    .trace_report = {.trace = recording->source.trace,
                                                     .spans = spans,
                                                     .spans_count = trace->count,
                                                     .dropped_count = trace->dropped_count,
                                                     .sent_ns = tracer_clock_ns(tracer)}};
    env->options.io.send(env->options.io.context, recording->source.origin, &message);
}

/* If the parents of all spans are known, each arrival belongs to a message that has been counted.
 * Equal counts then mean that no fragment is missing. */
static bool is_complete(const struct recording *recording)
{
    return recording->holds_count == 0 &&
           (recording->trace.dropped_count > 0 ||
            (recording->arrivals_count >= recording->messages_count &&
             span_tree_is_connected(&recording->trace)));
}

static void on_timer(void *context, struct timer *timer)
{
    struct tracer *tracer = context;
    struct env *env = tracer->env;
    struct recording *recording = CONTAINER_OF(timer, struct recording, timer);

    if (tracer->now->ns < recording->deadline_ns &&
        (is_origin(recording) ? !is_complete(recording) : recording->holds_count > 0)) {
        timer_set(env->timers, timer, recording->deadline_ns);
        return;
    }
    if (!is_origin(recording)) {
        report(tracer, recording);
        recording_free(tracer, recording);
        return;
    }
    const struct trace_request request = recording->request;
    struct arena arena; /* Many traces may end in one step. */
    arena_init(&arena, 16 * 1024);
    const struct trace_result result = {
        &request, span_tree_arrange(&recording->trace, env->options.members_count,
                                    (int64_t)tracer_clock_ns(tracer), &arena)};
    recording_free(tracer, recording);
    callback_run(&request.waiter, &result);
    arena_release(&arena);
}

/* -- Messages. */

bool tracer_on_send(struct tracer *tracer, uint16_t member, enum message_type type,
                    struct message_trace *announcement)
{
    struct recording *recording = recording_of(tracer, tracer->current);

    if (recording == NULL || recording->source.hops == TRACE_HOPS_MAX) {
        return false;
    }
    struct span *span =
        record(tracer, recording, SPAN_MESSAGE, tracer->current, message_row(type)->name);
    if (span != NULL) {
        span->peer = member;
        *announcement = recording->source;
        announcement->parent = span->id;
        announcement->hops++;
    }
    return span != NULL;
}

/* Return the trace with this key if it began here, or NULL. */
static struct recording *origin_of(const struct tracer *tracer, uint64_t key)
{
    struct recording *recording = map_get(&tracer->by_key, key);

    return recording != NULL && is_origin(recording) ? recording : NULL;
}

static struct recording *fragment_new(struct tracer *tracer, struct message_trace source)
{
    struct recording *fragment = recording_new(tracer, (source.trace & REQUESTED) != 0);

    ASSERT(source.hops > 0);
    if (fragment != NULL) {
        fragment->source = source;
        fragment->deadline_ns = tracer->now->ns + FRAGMENT_MS * NS_PER_MS;
        list_push_back(&tracer->expendable, &fragment->link);
    }
    return fragment;
}

uint64_t tracer_on_arrival(struct tracer *tracer, uint16_t from, enum message_type type)
{
    struct env *env = tracer->env;
    struct message_trace source = env->members[from].announced;

    env->members[from].announced = (struct message_trace){.trace = 0};
    struct recording *recording = source.origin == env->options.self
                                      ? origin_of(tracer, source.trace)
                                      : fragment_new(tracer, source);
    struct span *span =
        record(tracer, recording, SPAN_ARRIVAL, source.parent, message_row(type)->name);
    if (recording != NULL) {
        schedule(tracer, recording);
    }
    return span != NULL ? span->id : 0;
}

static void on_report(struct tracer *tracer, uint16_t from, const struct message_trace_report *body)
{
    struct recording *recording = origin_of(tracer, body->trace);

    if (recording == NULL) {
        return;
    }
    int64_t lag_ns = (int64_t)tracer_clock_ns(tracer) - (int64_t)body->sent_ns;
    uint32_t *dropped_count = &recording->trace.dropped_count;
    *dropped_count += MIN(body->dropped_count, UINT32_MAX - *dropped_count);
    for (const struct message_span *it = body->spans; it < body->spans + body->spans_count; it++) {
        struct span *span = append(tracer, recording, it->kind);
        if (span != NULL) {
            *span = (struct span){.id = it->id,
                                  .parent = it->parent,
                                  .start_ns = (int64_t)it->start_ns,
                                  .end_ns = (int64_t)it->end_ns,
                                  .report_lag_ns = lag_ns,
                                  .kind = it->kind,
                                  .member = from,
                                  .peer = it->peer,
                                  .is_open = it->is_open};
            span_set_text(span->name, it->name);
            span_set_text(span->detail, it->detail);
            span_set_text(span->error, it->error);
        }
    }
    schedule(tracer, recording);
}

void tracer_on_message(struct tracer *tracer, uint16_t from, const struct message *message)
{
    struct env *env = tracer->env;

    if (message->type == MESSAGE_TRACE_REPORT) {
        on_report(tracer, from, &message->trace_report);
    } else if (message->trace.origin < env->options.members_count) {
        env->members[from].announced = message->trace;
    }
}
