/* quorum/env/latency.h - how long a member takes for one kind of work, and whether it still does
 * any.
 *
 * Replicas are ranked by a moving average of their answer times (Suresh et al., C3, NSDI 2015,
 * without its queue sizes), and a circuit breaker is part of it (Nygard, Release it!, 2007): one
 * question at a time is timed, and for as long as it is open its age counts as well. So a member
 * that falls silent is slow after a few times what others take, not after a timeout; one question a
 * while finds out whether it is back. Slow means: others are asked first. It never excludes
 * anybody. Pure; owns no memory. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    LATENCY_GIVE_UP_MS = 1000, /* A question this old may be lost: another one is timed. */
    LATENCY_PROBE_MS = 100,    /* So often a slow member is asked beside the others. */
    LATENCY_SLACK_MS = 1,      /* What differs by less is not slow. */
    LATENCY_TIMES = 2,
};

/* What a member is timed for. */
enum latency_kind {
    LATENCY_READ,   /* Say what it holds. */
    LATENCY_ACK,    /* Make a write durable. */
    LATENCY_RESULT, /* Coordinate. */
    LATENCY_KINDS,
};

/* Zeroed: nothing is known; the member is not slow, nor a measure for the others. */
struct latency {
    uint64_t mean_ns;
    uint64_t heard_ns; /* When the last timed question ended. */
    uint64_t timed;    /* Its number; 0: none is open. */
    uint64_t timed_ns; /* When it left. */
};

/* A question has left. Its number is not 0, and no other one has it. */
void latency_sent(struct latency *latency, uint64_t number, uint64_t now_ns);
/* It was answered, in whatever way. Numbers that are not being timed change nothing. */
void latency_received(struct latency *latency, uint64_t number, uint64_t now_ns);
/* It was refused for there is too much to do: what comes next would take long. */
void latency_busy(struct latency *latency, uint64_t now_ns);
/* What an answer will take at least. */
uint64_t latency_expected_ns(const struct latency *latency, uint64_t now_ns);
/* So much longer than the best that the others are better asked. */
bool latency_is_slow(uint64_t expected_ns, uint64_t best_ns);
/* It is time to ask a slow member again, to see whether it still is. */
bool latency_probe_is_due(const struct latency *latency, uint64_t now_ns);
