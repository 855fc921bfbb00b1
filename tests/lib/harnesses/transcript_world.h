/* tests/lib/harnesses/transcript_world.h - the internals of the transcript runner.
 *
 *     transcript.c         parses and runs the script
 *     transcript_world.c   time, nodes and their effects
 *     transcript_net.c     connections between nodes
 *     transcript_client.c  clients
 *     transcript_disk.c    disks
 *     transcript_load.c    the load and burst commands
 *     transcript_format.c  formats peer messages
 *     transcript_print.c   prints lines, replies and disk contents */
#pragma once

#include "base/arena.h"
#include "node/node.h"
#include "quorum/record/message.h"
#include "quorum/record/object.h"
#include "quorum/record/replicas.h"
#include "tests/lib/harnesses/resp_client.h"

enum { WORLD_NODES_MAX = 9, WORLD_LISTENERS = 2, WORLD_ACTORS_MAX = 64, WORLD_SAVED_MAX = 8 };

static const uint64_t MS = 1000000;                       /* Nanoseconds per millisecond. */
static const int64_t WORLD_WALL_START_MS = 1750000000000; /* An arbitrary day in 2025. */

enum scheduled_type {
    SCHEDULED_TURN,
    SCHEDULED_SYNCED,
    SCHEDULED_READ,
    SCHEDULED_SCAN,
    SCHEDULED_DIALED,
    SCHEDULED_BYTES,
    SCHEDULED_CLOSED,
};

/* An event scheduled for a node. The event is dropped if the node's process has exited. */
struct scheduled {
    struct scheduled *next; /* Sorted by time, then by insertion order. */
    uint64_t at_ns, boot;
    enum scheduled_type type;
    unsigned node, other;
    uint64_t id;
    struct storage_range range;
    struct arena arena; /* Holds `bytes` and `range`. */
    struct bytes bytes;
};

struct world_client {
    uint64_t id;
    struct resp_client parser;
    bool open;
    unsigned waiting; /* Number of outstanding replies. */
};

struct world_node {
    struct node *core; /* NULL while the node is down. */
    struct storage *storage;
    char name[8], member[8], address[24]; /* `member` is the node-name option. */
    struct storage *copy;                 /* Backup of the store, or NULL. */
    struct commit_marker copied_marker;
    uint64_t boot, deadline_ns, sync_ns, scan_ns, read_ns;
    uint64_t turn_ns;  /* Events are handled at multiples of this time, or at once if 0. */
    uint64_t timer_ns; /* Time of the last timer event. */
    uint64_t paused_until_ns;
    uint64_t committed, durable, syncing;
    struct commit_marker markers[3]; /* Commit markers: last commit, running sync, file. */
    bool has_marker;
    struct last_commit last_commit; /* The shared-memory commit marker for the next start. */
    int64_t skew_ms;
    bool turn_open, serving;
    bool deaf;  /* The node gets no replica set changes. */
    bool older; /* The node does not know the newest message types. */
    struct world_client clients[WORLD_LISTENERS];
    uint64_t gets_printed, scans_printed;
    struct bytes admission; /* The configuration that admitted the node; empty if it is initial. */
    struct buf written;     /* The keys written since the last sync, as text. */
};

/* A connection between two nodes. The id of end i is id * 2 + i. */
struct world_link {
    struct world_link *next;
    uint64_t id;
    unsigned ends[2];
    uint64_t boots[2];
    bool open[2];
};

struct world {
    struct world_node nodes[WORLD_NODES_MAX];
    unsigned nodes_count;
    struct options *options; /* Options shared by all nodes. */
    uint64_t now_ns, origin_ns, link_last, client_last;
    struct scheduled *queue;
    struct world_link *links;
    uint64_t delay_ns[WORLD_NODES_MAX][WORLD_NODES_MAX];
    bool cut[WORLD_NODES_MAX][WORLD_NODES_MAX];
    bool quiet, show_clocks, show_hello, hide_replication;
    bool linearizable_clients;         /* See `nodes` in transcript.h. */
    uint64_t actors[WORLD_ACTORS_MAX]; /* In order of first appearance. */
    unsigned actors_count;
    struct {
        char name[16];
        struct bytes token;
    } saved[WORLD_SAVED_MAX];
    unsigned saved_count;
    struct replica_sets replicas; /* The last `owners` command; epoch 0 if there was none. */
    struct bytes context;         /* The last context in a reply. */
    struct arena memory;          /* Lives as long as the world. */
    struct arena step;            /* Reset after each transcript line. */
    struct buf *out;
    struct load *load; /* The running load, or NULL. */
};

/* -- transcript_world.c */

/* Free the nodes, events and connections, but not `world` itself. */
void world_release(struct world *world);

/* Start the process of a node that is down. */
void world_start(struct world *world, unsigned node);
/* Kill a running node. With `power`, its unsynced commits are lost. */
void world_end(struct world *world, unsigned node, bool power);
/* Return when `node` handles an event that occurs at `at_ns`, given its pause and loop period. */
uint64_t world_seen_ns(const struct world_node *node, uint64_t at_ns);
/* Pause a node until `until_ns`, and postpone its events. */
void world_pause(struct world *world, unsigned node, uint64_t until_ns);
/* Set the times of `event`, pass it to a running node, and execute the effects. */
void world_deliver(struct world *world, unsigned node, struct event *event);
/* Give a running node the replica set of partition 0. */
void world_set_replicas(struct world *world, unsigned node, const struct replica_sets *replicas);
/* Run all events up to virtual time `at_ns`. */
void world_run(struct world *world, uint64_t at_ns);
/* Run the next event or timer. */
void world_step(struct world *world);
/* Queue an event after all others of the same or an earlier time. The queue takes ownership. */
void world_insert(struct world *world, struct scheduled *scheduled);

