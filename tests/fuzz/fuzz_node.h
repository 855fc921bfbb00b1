/* tests/fuzz/fuzz_node.h - runs a complete node with in-memory storage and virtual time.
 *
 * The seed determines the order and delay of disk completions, so runs are deterministic. The
 * storage outlives the node: a second fuzz_node on the same storage simulates a restart. */
#pragma once

#include "base/arena.h"
#include "base/prng.h"
#include "node/node.h"

enum { FUZZ_STREAMS = 4 };

/* The bytes that the node has sent on one connection, and whether it has closed it. */
struct fuzz_stream {
    struct buf out;
    bool open, closed, paused;
};

struct fuzz_read; /* A disk read in flight. */

struct fuzz_node {
    struct commit_marker commit_marker; /* Of the last commit. */
    struct node *core;
    struct storage *storage; /* Borrowed. */
    struct prng prng;
    bool eager; /* The disk answers at once and in order. */
    uint64_t now_ns, deadline_ns;
    uint64_t committed, durable;
    struct fuzz_read **reads;
    size_t reads_count, reads_capacity;
    struct fuzz_stream clients[FUZZ_STREAMS], peers[FUZZ_STREAMS]; /* By id. */
    bool stopped, fatal;
    uint64_t steps, logged;
};

/* Set the options of a small single node: 8 partitions, 1 MB of cache, 64 KB values. */
void fuzz_node_options(struct options *options);
/* Start a node on `storage` and run it until idle. With `seed` 0, the disk is eager. */
void fuzz_node_start(struct fuzz_node *node, const struct options *options, struct storage *storage,
                     const struct commit_marker *commit_marker, uint64_t seed);
void fuzz_node_release(struct fuzz_node *node);
/* Deliver one event at the current virtual time, and execute its effects. */
void fuzz_node_deliver(struct fuzz_node *node, struct event *event);
/* End the loop iteration and complete reads and syncs until the node is idle. */
void fuzz_node_settle(struct fuzz_node *node);
/* Complete one pending operation. Return false if there is none. */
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
