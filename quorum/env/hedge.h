/* quorum/env/hedge.h - decides when a read request is also sent to another replica, and limits how
 * often.
 *
 * Dean and Barroso, The tail at scale (CACM 2013), hedged requests. The coordinator hedges once a
 * response takes longer than 95% of the member's recent ones. Hedging would double the load when
 * all replicas are slow, so a budget allows 5 hedges per 100 requests, in bursts of at most 10. The
 * coordinator does not hedge under heavy load, and ignores the budget for a request that has used
 * half of its timeout. Pure; owns no memory. */
#pragma once

#include <stdint.h>

enum {
    HEDGE_BUCKETS = 96,    /* Four per doubling, from a microsecond to 16 seconds. */
    HEDGE_WINDOW = 1024,   /* At this many samples, all counts are halved. */
    HEDGE_SAMPLES_MIN = 32 /* Fewer samples give no estimate. */
};

/* A histogram of one member's recent response times. All zero: empty. */
struct hedge_times {
    uint16_t counts[HEDGE_BUCKETS];
    uint32_t total;
};

/* A token bucket, in hundredths of a hedge. */
struct hedge_budget {
    uint32_t hundredths;
};

enum { HEDGE_EARNED = 5, HEDGE_COST = 100, HEDGE_SAVED_MAX = 10 * HEDGE_COST };

/* Add a response time to the histogram. */
void hedge_note(struct hedge_times *times, uint64_t nanoseconds);
/* Return the 95th percentile, rounded up by at most a quarter, or 0 if there are too few
 * samples. */
uint64_t hedge_p95_ns(const struct hedge_times *times);
/* Initialize a full budget. */
void hedge_init(struct hedge_budget *budget);
/* Credit the budget for one request. */
void hedge_earn(struct hedge_budget *budget);
/* Charge the budget for one hedge. Return false if it is exhausted. */
bool hedge_take(struct hedge_budget *budget);