/* Queue a new event for `node` and return it for the caller to fill in. The queue owns the
 * event. */
struct scheduled *world_add(struct world *world, enum scheduled_type type, unsigned node,
                            uint64_t at_ns);

/* -- transcript_client.c */
/* Send a client command and print it. The reply is printed when it arrives. */
void world_command(struct world *world, unsigned node, enum listener_mode listener_mode,
                   const struct bytes *args, size_t count);

/* Handle bytes that a node sends to client `id`, and print each complete reply. */
void world_client_bytes(struct world *world, unsigned node, uint64_t id, struct bytes bytes);
/* Handle the close of client `id`. Outstanding commands get no reply. */
void world_client_closed(struct world *world, unsigned node, uint64_t id);

/* -- transcript_load.c */
/* Send `count` requests, one every `step_ns`, round-robin over `nodes`, and print their
 * latencies. */
void world_load(struct world *world, const unsigned *nodes, unsigned nodes_count, unsigned count,
                uint64_t step_ns);
/* Record the reply to a load request. Return false if client `id` is not part of the load. */
bool world_load_bytes(struct world *world, uint64_t id, struct bytes bytes);

/* -- transcript_disk.c */

/* Add a put or delete effect to the node's open batch. */
void world_disk_write(struct world *world, struct world_node *node, const struct effect *effect);

/* Schedule the read or scan that `effect` requests. */
void world_disk_request(struct world *world, unsigned node, const struct effect *effect);

/* Perform a scheduled read and deliver the result. */
void world_disk_read(struct world *world, const struct scheduled *scheduled);

/* Perform a scheduled scan and deliver the result. */
void world_disk_scan(struct world *world, struct scheduled *scheduled);
/* Begin a sync of the node's commits, unless one is running or nothing is unsynced. */
void world_disk_sync(struct world *world, unsigned node);

/* Complete the running sync and deliver EVENT_DURABLE. */
void world_disk_synced(struct world *world, unsigned node);
/* Back up the node's data directory, replacing any earlier backup. */
void world_disk_copy(struct world_node *node);
/* Remove the content checksum from the last commit record. Return false if there is no such
 * record. */
bool world_disk_age(struct world_node *node);
/* Restore the backup of `from` onto `node`, which must be down. The two may be the same node. */
void world_disk_restore(struct world_node *node, const struct world_node *from);

/* -- transcript_net.c */

/* Begin a connection attempt from node `from` to node `to`. */
void world_net_dial(struct world *world, unsigned from, unsigned to);

/* Complete a connection attempt and notify the nodes. */
void world_net_dialed(struct world *world, const struct scheduled *scheduled);

/* Print the frames in `bytes` and send them from connection end `end`. */
void world_net_send(struct world *world, unsigned from, uint64_t end, struct bytes bytes);

/* Close connection end `end`, and schedule the notification of the other end. */
void world_net_close(struct world *world, unsigned from, uint64_t end);
/* Close all connections of a node. */
void world_net_node_gone(struct world *world, unsigned node);
/* Return whether the receiving end of an event is still open. A close event also closes that
 * end. */
bool world_net_arrives(struct world *world, const struct scheduled *scheduled);
/* Close the connections between `a` and `b`. Bytes in flight are lost. */
void world_net_reset(struct world *world, unsigned a, unsigned b);
/* Notify node `a` that its send queue to `b` is full (`on`) or has drained. Bytes still pass. */
void world_net_block(struct world *world, unsigned a, unsigned b, bool on);

/* Restore the link between `a` and `b`, and send the held bytes. */
void world_net_heal(struct world *world, unsigned a, unsigned b);

/* Free all connections. */
void world_net_release(struct world *world);

/* -- transcript_format.c */
/* Print one line for each message in `bytes`. */
void print_frames(struct world *world, unsigned from, unsigned to, struct bytes bytes);
/* Return the client key of a storage key, or "?" if it is invalid. The text lasts for one line. */
const char *format_key(struct world *world, struct bytes key);
/* Return `word` without the padding that the script added, as in "k~". */
struct bytes strip_padding(struct bytes word);
/* Append dots, as in " (n1,1) (n2,1)". */
void format_dots(struct world *world, struct buf *out, const struct dot *dots, uint32_t count);

/* Append a version: its dot, value, flags and expiry. */
void format_version(struct world *world, struct buf *out, const struct version *version);

/* Append a version vector, as in " n1:1-3 n2:1". */
void format_clock(struct world *world, struct buf *out, const struct dotset *clock);

/* -- transcript_print.c */
/* Print one timestamped line unless world->quiet is set. Printing resets world->step. */
void print_line(struct world *world, const char *format, ...) PRINTF_LIKE(2, 3);

/* Print a reply to `client`, and remember any context in it. */
void print_reply(struct world *world, const char *client, const struct resp_value *reply);

/* Print the records and the log size of every node. */
void print_disks(struct world *world);
/* Print each node's number of reads and scans since the last call. */
void print_reads(struct world *world);
/* Return the name of an actor: its node's name, with one apostrophe per earlier actor of that
 * node. */
const char *format_actor(struct world *world, uint64_t actor);
/* Register the actor that a log line mentions, if any. */
void note_actor(struct world *world, const char *text);
/* Convert Unix milliseconds to milliseconds since the start of the transcript. */
int64_t world_since_ms(const struct world *world, int64_t wall_ms);
