/* node/env/view.h - the interface between the client side and the cluster side of a node.
 *
 * The client side reads a snapshot of the cluster (struct view) and makes requests through
 * struct clients_io. node/wiring.c implements both, so neither side includes the other. */
#pragma once

#include "base/eta.h"
#include "gossip/gossip.h"
#include "node/env/event.h"
#include "quorum/quorum.h"
#include "ring/change.h"
#include "ring/place.h"

struct share;

/* What the members agree on about one of them. */
struct verdict {
    bool is_known; /* Something was heard of it. */
    enum rumor_state state;
    uint64_t incarnation; /* Higher after each restart, and each time that it had to refute. */
    uint64_t since_ms;
    char accusers[RUMOR_WORDS_MAX * 64]; /* Names, with a space between. */
};

/* One member of the cluster as clients may see it. Strings are NUL-terminated. */
struct view_member {
    char name[64], rack[64];
    char id[41]; /* 40 hex: node id (32) and store epoch (8); all '0' while unknown. */
    char client_host[128], cluster_host[128], peer_host[128]; /* As advertised; "" while unknown. */
    /* cluster_host in digits; itself while they are not known. */
    char cluster_ip[128];
    uint16_t client_port, cluster_port, peer_port; /* 0: that face is off or unknown. */
    unsigned weight;
    enum standing standing;              /* Who is GONE keeps its place, and is not shown. */
    bool self, live, connected, forming; /* `forming`: there, and in no cluster yet. */
    bool ended;                          /* No cut hides it: nobody listens there any more. */
    bool twins;                          /* Two processes have its identity: none is let in. */
    bool refuses;                        /* It does not let us in: we are one of two ourselves. */
    bool amnesiac;                       /* It serves nothing until it has caught up. */
    bool stops;                          /* In good order: its clients shall go on elsewhere. */
    struct verdict verdict;
    enum room room;             /* On its disk. */
    uint32_t incoming;          /* Partitions that it has still to get, */
    uint64_t missing;           /* and how many bytes of them find no room there, about. */
    bool takes_none;            /* Not one more. */
    uint64_t boot;              /* Its count of starts, as last heard. */
    uint64_t since_ms;          /* How long it has been in this state. */
    bool waits_for_pong, heard; /* Since our last ping; ever. */
    uint64_t ping_ms_ago, pong_ms_ago;
    int64_t wall_ahead_ms; /* Of most wall clocks, as far as it is known; behind them if below 0. */
    bool wall_far;         /* By more than max-clock-drift-ms. */
};

enum { VIEW_QUORUM = '.', VIEW_MOVES = '>', VIEW_LOST = '!' };

/* What a node knows of its cluster; owned by node.c, valid during a call. */
struct view {
    const struct view_member *members;
    unsigned members_count, self;
    unsigned present_count;    /* Of them, who has not left. */
    unsigned stuck;            /* Partitions that cannot move: too few of their owners are alive. */
    bool can_agree;            /* On changes of members: enough of those that choose them can. */
    uint32_t copies_eta_s;     /* Until agreed->copies are made, or ETA_UNKNOWN. */
    unsigned moving;           /* Partitions that are on their way to other owners. */
    const struct place *place; /* NULL until the cluster has formed. */
    const struct configuration *agreed; /* The newest that this node knows. */
    uint64_t configuration; /* Its number; the epoch of every partition while it never moved. */
    uint64_t newest_epoch;  /* Of any partition. */
    bool serving, amnesiac;
    bool needs_recovery; /* This node lost data, and its peers cannot rebuild it. */
    bool twin;           /* Another process has our identity. */
    uint32_t store_epoch;
    /* Serving, and since the start a quorum of the owners of some partition has been live at once.
     * Commands are tried before that: some need no quorum. */
    bool ready;
    const char *waiting; /* Words why not, e.g. "waiting for members n2 n3"; NULL when ready. */
    uint8_t cluster_id[16];
    uint8_t context_key[16]; /* SipHash key of the cluster: authenticates contexts. */
    char cluster_name[64];
    uint64_t boot; /* Count of starts of this node. */
    uint64_t actor;
    enum room room;                                  /* On our own disk. */
    unsigned n, r, w;                                /* Effective. */
    unsigned partitions_count, partitions_reachable; /* Own partitions with a live quorum. */
    unsigned partitions_behind; /* Own partitions that have not caught up with their replicas. */
    /* Of each partition of the cluster, as far as this node sees: VIEW_QUORUM, VIEW_MOVES or
     * VIEW_LOST. NUL-terminated. */
    const char *map;
    unsigned lost;        /* Of them, those without a quorum. */
    uint32_t copies_left; /* While partitions move: the copies that are still to be made. */
    uint64_t peer_messages_sent, peer_messages_received, peer_bytes_sent, peer_bytes_received;
    uint64_t peer_deltas_dropped, peer_publishes_dropped;
    struct gossip_stats gossip;
};

