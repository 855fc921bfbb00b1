/* tests/sim/trace.h - the event log of a run.
 *
 * Every event and effect of every node is chained into a hash, which must be the same whenever the
 * seed is the same. Text lines are kept only while tracing, and only the last TRACE_LINES. */
#pragma once

#include <stdio.h>

#include "node/node.h"

enum { TRACE_LINES = 400, TRACE_TAIL = 100, TRACE_LINE_SIZE = 240 };

struct sim_trace {
    uint64_t hash;
    uint64_t events;
    bool on;
    bool all; /* Print each line immediately. */
    uint64_t lines_count;
    char (*lines)[TRACE_LINE_SIZE]; /* Ring buffer; NULL while tracing is off. */
};

/* Initialise a trace. `on` keeps the last lines, and `all` also prints every line to stderr. */
void trace_init(struct sim_trace *trace, bool on, bool all);

/* Free the stored lines. */
void trace_release(struct sim_trace *trace);
/* Add an event of node `node` to the hash, and to the lines if tracing is on. */
void trace_event(struct sim_trace *trace, uint64_t at_ns, unsigned node, const struct event *event);

/* Add the effects of one step to the hash, and to the lines if tracing is on. */
void trace_effects(struct sim_trace *trace, uint64_t at_ns, unsigned node,
                   const struct effects *effects);
/* Add a line for each whole frame that the node `from` sends to `to`. */
void trace_frames(struct sim_trace *trace, uint64_t at_ns, unsigned from, unsigned to,
                  struct bytes bytes);
/* Add two numbers to the hash, for events outside the nodes. */
void trace_mix(struct sim_trace *trace, uint64_t a, uint64_t b);
/* Add a formatted line if tracing is on. The hash does not change. */
void trace_line(struct sim_trace *trace, uint64_t at_ns, const char *format, ...) PRINTF_LIKE(3, 4);
/* Print the last `count` lines if tracing is on. */
void trace_print(const struct sim_trace *trace, FILE *out, unsigned count);
