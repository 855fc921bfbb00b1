/* keyspace/changes/poll.h - asks all members which cursors lack writes.
 *
 * Each member answers from memory, by comparing its copies of the cursors (vnode/holds.h) with its
 * version vectors. A poll therefore costs one message for each member, and reads nothing. A copy
 * may be outdated, so the result only says where to look. */
#pragma once

#include "base/callback.h"
#include "quorum/record/changes_query.h"
#include "quorum/record/tally.h"

struct env;
struct message;
struct vnode_layer;

/* What the replicas say of one consumer's cursor in one partition. */
struct polled_partition {
    /* The members that have answered. They are not a mask, because the replicas can change. */
    uint16_t responders[QUORUM_REPLICAS_MAX];
    uint8_t responders_count;
    bool is_locked;        /* A write may be in no log yet: a transaction's, or an orphan. */
    bool is_due;           /* The cursor can move, and the following fields are valid. */
    uint16_t member;       /* A replica that can move it. */
    uint64_t sequence;     /* Of that replica's copy. */
    uint64_t lag;          /* The writes that it lacks; UINT64_MAX: all keys. */
    uint32_t due_replicas; /* Bit i: replica i can move its copy. */
};

/* Everything is borrowed for the duration of the callback. */
struct poll_result {
    bool is_complete; /* A majority of the replicas of every partition has answered. */
    const struct polled_partition *partitions; /* With a name: by partition. */
    const struct cursor_summary *summaries;    /* Without: in the order of the names. */
    uint32_t summaries_count;
    /* The members that were asked, and have not answered. Only one replica describes a partition,
     * so the summaries then lack some partitions, even if `is_complete` is true. */
    unsigned silent_count;
};

/* Poll the cursors of `name`, which is borrowed for the call, or of all names if it is empty.
 * With `awaits_all`, majorities do not end the wait for a slow member. `waiter` receives a struct
 * poll_result, possibly before this function returns. */
void cursor_poll_start(struct vnode_layer *layer, struct bytes name, bool awaits_all,
                       struct callback waiter);
/* Respond to the MESSAGE_POLL of member `from`. */
void cursor_poll_on_request(struct vnode_layer *layer, uint16_t from,
                            const struct message *message);
/* Free the polls in flight without a callback. */
void cursor_polls_release(struct vnode_layer *layer);
/* Return how many of a partition's replicas have answered a poll, and how many are a majority. A
 * member whose configuration differs may have answered without being such a replica. */
struct tally_count cursor_poll_count(const struct env *env, uint16_t partition,
                                     const struct polled_partition *polled);
