/* node/io/udp.h - datagrams between members, on the port where they also listen for connections.
 *
 * Shell. Nothing is queued: what the kernel does not take at once is lost, as the network may lose
 * it. A datagram for a host name goes to every address of that name, since a sender cannot tell
 * which of them work. Datagrams are lost until the first lookup has ended. */
#pragma once

#include "node/io/log.h"
#include "node/io/resolver.h"

enum { UDP_SIZE_MAX = 2048 }; /* Longer ones come cut off, and are refused by their mac. */

struct udp {
    struct loop *loop;
    struct log *log;
    uv_udp_t socket;
    bool is_open;
    struct resolver *resolver; /* Borrowed. */
    uint8_t buffer[UDP_SIZE_MAX];
};

void udp_init(struct udp *udp, struct loop *loop, struct log *log, struct resolver *resolver);
/* Return OK, or ERR_IO after an error was logged. */
MUST_CHECK enum err udp_listen(struct udp *udp, const char *address);
/* Answered by nothing; `address` is host:port. */
void udp_send(struct udp *udp, const char *address, struct bytes bytes);
/* loop_release, which comes next, lets go what libuv has in hand. */
void udp_close(struct udp *udp);
