/* node/session/pubsub.h - who listens to what on this node: channels, patterns and shard channels.
 *
 * A *topic* is one name of one kind that somebody listens to; a *subscription* is one connection
 * that does. Both are found by a seeded hash, and both stand in lists, oldest first, so that
 * nothing depends on the order of a hash table. Pure; owned by struct clients, for session.c and
 * the command files.
 *
 * Publish/subscribe is at most once: who does not listen when a message comes never gets it, and a
 * message that does not fit somewhere is dropped there. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "base/map.h"
#include "node/command/clients.h"

struct clients;
struct session;

enum { PUBSUB_PATTERNS_MAX = 100000 }; /* Per node: every message is matched against each. */

struct topic {
    struct topic *next; /* With the same hash. */
    struct list link;   /* Of its kind. */
    struct list subscriptions;
    uint32_t count; /* Of them. */
    enum channel_kind kind;
    uint64_t hash;
    size_t size;
    uint8_t name[];
};

struct subscription {
    struct subscription *next; /* With the same hash. */
    struct list of_topic, of_session;
    struct topic *topic;
    struct session *session;
    uint64_t hash;
};

struct pubsub {
    uint64_t seed;
    struct map topics, subscriptions;
    struct list kinds[CHANNEL_KINDS_COUNT]; /* Topics. */
    uint32_t counts[CHANNEL_KINDS_COUNT];   /* Of them. */
    uint64_t bytes;                         /* Of all topics and subscriptions. */
    uint64_t published, delivered;          /* Messages since the start. */
    uint64_t spent_steps, spent_at_ns;      /* The leaky bucket of work for patterns. */
};

void pubsub_init(struct pubsub *pubsub, uint64_t seed);
/* All sessions must have left. */
void pubsub_release(struct pubsub *pubsub);

/* What a new subscription to `name` costs at most, to compare with pubsub-max-bytes. */
size_t pubsub_cost(struct bytes name);
/* Nothing changes for who listens already. */
void pubsub_subscribe(struct session *session, enum channel_kind kind, struct bytes name);
/* Nothing changes for who does not. */
void pubsub_unsubscribe(struct session *session, enum channel_kind kind, struct bytes name);
void pubsub_unsubscribe_all(struct session *session);
/* How many listen to exactly this. */
uint32_t pubsub_count(const struct pubsub *pubsub, enum channel_kind kind, struct bytes name);
/* The first channel, pattern or shard channel of a session, by age; NULL: none. */
const struct topic *pubsub_first(const struct session *session, enum channel_kind kind);

/* Give a message to everybody here who listens: to the channel in the order in which they came,
 * then to patterns. Not while a reply is being written. Return to how many it went; who listens
 * twice counts twice. The work for patterns is bounded: the subscribers of a pattern that exceeds
 * the bound are disconnected, like subscribers that exceed their output limit. */
uint32_t pubsub_deliver(struct clients *clients, const struct publication *publication);
/* The same, and to the other nodes: PUBLISH. `session`: whose message it is, or NULL. */
uint32_t pubsub_publish(struct clients *clients, struct session *session,
                        const struct publication *publication);
