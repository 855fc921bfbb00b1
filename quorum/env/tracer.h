/* quorum/env/tracer.h - records the spans of traced requests, and collects them from all members.
 *
 * The design follows Sigelman et al., "Dapper" (2010). The tracer has one current span, which is 0
 * unless the running code works for a traced request. New spans are its children. Whatever makes a
 * request wait keeps the current span, and restores it for the callback: the table of requests in
 * flight, the group commit, and the waiters for the disk. Other code needs no knowledge of traces.
 *
 *     origin                                        any other member
 *     tracer_start
 *     send_message ---- TRACE, then the message --> records a fragment of the trace
 *     tracer_end   <--- TRACE_REPORT -------------- once all spans of the fragment have ended
 *     the waiter, once each message has a reported arrival, or after TRACE_WAIT_MS
 *
 * A span is a number that owns nothing. Every function ignores 0 and the spans of a trace that no
 * longer exists, so a trace can be dropped at any time. The protocol never depends on a trace. */
#pragma once

#include "base/callback.h"
#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"
#include "quorum/env/span_tree.h"

struct env;

enum {
    TRACE_WAIT_MS = 250, /* The longest wait for spans after the end of the root. */
    /* The traces and fragments of a node, and their spans. Sampled requests may use half. */
    TRACER_TRACES_MAX = 4096,
    TRACER_SPANS_MAX = 32768,
};

struct tracer {
    uint64_t current;
    struct env *env;
    const struct now *now;
    struct map by_key;
    struct list expendable; /* All but the requested traces that began here, oldest first. */
    uint32_t spans_count;
};

/* What the origin knows about a traced request. The tracer reads only the first three fields. */
struct trace_request {
    uint64_t start_ns;      /* By tracer_clock_ns. */
    bool is_requested;      /* A client waits for the trace, which is not merely sampled. */
    struct callback waiter; /* Gets a struct trace_result, unless a sampled trace is dropped. */
    uint8_t trace_id[16], parent_id[8]; /* As in W3C Trace Context. The parent may be all zero. */
    uint64_t first_span_id;             /* The ids that the spans have outside the cluster. */
    uint64_t start_unix_ns;
    uint8_t database;
    bool is_sampled, wants_json;
};

struct trace_result {
    const struct trace_request *request;
    struct span_tree trace; /* As from span_tree_arrange. */
};

/* A request's place in a trace. All zero: the request is not traced. */
struct trace_scope {
    struct tracer *tracer;
    uint64_t span;
    uint64_t stage; /* The child of `span` for what the request is doing now, or 0. */
};

/* Initialize a tracer without traces. */
void tracer_init(struct tracer *tracer, struct env *env);
/* Free all traces. No waiter runs. */
void tracer_release(struct tracer *tracer);
/* Return the monotonic time by which spans are measured. It advances during a step. */
uint64_t tracer_clock_ns(const struct tracer *tracer);

/* -- Spans. Names, details and errors are copied. They must not contain keys or values, and must
 * satisfy span_text_is_valid. */

/* Begin a trace, and return its root. Return 0 if there are too many traces. The waiter runs from a
 * timer, after the root has ended. */
uint64_t tracer_start(struct tracer *tracer, const struct trace_request *request, const char *name);
/* Begin a child of `parent`. Return 0 if the trace is gone or has too many spans. */
uint64_t tracer_open(struct tracer *tracer, uint64_t parent, const char *name, const char *detail);
/* Add a child of `parent` that has lasted from `start_ns` until now. */
void tracer_add(struct tracer *tracer, uint64_t parent, const char *name, uint64_t start_ns);
/* End a span unless it has ended, and return its parent. `error` is NULL after a success. */
uint64_t tracer_close(struct tracer *tracer, uint64_t span, const char *error);
/* Keep the trace of `span` from being reported, or undo that. An open span has the same effect. */
void tracer_hold(struct tracer *tracer, uint64_t span);
void tracer_unhold(struct tracer *tracer, uint64_t span);
/* The slow part of trace_scope_stage and trace_scope_fail. */
void tracer_set_stage(struct trace_scope *scope, const char *name, const char *detail,
                      const char *error);

/* Make `span` current. Return the previous one, which the caller passes to tracer_leave. */
static inline uint64_t tracer_enter(struct tracer *tracer, uint64_t span)
{
    uint64_t outer = tracer->current;

    tracer->current = span;
    return outer;
}

static inline void tracer_leave(struct tracer *tracer, uint64_t outer)
{
    tracer->current = outer;
}

/* Begin a child of the current span for a wait. */
static inline uint64_t tracer_suspend(struct tracer *tracer, const char *name)
{
    return tracer->current != 0 ? tracer_open(tracer, tracer->current, name, "") : 0;
}

/* End a span of tracer_suspend, and enter its parent as tracer_enter does. */
static inline uint64_t tracer_resume(struct tracer *tracer, uint64_t span)
{
    return tracer_enter(tracer, span != 0 ? tracer_close(tracer, span, NULL) : 0);
}

/* Return which of two spans gets work that both wait for. A requested trace is preferred. */
static inline uint64_t tracer_prefer(uint64_t a, uint64_t b)
{
    return MAX(a, b);
}

/* -- Scopes. */

/* Return the span to which the request's work belongs now. */
static inline uint64_t trace_scope_span(const struct trace_scope *scope)
{
    return scope->stage != 0 ? scope->stage : scope->span;
}

/* End the current stage, and begin one with `name` unless that is NULL. A stage that already has
 * this name goes on. */
static inline void trace_scope_stage(struct trace_scope *scope, const char *name)
{
    if (scope->span != 0) {
        tracer_set_stage(scope, name, "", NULL);
    }
}

/* End the current stage with an error. */
static inline void trace_scope_fail(struct trace_scope *scope, const char *error)
{
    if (scope->span != 0) {
        tracer_set_stage(scope, NULL, "", error);
    }
}

/* Record an event without a duration. */
static inline void trace_scope_mark(const struct trace_scope *scope, const char *name)
{
    if (scope->span != 0) {
        tracer_add(scope->tracer, trace_scope_span(scope), name, UINT64_MAX);
    }
}

/* -- Messages. */

/* Add a span for a message of `type` to `member` below the current span. Return false if there is
 * no room. Otherwise the caller sends `announcement`, and then that message. */
bool tracer_on_send(struct tracer *tracer, uint16_t member, enum message_type type,
                    struct message_trace *announcement);
/* Record the arrival of a message that `from` has announced. Return the span for its handler. */
uint64_t tracer_on_arrival(struct tracer *tracer, uint16_t from, enum message_type type);
/* Handle MESSAGE_TRACE and MESSAGE_TRACE_REPORT. */
void tracer_on_message(struct tracer *tracer, uint16_t from, const struct message *message);
