/* quorum/multikey/timestamp.h - writes of several keys that share one rank (timestamp_start,
 * op.stamp).
 *
 * model/mset_model.py is the specification. First the members are asked what their hybrid clocks
 * say: R owners of each partition, so that the timestamp is above that of every write that has
 * ended. Then each key is a write of its own under it, or none. What ranks above it came from
 * somebody concurrent, and stays: our value counts as overwritten. */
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

    struct map all; /* By id. */
};

/* Initialize the module. All arguments must outlive it. */
void timestamps_init(struct timestamps *timestamps, struct vnode_layer *layer,
                     struct coordinator *coordinator);
void timestamps_release(struct timestamps *timestamps);
/* A timestamp above that of every write in the partitions of these keys that has ended, for
 * op.stamp: of two such groups of writes the higher one wins every key that both write. Each key is
 * written under it or not at all. Ends in io.stamped with `token`, possibly before this returns. */
void timestamp_start(struct timestamps *timestamps, const struct stamp_query *query,
                     uint64_t token);
/* It is of an older version, and does not know a message that it was sent. */
void timestamps_on_unsupported(struct timestamps *timestamps, uint16_t member);
/* STAMP, a question of `from`, or STAMPED, its answer. */
void timestamps_on_message(struct timestamps *timestamps, uint16_t from,
                           const struct message *message);
void timestamps_on_member(struct timestamps *timestamps, uint16_t member, bool live);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t timestamps_deadline_ns(const void *context);
/* In the order of their ids, so that it is the same every time. */
void timestamps_on_timer(void *context);
/* None ends later than drain_ns. */
void timestamps_drain(struct timestamps *timestamps);
void timestamps_on_resume(struct timestamps *timestamps, uint64_t slept_ns);
