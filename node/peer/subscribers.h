/* node/peer/subscribers.h - tells the other nodes how many subscribers each channel and pattern has
 * here, and keeps their counts.
 *
 * A node lists its topics in the order of their last change, and sends each member those that it
 * has not had yet. A new connection thus gets all of them, and an established one only the changes.
 * A channel travels as a hash. The counts serve the reply of PUBLISH, and tell which members
 * need a message (pubsub_bus.h). */
#pragma once

#include "base/map.h"
#include "node/peer/link.h"
#include "redis/host/cluster_view.h"

/* What is known of one member, on the current connection. */
struct member_subscribers {
    uint64_t sent_serial; /* The member has this node's changes up to this one. */
    uint64_t sent_hash;   /* The topic of that change. */
    uint64_t seed;        /* Of the member's hashes. */
    struct map channels;  /* By hash: the number of subscribers. */
    struct map patterns;  /* By hash: a struct topic_count. */
    uint64_t size;        /* The memory of both. */
    bool is_partial;      /* There was no room for some of its topics. */
    bool had_topics;      /* On an earlier connection, and no PONG has arrived since. */
};

struct subscribers {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;

    uint64_t seed; /* Of this node's hashes. The caller sets it before the first subscription. */
    uint64_t serial;
    struct map topics;   /* This node's topics, by hash. */
    struct list changed; /* These topics, by ascending serial. */
    struct list ended;   /* Those without subscribers, which some member has yet to learn. */
    uint64_t own_count;  /* The others. */
    uint64_t remote_size;
    uint32_t unknown_count; /* The members with `had_topics`. */
    struct timer timer;
    struct member_subscribers of[CONFIGURATION_MEMBERS_MAX];
};

/* Initialize the module. The caller has set the first three fields and zeroed the rest. */
void subscribers_init(struct subscribers *subscribers);
/* Free all memory. */
void subscribers_release(struct subscribers *subscribers);

/* Record that a channel or pattern now has `count` subscribers on this node. */
void subscribers_set(struct subscribers *subscribers, enum channel_kind kind, struct bytes name,
                     uint32_t count);
/* Send a member the changes that it lacks, as far as one frame takes them. Return true if it then
 * has all. The rest follows by itself. */
bool subscribers_send(struct subscribers *subscribers, struct connection *connection);
/* Return how many subscribers of the other live members receive a message, and add those members to
 * `where` unless that is NULL. The work on patterns is bounded. A member whose count may therefore
 * be too low is added too. */
uint64_t subscribers_count(const struct subscribers *subscribers, enum channel_kind kind,
                           struct bytes channel, struct member_set *where);
/* Return false if none of the known subscribers of the member with this index receives a message.
 * The work on patterns is bounded, and the result is true beyond that bound. */
bool subscribers_may_receive(const struct subscribers *subscribers, uint16_t index,
                             enum channel_kind kind, struct bytes channel);
/* Return true if there are other members, and any node has a subscriber, or had one when its
 * connection was lost. */
bool subscribers_exist(const struct subscribers *subscribers);

/* Record the topics of a WIRE_SUBSCRIBERS. */
void subscribers_on_frame(struct subscribers *subscribers, struct connection *connection,
                          const struct control *control);
/* Begin to send a member that has connected all of this node's topics. */
void subscribers_on_established(struct subscribers *subscribers);
/* Record a PONG of the member, which has sent its topics before. */
void subscribers_on_pong(struct subscribers *subscribers, uint16_t member);
/* Stop counting the subscribers of the members that `configuration` has removed. */
void subscribers_on_configuration(struct subscribers *subscribers,
                                  const struct configuration *configuration);
/* Forget the topics of a member that has lost its connection. */
void subscribers_on_closed(struct subscribers *subscribers, uint16_t member);
