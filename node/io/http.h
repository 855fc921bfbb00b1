/* node/io/http.h - pages for tools, over http-listen: asks the core, and sends what it says.
 *
 * Shell; the only file that includes <microhttpd.h>. libmicrohttpd parses and bounds requests; it
 * runs in the loop's thread when its epoll descriptor is readable. */
#pragma once

#include "node/io/log.h"
#include "node/io/loop.h"

enum { HTTP_FILES_MAX = 80 }; /* Connections, including those that are being closed. */

struct MHD_Daemon;

struct http {
    struct loop *loop;
    struct log *log;
    struct MHD_Daemon *daemon; /* NULL: off. */
    uv_poll_t poll;
    struct list connections; /* Oldest first. */
    unsigned connections_count;
    unsigned status; /* Of the page that the core has just made; 0: none. */
    struct buf page;
};

void http_init(struct http *http, struct loop *loop, struct log *log);
/* Listen on `address`; nothing when it is empty. Return OK, or ERR_IO after an error was logged. */
MUST_CHECK enum err http_listen(struct http *http, const char *address);
/* The answer to the EVENT_HTTP_REQUEST that is being carried out. */
void http_on_page(struct http *http, unsigned status, struct bytes page);
/* About once a second: connections that say nothing come to their end. */
void http_tick(struct http *http);
/* Before loop_release. */
void http_close(struct http *http);
