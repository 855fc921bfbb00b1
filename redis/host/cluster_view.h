/* redis/host/cluster_view.h - the interface between the client side and the cluster side of a node.
 *
 * The client side reads a snapshot of the cluster (struct cluster_view) and makes requests through
 * struct clients_io. node/wiring.c implements both, so neither side includes the other. */
#pragma once

#include "base/eta.h"
#include "base/step_profile.h"
#include "config/common_options.h"
#include "config/options.h"
#include "config/tls_options.h"
#include "gossip/gossip.h"
#include "keyspace/keyspace.h"
#include "keyspace/stats.h"
#include "quorum/hints/hint_report.h"
#include "redis/host/member_counts.h"
#include "redis/host/process.h"
#include "ring/host.h"
#include "ring/membership/change.h"
#include "ring/placement/place.h"

struct vm;

struct event_log;
struct refbuf;

/* The state of one member according to gossip. */
struct verdict {
    bool is_known; /* Gossip has reported on the member at least once. */
    enum rumor_state state;
    uint64_t incarnation; /* Grows with each restart and each refuted suspicion. */
    uint64_t since_ms;    /* Time spent in `state`. */
    /* The members that reported the failure, separated by spaces. */
    char accusers[RUMOR_ACCUSERS_MAX * 64];
};

/* How the last attempt to connect to a member has failed. */
enum dial_failure {
    DIAL_UNKNOWN,      /* No attempt has failed since the last connection. */
    DIAL_NO_ANSWER,    /* Its host was not reached. */
    DIAL_PORT_CLOSED,  /* Its host has refused the connection. */
    DIAL_SILENT,       /* The connection was accepted, but the handshake has timed out. */
    DIAL_CLOSED,       /* The connection was accepted, and then closed without a reason. */
    DIAL_REFUSED,      /* The member has refused this node in the handshake. */
    DIAL_WRONG_SECRET, /* The TLS handshake has failed. */
};

/* What datagrams show about a member, where that differs from what its TCP connection shows. */
enum udp_state {
    UDP_LIKE_TCP,
    UDP_BLOCKED,      /* The member is live, but does not answer probes. */
    UDP_ONLY_ARRIVES, /* It is not live. Its datagrams arrive, but it answers none. */
    UDP_WORKS,        /* It is not live, but answers datagrams. */
};

/* What a member has yet to do for the running membership change. */
struct move_state {
    struct change_waits waits;
    uint32_t cleanups_count; /* The former copies that it is deleting. */
    bool is_receiving;       /* It has incoming transfers, ... */
    bool is_advancing;       /* ... and can estimate their end. */
    bool awaits_compaction;  /* They wait, because its compaction is behind. */
};

