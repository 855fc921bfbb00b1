/* node/io/http.h - the HTTP server on http-listen.
 *
 * libmicrohttpd parses the requests, and runs in the event loop when its epoll descriptor is
 * readable. Each request becomes an exchange (node/http/exchange.h). If its handler runs commands,
 * this module opens a client session in the core for the duration of the request, and suspends the
 * connection while replies are awaited. The core cannot tell such a session from a TCP client.
 *
 * A health probe must always get through. A new connection beyond the limit therefore displaces
 * the one that has been idle for longest, and only three quarters of them may be suspended. */
#pragma once

#include "base/map.h"
#include "node/http/exchange.h"
#include "node/io/https.h"
#include "node/io/log.h"
#include "node/io/loop.h"

enum {
    HTTP_CONNECTIONS_MIN = 64, /* The limit of connections if file descriptors are scarce. */
    HTTP_CONNECTIONS_MAX = 512,
    /* libmicrohttpd accepts up to 10 connections before it closes those that were shut down. */
    HTTP_FILES_MORE = 16,
};

struct MHD_Daemon;

struct http {
    struct loop *loop;
    struct log *log;
    struct exchange_host host;
    struct MHD_Daemon *daemon; /* NULL if HTTP is off. */
    struct https https;
    uv_poll_t poll;
    bool has_work;           /* libmicrohttpd must run even if no socket is ready. */
    struct list connections; /* Least recently used first. */
    unsigned connections_count, connections_max;
    struct map sessions; /* The requests that have an open session, by its id. */
    uint64_t sessions_opened;
    struct list waiting, ready; /* Suspended requests, before and after their replies arrive. */
    unsigned suspended_count;
    uint64_t buffered_bytes; /* Bodies and replies of all requests. */
    unsigned page_status;    /* Status of the page that the core has written; 0 if it gave none. */
    struct buf *page;
};

/* Initialise a server that does not listen yet. All pointers are borrowed. */
void http_init(struct http *http, struct loop *loop, struct log *log, const struct options *options,
               unsigned connections_max);
/* Listen on `address`, unless it is empty, with TLS unless `certificate`, which is borrowed, is
 * NULL. Return OK, or ERR_IO after logging an error. */
MUST_CHECK enum err http_listen(struct http *http, const char *address,
                                const struct certificate *certificate);
/* Execute EFFECT_HTTP_RESPONSE, or an EFFECT_CLIENT_* effect for the session of a request. Return
 * false, and do nothing, if the effect is for a TCP client. */
bool http_execute(struct http *http, const struct effect *effect);
/* Continue the requests whose replies have arrived. Call after the open batch is committed, and not
 * while effects are executed. */
void http_flush(struct http *http);
/* Close idle connections, and end requests that have waited too long, or that may block for a
 * client that has left. Call about once a second. */
void http_tick(struct http *http);
/* Have the connections closed that have unread input. Call when a pause of the process has ended.
 */
void http_on_resume(struct http *http);
/* Close the listener and all connections. Call before loop_release(). */
void http_close(struct http *http);
