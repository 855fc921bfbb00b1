/* redis/session/call_trace.h - decides which requests are traced, and begins and ends their traces.
 *
 * A request is traced if it has the option TRACE of RF.WITH, or if it is sampled for the trace
 * file. A request with a `traceparent` (W3C Trace Context, section 3.2) continues that trace, and
 * is sampled if its parent is. quorum/env/tracer.h records the spans, and
 * redis/command/trace_output.h receives them. Pure. */
#pragma once

#include "quorum/env/tracer.h"

struct call;
struct invocation;

enum trace_reply { TRACE_REPLY_NONE, TRACE_REPLY_TEXT, TRACE_REPLY_JSON };

/* The options of RF.WITH. */
struct trace_options {
    enum trace_reply reply;
    const uint8_t *parent; /* A valid traceparent, borrowed from the request; or NULL. */
};

/* The part of a call, or of a running EXEC, in a trace. All zero: it has none. */
struct call_trace {
    struct trace_scope scope;
    bool is_root;     /* The trace ends with the call. */
    bool wraps_reply; /* The reply is an array of the command's reply and the trace. */
    bool is_awaited;  /* The call has finished, and its reply waits for the trace. */
};

/* Return true if `text` is a traceparent of version 00, or begins like one in a later version. */
bool call_trace_parent_is_valid(struct bytes text);
/* Return the part of a request that starts now and has waited for `queued_us`. A command within
 * EXEC belongs to the trace of the EXEC. */
struct call_trace call_trace_begin(const struct invocation *in, uint64_t queued_us);
/* Return a part in the trace that is current, for a call that a transaction makes. */
struct call_trace call_trace_join(const struct call *call);
/* Give `trace` to a call that has not written any of its reply. */
void call_trace_attach(struct call *call, struct call_trace trace);
/* End the part, and the trace if the part is its root. `error` is NULL after a success. */
void call_trace_end(struct call_trace *trace, const char *error);
