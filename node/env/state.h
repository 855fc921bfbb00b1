/* node/env/state.h - the inside of struct node, for node.c and core_*.c only.
 *
 *      node.c        the step: events to the parts
 *      node/wiring.c     what the parts ask for: effects out, calls between them
 *      node/startup.c node/identity/actor.c  what the store says, and who we are for this run
 *      node/cluster/bootstrap.c node/shutdown.c   forming the cluster; the orderly stop
 *      node/peer/link.c  connections between members: dialing, liveness, sending
 *      node/frames.c what comes over them
 *      node/cluster/handshake.c  their handshake
 *      node/identity/durability_check.c can we prove that we remember what we acknowledged?
 *      node/identity/peer_record.c what members remember of each other
 *      node/identity/duplicate.c   two processes with one identity
 *      node/cluster/rejoin.c  an empty directory, and a cluster that knows this node
 *      node/cluster/liveness.c who is dead, and on whose word
 *      node/cluster/disk_space.c   a disk that is nearly full
 *      node/cluster/capacity.c  and one that is too small for what its node is to get
 *      node/cluster/topology.c node/cluster/progress.c node/cluster/paxos.c  the agreed
 * configuration: known, stored, chosen node/cluster/actor_gc.c the clock entries of actors that are
 * no more node/cluster/change.c  what operators want changed of it node/peer/pubsub_bus.c  messages
 * of publish/subscribe, from node to node node/cluster/plan.c   what a change of members would come
 * to node/cluster/force_recover.c  going on when too many of them are lost node/cluster/view.c what
 * clients and people may know of the cluster
 *
 *   START -> LOADING (store) -> IDENTIFYING (actor durable) -> FORMING -> SERVING -> STOPPING */
#pragma once

#include "base/arena.h"
#include "base/list.h"
#include "base/prng.h"
#include "gossip/gossip.h"
#include "node/command/clients.h"
#include "node/config/secret.h"
#include "node/node.h"
#include "node/peer/wire.h"
#include "quorum/prefetch.h"
#include "quorum/quorum.h"
#include "quorum/record/timestamp.h"
#include "ring/change.h"
#include "ring/paxos.h"
#include "ring/place.h"

struct unpack;

enum {
    NODE_ID_SIZE = 16,
    PEER_BEFORE_HELLO_MAX = 2048, /* Bytes a stranger can make us keep. */
    PEER_PING_MS = 250,
    PEER_BACKOFF_MIN_MS = 50,
    PEER_BACKOFF_MAX_MS = 2000,
    PEER_UNREACHED_MS = 5000, /* After so long the log says why. */
    PEER_EXPECTED_MS = 2000,  /* So long requests wait for a new member that we have not met. */
    PEER_HELLO_TIMEOUT_MS = 2000,
};

enum node_state {
    NODE_STOPPED,
    NODE_LOADING_META,
    NODE_LOADING_LOG,
    NODE_LOADING_HINTS,
    NODE_IDENTIFYING,
    NODE_FORMING,
    NODE_SERVING,
    NODE_STOPPING,
};

/* How far a member is in forming the cluster. */
enum phase {
    PHASE_EMPTY,   /* Knows no cluster id. */
    PHASE_STORED,  /* Cluster id and all node ids are durable here. */
    PHASE_SERVING, /* All members have stored them. */
};

struct connection {
    uint64_t id;     /* 0: none. */
    uint16_t member; /* MEMBER_NONE until a hello. */
    bool dialed, hello_sent, hello_heard, established, blocked;
    bool anew; /* Of a cluster that may know us, while we begin: see node/cluster/rejoin.c. */
    bool held; /* Its process is not the only one of this member: see node/identity/duplicate.c. */
    uint64_t run_id;                /* Of that process; 0: it does not tell. */
    char listens[128];              /* Where it listens for members, as it says. */
    struct buf in, out;             /* `out` collects the sends of one step. */
    struct buf own_hello, in_hello; /* Until the proofs have been exchanged. */
    uint8_t nonce[16], their_nonce[16];
    enum secret secret; /* The secret that made the peer's proof. */
    uint64_t opened_ns, heard_ns, sent_ns;
    /* Bytes of WIRE_PUBLISH: sent, of those taken in there; taken in here, and told of. */
    uint64_t published, published_taken, heard_published, told_published;
    /* Bytes of WIRE_PUBLISH_PIECE: the same. */
    uint64_t pieces, pieces_taken, heard_pieces;
    uint64_t large_number;        /* Of the large message that goes there; */
    size_t large_sent;            /* so much of it has been sent. */
    struct buf large_in;          /* What has come of one from there. */
    uint64_t full_ns;             /* Messages wait for it since then; 0: none does. */
    bool stuck;                   /* It has taken in none for long: none waits any more. */
    char address[64], own_ip[48]; /* Of the other end; of this one, "" while of no use. */
};