enum channel_kind {
    CHANNEL_NAME, /* SUBSCRIBE, PUBLISH */
    CHANNEL_PATTERN,
    CHANNEL_SHARD, /* SSUBSCRIBE, SPUBLISH: a world of their own. */
    CHANNEL_KINDS_COUNT,
};

/* Something that was published. */
struct letter {
    enum channel_kind kind; /* CHANNEL_NAME or CHANNEL_SHARD. */
    struct bytes channel, message;
    struct share *share; /* Where a large message lies; else NULL. */
};

enum { LETTER_LARGE = 256 * 1024 }; /* Above so many bytes of channel and message. */

/* How far a change of the members is. */
struct change_result {
    const char *problem;        /* It cannot be; NULL: it can. */
    const char *waits;          /* For what it has to wait before it is agreed; NULL: nothing. */
    bool proposed;              /* This call has started the vote on it. */
    bool agreed;                /* The configuration in force says so; else ask again. */
    bool done;                  /* Nothing is left to do for it. */
    bool paused;                /* What is left waits for RESUME. */
    uint32_t left;              /* Partitions that who leaves has still to hand over, or copies. */
    struct bytes configuration; /* JOIN: what the new member begins with. */
};

struct listeners_query {
    enum channel_kind kind;
    const struct bytes *names;
    uint32_t names_count;
};

struct clients_io {
    void *context;
    /* Append to the client's stream; copied before the call returns. */
    void (*send)(void *context, uint64_t client, struct bytes bytes);
    /* For messages with many receivers: a copy that lasts until this step's effects are done. */
    struct bytes (*keep)(void *context, struct bytes bytes);
    /* Append what `keep` returned, with which a message of so many bytes more begins. A client that
     * leaves too much of these unread is closed. */
    void (*push)(void *context, uint64_t client, struct bytes kept, size_t more);
    /* Append bytes that lie in `share`, without a copy. */
    void (*pass)(void *context, uint64_t client, struct share *share, struct bytes bytes);
    /* Hand a message to the other nodes, whose clients_on_published gets it, or nobody. Return 0,
     * or the number of a large one, which is on its way for a while. */
    uint64_t (*publish)(void *context, const struct letter *letter);
    /* Whether channel and message of so many bytes may be published now, by who has got the number
     * `last`. If not, clients_on_room tells when to ask again. What is published all the same is
     * dropped where it finds no room. */
    bool (*may_publish)(void *context, size_t size, uint64_t last);
    /* How many clients of the other nodes listen to these channels; answered once by
     * clients_on_listeners. */
    void (*listeners)(void *context, const struct listeners_query *query, uint64_t token);
    void (*close)(void *context, uint64_t client);
    void (*pause)(void *context, uint64_t client, bool on);
    /* Start one operation, list or count; answered once by clients_on_op / _listed / _counted with
     * `token`, possibly during this call. Forwarding to an owner is node.c's business. */
    void (*start)(void *context, const struct op *op, uint64_t token);
    /* For quorum_blob_*, whose answers clients_on_piece gets. NULL: every value is small. */
    struct quorum *(*quorum)(void *context);
    void (*list)(void *context, const struct list_query *query, uint64_t token);
    void (*count)(void *context, uint32_t timeout_ms, uint64_t token);
    /* See quorum_stamp; answered once by clients_on_stamped. */
    void (*stamp)(void *context, const struct stamp_query *query, uint64_t token);
    /* What is known of whether the owners' copies of slots first..last are the same. */
    void (*verify)(void *context, uint32_t first, uint32_t last, struct verify_result *out);
    /* Read these partitions again; see quorum_scrub. */
    uint32_t (*scrub)(void *context, uint16_t first, uint16_t last);
    /* Have this node's copy of a partition made anew; false where there is none. */
    bool (*repair)(void *context, uint16_t partition);
    /* Have the members changed as wished, or see how far that is. */
    void (*change)(void *context, const struct change_wish *wish, struct change_result *out);
    /* Or only say what it would come to. Return words when it cannot be. */
    const char *(*plan)(void *context, const struct change_wish *wish, struct buf *out);
    /* Go on without members that are lost for good; unless `accept` only say what that would lose.
     * Return words when it cannot be. */
    const char *(*recover)(void *context, bool accept, struct buf *out);
    const struct view *(*view)(void *context);
    void (*quorum_stats)(void *context, struct quorum_stats *out);
    const struct shell_stats *(*shell_stats)(void *context);
    void (*random)(void *context, uint8_t *out, size_t size); /* Nobody can guess it. */
    void (*log)(void *context, enum log_level level, const char *text);
    void (*stop)(void *context); /* SHUTDOWN */
    uint64_t (*clock_ns)(void);  /* See node_set_clock. May be NULL. */
};
