/* redis/command/admin/latency.h - the LATENCY command and the latency monitor.
 *
 * The monitor records calls that take at least latency-monitor-threshold ms. The events are
 * "command" and "fast-command", as in Redis. Each keeps up to 160 samples, at most one per second
 * with that second's longest duration. A duration runs until the reply is complete.
 * redis/info/command_stats.h owns the histograms. */
#pragma once

#include "redis/session/env.h"

/* LATENCY HISTOGRAM [command ...]: reply with the cumulative histogram, in microseconds, of each
 * named command that has been called, or of all such commands. */
enum run run_latency_histogram(struct invocation *in);

/* Record a call that took `us` microseconds, if the monitor is on and the threshold is reached. */
void latency_monitor_add(struct clients *clients, const struct command *command, uint64_t us);
/* LATENCY HISTORY event: list the samples as Unix seconds and milliseconds, oldest first. */
enum run run_latency_history(struct invocation *in);
/* LATENCY LATEST: list each event with its latest sample and its longest duration. */
enum run run_latency_latest(struct invocation *in);
/* LATENCY RESET [event ...]: discard samples, and reply with the number of events that had any. */
enum run run_latency_reset(struct invocation *in);
/* LATENCY GRAPH event: draw the latest 80 samples. An event without samples is an error. */
enum run run_latency_graph(struct invocation *in);
/* LATENCY DOCTOR: summarize the samples as text. */
enum run run_latency_doctor(struct invocation *in);
/* Free clients->latency_events. */
void latency_monitor_release(struct clients *clients);
