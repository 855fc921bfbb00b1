/* quorum/env/latency.h - estimates a member's response time for one kind of request.
 *
 * The estimate is a moving average (Suresh et al., C3, NSDI 2015, without queue sizes). One request
 * at a time is timed, and its age counts while it is in flight. A member that stops responding
 * therefore becomes slow after a few normal response times instead of a timeout, and periodic
 * probes detect its recovery, as in a circuit breaker. A slow member is asked last but never
 * excluded. Pure; owns no memory. */
#pragma once

#include <stdint.h>

enum {
    LATENCY_GIVE_UP_MS = 1000, /* After this long the timed request counts as lost. */
    LATENCY_PROBE_MS = 100,    /* The interval between probes of a slow member. */
    LATENCY_SLACK_MS = 1,      /* Smaller differences are ignored. */
    LATENCY_TIMES = 2,         /* A member is slow above this multiple of the best time. */
};

/* The kinds of request that are timed separately. */
enum latency_kind {
    LATENCY_READ,   /* A read request, or the check of a transaction that only reads. */
    LATENCY_ACK,    /* A replicated write. */
    LATENCY_RESULT, /* A forwarded operation. */
    LATENCY_KINDS,
};

/* All zero: no estimate. The member is then neither slow nor a baseline for others. */
struct latency {
    uint64_t mean_ns;
    uint64_t received_ns; /* When the last timed request ended. */
    uint64_t timed;       /* The id of the request being timed; 0: none. */
    uint64_t timed_ns;    /* When that request was sent. */
};

/* Record that request `id`, which is unique and not 0, was sent. */
void latency_sent(struct latency *latency, uint64_t id, uint64_t now_ns);

/* Return true if `id` is the request that is being timed. */
static inline bool latency_is_timing(const struct latency *latency, uint64_t id)
{
    return id == latency->timed && id != 0;
}

/* Record a response. Ids that are not being timed are ignored. */
void latency_received(struct latency *latency, uint64_t id, uint64_t now_ns);
/* Record a refusal. It ends the timing without a sample, because the member has done no work. */
void latency_refused(struct latency *latency, uint64_t id, uint64_t now_ns);
/* Record that the member refused a request as overloaded, which makes it slow for a while. */
void latency_busy(struct latency *latency, uint64_t now_ns);
/* Return how long the timed request has been unanswered, or 0 if there is none. */
uint64_t latency_age_ns(const struct latency *latency, uint64_t now_ns);
/* Return the larger of the mean response time and the age of the timed request. */
uint64_t latency_expected_ns(const struct latency *latency, uint64_t now_ns);
/* Return true if `expected_ns` is so far above `best_ns` that other members are preferable. */
bool latency_is_slow(uint64_t expected_ns, uint64_t best_ns);
/* Return true if a slow member should get a request that shows whether it has recovered. */
bool latency_probe_is_due(const struct latency *latency, uint64_t now_ns);
