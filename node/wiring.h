/* node/wiring.h - struct node, which owns the modules of a node and connects them.
 *
 * Only the files directly in node/ see this struct. A module has pointers to the modules below it,
 * and reaches those above it, and the other side of the node, through callbacks that wiring.c
 * implements.
 *
 *     node.c       dispatches events               startup.c    loads the store
 *     frames.c     dispatches frames from peers    shutdown.c   stops gracefully */
#pragma once

#include "node/cluster/dry_run.h"
#include "node/cluster/membership.h"
#include "node/cluster/view_cache.h"
#include "node/env/durable_waiters.h"
#include "node/frames.h"
#include "node/peer/barrier.h"
#include "node/peer/server_query.h"
#include "node/peer/shared_query.h"
#include "node/shutdown.h"
#include "node/snapshot/snapshot_peers.h"
#include "node/snapshot/snapshots.h"
#include "node/startup.h"
#include "redis/command/clients.h"

/* The modules are listed from the bottom up. */
struct node {
    /* node/env */
    struct node_env env;
    struct member_table members;

    /* node/peer */
    struct links links;
    struct clock_skew clock_skew;
    struct delivery delivery;
    struct subscribers subscribers;
    struct barriers barriers;
    struct pubsub_bus bus;
    struct peer_queries queries;
    struct server_query server_query;
    struct shared_query client_counts, key_counts; /* For INFO. */

    /* node/identity */
    struct identity identity;
    struct durability durability;
    struct actor actor;
    struct peer_records records;
    struct duplicates duplicates;

    /* node/cluster */
    struct feature_levels levels;
    struct topology topology;
    struct user_replication user_replication;
    struct last_backup last_backup;
    struct durable_waiters durable_waiters;
    struct split split;
    struct removed removed;
    struct rejoin rejoin;
    struct disk_space_monitor disk_space;
    struct capacity capacity;
    struct progress_tracker progress;
    struct actor_gc actor_gc;
    struct addresses addresses;
    struct liveness liveness;
    struct member_health health;
    struct heartbeat heartbeat;
    struct bootstrap bootstrap;
    struct handshake handshake;
    struct paxos paxos;
    struct proposer proposer;
    struct membership membership;
    struct planner planner;
    struct dry_run dry_run;
    struct force_recover force_recover;
    struct view_cache view;

    /* node/snapshot */
    struct snapshots snapshots;
    struct snapshot_peers snapshot_peers;

    /* The client side; NULL before EVENT_START. */
    struct clients *clients;
    uint32_t spare_us;                   /* Of the current event. */
    void (*watch_script)(struct vm *vm); /* See node_set_script_timer. */
    struct tls_loader tls_loader;
    struct bytes users_file; /* Its content. Borrowed. */

    /* node/ */
    uint64_t corrupt_reads; /* Those of storage_stats that the keyspace has been told about. */
    struct frames frames;
    struct startup startup;
    struct shutdown shutdown;
};

/* Connect and initialize the modules of a zeroed node, except the keyspace and the client side,
 * which need the random seed. */
void wiring_init(struct node *node, const struct options *options);
/* Free the memory of all modules. */
void wiring_release(struct node *node);
/* Create the keyspace for the current members and placement. An existing quorum layer, which
 * must not have done any work, is replaced. */
void wiring_create_keyspace(struct node *node, uint64_t hash_seed);
/* Create the client side. */
void wiring_create_clients(struct node *node, uint64_t seed);
/* Combine a digest of the replicas (quorum/scrub/set_aside.h) with the cluster id, because a new
 * cluster on the same directories could have the same digest. Return 0 if `digest` is 0, or
 * unless member_health_partners_are_sound. */
uint64_t wiring_confirm_digest(const struct node *node, uint64_t digest);
