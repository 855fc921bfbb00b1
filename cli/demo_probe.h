/* cli/demo_probe.h - a non-blocking check that a node of the demo serves requests.
 *
 * A probe sends PING and reads keys of many partitions, and retries until all of them succeed. The
 * caller drives the probes of all nodes with one poll(2). */
#pragma once

#include "config/options.h"

struct pollfd;
struct redisReader;
struct ssl_ctx_st;
struct tls_session;

struct demo_probe {
    bool serves;      /* The result: the node has answered every command. */
    char reason[160]; /* Why the node does not serve yet. */
    unsigned port;
    struct options *options;
    int fd; /* -1 if there is no socket. */
    bool is_connected;
    unsigned answers_left;
    bool refused;      /* A reply of the current attempt was an error. */
    uint64_t retry_ms; /* Monotonic time of the next attempt. */
    struct redisReader *reader;
    struct ssl_ctx_st *context; /* NULL until a connection has needed TLS. */
    struct tls_session *tls;    /* NULL unless the connection uses TLS. */
};

/* Prepare a probe of 127.0.0.1:port. The probe borrows `options`: it takes the password and the TLS
 * files from them, and on success stores the cluster's n, r and w in them. */
void demo_probe_init(struct demo_probe *probe, unsigned port, struct options *options);
/* Start an attempt if one is due, and fill in what to poll. Return the monotonic time in
 * milliseconds of the next attempt, or UINT64_MAX if none is scheduled. */
uint64_t demo_probe_prepare(struct demo_probe *probe, struct pollfd *out);
/* Continue after poll(2) has reported the probe's socket. */
void demo_probe_on_ready(struct demo_probe *probe);
/* Close the socket, if there is one. */
void demo_probe_release(struct demo_probe *probe);