struct refusal_limit {
    uint64_t until_ns; /* The end of the current period. */
    unsigned count;    /* Refused connections that were logged in that period. */
};

/* What we were told by, and so must be found again at, another member. */
struct recall {
    bool known, dirty;
    uint32_t epoch;        /* Its store epoch. */
    uint64_t boot, run_id; /* Of the last process that we were connected with. */
    uint64_t commit;       /* Durable there. */
};

/* One of the lives of a member that were heard of last. */
struct sighting {
    uint64_t run_id;   /* 0: none. */
    uint64_t first_ns; /* When we first heard of it, */
    uint64_t last_ns;  /* and when it was alive for certain; 0: it is gone, */
    uint64_t gone_ns;  /* as was found then. */
    bool let_in;       /* Somebody has counted it as the member. */
};

enum memory_verdict {
    MEMORY_NEW,
    MEMORY_PROVEN,
    MEMORY_AMNESIAC,
    MEMORY_ACCEPTED, /* Proven by an operator's word. */
    MEMORY_REFUSED,
};

struct memory {
    struct commit_marker store, found; /* What the store says at the start; what the file says. */
    bool has_found;
    struct last_commit last_commit; /* The last commit of the process before this one. */
    enum memory_verdict verdict;
    struct commit_marker commit_marker; /* For the next commit. */
    uint64_t hash;                      /* Over all commits and what is in the open batch. */
    uint64_t recovered;                 /* The last commit that was found at the start. */
    uint64_t durable;                   /* The last commit that is durable, */
    uint64_t counted; /* and the last that holds more than notes about other members. */
    bool batch_counts, noting;
    uint64_t run_id;         /* Drawn at the start: this process. */
    bool rebuilding;         /* Until all vnodes have caught up. */
    bool lost;               /* There is nobody to catch up from. */
    bool stuck;              /* So many have forgotten at once that they cannot fill each other. */
    uint64_t twin_until_ns;  /* Another process has our identity: so long that counts. */
    uint64_t twin_since_ns;  /* We may have missed what it was told: since then, */
    uint64_t twin_missed_ns; /* as was last said then. */
    char twin_at[128];       /* Where it listens; empty: nobody knows. */
    uint64_t hear_until_ns;  /* So long a start waits for what its peers remember. */
    char words[256];         /* Why amnesiac. */
};

/* A vote that leaves once it is durable. */
struct vote_answer {
    uint64_t sequence;
    uint16_t to;
    struct buf body;
};

struct topology {
    struct configuration known;            /* The newest that was chosen. */
    struct buf encoded;                    /* The same; empty while it is number 1. */
    uint64_t stored, in_force;             /* Numbers. */
    uint64_t store_number, store_sequence; /* Durable with this one; 0: nothing is under way. */
    struct change_report *reports;         /* Of each partition. */
    struct buf own_reports;                /* As the last PING said them. */
    bool tell;                             /* Say in a PING to all what has changed. */
    uint32_t events_told;                  /* notify-keyspace-events, as it was then. */
    bool look;                             /* There may be a next step. */
    uint64_t obeyed;                       /* Number of the one whose owners the quorum has. */
    uint64_t behind_epoch; /* Another member obeys this one; 0: nobody has said so. */
    uint16_t behind_member;
    uint64_t asked_ns;   /* When we last asked for a newer one. */
    uint64_t gone_at_ns; /* We have left, and stop then; 0: we have not. */
    uint32_t *incoming;  /* What change_incoming said of this configuration: */
    uint64_t incoming_number;

    struct voter voter;
    uint64_t vote_sequence; /* Its record is durable with this one. */
    struct vote_answer *answers;
    size_t answers_count;

