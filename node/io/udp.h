/* node/io/udp.h - gossip datagrams between members, on the port of peer-listen.
 *
 * Nothing is queued: a datagram that the kernel does not accept at once is dropped. A datagram for
 * a host name goes to every address of that name, since a sender cannot tell which of them work.
 * Datagrams are also dropped until the first lookup has finished.
 *
 * With a secret, datagrams are encrypted (node/tls/psk.h), and the core receives only authentic
 * ones. */
#pragma once

#include "node/io/log.h"
#include "node/io/resolver.h"

enum { UDP_SIZE_MAX = 2048 }; /* Longer datagrams are dropped. */

struct udp {
    struct loop *loop;
    struct log *log;
    const struct options *options;
    uv_udp_t socket;
    bool is_open;
    struct resolver *resolver; /* Borrowed. */
    uint8_t buffer[UDP_SIZE_MAX];
};

/* Initialise a closed socket. All pointers are borrowed. */
void udp_init(struct udp *udp, struct loop *loop, struct log *log, const struct options *options,
              struct resolver *resolver);
/* Bind to `address` and deliver datagrams as EVENT_PEER_UDP. Return OK, or ERR_IO after logging an
 * error. */
MUST_CHECK enum err udp_listen(struct udp *udp, const char *address);
/* Send a datagram to `address` (host:port). Errors are ignored. */
void udp_send(struct udp *udp, const char *address, struct bytes bytes);
/* Close the socket if it is open. Call before loop_release(). */
void udp_close(struct udp *udp);
