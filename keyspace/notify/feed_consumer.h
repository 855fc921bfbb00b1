/* keyspace/notify/feed_consumer.h - tells a node when the keys that its clients cache have changed.
 *
 *     consumer                                   each live member (feeds.h)
 *        | -- OPEN ----------------------------------> |
 *        | -- ADD_KEY hash, since; ADD_PREFIX hash --> |   a key goes only to its replicas
 *        | <----------------------- CHANGE hash, state |   after each change that matches
 *        | -- PING ----------------------------------> |
 *        | <------------------------------------- PONG |   all earlier changes have been reported
 *        | <------------------------------------- PONG |   a renewal, about twice a second
 *
 * The guarantee: if a replica that has answered a read changes the key afterwards, the consumer
 * reports that change or a loss, within the lease of a feed plus FEED_PING_MS. The events
 * (feed_event.h) go to quorum_io.feed_event, which may call this module. Only feed_consumer_poll,
 * feed_consumer_on_message and the timers raise events.
 *
 * A ping is due every FEED_PING_MS. Two kinds of feeds are pinged only every FEED_IDLE_PING_MS:
 *
 *   - A feed without keys, prefixes or relays is idle. Its lease counts from the last omitted ping.
 *   - A feed whose renewals arrive in time, which halves its messages. A feed with
 *     relays asks for none, because its member relies on the pings.
 *
 * The consumer does not store the keys. It does no work per key but to send the messages, and sends
 * nothing while it is stopped. The rule numbers are those of model/tracking_model.py. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"
#include "keyspace/notify/feed_event.h"
#include "quorum/record/message.h"

struct env;
struct feeds;

struct feed_consumer {
    struct env *env;
    struct feeds *feeds; /* Those of this node. */
    bool is_started;
    struct feed_link *links; /* By member. NULL until the first start. */
    bool *has_keys;          /* By partition: a key was added since feed_consumer_remove_keys. */
    struct map prefixes;     /* The added prefixes, by feed_prefix_hash. */
    uint64_t round, synced_round;
    uint16_t
        answered_count;  /* So many first members do not delay the round after `synced_round`. */
    uint64_t unsure_hlc; /* The hybrid clock at the last change of a feed or of any replicas. */
    bool has_lost_keys, has_lost_prefixes; /* The timer raises these events. */
    uint64_t ping_ns;                      /* When the next pings are due. */
    uint64_t pings_count;                  /* How often they have been due. */
    uint64_t ping_hlc, previous_ping_hlc;  /* The hybrid clock on the last two occasions. */
    struct timer timer;

    struct list local; /* The unhandled messages of this node's own feed. */
    size_t local_size;
    struct timer local_timer;

    /* The changes of keys with a prefix, which several replicas report. Oldest first. */
    struct map writes;
    struct list waiting, announced;
    size_t writes_size;
    struct timer writes_timer;
};

/* Initialize a stopped consumer, which receives the local messages of `feeds` from now on. */
void feed_consumer_init(struct feed_consumer *consumer, struct feeds *feeds);
/* Free all memory, without sending anything. */
void feed_consumer_release(struct feed_consumer *consumer);
/* Open a feed at every live member. The consumer must be stopped. feed_consumer_sync should follow.
 */
void feed_consumer_start(struct feed_consumer *consumer);
/* Close all feeds, and forget all keys and prefixes. The consumer must be started. */
void feed_consumer_stop(struct feed_consumer *consumer);
/* Return the number of a new round. Once feed_consumer_synced_round has reached it, every live
 * member has handled the earlier calls. That takes at most the lease of a feed plus FEED_PING_MS.
 */
uint64_t feed_consumer_sync(struct feed_consumer *consumer);
/* Return the last round that has ended. */
uint64_t feed_consumer_synced_round(const struct feed_consumer *consumer);
/* Raise the events for the changes that this node's own replicas have applied so far. */
void feed_consumer_poll(struct feed_consumer *consumer);

/* Return the value of `since` for a read that is about to begin. It is never 0. */
uint64_t feed_consumer_begin_read(struct feed_consumer *consumer);
/* Have the replicas of the encoded key `key` report the changes that the read of `since` may have
 * missed, and all later ones. `is_weak`: the read may have had less than a quorum. Return false
 * if too few replicas can report in time. The result of the read must then not be cached.
 */
MUST_CHECK bool feed_consumer_add_key(struct feed_consumer *consumer, struct bytes key,
                                      uint64_t since, bool is_weak);
/* End the reports about a key. */
void feed_consumer_remove_key(struct feed_consumer *consumer, struct bytes key);
/* End the reports about all keys, with one message per member. */
void feed_consumer_remove_keys(struct feed_consumer *consumer);
/* Return true if every replica of `key` reports its changes. */
bool feed_consumer_has_all_replicas(const struct feed_consumer *consumer, struct bytes key);

/* Have every member report the keys whose names begin with `prefix`, in any database, and possibly
 * others. Each write is normally announced once, when quorum reads see it. The caller adds at most
 * FEED_PREFIXES_MAX prefixes, and no two with the same feed_prefix_hash. */
void feed_consumer_add_prefix(struct feed_consumer *consumer, struct bytes prefix);
/* End the reports about a prefix that was added. */
void feed_consumer_remove_prefix(struct feed_consumer *consumer, struct bytes prefix);

/* Ask another member whether it has the client with this id. If so, FEED_EVENT_TARGET_FOUND
 * precedes the end of the next round. `user` is passed on as the `hash` of the events at both
 * nodes. */
void feed_consumer_find_target(struct feed_consumer *consumer, uint16_t member, uint64_t client,
                               uint64_t user);
/* Send `data`, of at most 256 KB, to a client of another member. If it may not arrive,
 * FEED_EVENT_TARGET_GONE or FEED_EVENT_MEMBER_LOST follows. */
void feed_consumer_relay(struct feed_consumer *consumer, uint16_t member, uint64_t client,
                         uint64_t user, struct bytes data);

/* Handle MESSAGE_FEED. */
void feed_consumer_on_message(struct feed_consumer *consumer, uint16_t from,
                              const struct message *message);
/* Record that `member` has become live, or is no longer live. */
void feed_consumer_on_member(struct feed_consumer *consumer, uint16_t member);
