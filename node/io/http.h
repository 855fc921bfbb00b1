/* node/io/http.h - the HTTP server on http-listen.
 *
 * libmicrohttpd parses and bounds the requests, and runs in the event loop when its epoll
 * descriptor is readable. This module serves the dashboard itself and passes all other paths to the
 * core. */
#pragma once

#include "node/io/log.h"
#include "node/io/loop.h"

enum { HTTP_FILES_MAX = 80 }; /* Connections, including those that are being closed. */

struct MHD_Daemon;

struct http {
    struct loop *loop;
    struct log *log;
    struct MHD_Daemon *daemon; /* NULL if HTTP is off. */
    uv_poll_t poll;
    struct list connections; /* Oldest first. */
    unsigned connections_count;
    unsigned status; /* Status of the core's response to the current request; 0 if it gave none. */
    struct buf page;
};

/* Initialise a server that does not listen yet. `loop` and `log` are borrowed. */
void http_init(struct http *http, struct loop *loop, struct log *log);
/* Listen on `address`, unless it is empty. Return OK, or ERR_IO after logging an error. */
MUST_CHECK enum err http_listen(struct http *http, const char *address);
/* Set the response to the EVENT_HTTP_REQUEST that is being delivered. `page` is copied. */
void http_respond(struct http *http, unsigned status, struct bytes page);
/* Process pending work and close idle connections. Call about once a second. */
void http_tick(struct http *http);
/* Close the listener and all connections. Call before loop_release(). */
void http_close(struct http *http);
