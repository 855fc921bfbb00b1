/* node/peer/connection.h - the state and the buffers of one TCP connection to a peer.
 *
 *     OPENED --valid HELLO--> GREETED --both sides accept--> ESTABLISHED
 *                                |                               |
 *                                +-----------> HELD <------------+   (duplicate node id)
 *
 * link.h owns the connections of a node. */
#pragma once

#include "node/peer/window.h"
#include "node/peer/wire.h"

/* The largest frame of a handshake, in bytes. A HELLO has up to 4 KB of options, and the rest
 * leaves room for the fields of later releases. */
enum { CONNECTION_HANDSHAKE_FRAME_MAX = 16 * 1024 };

enum connection_state {
    CONNECTION_OPENED,
    CONNECTION_GREETED,
    CONNECTION_ESTABLISHED,
    CONNECTION_HELD, /* Accepted, but kept out of service; see node/identity/duplicate.h. */
};

struct connection {
    uint64_t id;
    size_t index; /* In links.connections. */
    enum connection_state state;
    uint16_t member; /* MEMBER_NONE on an accepted connection until a HELLO names a member. */
    bool dialed;
    bool blocked;                    /* The shell's send queue is full. */
    uint8_t nonce[HELLO_NONCE_SIZE]; /* Of this node's HELLO. */
    struct buf hello;       /* The body of the peer's HELLO, in the state CONNECTION_GREETED. */
    uint64_t run_id;        /* Of the peer's process; 0 if unknown. */
    char peer_address[128]; /* The peer address that the process advertises. */
    char address[64];       /* The remote end of the socket. */
    char local_ip[48];      /* The local end of the socket; "" if unknown or loopback. */
    struct buf in;          /* An incomplete frame. Its size_max is the frame size limit. */
    struct buf out;         /* The frames of the current step. */
    struct buf backlog;     /* The awaited messages that were sent while `blocked`. */
    bool has_overflowed;    /* The backlog had no room for one, so the connection must be closed. */
    struct window window;   /* Of the large frames that this node sends. */
    size_t records_size;    /* Of the TXN_RECORDs of this tick that count as one message. */
    uint64_t transit_ns;    /* When the requests that wait for it were last told so. */
    uint64_t window_probe_ns; /* When a WINDOW_PROBE or its echo last arrived, or 0. */
    uint32_t store_epoch;     /* That of this node, as of the last STORE_EPOCHS. */
    struct buf fragments;     /* The received part of a frame that travels as FRAGMENTs. */
    uint64_t opened_ns, sent_ns;
    uint64_t received_ns; /* When data last arrived, plus the time in which none was expected. */
    uint64_t used_ns;     /* Like `sent_ns`, but without heartbeats and reports to all members. */
    uint64_t asked_ns;    /* The send time of the last PING that has one. */
};

/* Create a connection in the state CONNECTION_OPENED. */
struct connection *connection_new(struct node_env *env, const struct event_peer_open *event);
/* Free a connection and its unsent output. */
void connection_free(struct connection *connection);
/* Store the body of a valid HELLO from `member`, which is MEMBER_NONE for a node of an unknown
 * cluster. */
void connection_greet(struct connection *connection, uint16_t member, const struct control *hello);
/* Record the run id and the advertised peer address of the peer's process. */
void connection_identify(struct connection *connection, uint64_t run_id, struct bytes peer_address);
/* Move a greeted connection to CONNECTION_ESTABLISHED or CONNECTION_HELD, after which it
 * accepts frames of up to `frame_size_max` bytes. */
void connection_move(struct connection *connection, enum connection_state state,
                     size_t frame_size_max);
/* Move the backlog to the output of the current step. */
void connection_send_backlog(struct connection *connection);
/* Record whether the shell's send queue is full, and send the backlog if it is not. A connection
 * that has overflowed stays blocked. The caller then calls link_update. */
void connection_set_blocked(struct connection *connection, bool blocked);
