/* gossip/gossip.h - failure detection and membership gossip: SWIM with Lifeguard.
 *
 * SWIM (Das, Gupta and Motivala, DSN 2002): in each period a node probes one member, in shuffled
 * round-robin order. If the member does not reply, three others probe it. If they fail too, the
 * member becomes suspect, and is declared dead unless it refutes the suspicion in time. Rumors are
 * piggybacked on the probes.
 *
 * Lifeguard (Dadgar, Phillips and Currey, 2018): a node that misses expected replies assumes that
 * it is slow itself and extends its timeouts. Independent accusers shorten a suspicion. A suspect
 * learns of the suspicion in the next datagram that it receives.
 *
 *       period begins          srtt + 4 rttvar              period ends
 *     -----+--------------------------+--------------------------+-----------
 *          | PING                     | PING_REQ to 3 members,   | SUSPECT, unless the
 *          |                          | which reply ACK or NACK  | member was seen on TCP
 *
 * Dead members are still pinged in their turn, so a network partition of any length heals.
 *
 * The module owns no sockets or addresses: it names members by number, and the caller delivers the
 * datagrams. Time comes from the arguments and randomness from the seed. Pure. */
#pragma once

#include "base/bytes.h"
#include "base/timers.h"
#include "gossip/datagram.h"
#include "gossip/table.h"
#include "gossip/timing.h"

struct gossip;

struct gossip_io {
    void *context;
    /* Send a borrowed datagram to `address`, or to the member's known address if that is NULL.
     * Delivery is best effort. */
    void (*send)(void *context, uint16_t member, const char *address, struct bytes datagram);
    /* Report that the member's state or its accusers changed. */
    void (*changed)(void *context, uint16_t member);
    /* Report the member's address, learned from its own PING or from an indirect probe. */
    void (*moved)(void *context, uint16_t member, struct bytes address);
    /* Return the member's known address. */
    const char *(*where)(void *context, uint16_t member);
    /* Return whether the member was seen on TCP since `since_ns`. This keeps a network that drops
     * UDP from causing false deaths. */
    bool (*was_seen)(void *context, uint16_t member, uint64_t since_ns);
};

struct gossip_options {
    struct datagram_key key;
    const struct roster *roster; /* Borrowed. Report changes with gossip_add and gossip_remove. */
    struct timers *timers; /* Borrowed. The probes and timeouts run from a timer in this group. */
    uint16_t self;
    uint64_t incarnation; /* This process's first incarnation, from rumor_incarnation. */
    uint64_t run_id;      /* Random per process, and never 0. */
    uint64_t seed;
    uint32_t probe_ms; /* The probe period of a healthy node. It must not be 0. */
    char address[DATAGRAM_ADDRESS_MAX + 1]; /* This node's advertised address; may be empty. */
    struct gossip_io io;                    /* Every callback except `send` may be NULL. */
};

struct gossip_stats {
    uint64_t sent, received, bytes_sent, bytes_received;
    uint64_t refused;  /* Malformed, unauthenticated, or not from a member. */
    uint64_t replayed; /* Duplicates, and datagrams of an earlier run. */
    uint64_t probes, probes_failed, refutations;
    uint64_t pauses; /* Times that this process was paused for more than a period. */
    unsigned health; /* Lifeguard's local health multiplier: 0 is healthy. */
};

/* What has arrived from one member by UDP. This serves diagnosis, and changes no state. */
struct gossip_contact {
    uint64_t received_ns; /* When its last datagram arrived; 0: never. */
    uint64_t acked_ns;    /* When its last ACK arrived, which needs both directions; 0: never. */
    uint32_t missed; /* The probes in a row that it has not answered while it was seen on TCP. */
};

/* Create an instance whose only member is this node. The first probe is due within one period.
 * `options` is copied. Free the result with gossip_free. */
struct gossip *gossip_new(const struct gossip_options *options, uint64_t now_ns);
/* Free the instance without notifying other members. */
void gossip_free(struct gossip *gossip);
/* Start monitoring `member`, which must be in the roster and not yet monitored. */
void gossip_add(struct gossip *gossip, uint64_t now_ns, uint16_t member);
/* Stop monitoring `member`, which may already have been removed from the roster. */
void gossip_remove(struct gossip *gossip, uint16_t member);

/* Handle a datagram received from `address`. Invalid datagrams are counted and dropped. */
void gossip_on_datagram(struct gossip *gossip, uint64_t now_ns, const char *address,
                        struct bytes datagram);
/* Announce a graceful shutdown to up to 16 members, and stop taking part in gossip. */
void gossip_leave(struct gossip *gossip, uint64_t now_ns);

/* Append the state of every member to `out`, for a push-pull exchange with an authenticated
 * peer. */
void gossip_put_state(const struct gossip *gossip, struct buf *out);
/* Merge a peer's push-pull state. Return ERR_MALFORMED at the first invalid rumor; earlier rumors
 * remain applied. */
MUST_CHECK enum err gossip_on_state(struct gossip *gossip, uint64_t now_ns, struct bytes state);

/* Return the state of `member`, borrowed from the instance. */
const struct table_record *gossip_record(const struct gossip *gossip, uint16_t member);
/* Return what has arrived from `member`. */
struct gossip_contact gossip_contact(const struct gossip *gossip, uint16_t member);
/* Return whether `member` is seen on TCP, but has missed more probes than packet loss explains. */
bool gossip_is_udp_blocked(const struct gossip *gossip, uint16_t member);
/* Copy the counters to *out. */
void gossip_stats(const struct gossip *gossip, struct gossip_stats *out);
