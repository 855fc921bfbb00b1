/* redis/tracking/tracking.h - client-side caching: which clients must hear of a change of which
 * key.
 *
 * A tracking client either has each key that it reads entered in a table (cached_keys.h), or
 * subscribes to prefixes (BCAST). The feed consumer (keyspace/notify/feed_consumer.h) runs while
 * the node has such a client, and reports the changes. invalidations.h sends the messages. A read
 * is not delayed: its key is entered when it has its result, with the state that it has found.
 * docs/internals/blocking.md has the design. Pure. */
#pragma once

#include "base/timers.h"
#include "keyspace/notify/feed_event.h"
#include "keyspace/notify/feeds.h"
#include "redis/tracking/cached_keys.h"

struct call;
struct clients;
struct session;

enum { TRACKING_CLIENT_PREFIXES_MAX = 1024 };

struct tracking_options {
    bool bcast, optin, optout, noloop;
    uint64_t target; /* The client id that REDIRECT names, or 0. */
};

/* One prefix of one client. */
struct tracking_prefix {
    struct list client_link, group_link;
    struct prefix_group *group;
    struct tracking_client *client;
    struct bytes name;
};

/* A session while it has tracking on. Other modules may read this struct. */
struct tracking_client {
    struct list link;
    struct session *session;
    uint64_t id; /* Identifies the client as a reader until it turns tracking off. */
    struct tracking_options options;
    struct list prefixes; /* In ascending order of their names. */
    uint32_t prefixes_count;
    size_t prefixes_size;
    bool caching;     /* CLIENT CACHING applies to the next command. */
    bool tracks_exec; /* The transaction has a CLIENT CACHING, which runs after its reads. */
    bool has_reads;   /* The table may have the client as a reader. */
    bool knows_flush; /* The client was told of the flush that is being reported. */
    bool is_writer;   /* With NOLOOP: a change that is about to be announced is the client's own. */

    /* Written by invalidations.c. */
    bool is_redirect_broken;
    struct list held;
    struct map held_by_key;
    uint32_t held_count;
};

/* Other modules may read the counts for INFO. */
struct tracking {
    struct list clients;
    struct map by_id;
    uint64_t id_last;
    struct cached_keys keys;
    struct timer timer;             /* Expires, evicts and frees keys. */
    uint64_t burst_ns, burst_count; /* The invalidations of tracked keys in one instant. */

    struct map groups; /* The prefixes, by feed_prefix_hash. */
    uint32_t groups_by_size[FEED_PREFIX_SIZE_MAX + 1];
    size_t prefixes_size;
    struct list changed_groups; /* Those with changes that `changes_timer` will announce. */
    size_t changes_size;        /* The bytes of their keys. */
    struct timer changes_timer;
    struct own_write *own_writes; /* NULL until a client with BCAST and NOLOOP has written. */

    struct list waiters; /* Calls that wait for a round of the feed consumer, oldest first. */
    uint64_t round;      /* The round that was started last. */

    struct timer flush_timer;
    uint64_t flush_ns;           /* When the first report of the current flush arrived. */
    uint64_t flush_announced_ns; /* When all clients were last told of a flush; 0: never. */
    size_t held_size;            /* invalidations.c */
};

/* What a read has found. */
struct tracked_read {
    struct bytes key; /* Encoded. */
    struct key_state state;
    int64_t expiry_ms; /* Unix ms; 0: never. */
    bool is_unusable;  /* The value has no state that replicas report, and must not be cached. */
};

/* A write that has taken effect. */
struct tracked_write {
    struct bytes key; /* Encoded. */
    bool overwrites;  /* The new value does not depend on the old one. */
    /* A plain SET or DEL has the dot of its version. */
    struct dot dot;
    bool deletes;
    /* A transaction whose commit has no other program has the state that it read. */
    bool is_alone;
    struct key_state before;
};

/* Return a new clients->tracking. */
struct tracking *tracking_new(struct clients *clients);
/* Free clients->tracking and the calls that wait in it. No session may be left. */
void tracking_free(struct clients *clients);

/* ---- For CLIENT TRACKING and CLIENT CACHING. The node must be serving. ---- */

/* Turn tracking on, or change the options, and add `count` prefixes, which are copied. Return
 * false, and change nothing, if the client, its user or the node would have too many prefixes. */
MUST_CHECK bool tracking_enable(struct session *session, const struct tracking_options *options,
                                const struct bytes *prefixes, uint32_t count);
/* Turn tracking off, if it is on. */
void tracking_disable(struct session *session);
/* Turn tracking off for a session that has closed. */
void tracking_detach(struct session *session);
/* Make the next command an exception to OPTIN or OPTOUT. Tracking must be on. */
void tracking_set_caching(struct session *session);
/* Return false if the other members already report all that the clients have enabled. Otherwise
 * call `resume` once they do, in a later event. The call's session may be closed by then. */
bool tracking_wait(struct call *call, void (*resume)(struct call *, bool is_found));
/* Ask another member whether it has the client with the id `target` and the user of the call, whose
 * session must be open. Call `resume` likewise. `is_found` is false if that member does not answer.
 */
void tracking_find_target(struct call *call, uint64_t target,
                          void (*resume)(struct call *, bool is_found));

/* ---- Events ---- */

/* Make the client drop its cache, because the user's rules have changed, or with `is_replaced`
 * because the session has another user. No reply may be half written. */
void tracking_on_user_changed(struct session *session, bool is_replaced);
/* Decide whether the reads of a new call are tracked. Its session must have tracking on. */
void tracking_on_call(struct call *call);
/* Send what had to follow the reply of a call. Its session must have tracking on. */
void tracking_on_reply(struct call *call);
/* Record that an attempt of a blocking command has a result, and whether the command goes on
 * waiting. Invalidations are held behind the call until it replies or waits. */
void tracking_on_attempt(struct call *call, bool waits);
/* Track a key that a call has read, if its reads are tracked. This must precede the reply. */
void tracking_on_read(struct call *call, const struct tracked_read *read);
/* Invalidate a key that a call has written, if the call's client tracks it, and apply NOLOOP. This
 * must follow tracking_poll, and precede the reply. */
void tracking_on_write(struct call *call, const struct tracked_write *write);
/* Invalidate the keys that this node's replicas have changed so far. */
void tracking_poll(struct clients *clients);
/* Invalidate everything, because a client of this node has flushed a database. */
void tracking_on_flush(struct clients *clients);
/* Handle an event of the keyspace. The result is that of quorum_io.feed_event. */
bool tracking_on_event(struct clients *clients, const struct feed_event *event);
