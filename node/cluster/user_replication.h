/* node/cluster/user_replication.h - keeps a durable copy of the catalog of users and settings.
 *
 * To this module, a catalog (redis/acl/catalog.h) is a byte string that starts with its version,
 * and the highest version wins. Each node reports its stored version in HELLO and after each
 * change. The node that made a change sends the catalog to all peers at once. Any node sends its
 * catalog to a peer that connects with an older version, or that stays behind for a second.
 *
 * Changes are ordered as in Paxos, so that any majority can make one. A node first reserves a
 * *ballot*: it stores a number above all that it knows, and each member stores and reports the
 * highest one that it hears of. Once a majority has promised it in this way, the node makes its
 * waiting changes, whose versions follow the ballot. Each is acknowledged when a majority has
 * stored it before promising a higher ballot. A node lets the ballot of another finish before it
 * begins.
 *
 *     version   count u32 | 0xf000 + member u16 | change of this ballot u16
 *
 * A starting node serves only when half of the members answer it, and none of them is ahead. The
 * two sets intersect, so the node knows every acknowledged change. A running node must meet the
 * same condition within each users-max-stale-ms. A member that is rebuilding may have forgotten a
 * change, and does not count. A node that has neither a password nor any user does not need that
 * many members, so it may serve with outdated settings until a member that has the current ones
 * connects. model/user_replication_model.py is the specification.
 *
 * Each host counts once, and a router does not count. With counts per region, a region weighs as
 * much as its replicas, however many hosts it has. Users are then available whenever the regions
 * that remain have a majority of the replicas. */
#pragma once

#include "node/identity/durability_check.h"
#include "node/peer/link.h"
#include "redis/host/cluster_view.h"

/* The names of the meta records that hold the catalog and the highest ballot. */
#define USER_REPLICATION_RECORD "users"
#define USER_REPLICATION_BALLOT_RECORD "ballot-of-users"

struct user_replication_events {
    void *context;
    /* Apply a newer catalog, and report whether it names any user. Return false if it is malformed.
     */
    bool (*install)(void *context, struct bytes catalog, bool *names_users);
    /* Return whether the installed users have any password. */
    bool (*has_passwords)(void *context);
    /* A node that had confirmed its users has entered USERS_UNCONFIRMED. */
    void (*expired)(void *context);
};

/* What a node has on its disk, and reports to the others. */
struct users_report {
    uint64_t version, promised;
};

/* What a member has reported last. */
struct users_peer {
    struct users_report stored;
    bool has_reported, stops_all; /* See WIRE_USERS. */
};

struct user_replication {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct durability *durability;
    const struct region_counts *regions; /* Those of the latest configuration. */
    struct user_replication_events events;

    struct buf catalog;
    uint64_t version;            /* Of `catalog`. */
    bool names_users;            /* `catalog` has more than settings. */
    uint64_t promised;           /* The highest ballot that this node has heard of, */
    uint64_t promised_ns;        /* and when. */
    struct users_report stored;  /* What is durable. */
    struct users_report storing; /* What is being written. */
    uint64_t storing_sequence;   /* The commit that makes it durable; 0 if none. */
    uint64_t resend_ns;          /* When the catalog next goes to the peers */
    uint64_t resend_version;     /* that lack this version. */
    bool reported_stops_all;     /* See WIRE_USERS. */

    struct list reservations; /* The changes that wait for a ballot, oldest first. */
    struct list shares;       /* The changes that wait for a majority, oldest first. */
    uint64_t ballot;          /* The one for which this node awaits promises, or 0. */
    uint32_t attempts_count;  /* The ballots of this node since the last that has succeeded. */
    bool is_advancing;        /* A callback of a change is running. */

    bool is_confirmed;         /* The node has begun to rely on its users since it started. */
    uint64_t confirmed_ns;     /* As of when half of the members have confirmed them; 0: never. */
    uint64_t awaited_version;  /* Once the node has this one, */
    uint64_t awaited_ns;       /* they are confirmed as of this time. */
    uint64_t regional_from_ns; /* From when its region suffices for a starting node; 0: unset. */
    enum users_state state;    /* At the last tick of a node that is confirmed. */
    enum users_state judged;   /* That of a node beyond its limit, */
    uint64_t judged_ns;        /* at this time. */
    struct users_peer peers[CONFIGURATION_MEMBERS_MAX];
};

/* Initialize the module. The caller has set the first six fields and zeroed the rest. */
void user_replication_init(struct user_replication *sync);
/* Free the module's memory, without reporting the pending changes. */
void user_replication_release(struct user_replication *sync);
/* Install the catalog from its meta record. Return ERR_MALFORMED if the record is damaged. */
MUST_CHECK enum err user_replication_load(struct user_replication *sync, struct bytes record);
/* Load the highest ballot from its meta record. Return ERR_MALFORMED if the record is damaged. */
MUST_CHECK enum err user_replication_load_ballot(struct user_replication *sync,
                                                 struct bytes record);

/* Reserve a version for a change. `waiter` receives it as a uint64_t, or 0 if no majority has
 * promised a ballot within three times request-timeout-ms. During that call, the installed catalog
 * has every acknowledged change, and the waiter must share its successor. */
void user_replication_reserve(struct user_replication *sync, struct callback waiter);
/* Install, store and send a valid catalog, unless this node has a newer one. `waiter` receives a
 * struct users_shared when all live members have stored it, or after request-timeout-ms, and
 * possibly before this function returns. */
void user_replication_share(struct user_replication *sync, struct bytes catalog,
                            struct callback waiter);
/* Return whether enough members are live to store a change. */
bool user_replication_has_majority(const struct user_replication *sync);
/* Return whether this node may rely on its users. With regional databases and without an
 * explicit limit, a starting node that is cut off from the other regions needs only a majority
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
/* Send the catalog to the peers that are behind, time out pending changes, and confirm the users.
 */
void user_replication_on_tick(struct user_replication *sync);
