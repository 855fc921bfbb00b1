/* cli/bench/results.h - the counts, latencies and errors of one run, and their reports. */
#pragma once

#include "base/histogram.h"
#include "cli/bench/workload.h"

#include <stdio.h>

enum {
    RESULTS_ERROR_KINDS_MAX = 16,
    RESULTS_STEPS = 128, /* Percentiles are accurate to 1 %. */
};

struct results_error {
    char kind[24];     /* The error's prefix, such as TRYAGAIN, or a failure such as "timeout". */
    char example[200]; /* The first message of this kind, in printable ASCII. */
    uint64_t count;
};

/* The latencies of successful requests, in nanoseconds. */
struct latencies {
    struct histogram *histogram;
    uint64_t count, sum, max;
};

struct results {
    struct latencies all, reads, writes;
    uint64_t misses; /* Reads of keys that do not exist. */
    uint64_t failed;
    uint64_t elapsed_ns;
    /* The last entry collects all kinds for which there is no room, as "other". */
    struct results_error errors[RESULTS_ERROR_KINDS_MAX];
    unsigned errors_count;
};

/* Initialize results in which no request has ended. */
void results_init(struct results *results);
/* Free the histograms. The results may also be all zero. */
void results_release(struct results *results);
/* Record a successful request. */
void results_add(struct results *results, enum workload_operation operation, uint64_t latency_ns);
/* Record `count` failed requests. The first word of `message` is the kind of error. */
void results_add_errors(struct results *results, const char *message, uint64_t count);
/* Print the throughput, a table of percentiles and the errors. With `is_mix`, the table shows GET
 * and SET separately. */
void results_print(const struct results *results, bool is_mix, FILE *out);
/* Append the same figures to the JSON object that is open in `out`. */
void results_put_json(const struct results *results, bool is_mix, struct buf *out);
