/* redis/command/trace_output.h - writes a finished trace for its client and for the trace file.
 *
 * The text form is a table with one line for each span. The JSON form is an
 * ExportTraceServiceRequest in the JSON encoding of the OpenTelemetry Protocol (OTLP 1.0), with one
 * resource for each node. Neither contains keys, values, error texts or user names. Pure. */
#pragma once

#include "quorum/env/tracer.h"
#include "redis/session/env.h"

/* Complete the reply that connection `client` awaits, if it does, and export a sampled trace. */
void trace_output_deliver(struct clients *clients, uint64_t client,
                          const struct trace_result *result);