/* One member of the cluster. Strings are NUL-terminated. */
struct view_member {
    char name[64], rack[64];
    char id[41]; /* 40 hex digits: node id (32) and store epoch (8). All '0' while unknown. */
    char client_host[128], cluster_host[128], peer_host[128]; /* As advertised; "" while unknown. */
    char cluster_ip[128]; /* The IP address of cluster_host, or cluster_host if that is unknown. */
    uint16_t client_port, cluster_port, peer_port; /* 0 if the listener is off or unknown. */
    char sentinel_host[128], replica_host[128];
    uint16_t sentinel_port, replica_port;
    unsigned weight;
    enum member_status status; /* A MEMBER_GONE member keeps its index but is not displayed. */
    bool self, live, connected;
    bool is_off_map; /* The member is outside the region that this node's slot map covers. */
    /* A search for a member that can take slots may skip this many members after this one: [0] in
     * the region of the slot map, [1] in any region. */
    uint16_t skipped[2];
    bool bootstrapping;     /* The member is reachable but has no cluster id yet. */
    bool exited;            /* The process has exited, as opposed to being partitioned away. */
    bool duplicated;        /* Two processes use the member's node id, and both are refused. */
    bool refuses;           /* The member refuses this node, because this node has a duplicate. */
    bool rebuilding;        /* The member lost data and serves nothing until it has caught up. */
    bool stopping;          /* The member is shutting down gracefully. */
    bool has_configuration; /* The member has stored the latest configuration. */
    uint8_t feature_level;  /* The highest one that it supports; 0 unless it is connected. */
    uint16_t named_master;  /* 1 + the member that it names to Sentinel clients; 0: none. */
    struct verdict verdict;
    enum dial_failure dial_failure;
    enum udp_state udp;
    bool timed_out; /* Its last connection has ended after a long silence, unlike at an exit. */
    const char *refusal; /* With DIAL_REFUSED: the reason that it gave. */
    char version[32];    /* Of its program at its last handshake; "" if unknown. */
    uint64_t disk_used_bytes, disk_free_bytes; /* UINT64_MAX if unknown. */
    enum disk_space disk_space;                /* The level of free space on the member's disk. */
    uint32_t incoming;      /* As clients_io.incoming, but 0 if its disk has ample space. */
    uint64_t missing;       /* Estimated bytes of those partitions that do not fit on its disk. */
    bool at_capacity;       /* Not even one more partition fits on the member's disk. */
    struct move_state move; /* Valid while copies_eta_s is ETA_UNKNOWN. */
    uint64_t boot;          /* The member's number of starts, as last reported. */
    uint64_t since_ms;      /* Time since `live` last changed. */
    bool waits_for_pong;    /* Nothing was received since the last PING. */
    bool has_pong;          /* Something was received at least once, so pong_ms_ago is valid. */
    uint64_t ping_ms_ago, pong_ms_ago;
    uint64_t bytes_sent,
        report_bytes_sent; /* To the member: in all, and in anti-entropy reports. */
    int64_t wall_ahead_ms; /* Offset of the member's wall clock from the cluster's median. */
    bool clock_skewed;     /* The offset exceeds max-clock-drift-ms. */
    struct common_options_set differing; /* Where its configuration differs from this node's. */
    /* What the member reports about itself (node/cluster/member_health.h). */
    bool has_health;       /* The member is live and has sent a report. */
    bool disk_is_slow;     /* A disk operation has just taken a good part of the request timeout. */
    bool disk_is_too_slow; /* That has lasted for some seconds, as when the disk hangs. */
    bool disk_hangs;       /* It is too slow, and its operations outlast the request timeout. */
    bool is_withdrawn;     /* The member has given up its clients, because of its disk or a stop. */
    bool stops_soon;       /* It has announced its stop, and is a full replica until then. */
    bool is_at_max_clients;
    bool has_corrupt_file;
    uint32_t symptoms; /* Of another member: see redis/session/symptoms.h. */
    struct hint_report hints;
    uint64_t overdue_writes; /* The writes that it has lacked for more than a few seconds. */
    uint16_t unreached_count;
    const uint16_t *unreached; /* The indexes of the members to which it has no live link. */
    uint16_t heard_count;
    const uint16_t *heard; /* Those of them whose datagrams it still receives. */
    bool reports_all; /* It is this node's partner. Others omit the members that gossip suspects. */
};

/* The characters of view.map: the partition has a quorum, is in handoff, or has no quorum. */
enum { VIEW_QUORUM = '.', VIEW_MOVES = '>', VIEW_LOST = '!' };

/* Whether a node may rely on its copy of the users. It serves only in the first two states. */
enum users_state {
    USERS_CURRENT,
    USERS_STALE,       /* Like USERS_UNCONFIRMED, but its quorum databases keep serving. */
    USERS_LOADING,     /* The node is starting. */
    USERS_RESUMING,    /* The node has just resumed after a long pause, and is asking its peers. */
    USERS_UNCONFIRMED, /* The node has started, but reaches too few members to know. */
};

static inline bool users_allow_service(enum users_state state)
{
    return state <= USERS_STALE;
}

