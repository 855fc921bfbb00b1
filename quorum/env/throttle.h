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
    YIELD_BEAT_MS = 10,
    YIELD_LATE_MS = 3,  /* A loop's timers count milliseconds: one or two say nothing. */
    YIELD_FIRST_MS = 3, /* Nobody knows yet how much time there is. */
    YIELD_SYNC_MS = 25, /* So full sync begins: clients would notice before it does. */
    YIELD_MANY_MS = 4,  /* It has been late, and not been in time for long since. */
    YIELD_MOST_MS = 50,
    YIELD_SYNC_MOST_MS = 100, /* Of full sync: a piece takes a slow processor 5 ms. */
    YIELD_EASE_BEATS = 10,
    YIELD_REQUEST_MS = 4, /* No rest is shorter than this for each request in flight, */
    YIELD_SMOOTH = 16,    /* on average over so many beats. */
    YIELD_KEEP_MS = 1000, /* Work that begins again within this rests as it did. */
    YIELD_PIECE = 200,    /* Keys and kilobytes of values that are worth a whole rest. */
};

/* Work of one kind: one piece at a time. */
struct yield_kind {
    size_t work; /* The last piece. */
    uint64_t until_ns;
};

/* Zeroed: there has been no work. */
struct yield {
    uint32_t first_ms; /* The first rests of new work; 0: YIELD_FIRST_MS. */
    uint32_t most_ms;  /* 0: YIELD_MOST_MS. */
    uint64_t at_ns;    /* When the next beat is due; 0: there is no work, */
    uint64_t ended_ns; /* since then. */
    uint32_t rest_ms;
    uint32_t in_time;  /* Beats since the rest has changed. */
    uint32_t requests; /* In flight, on average, times YIELD_SMOOTH. */
    bool late;         /* Once at least since the work began. */
    bool alone;        /* There are no clients: no rest is longer than YIELD_FIRST_MS. */
};

/* The beat has come, or the work begins; clients wait for so many `requests`. */
void yield_beat(struct yield *yield, uint64_t now_ns, size_t requests);
/* There is no work now. */
void yield_end(struct yield *yield, uint64_t now_ns);
/* The loop has been late several times, and lately, or many requests are in flight. */
bool yield_is_late(const struct yield *yield, uint64_t now_ns);
/* How long to rest for so much work, in ns. */
uint64_t yield_rest_ns(const struct yield *yield, size_t work);
/* A piece of work begins, about as large as the last one: no other of its kind does before
 * until_ns. */
void yield_begin(const struct yield *yield, struct yield_kind *kind, uint64_t now_ns);
