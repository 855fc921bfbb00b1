/* node/cluster/heartbeat.h - the PING and PONG frames, on which other modules piggyback state.
 *
 *     PING   durable commit (peer_record.h), stored configuration and handoff reports (progress.h),
 *            disk usage (capacity.h), actor GC state (actor_gc.h),
 *            time of the latest backup (last_backup.h), required level (feature_levels.h),
 *            the master for Sentinel clients (redis/host/master.h),
 *            the state of the sender's disk and links (member_health.h)
 *     PONG   wall clock (clock_skew.h), monotonic clock, recent run ids (duplicate.h),
 *            a lease for pub/sub (barrier.h)
 *
 * The request number of a PING is its send time, which the PONG repeats.
 *
 * Heartbeats between all members would make the idle work of a cluster quadratic. These rules
 * apply instead (model/heartbeat_model.py):
 *
 *  1. A node watches its partners, the members whose links it has recently used, and those
 *     that are in doubt. Such a link carries a PING when it is idle, and at least once a second.
 *  2. Any other link is quiet: its silence means nothing unless a PING is unanswered. Twice a
 *     second, one quiet link gets a PING, in turn.
 *  3. A member is in doubt if it is silent or its clock is skewed. Each PING names those members,
 *     and its receiver then watches them. A node thus judges only by its own connections.
 *  4. A node pings all members when it has news: its state has changed, or it is the first to
 *     doubt a member. It does so once a second during its transfers, and for ordered messages. */
#pragma once

#include "node/cluster/actor_gc.h"
#include "node/cluster/capacity.h"
#include "node/cluster/last_backup.h"
#include "node/cluster/member_health.h"
#include "node/cluster/progress.h"
#include "node/identity/duplicate.h"
#include "node/peer/barrier.h"
#include "node/peer/clock_skew.h"
#include "node/peer/pubsub_bus.h"

/* The caller sets the pointers and zeroes the rest. */
struct heartbeat {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct clock_skew *clock_skew;
    const struct durability *durability;
    struct peer_records *records;
    struct duplicates *duplicates;
    const struct topology *topology;
    struct progress_tracker *progress;
    struct capacity *capacity;
    struct actor_gc *actor_gc;
    struct last_backup *last_backup;
    struct pubsub_bus *bus;
    struct barriers *barriers;
    struct member_health *health;

    uint64_t turn;    /* The last turn in which a quiet link got a PING (rule 2 above). */
    uint64_t news_ns; /* Each member needs a PING that is sent after this time. */
    struct heartbeat_state {
        uint64_t actor_gc;
        uint16_t flags, named_master;
        bool is_transferring;
    } state; /* At the last tick. Any change is news. */
    uint16_t doubted[CONFIGURATION_MEMBERS_MAX], doubted_count; /* As in PING. */
    struct heartbeat_peer {
        uint64_t pinged_ns;        /* When the last periodic PING was sent. */
        uint64_t doubted_until_ns; /* Until then, the doubt of another node applies. */
        bool is_doubted;           /* By this node. */
        uint16_t named_master;     /* As in PING. This node's own entry is what it sends. */
    } peers[CONFIGURATION_MEMBERS_MAX];
};

/* Send a PING on an established or held connection. */
void heartbeat_ping(struct heartbeat *heartbeat, struct connection *connection);
/* Send a PING to every connected member. */
void heartbeat_ping_all(struct heartbeat *heartbeat);
/* Send the periodic PING on an established connection if it is due. */
void heartbeat_on_link_tick(struct heartbeat *heartbeat, struct connection *connection);
/* Look for news, and ping the quiet link whose turn it is. Call this function after link_tick. */
void heartbeat_on_tick(struct heartbeat *heartbeat);
/* Send a PING to every connected member if its content has changed. */
void heartbeat_announce_changes(struct heartbeat *heartbeat);
/* Set what PINGs report as named_master. */
void heartbeat_name_master(struct heartbeat *heartbeat, uint16_t named_master);
/* Pass the fields of a PING to their modules, and answer it. The connection may be closed. */
void heartbeat_on_ping(struct heartbeat *heartbeat, struct connection *connection,
                       const struct control *control);
/* Pass the fields of a PONG to their modules. The connection may be held afterward. */
void heartbeat_on_pong(struct heartbeat *heartbeat, struct connection *connection,
                       const struct control *control);
/* Discard what the PINGs of a member have reported, because its index passes to a new member. */
void heartbeat_forget_member(struct heartbeat *heartbeat, uint16_t member);
