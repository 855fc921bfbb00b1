/* redis/pubsub/pubsub.h - this node's subscriptions to channels, patterns and shard channels.
 *
 * A topic is a channel or pattern with at least one subscriber. Topics and subscriptions are found
 * by a seeded hash and are also kept in lists, oldest first, so that no order depends on a hash
 * table. A message is not stored. A subscriber for which it does not fit is disconnected.
 * Pure. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "base/map.h"
#include "redis/host/cluster_view.h"

struct clients;
struct session;

enum {
    PUBSUB_PATTERNS_MAX = 100000
}; /* Per node. Every message is matched against each pattern. */

enum { PUBSUB_CHANGE_WORK = 64 }; /* Of adding or removing a subscription, for clients_charge. */

struct topic {
    struct topic *next; /* The next topic with the same hash. */
    struct list link;   /* In pubsub->kinds. */
    struct list subscriptions;
    uint32_t count; /* Subscriptions. */
    enum channel_kind kind;
    uint64_t hash;
    size_t size;
    uint8_t name[];
};

struct subscription {
    struct subscription *next; /* The next subscription with the same hash. */
    struct list topic_link, session_link;
    struct topic *topic;
    struct session *session;
    uint64_t hash;
    uint64_t confirmed_ns; /* UINT64_MAX until pubsub_confirm. */
};

/* Other modules may read this struct. */
struct pubsub {
    uint64_t seed;
    struct map topics, subscriptions;
    struct list kinds[CHANNEL_KINDS_COUNT];     /* Topics by kind. */
    uint32_t counts[CHANNEL_KINDS_COUNT];       /* Number of topics by kind. */
    uint64_t bytes;                             /* Memory of all topics and subscriptions. */
    uint64_t reserved_bytes, reserved_patterns; /* For the long SUBSCRIBEs that have begun. */
    struct list closed;                  /* The closed sessions that still have subscriptions. */
    struct timer sweep;                  /* Removes these. */
    uint64_t published, delivered;       /* Messages since startup. */
    uint64_t matched_count, spent_steps; /* Messages matched against patterns, and the work. */
    uint64_t begun_work;                 /* clients->work when the current delivery began. */
    struct map budgets;                  /* For that work, by the hash of a user's name. */
};

/* The messages of one command or transaction, while they are being published. */
struct publisher {
    struct clients *clients;
    struct session *session;        /* NULL if there is no client. */
    struct publication_order order; /* Of all messages together. */
    bool has_sent;
    uint64_t last_id;
    uint64_t last_receivers; /* Of the last message on this node, unless that is held. */
    bool is_late;            /* That of the following messages. */
    /* A message is sent when the next one is added, because the last one gets the id. */
    struct publication next;
    bool has_next;
    bool is_held;              /* This node's subscribers get a message later. */
    bool is_behind;            /* That of the last message. */
    bool is_local;             /* A PUBLISH has counted only this node's subscribers. */
    bool has_counted;          /* A PUBLISH has counted the subscribers of other nodes, */
    struct member_set members; /* and has found some on these. */
};

/* Return a new table of subscriptions. */
struct pubsub *pubsub_new(struct clients *clients);
/* Remove the remaining subscriptions of closed sessions at once. */
void pubsub_sweep_all(struct pubsub *pubsub);
/* Free a table. No subscription may be left. */
void pubsub_free(struct pubsub *pubsub);
/* Return the table of the session's subscriptions. sentinel-listen has one of its own. */
struct pubsub *pubsub_of(const struct session *session);
/* Initialize session->subscriptions. */
void pubsub_attach(struct session *session);

/* Return the most bytes that a new subscription to `name` takes, to check pubsub-max-bytes. */
size_t pubsub_cost(struct bytes name);
/* Subscribe the session to `name`, which is copied. An existing subscription is left unchanged. */
void pubsub_subscribe(struct session *session, enum channel_kind kind, struct bytes name);
/* Record that the client is now told of the session's new subscriptions. */
void pubsub_confirm(struct session *session);
/* Remove the session's subscription to `name`, if it has one. */
void pubsub_unsubscribe(struct session *session, enum channel_kind kind, struct bytes name);
/* Remove all subscriptions of the session. */
void pubsub_unsubscribe_all(struct session *session);
/* Return true if the session has too many subscriptions to remove them in one step of the loop. */
bool pubsub_has_many(const struct session *session);
/* Remove subscriptions of the session until the step is long. Return true if none remains. */
bool pubsub_unsubscribe_slice(struct session *session);
/* Do the same for a session that is being closed. Many subscriptions are removed in later steps,
 * and get no messages meanwhile. */
void pubsub_detach(struct session *session);
/* Return true if the session has a subscription of any kind. */
bool pubsub_is_subscriber(const struct session *session);
/* Return the number of local subscribers of exactly this name. */
uint32_t pubsub_count(const struct pubsub *pubsub, enum channel_kind kind, struct bytes name);
/* Return the topic of the session's oldest subscription of this kind, or NULL. */
const struct topic *pubsub_first(const struct session *session, enum channel_kind kind);

/* Send a message to the local subscribers of its channel, then to those of matching patterns, and
 * return the number of deliveries. No reply may be half written. The matching work is bounded for
 * each user: subscribers whose pattern exceeds the bound are disconnected. A keyspace notification
 * reaches only the users who may read its key, and a reserved channel reaches nobody. The
 * subscribers of a message that `is_lost` are disconnected instead, and so are those that a message
 * which `is_late` does not reach with little work. The work is charged to the step. */
uint32_t pubsub_deliver(struct clients *clients, const struct publication *publication);
/* Deliver a message of Sentinel to the subscribers of this node, including those of
 * sentinel-listen, which receive nothing else. On the other listeners, patterns that begin with *
 * are skipped: an application that subscribes to everything expects only its own messages. */
void pubsub_announce(struct clients *clients, const struct publication *publication);
/* Return how many subscribers a message has, here and unless `is_local` on the other nodes. */
uint64_t pubsub_count_receivers(const struct clients *clients, enum channel_kind kind,
                                struct bytes channel, bool is_local);

/* Begin to publish messages, which follow the session's earlier ones. `order` is that of their
 * transaction, or zero, and is borrowed until pubsub_end. No reply may be half written until then.
 */
struct publisher pubsub_begin(struct clients *clients, struct session *session,
                              struct publication_order order);
/* Publish a message in the cluster. Its bytes are borrowed until pubsub_end. */
void pubsub_add(struct publisher *publisher, const struct publication *message);
/* Return how many subscribers of other nodes the reply to a PUBLISH of `message` counts. Cluster
 * mode counts none, as Redis Cluster does. */
uint64_t pubsub_count_elsewhere(struct publisher *publisher, const struct publication *message);
/* Send the message that was added last, although more will follow in a later event. */
void pubsub_pause(struct publisher *publisher);
/* Send the last message. */
void pubsub_end(struct publisher *publisher);
/* After pubsub_end, return true if the reply must wait for pubsub_barrier. */
bool pubsub_must_wait(const struct publisher *publisher);
/* After pubsub_end, return the barrier behind which no later message can overtake these. It borrows
 * from `publisher`. */
struct barrier_request pubsub_barrier(const struct publisher *publisher);
/* Return true if the links to other nodes can take a message from this session whose channel and
 * payload have `size` bytes together. */
bool pubsub_may_publish(const struct session *session, size_t size);
