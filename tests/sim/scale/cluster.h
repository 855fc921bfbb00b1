/* tests/sim/scale/cluster.h - any number of nodes with the production core, in virtual time.
 *
 * The main simulator explores faults on at most 12 nodes. This module trades its fault model for
 * size: every message, sync and read takes a fixed time, and the only faults are those that the
 * caller injects. A host has a fixed address and runs at most one process. */
#pragma once

#include "base/heap.h"
#include "base/prng.h"
#include "node/node.h"
#include "tests/lib/harnesses/resp_client.h"

static const uint64_t MILLI = 1000000, SECOND = 1000000000; /* Nanoseconds. */

/* A data directory. */
struct directory {
    struct storage *storage;
    struct commit_marker marker;
    bool has_marker;
};

/* What a host's processes have sent and used. */
struct usage {
    uint64_t frames, bytes; /* On peer connections. */
    uint64_t datagrams, datagram_bytes;
    uint64_t messages; /* The frames that serve requests: no heartbeats and no anti-entropy. */
    uint64_t cpu_ns;   /* Measured for host 0 only. */
};

struct host {
    char name[16], address[24];
    struct directory directory;
    struct buf joined; /* The reply to RF.JOIN; empty for an initial member. */
    struct node *core; /* NULL while no process runs. */
    char fatal[512];   /* The fatal error of the last process, or "". */
    int64_t heap_bytes;
    struct usage usage;

    uint64_t process; /* Increases at each exit, which cancels the process's pending events. */
    struct heap_item timer;
    bool batch_due;
};

enum route { ROUTE_OPEN, ROUTE_REFUSED, ROUTE_SILENT /* A dial is never answered. */ };

struct cluster {
    struct host *hosts;
    unsigned hosts_count;
    struct options *options; /* Shared by all hosts. `members` is for the initial members only. */
    /* Decide what a dial from one host to another meets. NULL: all routes are open. */
    enum route (*route)(void *context, unsigned from, unsigned to);
    void *context;
    bool verbose; /* Print the nodes' logs. */
    uint64_t now_ns;
    struct prng prng;

    struct heap events, timers;
    struct wire *wires; /* The TCP connections, by id. */
    size_t wires_count, wires_capacity;
    uint64_t client; /* The id of the connection of cluster_call. */
    struct resp_client replies;
    struct arena arena;
};

/* Create hosts with empty directories and no process. Host i is named n0001, n0002 and so on, and
 * the first `initial_count` hosts are the initial members. */
void cluster_init(struct cluster *cluster, unsigned hosts_count, unsigned initial_count,
                  uint64_t seed);
/* End all processes and free everything. */
void cluster_release(struct cluster *cluster);
/* Start a process on an idle host. */
void cluster_start(struct cluster *cluster, unsigned index);
/* Kill the process of a host, if there is one. Its commits survive. */
void cluster_kill(struct cluster *cluster, unsigned index);
/* Return the directory of an idle host, which the caller then owns, and leave an empty one. */
struct directory cluster_take_directory(struct cluster *cluster, unsigned index);
/* Advance virtual time by `ns`. */
void cluster_run(struct cluster *cluster, uint64_t ns);
/* Send a command to a running node and run until it replies, for at most 20 virtual seconds. No
 * reply counts as an error reply. The result is valid until the next call. */
struct resp_value cluster_call(struct cluster *cluster, unsigned index, unsigned database,
                               const char *format, ...) PRINTF_LIKE(4, 5);
/* Return whether a host runs a node that serves and is not rebuilding. */
bool cluster_serves(const struct cluster *cluster, unsigned index);
/* Return the real time in nanoseconds, from a monotonic clock. */
uint64_t cluster_real_ns(void);
