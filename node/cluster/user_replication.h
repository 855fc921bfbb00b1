/* node/cluster/user_replication.h - keeps a durable copy of the catalog of users and settings.
 *
 * To this module, a catalog (redis/acl/catalog.h) is a byte string that starts with its version,
 * and the highest version wins. Each node reports its stored version in HELLO and after each
 * change. The node that made a change sends the catalog to all peers at once. Any node sends its
 * catalog to a peer that connects with an older version, or that stays behind for a second.
 *
 * A change is acknowledged only when a majority of the members has stored it. A starting node
 * serves only when it has connected to at least half of the members, and none of them is ahead. The
 * two sets intersect, so the node knows every acknowledged change. A member that is rebuilding may
 * have forgotten a change, and does not count. A node that has neither a password nor any user does
 * not need that many members, so it may serve with outdated settings until a member that has the
 * current ones connects. model/user_replication_model.py is the specification.
 *
 * Each host counts once, and a router does not count. With counts per region, a region weighs as
 * much as its replicas, however many hosts it has. Users are then available whenever the regions
 * that remain have a majority of the replicas. */
#pragma once

#include "node/identity/durability_check.h"
#include "node/peer/link.h"
#include "redis/host/cluster_view.h"

/* The name of the meta record that holds the catalog. */
#define USER_REPLICATION_RECORD "users"

struct user_replication_events {
    void *context;
    /* Apply a newer catalog, and report whether it names any user. Return false if it is malformed.
     */
    bool (*install)(void *context, struct bytes catalog, bool *names_users);
};

struct user_replication {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct durability *durability;
    const struct region_counts *regions; /* Those of the latest configuration. */
    struct user_replication_events events;

    struct buf catalog;
    uint64_t version, stored;  /* Of `catalog`, and of the catalog that is durable. */
    uint64_t storing;          /* The version that is being written. */
    uint64_t storing_sequence; /* The commit that makes it durable; 0 if none. */
    uint64_t resend_ns;        /* When peers that are behind next get the catalog. */
    bool names_users;          /* `catalog` has more than settings. */
    bool is_confirmed;         /* The node has had the current users since it started. */
    uint64_t confirmed_ns;     /* When enough intact members were last live. */
    uint64_t regional_from_ns; /* From when its region suffices for a starting node; 0: unset. */
    struct list shares;        /* The changes that wait for a majority, oldest first. */
    uint64_t peer_versions[CONFIGURATION_MEMBERS_MAX]; /* Valid while the member is connected. */
};

/* Initialize the module. The caller has set the first six fields and zeroed the rest. */
void user_replication_init(struct user_replication *sync);
/* Free the module's memory, without reporting the pending changes. */
void user_replication_release(struct user_replication *sync);
/* Install the catalog from its meta record. Return ERR_MALFORMED if the record is damaged. */
MUST_CHECK enum err user_replication_load(struct user_replication *sync, struct bytes record);

/* Install, store and send a valid catalog, unless this node has a newer one. `waiter` receives a
 * bool: whether a majority has stored it. That happens when all live members have, or after
 * request-timeout-ms, and possibly before this function returns. */
void user_replication_share(struct user_replication *sync, struct bytes catalog,
                            struct callback waiter);
/* Return whether enough members are live to store a change. */
bool user_replication_has_majority(const struct user_replication *sync);
/* Return whether this node may rely on its users. With regional databases and without
 * users-max-stale-ms, a starting node that is cut off from the other regions needs only a majority
 * of its own. It then has the same users as the nodes of that region that kept running. */
enum users_state user_replication_state(struct user_replication *sync);

/* Handle a new connection to a member whose HELLO has reported `version`. */
void user_replication_on_established(struct user_replication *sync, struct connection *connection,
                                     uint64_t version);
/* Handle WIRE_USERS. A malformed catalog closes the connection. */
void user_replication_on_frame(struct user_replication *sync, struct connection *connection,
                               const struct control *control);
/* Handle EVENT_DURABLE. */
void user_replication_on_durable(struct user_replication *sync, uint64_t sequence);
/* Send the catalog to the peers that are behind, and time out pending changes. */
void user_replication_on_tick(struct user_replication *sync);