    struct proposal proposal;
    uint16_t voters[CONFIGURATION_VOTERS_MAX]; /* Who are asked. */
    unsigned voters_count;
    uint64_t propose_at_ns; /* Not before. */
    struct {
        uint64_t since_ns, until_ns;     /* Until when it is remembered. */
    } questions[CHANGE_REPLICATION + 1]; /* Of each kind: when it was first asked for. */
    struct eta copies_eta;
    uint32_t moves;             /* Partitions that may be on their way, */
    uint64_t moves_at_ns;       /* as was found then. */
    struct change_request wish; /* Of a client of ours. */
    uint64_t wish_until_ns;
    uint32_t wish_grants; /* known.grants when it came. */

    uint64_t
        promise; /* Number of the configuration that it was made for, node/cluster/actor_gc.c; */
    uint64_t promise_sequence; /* durable with this one; 0: it is. */
    bool could_promise;        /* When we last looked; */
    bool regrets;              /* and whether something has come since that it forbids. */
    uint64_t retire_at_ns;     /* When to look again. */
    uint32_t renews_turn;      /* So often in a row clocks were long here: */
    bool renews;               /* this node proposes that actors begin anew. */
    uint64_t promised_ns;      /* When the first promise for it was heard of; 0: none was. */
};

/* Whether what this node is to get finds room on its disk. */
enum share_fit { SHARE_FITS, SHARE_LACKS, SHARE_WAITS };

/* A store of one node that names no members needs none, until it is to take somebody in. */
enum port { PORT_CLOSED, PORT_ASKED, PORT_OPEN, PORT_FAILED };

struct node_member {
    struct ring_member ring;
    enum member_status status;
    uint64_t stored;   /* The configuration that is durable there, as it last said; */
    uint64_t promise;  /* the same: see node/cluster/actor_gc.c. */
    char address[128]; /* To dial; */
    char moved[128];   /* or this one, that it has told by gossip. Empty: none. */
    bool moved_fails;  /* The last dial there did. */
    uint8_t id[NODE_ID_SIZE];
    bool id_known, id_durable;
    enum phase phase; /* As it last said. */
    uint64_t boot, actor;
    bool rebuilding;     /* It serves nothing; as it last said. */
    bool stops;          /* In good order; as it last said. */
    bool late;           /* It has much to do beside its transfers; as it last said. */
    bool ended;          /* Its process, as its machine says: no client reaches it either. */
    bool unreachable;    /* The last dial has failed; */
    bool unreached_told; /* and the log says why. */
    struct recall recall;
    struct sighting sightings[3];
    uint64_t alive_ns;             /* When the last PING was sent that it has answered. */
    uint64_t rival, rival_ns;      /* Another life that came beside this one, and when. */
    uint64_t refuses_until_ns;     /* It holds our connection: another process has our identity. */
    char advertise[3][128];        /* Client, cluster, peer. */
    char cluster_ip[48];           /* Where advertise[1] names a host; "" while unknown. */
    struct connection *connection; /* Established, or NULL. */
    bool live, dialing;
    enum disk_space room;     /* As it last said; */
    uint64_t share_room;      /* the same: how many bytes of partitions find room on its disk. 0
                                 until it says so; */
    uint64_t share_held;      /* and how many it holds. */
    uint32_t notify_events;   /* the same: what its notify-keyspace-events asks for. */
    uint64_t live_connection; /* Id of the connection over which it was last live. */
    uint64_t dial_at_ns, changed_ns;
    uint64_t expected_until_ns; /* It was taken in just now, and others have met it; 0: no. */
    uint32_t backoff_ms;
    uint64_t heard_ns, pinged_ns;
    int64_t wall_ms;       /* Its wall clock less our monotonic one, */
    bool wall_known;       /* as far as it has said so. */
    bool clock_skewed;     /* It is further than max-clock-drift-ms from the median of all, */
    int64_t wall_ahead_ms; /* by this much. */
    char refused[160];     /* Why it would not talk to us, already logged. */
};

/* A message and where its frame lies: the other owners are sent the same one. */
struct sent {
    struct message message;
    const struct connection *connection; /* NULL: none. */
    size_t at, size;                     /* In its `out`. */
};

/* A large message on its way to the other members. */
struct large {
    uint64_t number; /* Counts them. */
    size_t size;     /* Of the body of its PUBLISH; 0: none is on its way. */
    struct buf head; /* What of it comes before */
    struct bytes message;
    struct refbuf *share; /* Where that lies. */
};