/* What has become of a new catalog of users. */
struct users_shared {
    bool has_majority;
    /* The names of the members that have not confirmed it, and that keep serving their quorum
     * databases without it. NULL if there are none. */
    const char *unconfirmed;
};

/* A snapshot of the cluster as one node sees it. The node owns the snapshot and everything that it
 * points to; a caller must not keep it beyond the current step. */
struct cluster_view {
    const struct view_member *members;
    unsigned members_count, self;
    unsigned present_count;    /* Members that have not left. */
    unsigned stuck;            /* Partitions with too few live replicas for a handoff. */
    bool can_agree;            /* A majority of the voters is available for membership changes. */
    uint32_t copies_eta_s;     /* Estimated time until copies_left is 0, or ETA_UNKNOWN. */
    unsigned moving;           /* Partitions in handoff. */
    const struct place *place; /* The replicas of each partition, as shown to clients. */
    const struct configuration *agreed; /* The latest configuration that this node knows. */
    uint64_t configuration;             /* The number of the configuration in effect. */
    uint64_t newest_epoch;              /* The highest epoch of any partition. */
    uint64_t backup_ms;                 /* The latest backup, in Unix ms; 0 if none is known. */
    uint64_t backup_damage;             /* Odd while a backup is known to be damaged. */
    bool serving;
    enum users_state users;
    bool cannot_change_users; /* Too few members are live to store a change of users. */
    bool rebuilding;          /* This node lost data and serves nothing until it has caught up. */
    bool needs_recovery;      /* This node lost data, and its peers cannot rebuild it. */
    bool has_duplicate;       /* Another process uses this node's id. */
    const char
        *other_side; /* A member that `ringfort recover` has split from this node, or NULL. */
    bool is_recovered_side;    /* With other_side: this node has followed that recovery. */
    const char *other_cluster; /* A member of another cluster that dials this node, or NULL. */
    /* The node is serving, and some partition has had a live quorum, or a database a sloppy one,
     * since the start. Commands are attempted before that, because some of them need no quorum. */
    bool ready;
    /* At some time since the start, the node had caught up on all partitions that had a quorum. */
    bool has_caught_up;
    const char *waiting; /* Why the node is not ready ("waiting for members n2 n3"), or NULL. */
    uint8_t cluster_id[16];
    uint8_t context_key[16]; /* The SipHash key that authenticates contexts and session tokens. */
    char cluster_name[64];
    struct {
        uint64_t actor;
        uint32_t store_epoch;
    } identity;
    enum disk_space disk_space; /* The level of free space on this node's disk. */
    uint32_t cleanups_left;     /* The former copies that live members are deleting. */
    bool is_write_stalled;      /* Some or all writes are refused, because compaction is behind. */
    bool is_commit_queue_full;  /* All writes are refused, because the disk does not keep up. */
    unsigned n, r, w; /* Effective values, which are lower while there are fewer than n members. */
    unsigned partitions_count;     /* Partitions of which this node is a replica. */
    unsigned partitions_reachable; /* Local partitions that have a live quorum. */
    unsigned partitions_behind;    /* Local partitions that are catching up. */
    const char *map;   /* One VIEW_* character per partition of the cluster, NUL-terminated. */
    unsigned lost;     /* Partitions of the cluster that have no quorum. */
    unsigned unserved; /* Those of them that have no regional quorum in use either. */
    /* Bit i: database i has the level `quorum`, and can write to a partition that has no quorum. */
    uint16_t writable_databases;
    bool is_regional;     /* Some database uses regional quorums. */
    unsigned local_n;     /* The most replicas that any partition has in this node's region. */
    uint32_t copies_left; /* Partition replicas that handoff has yet to create. */
    uint32_t small_share; /* A share of partitions that is too small for an even load; or 0. */
    uint16_t small_share_member;
    uint64_t peer_messages_sent, peer_messages_received, peer_bytes_sent, peer_bytes_received;
    uint64_t peer_writes_dropped, peer_publishes_dropped, messages_passed_over;
    struct gossip_stats gossip;
};

