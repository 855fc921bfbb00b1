/* tests/lib/harnesses/cluster.h - any number of production node cores in one process, in virtual
 * time.
 *
 * The cluster takes the place of the shell: it executes the effects of node_step on in-memory
 * stores and a network of ordered connections. Every message, sync and read takes a fixed time, and
 * the only faults are those that the caller injects, so every run is the same. Transcripts, the
 * scale and churn tests, the instruction counts and the fuzzers are built on it. The simulator
 * (tests/sim/world/) has random delays and faults instead.
 *
 * A host has a fixed address and a data directory, and runs at most one process. Events of the same
 * instant are handled in the order of their creation. Then the timers fire, in the order of the
 * hosts. */
#pragma once

#include "base/arena.h"
#include "base/heap.h"
#include "base/list.h"
#include "node/node.h"

static const int64_t CLUSTER_WALL_START_MS = 1750000000000; /* An arbitrary day in 2025. */

enum { HOST_NONE = INT32_MAX };

struct cluster;
struct replica_sets;
struct resp_value;

/* A data directory. */
struct directory {
    struct storage *storage;     /* Owned. */
    struct commit_marker marker; /* The file, as of the last sync. */
    bool has_marker;
};

struct host {
    /* The caller may change these fields. */
    char name[16], address[24], rack[24];
    struct directory directory;
    bool is_initial;                /* The process is given the option initial-members. */
    struct buf admission;           /* The reply to RF.JOIN, for a start on an empty directory. */
    struct last_commit last_commit; /* What the next process finds in shared memory. */
    uint64_t sync_ns, scan_ns, read_ns, drop_ns;
    uint64_t turn_ns;         /* Events are handled at multiples of this time, or at once if 0. */
    uint32_t spare_us;        /* As in struct event. With 0, the node counts as saturated. */
    uint64_t unwritten_bytes; /* As in struct event_timer. */
    bool store_is_behind;     /* The statistics and the loads say that compaction lags. */
    int64_t skew_ms;          /* The error of the wall clock. */
    uint8_t feature_level;    /* The highest one that the next process supports. */
    uint64_t busy_until_ns;   /* Events and timers wait until then. */

    struct node *core; /* NULL while no process runs. */
    char fatal[512];   /* Why the last process failed, or "". */
    uint64_t process;  /* Increases at each start and exit, which cancels the pending events. */
    uint64_t committed, durable, syncing; /* Batch sequences. `syncing` is 0 between syncs. */
    uint64_t wanted;                      /* The last commit that is not deferred. */
    struct commit_marker committed_marker, syncing_marker;
    bool turn_open; /* An iteration of the event loop has begun, and its end is scheduled. */
    struct heap_item timer;
    uint64_t deadline_ns, fired_ns; /* Of the next and of the last timer event. */
    uint64_t paused_until_ns;
    uint64_t hung_ns, hung_until_ns; /* See cluster_hang_disk. */
    bool is_disk_watched;            /* See cluster_watch_disk. */
};

/* The way from one host to another. */
struct route {
    uint64_t delay_ns;
    bool is_cut;        /* Dials time out, datagrams are lost, and bytes wait for cluster_heal. */
    bool ignores_dials; /* A dial is never answered. */
};

/* Each hook may be NULL. */
struct cluster_hooks {
    /* Return the current route. The default is a delay of `network_ns`. */
    struct route (*route)(struct cluster *cluster, unsigned from, unsigned to);
    /* Call node_step for a host, and observe or measure it. */
    void (*step)(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects);
    /* Observe or change an effect before it is executed. Return false to skip it. The output for
     * clients, except that of cluster_call, reaches only this hook. */
    bool (*effect)(struct cluster *cluster, unsigned index, struct effect *effect);
};

struct cluster {
    bool begins_as_2_0; /* See founder.h. Clear it once the cluster serves. */
    /* The caller may change these fields. */
    struct options *options; /* Shared by all hosts, apart from node-name and peer-listen. */
    struct cluster_hooks hooks;
    uint64_t seed;       /* With a host's index and start count, it fixes the node's randomness. */
    uint64_t network_ns; /* The one-way delay between two hosts. */
    uint64_t overdue_ns; /* The delay of a timer that is already due when it is set. */
    uint64_t stats_ns;   /* The period of EVENT_STATS, which reports a large disk; 0: none. */
    bool verbose;        /* Print the nodes' logs. */
    uint64_t now_ns;

