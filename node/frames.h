/* node/frames.h - splits the bytes from a peer into frames and passes each frame to its module.
 *
 * Messages of the keyspace are decoded in groups, so that the memory they need can be
 * prefetched. A control frame first flushes the group, which preserves the order of arrival. */
#pragma once

#include "keyspace/prefetch.h"
#include "quorum/record/message.h"

struct node;

struct frames {
    struct message inbox[QUORUM_PREFETCH_MAX]; /* Decoded but unhandled messages of one member. */
    size_t inbox_count;
};

/* Handle bytes that have arrived on the connection `id`. A malformed frame closes the connection.
 * An incomplete frame is buffered in the connection. */
void frames_on_bytes(struct node *node, uint64_t id, struct bytes bytes);
