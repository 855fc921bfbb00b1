/* tests/sim/world/conn.h - connections and streams: the internals of the network model. */
#pragma once

#include "tests/sim/sim.h"

enum { NO_NODE = SIM_NODES_MAX };

struct sim_end {
    bool is_client;
    unsigned index; /* Node index or client index. */
    uint64_t id;
    uint16_t member;
    enum listener_mode listener_mode;
    bool opening, open; /* Before and after the open event is delivered. */
    bool paused;        /* The end is not reading. */
    bool blocked;       /* The node was notified that its send queue is full. */
    struct sim_event open_event, gone, unblock;
};

struct sim_stream { /* Stream i runs from ends[i] to ends[1 - i]. */
    struct buf bytes;
    size_t head;  /* Offset of the first undelivered byte. */
    bool end;     /* The receiver gets end-of-stream after the remaining bytes. */
    bool swallow; /* Further bytes are discarded. */
    uint64_t stalled_until_ns;
    struct sim_event deliver, give_up;
};

struct sim_conn {
    struct list link;
    bool silent; /* One machine is off, so no reset is sent. */
    struct sim_end ends[2];
    struct sim_stream streams[2];
};

struct sim_dial {
    struct list link;
    struct sim_event event;
    unsigned from, to; /* `to` is NO_NODE for an unknown address. */
    uint64_t boots;    /* Start count of the connecting node. */
    uint16_t member;
    bool fails;
};

enum { STREAM_BYTES_MAX = 256 << 20 };

/* Initialise end `from` of a new connection and its outgoing stream. */
void stream_init(struct sim_conn *conn, unsigned from);

/* Return the number of undelivered bytes. */
size_t stream_left(const struct sim_stream *stream);
/* Schedule a delivery from end `from` if there is something to deliver and none is scheduled. */
void stream_kick(struct sim *sim, struct sim_conn *conn, unsigned from);
/* Discard a random tail of the undelivered bytes, and all bytes sent from now on. */
void stream_cut(struct sim *sim, struct sim_stream *stream);
/* Notify the sending node when its queue exceeds the limit or falls below half of the limit. */
void stream_measure(struct sim *sim, struct sim_conn *conn, unsigned from);
/* Close one end without notifying either side. */
void end_close(struct sim *sim, struct sim_conn *conn, unsigned end);
/* Let an end notice the loss of its connection after `delay_ns`, unless it will do so earlier. */
void end_notice(struct sim *sim, struct sim_conn *conn, unsigned end, uint64_t delay_ns);
/* If the node at `end` is paused, postpone `event` until the pause ends and return true. */
bool end_defer_if_paused(struct sim *sim, const struct sim_end *end, struct sim_event *event);

/* Return whether a network partition blocks the stream from end `from`. */
bool conn_is_blocked(const struct sim *sim, const struct sim_conn *conn, unsigned from);

/* Return a random one-way delay for the connection, in nanoseconds. */
uint64_t conn_latency(struct sim *sim, const struct sim_conn *conn);
/* Return the connection that has the open end `id` and set `*end` to that end, or return NULL. */
struct sim_conn *conn_of(struct sim *sim, uint64_t id, unsigned *end);