    struct host *hosts;
    unsigned hosts_count;
    struct heap events, timers;
    struct list held;            /* The events that wait for a cut to heal. */
    struct connection_end *ends; /* Of the connections between hosts, by id. */
    size_t ends_count, ends_capacity;
    uint64_t client_last; /* The id of the newest client connection. */
    uint64_t caller;      /* The id of the connection of cluster_call. */
    struct resp_client *replies;
    struct arena arena; /* Holds the result of cluster_call. */
};

/* Create hosts with empty directories and no process. They are named n1, n2 and so on, with leading
 * zeros if there are more than nine, so that the names sort in the order of the hosts. */
void cluster_init(struct cluster *cluster, unsigned hosts_count);
/* End all processes and free everything. */
void cluster_release(struct cluster *cluster);
/* Make the first `count` hosts the initial members, each of weight 1. */
void cluster_set_members(struct cluster *cluster, unsigned count);

/* Start a process on an idle host. */
void cluster_start(struct cluster *cluster, unsigned index);
/* Kill the process of a host, if there is one. With `power`, its unsynced commits are lost. */
void cluster_kill(struct cluster *cluster, unsigned index, bool power);
/* Suspend a process until `until_ns`, and postpone its events. */
void cluster_pause(struct cluster *cluster, unsigned index, uint64_t until_ns);
/* Postpone the syncs, reads and scans that a host begins before `until_ns`. Its statistics report
 * the wait once a second, and for five seconds afterwards even if `stats_ns` is 0. */
void cluster_hang_disk(struct cluster *cluster, unsigned index, uint64_t until_ns);
/* Make a node's statistics report the time of its syncs and reads. If `stats_ns` is 0, it gets
 * statistics once a second for `seconds`. */
void cluster_watch_disk(struct cluster *cluster, unsigned index, uint64_t seconds);
/* Return whether a host runs a node that serves and is not rebuilding. */
bool cluster_serves(const struct cluster *cluster, unsigned index);
/* Return the directory of an idle host, which the caller then owns, and leave an empty one. */
struct directory cluster_take_directory(struct cluster *cluster, unsigned index);

/* Set the times of `event`, pass it to the host's process if there is one, and execute the
 * effects. */
void cluster_deliver(struct cluster *cluster, unsigned index, struct event *event);
/* Deliver a copy of `event` after `delay_ns`. Its pointers must stay valid until then. */
void cluster_post(struct cluster *cluster, unsigned index, uint64_t delay_ns, struct event event);
/* Send a copy of `bytes` on the peer connection `id`, as EFFECT_PEER_SEND does. */
void cluster_transmit(struct cluster *cluster, uint64_t id, struct bytes bytes);
/* Give a running node the replica set of partition 0, without a membership change. */
void cluster_set_replicas(struct cluster *cluster, unsigned index,
                          const struct replica_sets *replicas);

/* Handle the next event or timer. Return false if there is none up to `until_ns`. */
bool cluster_step(struct cluster *cluster, uint64_t until_ns);
/* Handle any one event ahead of the others. `which` is less than events.count. */
void cluster_step_event(struct cluster *cluster, size_t which);
/* Advance virtual time by `ns`. */
void cluster_run(struct cluster *cluster, uint64_t ns);

/* Return the host at the other end of peer connection `id`, or HOST_NONE if `id` is closed. */
unsigned cluster_far_host(const struct cluster *cluster, uint64_t id);
/* Send the bytes that were held between `a` and `b`, whose route is no longer cut. */
void cluster_heal(struct cluster *cluster, unsigned a, unsigned b);
/* Close the connections between `a` and `b`. Bytes in flight are lost. */
void cluster_reset(struct cluster *cluster, unsigned a, unsigned b);
/* Close the connections between `a` and `b` only at `a`. They stay half-open at `b`. */
void cluster_abandon(struct cluster *cluster, unsigned a, unsigned b);
/* Tell `a` that its send queue to `b` is full (`on`) or has drained. Bytes still pass. */
void cluster_block(struct cluster *cluster, unsigned a, unsigned b, bool on);

/* Open a client connection to a host, and return its id. Ids are consecutive, from 1. */
uint64_t cluster_connect(struct cluster *cluster, unsigned index, enum listener_mode mode);
/* Deliver bytes from a client connection at once. */
void cluster_send(struct cluster *cluster, unsigned index, uint64_t id, struct bytes bytes);
/* Close a client connection. */
void cluster_disconnect(struct cluster *cluster, unsigned index, uint64_t id);
/* Send an inline command on a new connection and run until it has a reply, for at most 20 virtual
 * seconds. No reply counts as an error reply. The result is valid until the next call. */
struct resp_value cluster_call(struct cluster *cluster, unsigned index, unsigned database,
                               const char *format, ...) PRINTF_LIKE(4, 5);
