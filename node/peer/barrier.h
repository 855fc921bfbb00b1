/* node/peer/barrier.h - waits until other nodes have acted on what this node has sent them.
 *
 * A member answers a barrier once it has this node's subscriptions (subscribers.h), and has
 * delivered the message that the barrier names, or else all that came before it. PUBLISH, SUBSCRIBE
 * and INFO reply after that, so their client finds the same state at every node.
 *
 * Only the live members of this node's region are awaited, and for at most BARRIER_WAIT_MS. A
 * member that has taken longer is not awaited until it has answered a barrier in time again. One
 * that must hold a barrier says so at once, and is then awaited while it is live. SUBSCRIBE also
 * awaits a live member while this node's own large frames are on their way to it.
 *
 * A member that has a lease from this node discards the messages for which it knows no subscriber
 * here (pubsub_bus.h). SUBSCRIBE therefore replies only when each member has the subscription or
 * has lost its lease. A lease is shorter than BARRIER_WAIT_MS, and a slow member gets none.
 *
 * The numbers of clients travel in the answer if the barrier asks for them. Other regions get
 * no barriers, so they are told of each change within a second. */
#pragma once

#include "node/peer/delivery.h"
#include "node/peer/subscribers.h"

enum { BARRIER_WAIT_MS = 200, SUBSCRIBERS_LEASE_MS = 190 };

struct barrier_events {
    void *context;
    /* Return the numbers of this node's clients. */
    struct client_counts (*count_clients)(void *context);
};

/* What is known of one member, on the current connection. */
struct barrier_peer {
    bool is_slow;
    uint64_t answered_ns;  /* When the last barrier was sent that it has answered or holds. */
    uint64_t lease_end_ns; /* Of the last lease that it was granted. */
    struct client_counts counts;
    struct client_counts sent_counts; /* This node's, if the member is in another region. */
};

struct barriers {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct subscribers *subscribers;
    struct delivery *delivery;
    struct barrier_events events;

    struct list waits; /* By ascending deadline. */
    struct map by_number;
    uint64_t number;
    struct timer timer;
    uint64_t check_ns; /* When this node's clients are counted next. */
    struct barrier_peer peers[CONFIGURATION_MEMBERS_MAX];
};

/* Initialize the module. The caller has set the first six fields and zeroed the rest. */
void barriers_init(struct barriers *barriers);
/* Free all memory, without a callback. */
void barriers_release(struct barriers *barriers);

/* Send a barrier. `waiter` gets the sum of the other live members' struct client_counts, possibly
 * during this call. */
void barrier_start(struct barriers *barriers, const struct barrier_request *request,
                   struct callback waiter);
/* Return true if the feature level and the regions let this node and `member` grant each other
 * leases. */
bool barriers_use_leases(const struct barriers *barriers, uint16_t member);
/* Return true if a PONG that is sent now grants a lease, and record that lease. The call may send
 * frames that must precede the PONG. */
bool barriers_grant_lease(struct barriers *barriers, struct connection *connection);
/* Handle WIRE_BARRIER and WIRE_BARRIER_ANSWER. */
void barrier_on_request(struct barriers *barriers, struct connection *connection,
                        const struct control *control);
void barrier_on_answer(struct barriers *barriers, struct connection *connection,
                       const struct control *control);
/* Stop waiting for a member that has lost its connection, and forget it. */
void barriers_on_closed(struct barriers *barriers, uint16_t member);
/* Send the numbers of this node's clients to the members of other regions that lack them. */
void barriers_on_tick(struct barriers *barriers);
