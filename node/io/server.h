/* node/io/server.h - runs one node: the pure core with its event loop, sockets and store.
 *
 * The server passes each event to node_step() and executes the resulting effects in order. */
#pragma once

#include "config/options.h"

struct redis_client_options;

enum {
    SERVER_STOP_MS = 10000,
    SERVER_RESTART = -1,
    SERVER_REFUSED = 2, /* As for invalid options, the service manager must not start it again. */
    /* One of several instances returns these in place of 0, unless a signal has stopped it. */
    SERVER_LEFT = 3,       /* It has left the cluster. */
    SERVER_SHUT_DOWN = 4,  /* A client has sent SHUTDOWN. */
    SERVER_HOST_FAILS = 5, /* The other members of the host must stop too. */
};

/* The step that a node reports to systemd until it has joined. */
#define SERVER_JOIN_STEP "waiting for the cluster to admit this node"

/* Run a node until SIGTERM, SIGINT or the core stops it. Return 0 after a graceful shutdown, 1 if
 * the node could not start, or SERVER_RESTART if the caller must call again with the same
 * `options`, which this function adjusts. The process exits with status 1 on a second signal, a
 * failed write, a fatal error in the core, or a shutdown that takes more than SERVER_STOP_MS. It
 * exits with SERVER_REFUSED if the node is no longer a member, or must not create a cluster.
 * `client` says how to reach a member in order to join. */
int server_run(struct options *options, const struct redis_client_options *client);
