/* node/io/peer.h - TCP connections to other nodes, dialed and accepted, with bounded send queues.
 *
 * With a secret, every connection uses TLS (node/tls/psk.h), so the core receives bytes only from
 * processes that know the secret, and nothing that the core sends reaches any other.
 *
 * When a queue exceeds peer-queue-max-bytes, the core receives EVENT_PEER_BLOCKED and drops the
 * messages that anti-entropy can replace. At twice that size the connection is closed. Functions
 * ignore an unknown connection id, since the connection may have just closed. */
#pragma once

#include "base/map.h"
#include "node/io/log.h"
#include "node/io/loop.h"
#include "node/io/resolver.h"
#include "node/io/tls_queue.h"

enum { PEER_CONNECT_MS = 1000 };

struct peer_set {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    struct map peers; /* Established connections by id. */
    struct list dials;
    struct resolver resolver;
    struct list closing; /* Connections that wait for the other side to close, oldest first. */
    unsigned closing_count;
    uint64_t id_next;
    unsigned open_count, open_max; /* Connections, both accepted and dialed. */
    struct ssl_ctx_st *tls;        /* NULL without a secret. */
    struct tls_queue handshakes;   /* Accepted connections that the core does not know yet. */
    struct log_limit tls_failures;
    uv_tcp_t listener;
    bool is_listening;
};

/* Initialise an empty set of at most `open_max` connections. All pointers are borrowed. */
void peer_set_init(struct peer_set *set, struct loop *loop, struct log *log,
                   const struct options *options, unsigned open_max);
/* Listen on peer-listen, unless it is off. Return OK, or ERR_IO after logging an error. */
MUST_CHECK enum err peer_set_listen(struct peer_set *set);
/* Connect to a member. EVENT_PEER_OPEN or EVENT_PEER_FAILED follows. The name lookup and each
 * resulting address get PEER_CONNECT_MS. */
void peer_set_dial(struct peer_set *set, uint16_t member, const char *address);
/* Copy `bytes` to the send queue of a connection. */
void peer_set_send(struct peer_set *set, uint64_t id, struct bytes bytes);
/* Read a bounded amount from every connection without waiting for the next poll. */
void peer_set_read_now(struct peer_set *set);
/* Close a connection after its queue has been sent. */
void peer_set_end(struct peer_set *set, uint64_t id);
/* Close a connection now and discard its queue. */
void peer_set_drop(struct peer_set *set, uint64_t id);
/* Stop listening, cancel all dials and close every connection. The loop must run again to release
 * them. */
void peer_set_close(struct peer_set *set);
/* Free the set, after loop_release(). */
void peer_set_release(struct peer_set *set);