struct node {
    struct options options;
    uint64_t value_max; /* max-value-bytes at the start: CONFIG SET does not change frames. */
    enum node_state state;
    const char *damage; /* What of the store cannot be read, as far as it is loaded; or NULL. */
    struct now now;
    struct prng prng;
    uint8_t seed[32];
    uint64_t random_count;             /* Blocks of random bytes given to clients. */
    uint64_t wall_judge_ns;            /* When wall clocks are compared next. */
    int64_t wall_own_ms, wall_near_ms; /* By our own; by that or the others', if it is wrong. */
    int64_t wall_common_ms;  /* Theirs, less our monotonic one; 0: most do not agree yet. */
    int64_t wall_latest_ms;  /* The latest time that it has been here; it goes on */
    uint64_t wall_latest_ns; /* since then, 0: from the next turn on. */
    struct arena step;
    struct effect *effects;
    size_t effects_count, effects_capacity;

    /* Who we are. */
    uint16_t self;
    uint8_t id[NODE_ID_SIZE];
    uint8_t cluster_id[16];
    uint8_t context_key[16];  /* Signs contexts and session tokens; see node/cluster/bootstrap.c. */
    bool context_key_unsaved; /* The store was formed without one. */
    uint8_t genesis[16];
    enum phase phase;
    bool clean;       /* The last stop left its mark. */
    bool folding;     /* Owners may lack a sum that its next increment builds on;
                         quorum/coordinator/counter_compact.c. */
    bool known;       /* The directory had a node id. */
    bool keeps_actor; /* If all peers bear out that no later process has used it. */
    uint64_t boot, actor, hlc_bound;
    uint64_t identity_sequence; /* Durable: we may issue dots. */
    uint64_t form_sequence;     /* Durable: we may say that we stored the cluster. */
    enum phase form_phase;      /* What becomes true then. */
    uint64_t stop_ns;           /* When the orderly stop began. */
    uint64_t stop_sequence;
    uint64_t scan_id;

    /* The index is the same everywhere and for ever: initial members by name, then as they joined.
     * Room for as many as there can be, so that a member stays where it is. */
    struct node_member *members;
    uint16_t members_count;
    struct topology topology;
    struct place place;
    struct quorum *quorum;
    uint64_t hash_seed; /* Of its tables. */
    struct clients *clients;

    struct connection **connections;
    size_t connections_count, connections_capacity;
    struct memory memory;
    struct gossip *gossip; /* NULL until the cluster has formed. */
    struct roster roster;  /* Node ids of those who take part; valid with `gossip`. */
    uint64_t gossip_incarnation, push_at_ns;
    uint16_t gossip_end;   /* No member from this index on takes part in gossip. */
    uint64_t recall_at_ns; /* When to store what we remember of others. */
    uint64_t peers_at_ns;  /* When to look at connections again. */
    uint64_t woke_ns;      /* When it was noticed last that this process had stood still. */
    enum port port;        /* Where other members reach us. */
    char own_ip[48];       /* Our end of the last connection with one of them, or "". */
    bool knocked;          /* While we waited for those who may know us. */

    struct shell_stats shell;
    uint64_t (*clock_ns)(void);   /* See node_set_clock. */
    enum disk_space room;         /* On our own disk. */
    uint64_t room_ns;             /* When it last became less. */
    enum share_fit fit;           /* What the log says of it. */
    enum write_stall write_stall; /* Of our own store. */
    struct view view;
    bool view_dirty;
    bool was_reachable; /* Some partition of ours, since the start. */
    uint64_t view_at_ns;
    char *view_map;
    struct view_member *view_members;
    struct message inbox[QUORUM_PREFETCH_MAX]; /* Decoded, not yet handled; of one connection. */
    size_t inbox_count;
    struct sent sent; /* The last DELTA of this step. */
    uint64_t messages_sent, messages_received, bytes_sent, bytes_received, deltas_dropped;
    uint64_t publishes_dropped;
    struct list askings; /* node/peer/subscriber_count.c */
    uint64_t askings_count;
    struct large large;
    struct list shares; /* Of this step's effects. */
    uint64_t strangers; /* Connections refused before or at their hello. */
    struct refusal_limit refusals, refusals_unauthenticated;
};

/* -- node/wiring.c */
struct effect *effect_add(struct node *node, enum effect_type type);
/* The effects of the last step have been carried out. */
void node_drop_shares(struct node *node);
void node_log(struct node *node, enum log_level level, const char *format, ...) PRINTF_LIKE(3, 4);
/* What is true from now on, of this node or a member: never merged with an earlier line. */
void node_log_change(struct node *node, enum log_level level, const char *format, ...)
    PRINTF_LIKE(3, 4);
