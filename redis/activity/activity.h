/* redis/activity/activity.h - records the recent requests and the hot keys of this node.
 *
 * Counters change only during events, so the first event after the end of an interval can close the
 * interval exactly, and an idle node needs no timer. Hot keys come from a random sample of the
 * requests, over consecutive windows of ten seconds. Pure. */
#pragma once

#include "redis/activity/hot_keys.h"
#include "redis/activity/timeline.h"
#include "redis/session/env.h"

struct invocation;

enum {
    ACTIVITY_SAMPLE_EVERY = 16, /* On average, one of this many requests is sampled. */
    ACTIVITY_WINDOW_INTERVALS = 5,
};

/* Return a new clients->activity. */
struct activity *activity_new(struct clients *clients);
/* Free clients->activity. */
void activity_free(struct clients *clients);
/* Close the interval and the window if they have ended. Call this at the start of every event. */
void activity_on_event(struct clients *clients);
/* Count a request that is about to run. */
void activity_on_request(const struct invocation *in);

/* Return the number of the current interval. */
uint64_t activity_interval(const struct clients *clients);
/* Return the timeline, including the current interval so far. The module owns the result. */
const struct timeline *activity_timeline(struct clients *clients);
/* Return the hottest keys of the last complete window, with their numbers of samples. The module
 * owns the result. */
const struct hot_keys_top *activity_hot_keys(const struct clients *clients);
/* Take the times of the syncs from new shell statistics. */
void activity_on_stats(struct clients *clients);
/* Return the mean duration of the latest syncs in microseconds, or 0 before the first. While none
 * ends, the result grows with the time for which the disk has been busy. */
uint64_t activity_sync_us(const struct clients *clients);
