/* node/io/client.h - client connections: accepting, reading, and bounded output.
 *
 * The core enforces max-clients; this module only stays within the limit of open files. It stops
 * reading from a client whose unsent replies exceed client-pause-bytes, and closes the connection
 * above client-output-max-bytes.
 *
 * Many client libraries send a whole pipeline before they read the first reply, so pausing them
 * would deadlock. A paused client that reads nothing for 100 ms counts as stuck. Its requests are
 * read into a backlog, which the core receives once the replies have drained. A backlog is limited
 * to half of max-request-bytes, and all backlogs together to an eighth of maxmemory-clients. A
 * client that stays stuck with a full backlog is closed.
 *
 * The end of a stream can lie behind megabytes of unread requests, but the core must learn at once
 * that a client has left (guarantee 16). An epoll instance of this module therefore watches every
 * connection for its close, whether it is being read or not. The close cannot arrive while the
 * socket buffers are full, so a client that the core has paused, and that has got no reply for
 * 500 ms, is also read into its backlog, while all backlogs hold less than 16 MB.
 *
 * A reset is handled like a close: the core still gets the requests that have arrived, and closes
 * the connection when they have run. Their replies are discarded.
 *
 * A paused process reads nothing, so a close may then be unable to arrive, while the client repeats
 * its writes elsewhere. After a pause, every connection that has input from before its end is
 * therefore closed, including those that are still to be accepted. */
#pragma once

#include "base/map.h"
#include "node/io/log.h"
#include "node/io/loop.h"
#include "node/io/shared_port.h"
#include "node/io/tls_queue.h"
#include "node/tls/certificate.h"

struct client_set {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    struct map clients; /* Open connections by id. */
    uint64_t id_next;
    struct list backlogged; /* Clients that are overflowing or still have a backlog. */
    uv_timer_t backlog_timer;
    int hang_ups_fd;               /* The epoll instance; -1 before client_set_listen. */
    uv_poll_t hang_ups;            /* Waits for that instance. */
    uint64_t backlog_bytes;        /* Total size of all backlogs. */
    unsigned open_count, open_max; /* Connections, including those that are closing. */
    struct list closing; /* Connections that the core has closed gracefully, oldest first. */
    unsigned closing_count;
    const struct certificate *certificate; /* NULL without TLS. */
    struct tls_queue handshakes;           /* Connections that the core does not know yet. */
    struct client_listener {
        uv_tcp_t tcp;
        bool is_open;
    } listeners[LISTENERS_COUNT]; /* Indexed by enum listener_mode. */
    struct shared_port shared; /* A further standalone listener, on a host with several members. */
};

/* Initialise an empty set; all pointers are borrowed. `open_max` is the number of descriptors for
 * connections and must exceed the number of clients that the core admits. */
void client_set_init(struct client_set *set, struct loop *loop, struct log *log,
                     const struct options *options, unsigned open_max);
/* Listen on the client ports that the options name, with TLS unless `certificate`, which is
 * borrowed, is NULL. Return OK, or ERR_IO after logging an error. */
MUST_CHECK enum err client_set_listen(struct client_set *set,
                                      const struct certificate *certificate);
/* Open one more port, after client_set_listen, for a mode that has none. Return 0 or a libuv error.
 */
int client_set_listen_on(struct client_set *set, enum listener_mode mode, const char *address);
/* Execute an EFFECT_CLIENT_* effect. An unknown id is ignored, since the client may have just
 * left. */
void client_set_execute(struct client_set *set, const struct effect *effect);
/* Close the connections that have unread input. Call when a pause of the process has ended. */
void client_set_on_resume(struct client_set *set);
/* Tell the port that the members of a host share whether this one can serve. Call periodically. */
void client_set_share(struct client_set *set, bool can_serve);
/* Stop accepting connections. */
void client_set_unlisten(struct client_set *set);
/* Stop accepting and close every connection. The loop must run again to release them. */
void client_set_close(struct client_set *set);
/* Free the set, after loop_release(). */
void client_set_release(struct client_set *set);