void node_fatal(struct node *node, const char *format, ...) PRINTF_LIKE(2, 3);
void node_put(void *context, int family, struct bytes key, const struct bytes *value);
/* Ask for the records of a range; EVENT_DISK_SCAN with this id answers. */
void node_scan(struct node *node, uint64_t id, const struct storage_range *range);
/* Random bytes from the start's seed and the generator. */
void node_random(struct node *node, void *out, size_t size);
struct quorum_io io_of_quorum(struct node *node);
struct clients_io io_of_clients(struct node *node);

/* -- node.c */
/* Make the quorum of the members and owners that are known, before it is told anything. */
void node_init_quorum(struct node *node);

/* -- node/cluster/disk_space.c */
/* What there is room for with so much free, given what there was before. Pure. */
enum disk_space room_of(enum disk_space before, uint64_t free_bytes, uint64_t reserve);
void room_on_stats(struct node *node);
/* What a member says of its disk. */
void room_on_flags(struct node *node, uint16_t member, uint16_t flags);

/* -- node/cluster/capacity.c */
/* How many bytes of partitions find room on the disk of a member, as far as it has said;
 * UINT64_MAX: it cannot know. */
uint64_t share_room(const struct node *node, uint16_t member);
/* How many bytes of partitions this node holds. */
uint64_t share_held(const struct node *node);
/* How many a partition has on average, as far as the members have said; 0: nothing. */
uint64_t share_partition_bytes(const struct node *node);
/* How many partitions each member has still to get; valid until the configuration changes. */
const uint32_t *share_incoming(struct node *node);
/* About how many bytes of so many partitions, of `each`, find no room on the disk of a member. */
uint64_t share_missing(const struct node *node, uint16_t member, uint32_t partitions,
                       uint64_t each);
/* How many more partitions each member takes; `takes` has room for all. */
void share_takes(const struct node *node, uint32_t *takes);
/* Our own disk was looked at. */
void share_on_stats(struct node *node);
/* A member has said what it holds and has room for, in MB. */
void share_on_ping(struct node *node, uint16_t member, uint64_t held_mb, uint64_t room_mb);

/* -- node/identity/actor.c */
void start_on_start(struct node *node, const struct event_start *event);
/* Everything is loaded: settle who we are for this run, durably, before any dot is issued. */
void start_identify(struct node *node);
void start_on_durable(struct node *node, uint64_t sequence);
/* The hybrid clock has come to its durable bound. */
bool start_hlc_is_due(const struct node *node);
/* Keep that bound ahead of it. */
void start_keep_hlc(struct node *node);
/* Draw a new actor, into the open batch. */
void start_new_actor(struct node *node);
/* Put a record of the family `meta` into the open batch. */
void meta_put(struct node *node, struct bytes name, const void *data, size_t size);
void meta_put_u64(struct node *node, struct bytes name, uint64_t value);

/* -- node/startup.c */
void load_begin(struct node *node);
/* False: all is loaded, and this answers somebody else. */
bool load_on_scan(struct node *node, const struct event_disk_scan *event);
/* What the cluster has agreed on since counts, not what the options say. */
void load_configuration(struct node *node, struct bytes configuration);

/* -- node/cluster/bootstrap.c */
/* The identity of a cluster before it has an id: what all members must have been told alike. */
void form_genesis(const struct node *node, uint8_t out[16]);
/* Draw a token-signing key. The key of a cluster that already exists replaces it. */
void form_draw_key(struct node *node);
/* Load the record "cluster". Return false if it was written for other options. */
MUST_CHECK bool form_load(struct node *node, struct bytes record);
/* Add the token-signing key to a record "cluster" that was written without one. */
void form_save_key(struct node *node);
/* A member was heard, or has ended: forming may go on, and so may this node's start. */
void form_step(struct node *node);
void form_on_form(struct node *node, struct connection *connection, const struct frame *frame);
void form_on_durable(struct node *node, uint64_t sequence);

/* -- node/shutdown.c */
void stop_begin(struct node *node);
/* Draining may be over. */
void stop_step(struct node *node);
void stop_on_durable(struct node *node, uint64_t sequence);

