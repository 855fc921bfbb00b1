/* cli/bulk/abandoned.h - watches the connections on which a node has left writes unanswered.
 *
 * A node that was only suspended runs the commands in its socket when it resumes, even if the
 * client has closed the connection. Such a late write can replace a newer value. It cannot be
 * prevented, but its reply reveals it, so the socket stays open for reading until the node closes
 * it. */
#pragma once

#include "base/bytes.h"

struct abandoned {
    struct buf sockets; /* An array of descriptors, each with the index of its node. */
};

/* Initialize an empty set. */
void abandoned_init(struct abandoned *abandoned);
/* Close all sockets and free the memory. */
void abandoned_release(struct abandoned *abandoned);
/* End the output of `socket`, which is connected to the node with the index `node`, and watch a
 * duplicate of it. The caller still closes `socket`. */
void abandoned_add(struct abandoned *abandoned, int socket, unsigned node);
/* Discard what has arrived, without waiting, and forget the sockets that have ended. Return the
 * index of a node that has replied since the last call, or -1. */
int abandoned_drain(struct abandoned *abandoned);
/* Return whether a socket of `node` is still watched. */
bool abandoned_has(const struct abandoned *abandoned, unsigned node);
