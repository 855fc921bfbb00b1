/* quorum/env/throttle.h - how long heavy work rests, so that small requests do not wait for it.
 *
 * What a partition's way to another node costs, or a large value, is mostly processor time, of
 * which nobody can say beforehand how much is left. But a loop that has too much to do comes late
 * to its own timers. So a timer beats while there is such work: late, and the rests between its
 * pieces double; in time, and they grow shorter again, slowly (as TCP finds its rate; Jacobson,
 * 1988). Clients wait before the loop is late. So many requests in flight keep rests long. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    THROTTLE_TICK_MS = 10,
    THROTTLE_LATE_MS = 3,      /* A loop's timers count milliseconds: one or two say nothing. */
    THROTTLE_FIRST_MS = 3,     /* Nobody knows yet how much time there is. */
    THROTTLE_TRANSFER_MS = 25, /* So full sync begins: clients would notice before it does. */
    THROTTLE_OVERLOAD_MS = 4,  /* It has been late, and not been in time for long since. */
    THROTTLE_MAX_MS = 50,
    THROTTLE_TRANSFER_MAX_MS = 100, /* Of full sync: a piece takes a slow processor 5 ms. */
    THROTTLE_EASE_TICKS = 10,
    THROTTLE_REQUEST_MS = 4,  /* No rest is shorter than this for each request in flight, */
    THROTTLE_SMOOTH = 16,     /* on average over so many beats. */
    THROTTLE_KEEP_MS = 1000,  /* Work that begins again within this rests as it did. */
    THROTTLE_WORK_UNIT = 200, /* Keys and kilobytes of values that are worth a whole rest. */
};

/* Work of one kind: one piece at a time. */
struct throttle_work {
    size_t work; /* The last piece. */
    uint64_t until_ns;
};

/* Zeroed: there has been no work. */
struct throttle {
    uint32_t first_ms; /* The first rests of new work; 0: THROTTLE_FIRST_MS. */
    uint32_t most_ms;  /* 0: THROTTLE_MAX_MS. */
    uint64_t at_ns;    /* When the next beat is due; 0: there is no work, */
    uint64_t ended_ns; /* since then. */
    uint32_t rest_ms;
    uint32_t in_time;  /* Beats since the rest has changed. */
    uint32_t requests; /* In flight, on average, times THROTTLE_SMOOTH. */
    bool late;         /* Once at least since the work began. */
    bool alone;        /* There are no clients: no rest is longer than THROTTLE_FIRST_MS. */
};

/* The beat has come, or the work begins; clients wait for so many `requests`. */
void throttle_tick(struct throttle *throttle, uint64_t now_ns, size_t requests);
/* There is no work now. */
void throttle_end(struct throttle *throttle, uint64_t now_ns);
/* The loop has been late several times, and lately, or many requests are in flight. */
bool throttle_is_overloaded(const struct throttle *throttle, uint64_t now_ns);
/* How long to rest for so much work, in ns. */
uint64_t throttle_pause_ns(const struct throttle *throttle, size_t work);
/* A piece of work begins, about as large as the last one: no other of its kind does before
 * until_ns. */
void throttle_begin(const struct throttle *throttle, struct throttle_work *kind, uint64_t now_ns);