/* -- node/identity/durability_check.c */
void memory_on_start(struct node *node, const struct event_start *event);
/* The store ends with the last commit that the process before this one made: nothing is lost. */
bool memory_is_whole(const struct node *node);
/* The store's record "commit". */
MUST_CHECK enum err memory_load(struct node *node, struct bytes value);
/* Compare what the store and the anchor say, of a member of the same name each or with an empty
 * name: nothing there. `words` tell what is wrong. */
enum memory_verdict memory_judge(const struct commit_marker *store,
                                 const struct commit_marker *commit_marker, char *words,
                                 size_t size);
/* All is loaded: find the verdict, and take over what the anchor knows better. False: fatal. */
bool memory_identify(struct node *node);
/* Node id and boot are settled: act on the verdict. */
void memory_settle(struct node *node);
/* This node cannot prove its memory, for the reason in `words`; `epoch` is its store epoch now. */
void memory_forget(struct node *node, uint32_t epoch, const char *words);
void memory_formed(struct node *node);
void memory_on_put(struct node *node, int family, struct bytes key, const struct bytes *value);
/* The batch ends: its number and hash go with it. */
void memory_on_turn(struct node *node, uint64_t sequence);
void memory_on_durable(struct node *node, uint64_t sequence);
/* See whether this node has caught up. */
void memory_step(struct node *node);
/* The last durable commit that others need to remember. */
uint64_t memory_durable(const struct node *node);

/* -- node/identity/peer_record.c */
MUST_CHECK enum err recall_load(struct node *node, uint16_t index, struct bytes value);
/* What a hello says is less than what we remember; `commit` is where that process began. */
bool recall_forgot(const struct recall *recall, const struct recall *said);
void recall_note(struct node *node, uint16_t index, const struct recall *said, uint64_t durable);
/* Store what has changed, if it is time, or now. */
void recall_keep(struct node *node, bool now);
void recall_send_forgot(struct node *node, struct connection *connection);
/* Return false when the connection is gone. */
bool recall_on_forgot(struct node *node, struct connection *connection, const struct frame *frame);
void recall_on_ping(struct node *node, struct connection *connection, const struct frame *frame);
void recall_on_pong(struct node *node, struct connection *connection, const struct frame *frame);
void recall_ping(struct node *node, struct connection *connection);

/* -- node/identity/duplicate.c */
/* A member has proved who it is. Return true when it is not let in: another process with its
 * identity lives, or has still to say whether it does; or it only knocks (node/cluster/removed.c).
 * Then the connection is held, or gone. */
bool twin_is_kept_out(struct node *node, struct connection *connection, bool knocks);
/* Another life than this one may be alive. */
bool twin_may_be(const struct node *node, uint16_t index, uint64_t run_id);
/* Whether another process with the identity of this member keeps it out. */
bool twin_is_held(const struct node *node, uint16_t index);
/* The process at the other end was alive then; it has closed the connection. */
void twin_on_alive(struct node *node, const struct connection *connection, uint64_t alive_ns);
void twin_gone(struct node *node, const struct connection *connection);
/* Of connections that are held. False: it is closed now. */
bool twin_on_timer(struct node *node, struct connection *connection);
void twin_on_frame(struct node *node, struct connection *connection, const struct frame *frame);
/* What members tell each other: whom they have let in, and whom they hold. */
void twin_put_lives(const struct node *node, struct buf *out, bool let_in);
void twin_on_lives(struct node *node, struct unpack *in, uint64_t sent_ns, bool let_in);
/* Refuse whom the others have found to be two. */
void twin_look(struct node *node);
/* We are one of two ourselves. */
void twin_on_told(struct node *node, struct connection *connection, const struct frame *frame);
/* This member has let us in. */
void twin_on_let_in(struct node *node, uint16_t index);

/* -- node/peer/link.c */
/* What a frame of the connection itself says of its sender, in its flags. */
enum {
    SAYS_PHASE = 0xff,
    SAYS_AMNESIAC = 0x100,
    SAYS_STOPPING = 0x200,
    SAYS_LATE = 0x400, /* It has much to do beside its transfers. */
    ROOM_SHIFT = 12,   /* From this bit on: enum disk_space. */
};
void peers_on_open(struct node *node, const struct event_peer_open *event);
void peers_on_failed(struct node *node, const struct event_peer_failed *event);
void peers_on_closed(struct node *node, uint64_t id);
void peers_on_blocked(struct node *node, uint64_t id, bool on);
void peers_on_timer(struct node *node);
void peers_send(void *context, uint16_t member, const struct message *message);
/* A frame of the connection itself. */
void peers_send_frame(struct node *node, struct connection *connection, enum wire_type type,
                      struct bytes body);
