/* redis/command/data/channel_list.h - PUBSUB CHANNELS, SHARDCHANNELS and NUMPAT.
 *
 * In standalone mode, a command lists this node's topics and then those of each other live member
 * in turn, and drops the duplicates. In cluster mode it covers this node, as in Redis Cluster.
 *
 *     request    enum channel_kind u8 | 1 if there is a pattern u8 | pattern
 *     page       1 if the pattern costs too much u8 | name...
 *
 * These follow the cursor of redis/session/member_pages.h, which is the number of topics to skip. A
 * name is its size as a varint and then its bytes. A listing of several pages can miss a topic if
 * an older one ends meanwhile. Pure. */
#pragma once

#include "redis/session/env.h"

/* PUBSUB CHANNELS and SHARDCHANNELS [pattern]: list the matching channels that have subscribers.
 * PUBSUB NUMPAT (variant CHANNEL_PATTERN): count the subscribed patterns. A member that does not
 * respond within request-timeout-ms is left out. The errors are those of call_reply_if_refused,
 * -BUSY if too many operations are in flight, and -ERR for a pattern that costs too much. */
enum run run_pubsub_channels(struct invocation *in);
/* Append the response to the request of another node to `out`. Return false, and append nothing, if
 * the request is malformed. */
MUST_CHECK bool channel_list_respond(struct clients *clients, struct bytes request,
                                     struct buf *out);
