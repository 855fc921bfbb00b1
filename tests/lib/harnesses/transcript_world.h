/* tests/lib/harnesses/transcript_world.h - the internals of the transcript runner.
 *
 *     transcript.c         parses and runs the script
 *     transcript_world.c   the cluster (cluster.h) with its clients and hooks
 *     transcript_load.c    the load and burst commands
 *     transcript_format.c  formats peer messages
 *     transcript_print.c   prints lines, replies and disk contents
 *     transcript_vectors.c prints version vectors */
#pragma once

#include "base/arena.h"
#include "quorum/record/message.h"
#include "quorum/record/object.h"
#include "quorum/record/replicas.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/resp_client.h"

enum { WORLD_NODES_MAX = 9, WORLD_ACTORS_MAX = 64, WORLD_SAVED_MAX = 8 };

/* The connections to a node. Number 0 is the usual one, 1 is that to the cluster-mode listener. */
enum { WORLD_CLUSTER_CLIENT = 1, WORLD_CLIENTS = 20 };

struct world_client {
    uint64_t id;
    struct resp_client parser;
    bool open;
    unsigned waiting; /* Number of outstanding replies. */
};

/* What a transcript knows of a node besides its struct host. */
struct world_node {
    char name[8];         /* As it is printed. A clone has the node-name of its original. */
    struct storage *copy; /* Backup of the store, or NULL. */
    struct commit_marker copied_marker;
    bool serving;
    bool deaf;  /* The node gets no replica set changes. */
    bool older; /* The node does not know the newest message types. */
    struct world_client clients[WORLD_CLIENTS];
    uint64_t gets_printed, scans_printed;
    uint64_t evicted_printed, sampled_printed; /* As of the last `evictions`. */
    struct buf written;                        /* The keys written since the last sync, as text. */
};

/* What the script has asked to see with `show` and `hide`. */
struct world_view {
    bool messages[UINT8_MAX + 1]; /* By type. */
    bool control, syncs, milliseconds, outcomes, connections;
};

struct world {
    struct cluster cluster;
    struct world_node nodes[WORLD_NODES_MAX];
    unsigned nodes_count; /* The hosts that the script has used so far. */
    uint64_t origin_ns;   /* The time that is printed as 0. */
    struct route routes[WORLD_NODES_MAX][WORLD_NODES_MAX];
    bool quiet;
    struct world_view shows;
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

/* Create a world without nodes that prints to `out`. */
void world_init(struct world *world, struct buf *out);
/* Free everything but `world` itself. */
void world_release(struct world *world);
/* Start the process of a node that is down. */
void world_start(struct world *world, unsigned node);
/* Kill a node. With `power`, its unsynced commits are lost. */
void world_kill(struct world *world, unsigned node, bool power);
/* Send client commands, separated by the word |, in one packet on the connection `number`, and
 * print them. The replies are printed when they arrive. */
void world_command(struct world *world, unsigned node, unsigned number, const struct bytes *args,
                   size_t count);
/* Back up the node's data directory, replacing any earlier backup. */
void world_disk_copy(struct world *world, unsigned node);
/* Restore the backup of `from` onto an idle host. */
void world_disk_restore(struct host *host, const struct world_node *from);
/* Add a page to the checkpoint that marks all slots as unreliable. Return false on failure. */
bool world_disk_invalidate_sums(struct storage *storage);
/* Make the stored position of the scrub the first partition. Return false if there is none. */
bool world_disk_begin_scrub(struct storage *storage);

/* -- transcript_load.c */
/* Send `count` requests, one every `step_ns`, round-robin over `nodes`, and print their
 * latencies. Each request is the command in `words`, or a GET or SET if there are none. */
void world_load(struct world *world, const unsigned *nodes, unsigned nodes_count, unsigned count,
                uint64_t step_ns, const struct bytes *words, size_t words_count);
/* Record the reply to a load request. Return false if client `id` is not part of the load. */
bool world_load_bytes(struct world *world, uint64_t id, struct bytes bytes);

/* -- transcript_format.c */
/* Print one line for each message in `bytes` that the script has asked to see. */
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
void format_vector(struct world *world, struct buf *out, const struct dotset *clock);

/* -- transcript_print.c */
/* Print one timestamped line unless world->quiet is set. Printing resets world->step. */
void print_line(struct world *world, const char *format, ...) PRINTF_LIKE(2, 3);

/* Print a reply to `client`, and remember any context in it. */
void print_reply(struct world *world, const char *client, const struct resp_value *reply);

/* Return true if `name`, a key of the meta family, is that of a segment of txn/commit/log.h. */
bool is_vote_segment(struct bytes name);
/* Print the records and the log size of every node, and whether it has a log of votes. */
void print_disks(struct world *world);
/* Print the version vector of the only partition at each running node. */
void print_vectors(struct world *world);
/* Print each node's number of reads and scans since the last call. */
void print_reads(struct world *world);
/* Print the evictions of all nodes since the last call, the records that each has read, and the
 * entries that the indexes of live keys have now. */
void print_evictions(struct world *world);
/* Print the string values that an undo of each flush would read from the running nodes. */
void print_flushed(struct world *world);
/* Return the name of an actor: its node's name, with one apostrophe per earlier actor of that
 * node. */
const char *format_actor(struct world *world, uint64_t actor);
/* Register the actor that a log line mentions, if any. */
void note_actor(struct world *world, const char *text);
/* Convert Unix milliseconds to milliseconds since the start of the transcript. */
int64_t world_since_ms(const struct world *world, int64_t wall_ms);