/* With a number that the answer repeats. */
void peers_send_request(struct node *node, struct connection *connection, enum wire_type type,
                        uint64_t request, struct bytes body);
/* Emit what the step has collected for each connection. */
void peers_flush(struct node *node);
void peers_release(struct node *node);
/* NULL: it is gone. */
struct connection *peers_find(struct node *node, uint64_t id);
/* Forget the connection. `tell`: the other side does not know yet. */
void peers_close(struct node *node, struct connection *connection, bool tell);
/* Begin anew with everybody: who we are has changed. */
void peers_close_all(struct node *node);
/* See whether the member is live now, and tell the quorum when that has changed. */
void peers_set_live(struct node *node, uint16_t index);
/* A value of the greatest size, and room for what surrounds it. */
size_t peers_frame_size_max(const struct node *node);

/* -- node/frames.c */
void peers_on_bytes(struct node *node, const struct connection_bytes *event);

/* -- node/peer/pubsub_bus.c */
/* As clients_io.publish and .may_publish. */
uint64_t publish_send(struct node *node, const struct publication *publication);
bool publish_has_room(struct node *node, size_t size, uint64_t last);
/* False: malformed. */
MUST_CHECK bool publish_on_frame(struct node *node, struct connection *connection,
                                 const struct frame *frame);
MUST_CHECK bool publish_on_piece(struct node *node, struct connection *connection,
                                 const struct frame *frame);
void publish_on_taken(struct node *node, struct connection *connection, const struct frame *frame);
/* The connection of a member is no longer blocked, or no longer its connection. */
void publish_go_on(struct node *node, struct connection *connection);
void publish_on_closed(struct node *node, struct connection *connection);
/* A large message is on its way. */
bool publish_is_busy(const struct node *node);
void publish_release(struct node *node);
/* `late_ns`: so long this process stood still. */
void publish_on_timer(struct node *node, uint64_t late_ns);

/* -- node/cluster/removed.c */
/* This member, of a lower index, should have dialed us long ago: see what it says. */
bool gone_knocks(const struct node *node, uint16_t index);
/* The hello of a member that we dial ourselves. */
bool gone_is_knock(const struct node *node, const struct connection *connection, uint16_t index);
/* It has proved who it is, and is no member any more. Closes the connection. */
void gone_tell(struct node *node, struct connection *connection);
/* We have learnt it at the start: ends with words. `member`: where clients reach one, or empty. */
void gone_fatal(struct node *node, struct bytes member);
/* We have left as an operator wanted: says so once, answers others for some seconds, and stops. */
void gone_in_order(struct node *node);
/* A member says that we have left: what was wanted, or news to who was away. */
void gone_on_told(struct node *node, struct bytes member);

/* -- node/cluster/rejoin.c */
/* Let members find us that know us, should there be any. */
void known_listen(struct node *node);
/* Whether to listen for them before this node makes a store of its own. */
bool known_waits(const struct node *node);
/* Somebody knocks at our peer port: wait for its hello. */
void known_on_datagram(struct node *node, struct bytes bytes);
/* This node has only just begun: members of a cluster that it does not know may be its own. */
bool known_may_be(const struct node *node);
/* The member with this name, connected from `peer`, is of such a cluster; it serves clients at
 * `client`. */
void known_begin_anew(struct node *node, const char *peer, struct bytes name, struct bytes client);

/* -- node/cluster/topology.c */
void topology_from_options(struct node *node);
void topology_release(struct node *node);
/* At the start, before anything else is recovered. False: it is damaged. */
MUST_CHECK bool topology_load(struct node *node, struct bytes bytes);
/* Fill in what number 1 did not know when it was made. */
void topology_complete(struct node *node);
/* A configuration was chosen. False: it is none, or of another cluster. */
bool topology_learn(struct node *node, struct bytes bytes);
void topology_store(struct node *node);
/* -- node/cluster/initial_members.c */
/* Whether `initial-members` names nobody but members, as they are `known` by now. */
bool formed_is_known(struct node *node, const struct configuration *known);
/* Look for members where `initial-members` says, and where the configuration does, in turn. */
void formed_addresses(struct node *node);
/* -- node/cluster/topology.c */
/* A quorum has been made: what was never moved it would else take from the table that clients see.
 */
