/* node/io/client.h - the connections of clients: accepting, reading, bounded replies.
 *
 * Shell. The core counts clients and answers those beyond max-clients; here only what the process
 * can hold is bounded (open files). A client that does not read its replies gets no more of them
 * past client-pause-bytes, and is closed past client-output-max-bytes. What it sends meanwhile is
 * kept (client_late.h). */
#pragma once

#include "base/map.h"
#include "node/io/log.h"
#include "node/io/loop.h"

struct client_set {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    struct map clients; /* By id. */
    uint64_t id_next;
    struct list late; /* Clients that read no replies, or did not lately. */
    uv_timer_t late_timer;
    uint64_t late_bytes;           /* Of requests that were kept meanwhile. */
    unsigned open_count, open_max; /* Connections, ending ones included. */
    struct list ending;            /* Connections that the core has ended, oldest first. */
    unsigned ending_count;
    struct client_listener {
        uv_tcp_t tcp;
        bool is_open;
    } listeners[2]; /* By face. */
};

struct client {
    struct stream stream;
    struct client_set *set;
    uint64_t id;
    struct list ending_link; /* In set->ending. */
    bool is_paused;          /* By the core. */
    bool is_overflowing;     /* Too many unread replies: paused here. */
    uint64_t above_soft_ns;  /* Since when it leaves more than pubsub-output-soft-bytes unread. */
    uint64_t message_bytes;  /* Unread behind its last message, at most, since it had read all. */
    struct list late_link;   /* In set->late. */
    struct buf late;         /* Requests that came while it read no replies, */
    size_t late_at;          /* and how much of them the core has had. */
    size_t late_pending;     /* What it had not read at the last look, */
    uint64_t late_look_ms;   /* and when the next one is due. */
    bool is_stuck;           /* It has read nothing since, */
    uint64_t
        full_since_ns; /* and there has been no room for the rest of its requests; 0: there is. */
    bool has_ended;    /* Nothing comes behind `late`. */
    char address[64];
};

/* Close it at once, with these words in the log. */
void client_cut(struct client *client, const char *why);

/* `open_max`: descriptors for connections; must exceed the number that the core admits. */
void client_set_init(struct client_set *set, struct loop *loop, struct log *log,
                     const struct options *options, unsigned open_max);
/* Listen on both faces. Return OK, or ERR_IO after an error was logged. */
MUST_CHECK enum err client_set_listen(struct client_set *set);
/* EFFECT_CLIENT_*. An unknown id is passed over: the client may just have gone. */
void client_set_carry_out(struct client_set *set, const struct effect *effect);
/* Stop listening. */
void client_set_unlisten(struct client_set *set);
/* Stop listening and close every client; loop_run must go on until they are released. */
void client_set_close(struct client_set *set);
void client_set_release(struct client_set *set);
