/* redis/session/features.h - the room that sessions and calls have for the optional features.
 *
 * Pub/sub, the discovery of nodes and client-side caching are in folders above this one, which
 * calls them only through struct session_hooks (env.h). For example, lifecycle.c calls
 * hooks.on_close, and redis/command/feature_hooks.c then ends the session's subscriptions.
 *
 * Their state is embedded in each session, call and operation, so that a client that uses no such
 * feature costs no allocation. Only the named feature writes each struct. Pure. */
#pragma once

#include "base/list.h"
#include "redis/host/cluster_view.h"

/* Written by redis/pubsub/pubsub.c. */
struct session_subscriptions {
    struct list lists[CHANNEL_KINDS_COUNT]; /* Linked by session_link, oldest first. */
    uint32_t counts[CHANNEL_KINDS_COUNT];
    uint64_t bytes;              /* The sum of pubsub_cost, although topics may be shared. */
    struct list closed_link;     /* A closed session is not freed while `bytes` is not 0. */
    uint64_t last_large_message; /* The number that clients_io.publish last returned, or 0. */
    uint64_t last_id, last_ns;   /* published.id of the session's last message, and its time. */
};

/* Written by redis/discovery/routing.c. */
struct session_routing {
    bool wants_pushes;     /* CLIENT MAINT_NOTIFICATIONS ON */
    bool is_urgent;        /* The client's stale map may name a dead node. */
    uint64_t stale_ns;     /* When the client's map became stale; 0 if no MOVED is owed. */
    uint64_t crossed_ns;   /* When the client was last redirected across a network partition. */
    unsigned crossed_slot; /* The slot of that redirection. */
};

/* Written by redis/tracking/tracking.c, like the next struct. */
struct session_tracking {
    struct tracking_client *client; /* NULL while tracking is off. */
    bool is_target;                 /* A REDIRECT has named this session. */
    bool is_remote_target;          /* Another node may relay invalidations to this session. */
};

struct call_tracking {
    uint64_t since; /* See feed_consumer_begin_read. 0: the call's reads are not tracked. */
    uint32_t reads_count;
    bool has_result;          /* A blocking command is about to reply. */
    bool holds_invalidations; /* invalidations.c */
};

/* What the features remember about an operation in flight. Each pointer is NULL or from mem_alloc,
 * and owns no other memory. */
struct operation_notes {
    struct keyspace_event *event; /* redis/pubsub/keyspace_events.c */
    struct tracked_op *tracked;   /* redis/tracking/tracked_op.c */
};