/* The three namespaces of Redis pub/sub. */
enum channel_kind {
    CHANNEL_NAME,    /* SUBSCRIBE, PUBLISH */
    CHANNEL_PATTERN, /* PSUBSCRIBE */
    CHANNEL_SHARD,   /* SSUBSCRIBE, SPUBLISH */
    CHANNEL_KINDS_COUNT,
};

/* A published message and its channel. */
struct publication {
    enum channel_kind kind; /* CHANNEL_NAME or CHANNEL_SHARD. */
    struct bytes channel, message;
    struct refbuf *share; /* The refcounted buffer that holds a large message, otherwise NULL. */
    struct publication_order order;
    /* If not 0, only the subscriptions that were confirmed before this monotonic time receive it.
     */
    uint64_t published_before_ns;
    /* The message itself was dropped on its way, so its subscribers must be disconnected. With
     * CHANNEL_PATTERN, that applies to the subscribers of all channels. */
    bool is_lost;
    /* The message is far behind in a queue. Subscribers that would make it expensive are
     * disconnected instead, so that the queue gets shorter. */
    bool is_late;
};

/* What has become of a message that this node has published. */
struct published {
    uint64_t id;           /* By which a later message can follow it; 0 if none can overtake it. */
    uint64_t large_number; /* Of a large message, which stays in flight for some time; or 0. */
    bool is_held;          /* This node's subscribers get it later, like a message of a peer. */
    bool is_behind;        /* Messages are waiting because this node has no time to deliver them. */
};

struct member_set {
    uint64_t words[CONFIGURATION_MEMBERS_MAX / 64];
};

static inline void member_set_add(struct member_set *set, uint16_t member)
{
    set->words[member / 64] |= 1ULL << member % 64;
}

static inline void member_set_remove(struct member_set *set, uint16_t member)
{
    set->words[member / 64] &= ~(1ULL << member % 64);
}

static inline bool member_set_has(const struct member_set *set, uint16_t member)
{
    return (set->words[member / 64] >> member % 64 & 1) != 0;
}

static inline bool member_set_is_empty(const struct member_set *set)
{
    uint64_t any = 0;

    for (size_t i = 0; i < ARRAY_COUNT(set->words); i++) {
        any |= set->words[i];
    }
    return any == 0;
}

/* The numbers of clients that INFO adds up over the cluster. */
struct client_counts {
    uint32_t connected, most, blocked, timed, tracking, subscribed;
};

static inline void client_counts_add(struct client_counts *sum, const struct client_counts *more)
{
    sum->connected += more->connected;
    sum->most += MIN(more->most, UINT32_MAX - sum->most);
    sum->blocked += more->blocked;
    sum->timed += more->timed;
    sum->tracking += more->tracking;
    sum->subscribed += more->subscribed;
}

/* A wait for other nodes to act on this node's messages and subscriptions (node/peer/barrier.h). */
struct barrier_request {
    const struct member_set *members; /* NULL: all. */
    bool outlasts_leases; /* Afterwards, no node omits a message for the current subscribers. */
    uint64_t follows;     /* published.id of the last message. */
    bool wants_counts;    /* The result must have current numbers of clients. */
};

/* A publication is large if its channel and message together exceed this many bytes. */
enum { PUBLICATION_LARGE_SIZE = 256 * 1024 };
/* A publication is late once its queue has used so many full steps of the loop ahead of it. */
enum { PUBLICATION_TURNS_MAX = 512 };

/* The status of a membership change. */
struct change_result {
    const char *problem;        /* Why the change is refused, or NULL. */
    const char *waits;          /* What must finish before this change can, or NULL. */
    bool proposed;              /* This call submitted the change for a vote. */
    bool agreed;                /* The configuration contains the change. If false, ask again. */
    bool done;                  /* The change is complete, including handoff. */
    bool paused;                /* Handoff is paused until RESUME. */
    uint32_t left;              /* Partitions or replicas that handoff has yet to move. */
    struct bytes configuration; /* For a join: the new member's first configuration, encoded. */
};

