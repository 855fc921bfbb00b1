/* quorum/multikey/timestamp.h - chooses one timestamp for the writes of an MSET.
 *
 * The hybrid clocks of R replicas of each partition are queried first, so that the timestamp is
 * above that of every completed write. Each key is then written separately with that timestamp
 * (coordinator/write_at.h). A version with a higher timestamp is concurrent, and counts as having
 * overwritten the MSET. model/mset_model.py is the specification. */
#pragma once

#include "base/map.h"

struct coordinator;
struct env;
struct message;
struct stamp_query;
struct vnode_layer;
struct vnodes;

/* The requests for a shared timestamp that are in flight. */
struct timestamps {
    struct env *env;
    struct vnodes *vnodes;
    struct coordinator *coordinator;

    struct map all; /* Each struct timestamp_request, by id. Owned. */
};

/* Initialize the module. All arguments must outlive it. */
void timestamps_init(struct timestamps *timestamps, struct vnode_layer *layer,
                     struct coordinator *coordinator);
/* Free all requests without a callback. */
void timestamps_release(struct timestamps *timestamps);
/* Start choosing a timestamp for `op.stamp`. The `stamped` callback receives `token` exactly once,
 * possibly before this function returns. The result lists the partitions that had no quorum, whose
 * keys must not be written. The keys in `query` are borrowed until then. */
void timestamp_start(struct timestamps *timestamps, const struct stamp_query *query,
                     uint64_t token);
/* Stop waiting for `member`, which runs an older version that lacks this message. */
void timestamps_on_unsupported(struct timestamps *timestamps, uint16_t member);
/* Handle a clock request or a clock response from member `from`. */
void timestamps_on_message(struct timestamps *timestamps, uint16_t from,
                           const struct message *message);
/* Query the replicas again at the next timer event, if the change of `member` affects a request. */
void timestamps_on_member(struct timestamps *timestamps, uint16_t member, bool live);
/* Return the time at which a request next needs attention, or UINT64_MAX. `context` is the
 * module. */
uint64_t timestamps_deadline_ns(const void *context);
/* Continue or finish the requests that are due, in the order of their ids. `context` is the
 * module. */
void timestamps_on_timer(void *context);
/* Shorten all deadlines to that of the graceful shutdown. */
void timestamps_drain(struct timestamps *timestamps);
/* Extend all deadlines by `slept_ns`, the time for which the process was paused. */
void timestamps_on_resume(struct timestamps *timestamps, uint64_t slept_ns);
