/* tests/fuzz/fuzz_node.h - a cluster of one node, whose clients and peers are a fuzzer.
 *
 * The disk takes no time, and the seed determines the order of its completions. The storage
 * outlives the node: a second fuzz_node on the same storage simulates a restart. */
#pragma once

#include "base/prng.h"
#include "tests/lib/harnesses/cluster.h"

enum { FUZZ_STREAMS = 4 };

/* The bytes that the node has sent on one connection, and whether it has closed it. */
struct fuzz_stream {
    struct buf out;
    bool open, closed, paused;
};

struct fuzz_node {
    struct cluster cluster;
    struct host *host;
    struct storage *storage; /* Borrowed. */
    struct prng prng;
    bool eager;                                                    /* The disk answers in order. */
    struct fuzz_stream clients[FUZZ_STREAMS], peers[FUZZ_STREAMS]; /* By id. */
    bool stopped, fatal;
    bool is_too_old; /* The fatal error is a feature level that the node does not support. */
    uint64_t steps;
};

/* Set the options of a small single node: 8 partitions, 1 MB of cache, 64 KB values. */
void fuzz_node_options(struct options *options);
/* Start a node on `storage` and run it until idle. With `seed` 0, the disk is eager. */
void fuzz_node_start(struct fuzz_node *node, const struct options *options, struct storage *storage,
                     const struct commit_marker *commit_marker, uint64_t seed);
/* Kill the node, and free everything but the storage. */
void fuzz_node_release(struct fuzz_node *node);
/* Deliver one event at the current virtual time, and execute its effects. */
void fuzz_node_deliver(struct fuzz_node *node, struct event *event);
/* Handle pending events and due timers until the node is idle. No time passes. */
void fuzz_node_settle(struct fuzz_node *node);
/* Handle one pending event or due timer. Return false if there is none. */
bool fuzz_node_some(struct fuzz_node *node);
/* Let time pass and timers fire. */
void fuzz_node_pass(struct fuzz_node *node, uint64_t ms);

void fuzz_client_open(struct fuzz_node *node, uint64_t id, enum listener_mode listener_mode);
/* Bytes for a client that the node has closed are dropped, as by the network. */
void fuzz_client_bytes(struct fuzz_node *node, uint64_t id, struct bytes bytes);
void fuzz_peer_open(struct fuzz_node *node, uint64_t id);
/* Bytes for a connection that the node has closed are dropped. */
void fuzz_peer_bytes(struct fuzz_node *node, uint64_t id, struct bytes bytes);
void fuzz_peer_close(struct fuzz_node *node, uint64_t id);
void fuzz_client_close(struct fuzz_node *node, uint64_t id);
