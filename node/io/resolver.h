/* node/io/resolver.h - a cache of the members' host names, refreshed in the background.
 *
 * Shell. getaddrinfo can block for many seconds and cannot be cancelled, so each lookup has a
 * detached thread. A slow name therefore delays neither the loop, nor the disk reads in libuv's
 * thread pool, nor other names, nor a shutdown. A name has at most one lookup in flight, and keeps
 * its last addresses when a lookup fails. */
#pragma once

#include "node/io/loop.h"

enum { RESOLVER_ADDRESSES_MAX = 8 };

struct resolver {
    uv_async_t answered;
    struct list names; /* Least recently used first. */
    unsigned names_count;
    void (*on_answer)(void *context);
    void *context;
};

enum resolver_use {
    RESOLVER_CONNECT, /* Refreshes after 1 s, and starts with another address at each call. */
    RESOLVER_SEND,    /* Refreshes after 5 s. */
};

struct resolved {
    struct sockaddr_storage addresses[RESOLVER_ADDRESSES_MAX];
    unsigned count;
    const char *failure; /* Static text if `count` is 0; NULL while the lookup is in flight. */
};

/* `on_answer` is called from the loop after one or more lookups have ended. */
void resolver_init(struct resolver *resolver, struct loop *loop, void (*on_answer)(void *context),
                   void *context);
/* Store the known addresses of `address` (host:port) in `out`, and start a lookup if they are
 * missing or old. Never blocks. A numeric host needs no lookup. */
void resolver_find(struct resolver *resolver, const char *address, enum resolver_use use,
                   struct resolved *out);
/* Abandon the lookups in flight and free the cache. Call before loop_release. */
void resolver_close(struct resolver *resolver);
