/* node/io/https.h - terminates TLS in front of the HTTP server.
 *
 * libmicrohttpd has no interface to OpenSSL. This module therefore accepts the connections, and
 * relays the plaintext of each through a socket pair whose other end libmicrohttpd serves. HTTPS so
 * shares the certificate, the client verification and the reloading of the client listeners. Each
 * direction holds at most one read, and a connection uses HTTPS_FILES_EACH file descriptors. */
#pragma once

#include "node/io/tls_queue.h"
#include "node/tls/certificate.h"

enum { HTTPS_FILES_EACH = 3, HTTPS_HANDSHAKES_MAX = 64 };

struct https_options {
    const struct certificate *certificate;
    unsigned connections_max; /* Beyond this, a new connection displaces the least recently used. */
    void *context;
    /* Serve plaintext HTTP on `fd`, which the callee must close, for the client at `address`. */
    void (*serve)(void *context, int fd, const struct sockaddr_storage *address);
};

/* A zeroed struct does not listen. */
struct https {
    struct loop *loop; /* NULL until https_listen(). */
    struct https_options options;
    uv_tcp_t listener;
    struct tls_queue handshakes;
    struct list tunnels; /* Established connections, least recently used first. */
    unsigned tunnels_count;
};

/* Listen on `address`. All pointers are borrowed. Return 0 or a libuv error. */
MUST_CHECK int https_listen(struct https *https, struct loop *loop, struct log *log,
                            const char *address, struct https_options options);
/* Close the connections that have input for libmicrohttpd. Call when a pause has ended. */
void https_on_resume(struct https *https);
/* Close the listener, if there is one, and all connections. Call before loop_release(). */
void https_close(struct https *https);
