/* node/command/admin/latency_monitor.h - declarations of latency_monitor.c. */
#pragma once

#include "node/session/env.h"

/* Keep the call's time where latency-monitor-threshold asks for it
 * (node/command/admin/latency_monitor.c). */
void latency_monitor_add(struct clients *clients, const struct command *command, uint64_t us);
enum run run_latency_history(struct invocation *in);
enum run run_latency_latest(struct invocation *in);
enum run run_latency_reset(struct invocation *in);
enum run run_latency_graph(struct invocation *in);
enum run run_latency_doctor(struct invocation *in);
/* Free clients->latency_events. */
void latency_monitor_release(struct clients *clients);
