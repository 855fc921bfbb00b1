/* node/cluster/paxos.h - runs single-decree Paxos between the nodes to choose a configuration.
 *
 * ring/membership/paxos.h has the algorithm (Lamport, "Paxos Made Simple", 2001). This module
 * encodes its messages as WIRE_PAXOS, stores the acceptor's state in the meta record "ballot", and
 * holds each reply back until that record is durable. One instance runs at a time: the one for the
 * successor of the latest configuration. proposer.h decides what to propose. */
#pragma once

#include "node/cluster/topology.h"
#include "node/identity/durability_check.h"
#include "ring/membership/paxos.h"

/* The name of the meta record that holds the acceptor's state. */
#define PAXOS_RECORD "ballot"

enum { PAXOS_REPLIES_MAX = 64 }; /* Further replies are dropped, and their proposers retry. */

/* A reply that waits for a commit to become durable. */
struct paxos_reply {
    uint64_t sequence;
    uint16_t to;
    struct paxos_message message;
    struct buf value; /* A copy of the message's. */
};

struct paxos {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct identity *identity;
    const struct durability *durability;
    struct topology *topology;

    struct voter acceptor;
    uint64_t acceptor_sequence; /* The commit that makes the acceptor's state durable. */
    struct paxos_reply replies[PAXOS_REPLIES_MAX];
    size_t replies_count;

    struct proposal proposal;
    uint16_t voters[CONFIGURATION_VOTERS_MAX]; /* The members that the proposal was sent to. */
    unsigned voters_count;
    uint64_t retry_at_ns; /* No new ballot starts before this time. */
};

/* Initialize the module. The caller has set the pointers and zeroed the rest. */
void paxos_init(struct paxos *paxos);
/* Free the module's memory. */
void paxos_release(struct paxos *paxos);
/* Restore the acceptor from its record. A malformed or obsolete record is ignored. A vote for a
 * feature level that this node does not support is a fatal error. */
void paxos_load(struct paxos *paxos, struct bytes record);
/* Move to the next instance, because the latest configuration has been replaced. */
void paxos_on_configuration(struct paxos *paxos);
/* Start a ballot that proposes `next`. The chosen value, which may be another one, is passed to
 * topology_learn. */
void paxos_propose(struct paxos *paxos, const struct configuration *next);
/* Give up the current ballot. */
void paxos_abandon(struct paxos *paxos);
/* Return whether this node has a ballot that is neither decided nor abandoned. */
bool paxos_is_proposing(const struct paxos *paxos);
/* Handle WIRE_PAXOS. */
void paxos_on_frame(struct paxos *paxos, struct connection *connection,
                    const struct control *control);
/* Handle EVENT_DURABLE: send the replies that have waited for it. */
void paxos_on_durable(struct paxos *paxos, uint64_t sequence);
