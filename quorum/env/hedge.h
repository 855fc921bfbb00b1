/* quorum/env/hedge.h - when a slow owner's question goes to the next one as well, and how often it
 * may.
 *
 * Dean, Barroso, The tail at scale (CACM 2013): hedged requests. The next owner is asked once an
 * answer has taken longer than 95 % of that member's recent ones did, which without a budget would
 * still double the load when everything is slow at once: hence at most 5 questions more per 100
 * requests, saved up for ten, and none while many requests are in flight. Outside the budget is the
 * question of a request that has waited for half of its time, and would fail. Pure; owns no memory.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    HEDGE_BUCKETS = 96,    /* Four per doubling, from a microsecond to 16 seconds. */
    HEDGE_WINDOW = 1024,   /* Then each count is halved: older answers weigh less. */
    HEDGE_SAMPLES_MIN = 32 /* With fewer nothing is known. */
};

/* The recent answer times of one member. */
struct hedge_times {
    uint16_t counts[HEDGE_BUCKETS];
    uint32_t total;
};

/* Hundredths of a question. */
struct hedge_budget {
    uint32_t hundredths;
};

enum { HEDGE_EARNED = 5, HEDGE_COST = 100, HEDGE_SAVED_MAX = 10 * HEDGE_COST };

void hedge_note(struct hedge_times *times, uint64_t nanoseconds);
/* A time that 95 % of the recent answers kept, at most a fifth too long; 0: too few are known. */
uint64_t hedge_p95_ns(const struct hedge_times *times);
void hedge_init(struct hedge_budget *budget);
/* A request has asked. */
void hedge_earn(struct hedge_budget *budget);
/* Take one question out of the budget. False: it is spent. */
bool hedge_take(struct hedge_budget *budget);
