/* node/peer/window.h - limits the large frames that a small one finds ahead of it on a connection.
 *
 * The sender follows its large frames with WINDOW_PROBE, which the receiver echoes. The bytes
 * before an unanswered probe are in flight. While they fill the window, further large frames wait
 * in a queue, and small ones pass. A frame that exceeds the window travels as FRAGMENTs.
 *
 * The window is what the link delivers in its round trip plus a permitted delay. For example, if
 * 300 KB were echoed after 100 ms on a local link, a delay of 60 ms gives a window of 180 KB.
 *
 * The module owns the queue. link.h decides which frames enter it, and sends them. Pure. */
#pragma once

#include "base/list.h"
#include "config/options.h"
#include "node/peer/wire.h"

struct window {
    const struct options *options;
    struct list queue;
    uint64_t queued_size;          /* The unsent bytes of the queue. */
    uint32_t publications_count;   /* The queued frames of WINDOW_PUBLICATION. */
    uint64_t sent, probed, echoed; /* Totals of large bytes since the connection opened. */
    uint64_t size;                 /* In bytes. */
    uint64_t round_trip_ns;        /* Without the delay that large frames cause. */
};

/* What waits for a queued frame. */
enum window_user {
    WINDOW_OWN_REQUEST,
    WINDOW_PEER_REQUEST,
    WINDOW_PEER_PULL,
    WINDOW_PUBLICATION, /* The frame belongs to pub/sub, whose frames stay in order. */
};

/* What the window knows of a queued frame. */
struct window_label {
    enum window_user user;
    uint64_t request;
    uint16_t partition;    /* Of WINDOW_PEER_PULL. */
    uint64_t upload;       /* The result of message_upload_id. */
    bool carries_upload;   /* The frame has the value of that upload. */
    uint64_t published_ns; /* Of WINDOW_PUBLICATION: see link_send_publication. */
};

/* The requests to which the queued frames belong. */
struct window_waiters {
    struct message_in_transit own, peer;
};

/* Initialize an empty window. `options` is borrowed. */
void window_init(struct window *window, const struct options *options);
/* Free the queue. */
void window_release(struct window *window);

/* Return true if a large frame of `size` bytes may be sent now, in one piece. */
bool window_admits(const struct window *window, size_t size);
/* Count a large frame of `size` bytes that is sent without the queue. */
void window_charge(struct window *window, size_t size);
/* Return how many more bytes the link would deliver in a fraction of request-timeout-ms. */
uint64_t window_room(const struct window *window);
/* Return true if large bytes have been sent whose arrival the receiver has not confirmed. */
bool window_has_bytes_in_flight(const struct window *window);
/* Return true if the queue needs more than request-timeout-ms at the measured rate. */
bool window_is_behind(const struct window *window);

/* Move a frame, which is the part of `out` from `start` on, to the queue. */
void window_push(struct window *window, struct window_label label, struct buf *out, size_t start);
/* Return the lowest `published_ns` of the queued publications, or UINT64_MAX if there are none. */
uint64_t window_published_ns(const struct window *window);
/* Return true if a queued frame carries or names this node's upload `id` (quorum/env/upload.h). */
bool window_has_upload(const struct window *window, uint64_t id);
/* Remove the frame that carries upload `id`, unless it has begun or another frame needs it. */
void window_cancel_upload(struct window *window, uint64_t id);
/* Append as much of the queue to `out` as the window allows, or with `all` the whole queue. */
void window_pop(struct window *window, bool all, struct buf *out);
/* Return the requests that wait for the queue. The lists are allocated in `arena`. */
struct window_waiters window_waiters(const struct window *window, struct arena *arena);

/* Set `probe` and return true if large bytes have been sent since the last probe. */
bool window_take_probe(struct window *window, uint64_t now_ns, struct control_window_probe *probe);
/* Handle the echo of a probe. One that this node cannot have sent is ignored. */
void window_on_echo(struct window *window, uint64_t now_ns,
                    const struct control_window_probe *echo);
/* Record the round trip of a heartbeat. */
void window_on_round_trip(struct window *window, uint64_t round_trip_ns);