/* What a node can ask the Redis server of another. The values are part of the peer protocol. */
enum server_topic {
    SERVER_TOPIC_ACTIVITY,    /* redis/activity/report.h */
    SERVER_TOPIC_CLIENTS,     /* redis/command/client_search.h */
    SERVER_TOPIC_CHANNELS,    /* redis/command/data/channel_list.h */
    SERVER_TOPIC_SUBSCRIBERS, /* redis/command/data/pubsub.h */
    SERVER_TOPIC_ACCOUNTS,    /* redis/session/account.h */
    SERVER_TOPIC_SLOWLOG,     /* redis/command/admin/slowlog.h */
    SERVER_TOPIC_LARGEST,     /* redis/command/data/largest_keys.h */
    SERVER_TOPIC_FLUSHES,     /* redis/command/admin/flush_summary.h */
    SERVER_TOPICS_COUNT,
};

/* A request to the Redis servers of other members. A response has at most 128 KB. */
struct server_request {
    enum server_topic topic;
    struct bytes body;
    const uint16_t *only_member; /* NULL: all live members are asked. */
    uint32_t timeout_ms;
};

/* What the client side can ask of its node. */
struct clients_io {
    void *context;
    const struct member_counts *member_counts;
    const struct now *now;    /* The time of the current step. */
    const uint32_t *spare_us; /* The idle time that the node has to spare; 0: it is saturated. */
    /* No node still holds or awaits a message that was published before this monotonic time. */
    const uint64_t *delivered_ns;
    /* Append a copy of `bytes` to the client's output. */
    void (*send)(void *context, uint64_t client, struct bytes bytes);
    /* Return a copy of `bytes` that stays valid until the effects of this step are carried out. */
    struct bytes (*keep)(void *context, struct bytes bytes);
    /* Begin a pub/sub message with bytes that `keep` returned; `more` further bytes will follow.
     * A client that leaves too many such messages unread is disconnected. */
    void (*push)(void *context, uint64_t client, struct bytes kept, size_t more);
    /* The memory budget that the clients share with the transactions of the node. */
    struct budget *budget;
    /* The node's timers, borrowed. NULL: the client side has a heap of its own. */
    struct timers *timers;
    /* Append bytes that lie in a refcounted buffer to the client's output, without copying them. */
    void (*pass)(void *context, uint64_t client, struct refbuf *share, struct bytes bytes);
    /* Send a publication to the other nodes, at most once. */
    struct published (*publish)(void *context, const struct publication *publication);
    /* Tell the other nodes that a channel or pattern now has `count` subscribers here. */
    void (*set_subscribers)(void *context, enum channel_kind kind, struct bytes name,
                            uint32_t count);
    /* Return how many subscribers of other nodes receive a message, and add their nodes to `where`
     * unless that is NULL. */
    uint64_t (*count_subscribers)(void *context, enum channel_kind kind, struct bytes channel,
                                  struct member_set *where);
    /* Return true if the cluster has several nodes and a subscriber. */
    bool (*orders_messages)(void *context);
    /* Return whether a client may publish `size` bytes now; `last` is the number of that client's
     * last large message. After a false result, the client side is notified when to try again. */
    bool (*may_publish)(void *context, size_t size, uint64_t last);
    /* Close the client's connection once its output is sent. */
    void (*close)(void *context, uint64_t client);
    /* Stop or resume reading from the client. */
    void (*pause)(void *context, uint64_t client, bool on);
    /* Start a query to the cluster. */
    void (*query)(void *context, const struct cluster_query *query);
    /* Subscribe to the changes of an encoded key; see keyspace_subscribe. The reports arrive
     * through clients_on_key_changed. Return false if there are too many subscriptions. */
    bool (*subscribe)(void *context, struct bytes key);
    /* End a subscription. */
    void (*unsubscribe)(void *context, struct bytes key);
    /* Return the keyspace, or NULL if there is none. */
    struct keyspace *(*keyspace)(void *context);
    /* Report whether the replicas of the slots first..last are known to be identical. */
    void (*verify)(void *context, uint32_t first, uint32_t last, struct verify_result *out);
    /* Scrub the partitions first..last; see keyspace_scrub. */
    uint32_t (*scrub)(void *context, uint16_t first, uint16_t last);
    /* Start or cancel a compaction of the whole store. shell_stats shows the new state at once. */
    void (*compact)(void *context, bool starts);
    /* Rebuild the local replica of a partition. Return false if this node has none. */
    bool (*repair)(void *context, uint16_t partition);
    /* Raise `backup_damage` of the view to at least `count`. */
    void (*record_backup_damage)(void *context, uint64_t count);
    /* Record a complete backup as of `wall_ms`, in Unix ms. Return false if that is in the future
     * or the node is not serving. */
    bool (*record_backup)(void *context, uint64_t wall_ms);
    /* Return the number of snapshots of this node's store that are open. May be NULL. */
    unsigned (*count_snapshots)(void *context);
    /* Request a membership change, or report its status. */
    void (*change)(void *context, const struct change_request *request, struct change_result *out);
    /* Describe the consequences of a membership change. Return why it is impossible, or NULL.
     * If `out` then stays empty, the work is unfinished, and the call is repeated in a later step.
     */
    const char *(*plan)(void *context, const struct change_request *request, struct buf *out);
    /* Describe the data loss of a forced reconfiguration, and carry it out if `accept` is set.
     * Return why it is refused, or NULL. The call is repeated like `plan`. */
    const char *(*recover)(void *context, bool accept, struct buf *out);
    const struct cluster_view *(*view)(void *context);
    /* Return the partitions that a member has yet to receive. In a large cluster, the result may
     * briefly be that of an earlier configuration. */
    uint32_t (*incoming)(void *context, uint16_t member);
    void (*quorum_stats)(void *context, struct quorum_stats *out);
    const struct shell_stats *(*shell_stats)(void *context);
    /* Write cryptographically secure random bytes. */
    void (*random)(void *context, uint8_t *out, size_t size);
    void (*log)(void *context, enum log_level level, const char *text);
    /* Append a copy of `line`, which has no newline, to the trace file. */
    void (*export_trace)(void *context, struct bytes line);
    /* Begin a graceful shutdown: after shutdown-delay-ms or, with `is_now`, at once. */
    void (*stop)(void *context, bool is_now);
    uint64_t (*clock_ns)(void);          /* See node_set_clock. May be NULL. */
    struct step_profile *profile;        /* See node_set_profile. May be NULL. */
    void (*watch_script)(struct vm *vm); /* See node_set_script_timer. May be NULL. */
    const struct event_log *events;      /* The node's recent changes of state. */
    struct tls_loader tls_loader;
    uint64_t session_number; /* The sessions get the numbers after this one. */
};

/* Return whether a member is live, and has reported nothing that keeps it from storing writes. */
static inline bool view_member_can_store(const struct view_member *member)
{
    return member->live && !member->disk_is_slow && member->disk_space == DISK_SPACE_OK;
}

/* Return whether `from` reports that it cannot reach the member with the index `to`. */
static inline bool view_member_misses(const struct view_member *from, unsigned to)
{
    for (unsigned i = 0; i < from->unreached_count; i++) {
        if (from->unreached[i] == to) {
            return true;
        }
    }
    return false;
}

/* Return whether cluster-mode clients can be sent to a member. Unless `in_any_region`, it must be
 * in the region of the slot map. */
static inline bool view_member_takes_slots(const struct view_member *member, bool in_any_region)
{
    return member->live && !member->stopping && !member->is_withdrawn && !member->rebuilding &&
           member->cluster_port != 0 && (in_any_region || !member->is_off_map);
}
