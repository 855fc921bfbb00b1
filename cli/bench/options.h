/* cli/bench/options.h - the command-line options of `ringfort bench`. */
#pragma once

#include "base/arena.h"
#include "cli/bench/workload.h"
#include "client/target.h"

#define BENCH_UNSET UINT64_MAX

struct bench_options {
    struct workload_options workload;
    const char *nodes;   /* A list of HOST:PORT, or NULL. */
    const char *command; /* The text of workload.command, or NULL. */
    const char *distribution;
    const char *latency_log; /* A path, or NULL. */
    uint64_t connections, pipeline;
    uint64_t rate;         /* Requests per second, or 0 for a closed loop. */
    uint64_t requests;     /* BENCH_UNSET if the duration ends the run. */
    uint64_t preload_from; /* The first key to preload, or BENCH_UNSET for none. */
    double duration_s;     /* 0 if the count ends the run. */
    double timeout_s;
    bool preload, cleanup, json, quiet;
};

/* Parse and check the command line. The options borrow the
 * arguments and memory of `arena`. Return false after printing an error. */
MUST_CHECK bool bench_options_parse(struct bench_options *options, struct target *target, int count,
                                    char **arguments, struct arena *arena);
