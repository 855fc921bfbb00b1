/* cli/bench/generator.h - sends a workload over many connections and measures the replies.
 *
 * In a closed loop, a connection sends `pipeline` requests and waits for all their replies. In an
 * open loop, request i is due at i / rate seconds, and goes to the next connection that has fewer
 * than `pipeline` requests in flight. Its latency counts from the time when it was due, so a slow
 * server cannot hide a stall by delaying the client (Tene, "coordinated omission").
 *
 * The generator uses epoll and a timerfd, because libuv's timers resolve only milliseconds. A
 * connection that fails is not reopened: a blocking connect would distort the other latencies. */
#pragma once

#include "cli/bench/results.h"

struct redis_client;

struct generator_progress {
    uint64_t succeeded, failed;
    double requests_per_second, p99_ms; /* Since the previous report. */
    double fraction;                    /* Of the whole run, from 0 to 1. */
    double seconds_left;                /* Negative if unknown. */
};

struct generator_plan {
    uint64_t requests_max; /* The run ends at this count or after duration_ns. */
    uint64_t duration_ns;  /* 0 for no limit. */
    uint64_t rate;         /* Requests per second of an open loop, or 0 for a closed loop. */
    uint64_t timeout_ns;   /* A connection is closed if a request waits this long for its reply. */
    unsigned pipeline;
    /* A sequential run applies `operation` to consecutive keys from first_key. It repeats requests
     * that fail temporarily, and ends at the first other failure. */
    bool is_sequential;
    enum workload_operation operation;
    uint64_t first_key;
    /* If not NULL, receives a line of CSV for each request. The caller checks it for errors. */
    FILE *log;
    void (*report)(const struct generator_progress *progress); /* Called every second, or NULL. */
};

/* Run `plan` on `count` connections and add the outcome to the empty `results`. A connection
 * that fails is freed and set to NULL, and NULL entries are skipped.
 * Every failure, including that of a system call, is recorded in `results`. */
void generator_run(struct redis_client **connections, unsigned count, struct workload *workload,
                   const struct generator_plan *plan, struct results *results);
