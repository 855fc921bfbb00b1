/* quorum/notify/tracker.h - tells a node when the keys that its clients cache have changed.
 *
 *     tracker                                    each live member (feeds.h)
 *        | -- OPEN ----------------------------------> |
 *        | -- ADD_KEY hash, since; ADD_PREFIX hash --> |   a key goes only to its replicas
 *        | <----------------------- CHANGE hash, state |   after each change that matches
 *        | -- PING ----------------------------------> |   twice a second
 *        | <------------------------------------- PONG |   all earlier changes have been reported
 *
 * The guarantee: if a replica that has answered a read changes the key afterwards, the tracker
 * reports that change or a loss, within the lease of a feed plus FEED_PING_MS. The events
 * (tracking_event.h) go to quorum_io.tracking, which may call this module. Only tracker_poll,
 * tracker_on_message and the timers raise events.
 *
 * The tracker does not store the keys. It does no work per key but to send the messages, and sends
 * nothing while it is stopped. The rule numbers are those of model/tracking_model.py. */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "base/timers.h"
#include "quorum/notify/tracking_event.h"
#include "quorum/record/message.h"

struct env;
struct feeds;

struct tracker {
    struct env *env;
    struct feeds *feeds; /* Those of this node. */
    bool is_started;
    struct feed_link *links; /* By member. NULL until the first start. */
    bool *has_keys;          /* By partition: a key was added since tracker_remove_keys. */
    struct map prefixes;     /* The added prefixes, by feed_prefix_hash. */
    uint64_t round, synced_round;
    uint64_t unsure_hlc; /* The hybrid clock at the last change of a feed or of any replicas. */
    bool has_lost_keys, has_lost_prefixes; /* The timer raises these events. */
    uint64_t ping_ns;                      /* When the next pings are due. */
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

/* Initialize a stopped tracker, which receives the local messages of `feeds` from now on. */
void tracker_init(struct tracker *tracker, struct feeds *feeds);
/* Free all memory, without sending anything. */
void tracker_release(struct tracker *tracker);
/* Open a feed at every live member. The tracker must be stopped. tracker_sync should follow. */
void tracker_start(struct tracker *tracker);
/* Close all feeds, and forget all keys and prefixes. The tracker must be started. */
void tracker_stop(struct tracker *tracker);
/* Return the number of a new round. Once tracker_synced_round has reached it, every live member has
 * handled the earlier calls. That takes at most the lease of a feed plus FEED_PING_MS. */
uint64_t tracker_sync(struct tracker *tracker);
/* Return the last round that has ended. */
uint64_t tracker_synced_round(const struct tracker *tracker);
/* Raise the events for the changes that this node's own replicas have applied so far. */
void tracker_poll(struct tracker *tracker);

/* Return the value of `since` for a read that is about to begin. It is never 0. */
uint64_t tracker_begin_read(struct tracker *tracker);
/* Have the replicas of the encoded key `key` report the changes that the read of `since` may have
 * missed, and all later ones. `is_weak`: the read may have had less than a quorum. Return false,
 * and do nothing, if too few replicas can report. The result of the read must then not be cached.
 */
MUST_CHECK bool tracker_add_key(struct tracker *tracker, struct bytes key, uint64_t since,
                                bool is_weak);
/* End the reports about a key. */
void tracker_remove_key(struct tracker *tracker, struct bytes key);
/* End the reports about all keys, with one message per member. */
void tracker_remove_keys(struct tracker *tracker);
/* Return true if every replica of `key` reports its changes. */
bool tracker_has_all_replicas(const struct tracker *tracker, struct bytes key);

/* Have every member report the keys whose names begin with `prefix`, in any database, and possibly
 * others. Each write is normally announced once, when quorum reads see it. The caller adds at most
 * FEED_PREFIXES_MAX prefixes, and no two with the same feed_prefix_hash. */
void tracker_add_prefix(struct tracker *tracker, struct bytes prefix);
/* End the reports about a prefix that was added. */
void tracker_remove_prefix(struct tracker *tracker, struct bytes prefix);

/* Ask another member whether it has the client with this id. If so, TRACKING_TARGET_FOUND precedes
 * the end of the next round. `user` is passed on as the `hash` of the events at both nodes. */
void tracker_find_target(struct tracker *tracker, uint16_t member, uint64_t client, uint64_t user);
/* Send `data`, of at most 256 KB, to a client of another member. If it may not arrive,
 * TRACKING_TARGET_GONE or TRACKING_MEMBER_LOST follows. */
void tracker_relay(struct tracker *tracker, uint16_t member, uint64_t client, uint64_t user,
                   struct bytes data);

/* Handle MESSAGE_FEED. */
void tracker_on_message(struct tracker *tracker, uint16_t from, const struct message *message);
/* Record that `member` has become live, or is no longer live. */
void tracker_on_member(struct tracker *tracker, uint16_t member);