void topology_begin(struct node *node);
/* Hand the owners of the known configuration to the quorum. */
void topology_obey(struct node *node);
void topology_tell(struct node *node, struct connection *connection);
/* The quorum has met a newer epoch; nothing may change before that call has ended. */
void topology_behind(void *context, uint16_t member, uint16_t partition, uint64_t epoch);
void topology_catch_up(struct node *node);
void topology_on_durable(struct node *node, uint64_t sequence);

/* -- node/cluster/progress.c */
/* Append fields to the map of a PING; return how many. `body` NULL: only count. */
unsigned topology_put_ping(struct node *node, struct buf *body);
/* What any live member asks for with notify-keyspace-events is published by all. */
void progress_share_events(struct node *node);
void topology_on_ping(struct node *node, struct connection *connection, uint64_t field,
                      struct unpack *in);
void topology_on_timer(struct node *node);
/* Another configuration is known: measure how fast copies are made. */
void topology_note_pace(struct node *node);
/* Seconds until all copies are made, at the pace so far; 0: not known yet. */
uint32_t topology_eta_s(const struct node *node);
/* How many partitions may be on their way at a time: few until it shows that nobody is late. */
uint32_t progress_moves(struct node *node);

/* -- node/cluster/paxos.c */
void vote_load(struct node *node, struct bytes record);
/* False: malformed. */
bool vote_on_frame(struct node *node, struct connection *connection, struct bytes body);
void vote_on_durable(struct node *node, uint64_t sequence);
void vote_on_timer(struct node *node);

/* -- node/cluster/actor_gc.c */
#define NODE_PROMISE_RECORD "promise"
/* The known configuration counts from now on; before its owners do. */
void retire_obey(struct node *node);
void retire_load(struct node *node, uint64_t promise);
/* What a PING says of it, 0: nothing yet. */
uint64_t retire_promised(const struct node *node);
void retire_on_promise(struct node *node, uint16_t member, uint64_t number);
void retire_facts(const struct node *node, struct generation_facts *facts);
void retire_on_durable(struct node *node, uint64_t sequence);
void retire_on_timer(struct node *node);

/* -- node/cluster/change.c */
/* What came of opening the port for peers. */
void operator_on_port(struct node *node, enum err err);
/* A client wants this change, and asks again until it is seen. */
void operator_change(struct node *node, const struct change_request *wish,
                     struct change_result *out);
/* -- node/peer/clock_skew.c */
/* By our own clock, or most members' where that is far; never earlier than it was for anybody. */
int64_t wall_now_ms(struct node *node, const struct event *event);
void wall_on_message(struct node *node, const struct message *message); /* It may tell the time. */
/* A member says what time it is there; the PING that it answers was sent at `sent_ns`. Now and then
 * all that are known are compared: see clock_skewed. */
void wall_on_pong(struct node *node, uint16_t index, uint64_t sent_ns, int64_t wall_ms);

/* -- node/cluster/liveness.c */
/* Begin when it is time; follow the table of members. */
void detect_step(struct node *node);
void detect_release(struct node *node);
/* Where to dial a member. */
const char *detect_address(const struct node *node, uint16_t member);
void detect_on_connected(struct node *node, struct connection *connection);
void detect_on_datagram(struct node *node, const struct event_peer_udp *event);
/* Return false when the frame is malformed. */
MUST_CHECK bool detect_on_rumors(struct node *node, struct connection *connection,
                                 const struct frame *frame);
void detect_on_timer(struct node *node);
uint64_t detect_deadline_ns(const struct node *node);
/* An orderly stop is told. */
void detect_leave(struct node *node);
void detect_verdict(const struct node *node, uint16_t member, struct verdict *out);

/* -- node/cluster/force_recover.c */
bool recover_can_agree(const struct node *node); /* Enough are there, and remember their votes. */
/* Go on without who is not there, or say what that would lose. Return words why not, or NULL. */
const char *recover_members(void *context, bool accept, struct buf *out);

/* -- node/cluster/plan.c */
/* Partitions that cannot move: fewer of their owners are alive than a new one must join. */
uint32_t plan_stuck(const struct node *node);
/* What the change would come to, for people. */
void plan_put(struct node *node, const struct change_request *wish, struct buf *out);

/* -- node/cluster/view.c */
const struct view *view_of(struct node *node);
