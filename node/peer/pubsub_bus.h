/* node/peer/pubsub_bus.h - sends pub/sub messages to the nodes that need them.
 *
 * Messages share the peer connections with data, and arrive in order and at most once. A sliding
 * window per connection limits the unacknowledged bytes. A publisher waits while a window is full,
 * and a window that stays full for a moment is widened. A message is dropped only if that is not
 * enough, for a node that is not live or has acknowledged nothing for three times peer-alive-ms. On
 * their way, large frames also wait for the window of the link (window.h).
 *
 * A large message is stored once and sent in chunks at each node's pace. Small messages pass
 * between the chunks, and the next large message waits. The messages of a transaction that has
 * committed cannot wait, so large ones are queued up to a limit, and dropped beyond it. Any message
 * with a `share` counts as large.
 *
 * A member that has a connection is told the channel of each message that is dropped for it, and
 * disconnects the subscribers of that channel. If even these notices are too many, it disconnects
 * all its subscribers.
 *
 * A member without a known subscriber is not sent a message (model/message_routing_model.py). Its
 * subscription may be on the way, however, and SUBSCRIBE does not wait long. The message is
 * therefore kept, until a PONG of the member grants a lease (barrier.h) that ends after the message
 * was published. During a lease, nothing needs to be kept. The kept messages are sent after all if
 * the member's subscriptions change, if it ceases to be live, or before any later message, such as
 * one for which there is no room. They carry their age, so that later subscribers do not receive
 * them. Any message can follow one that has an id, so those go to all members.
 *
 * Every message passes through delivery.h, also on the node that publishes it. Each PONG reports up
 * to which time its sender has published the messages of its transactions. That tells a late
 * message from a lost one, and so when a publication may be given up or forgotten (rules 6 and 8 of
 * model/message_order_model.py). */
#pragma once

#include "node/peer/barrier.h"
#include "node/peer/delivery.h"
#include "node/peer/link.h"
#include "redis/host/cluster_view.h"

struct pubsub_bus_events {
    void *context;
    /* A message of another node is due, or one of this node that was held. It is borrowed for the
     * call. */
    void (*deliver)(void *context, const struct publication *publication);
    /* The result of pubsub_bus_may_publish may have changed. */
    void (*resume)(void *context);
    /* Return true if messages of ended transactions have yet to be published. */
    bool (*has_unsent)(void *context);
};

/* The messages for which one member has no known subscriber. */
struct pubsub_unwanted {
    struct buf kept;       /* Oldest first. */
    uint64_t kept_cost;    /* Their bytes, plus a fixed amount for each. */
    uint64_t lease_end_ns; /* The member needs none that is published before this time. */
    uint64_t asked_ns;     /* When a PING last asked for a lease. */
    uint64_t recent_cost;  /* Of all such messages since the last request or grant of a lease. */
    uint64_t recent_sent_count; /* How many of them were sent after all. */
};

/* What one member is told of the messages that were dropped for it. */
struct pubsub_losses {
    uint64_t told[16], told_count; /* Hashes of the channel and the time of the last notices. */
    uint64_t size, begun_ns; /* Of the notices since that time, which no PONG has followed yet. */
    uint64_t untold_ns;      /* When a message without a known subscriber last got no notice. */
    bool concerns_all;       /* A notice for all channels is due. */
};

/* Flow control on the current connection to one member. Counters are in bytes. */
struct pubsub_stream {
    uint64_t sent, acked;               /* Outgoing small messages. */
    uint64_t received, received_acked;  /* Incoming small messages. */
    uint64_t chunks_sent, chunks_acked; /* Outgoing chunks. */
    uint64_t chunks_received;
    uint64_t large_number; /* The large message that is being sent to the member, or 0. */
    size_t large_sent;
    struct buf large_in;    /* The chunks of an incoming large message. */
    uint64_t full_since_ns; /* Since when publishers wait for this member; 0 if none does. */
    uint64_t received_ns;   /* The messages of its earlier transactions have arrived. */
    bool is_slow;           /* The windows are wide, until the member has caught up. */
    bool stalled;           /* The wait timed out, so publishers no longer wait for the member. */
    struct pubsub_unwanted unwanted;
    struct pubsub_losses losses;
};

/* A large message. Its chunks are `channel` followed by `message`. */
struct pubsub_large {
    uint64_t number;       /* A serial number, from 1. */
    size_t size;           /* Of all chunks; 0 if no message is in flight. */
    uint64_t published_ns; /* That of the bus when the message was queued. */
    enum channel_kind kind;
    struct buf channel;
    struct publication_order order; /* Owns `follows`. */
    struct bytes message;
    struct refbuf *buffer; /* A reference to the memory of `message`. */
};

struct pubsub_bus {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct delivery *delivery;
    struct subscribers *subscribers;
    const struct barriers *barriers;
    struct pubsub_bus_events events;

    uint64_t dropped;          /* Messages dropped, counted once per member. */
    struct pubsub_large large; /* In flight. */
    struct list queued;        /* The large messages that follow it, in order. */
    size_t queued_count, queued_size;
    uint64_t published_ns; /* At the last tick, all earlier transactions had ended. */
    uint64_t aged_ns;      /* When keyspace_age_publications was last called. */
    uint64_t arrived_ns;   /* When the messages from before `aged_ns` had all arrived, or 0. */
    uint64_t delivered_ns; /* See clients_io. */
    struct pubsub_stream streams[CONFIGURATION_MEMBERS_MAX];
};

/* Initialize the bus. The caller has set the first seven fields and zeroed the rest. */
void pubsub_bus_init(struct pubsub_bus *bus);
/* Free all buffered messages. */
void pubsub_bus_release(struct pubsub_bus *bus);

/* Return whether a client may publish `size` bytes now; `last` is the number of the client's last
 * large message. After a false result, `resume` signals when to ask again. */
bool pubsub_bus_may_publish(struct pubsub_bus *bus, size_t size, uint64_t last);
/* Send a message to the members that may need it. A message that is large or follows others gets an
 * id if it has none. */
struct published pubsub_bus_publish(struct pubsub_bus *bus, const struct publication *publication);
/* Send all kept messages. The node must be stopping, and keeps no further ones in that state. */
void pubsub_bus_drain(struct pubsub_bus *bus);
/* Return whether a large message is in flight. */
bool pubsub_bus_is_busy(const struct pubsub_bus *bus);

/* Return true if this node holds or remembers a message that has an order. Only the PONGs of all
 * live members can end that. */
bool pubsub_bus_needs_pongs(const struct pubsub_bus *bus);
/* Return the `unpublished_ms` of a PONG that is sent now. */
uint32_t pubsub_bus_unpublished_ms(const struct pubsub_bus *bus,
                                   const struct connection *connection);
/* Record the `unpublished_ms` and the lease with which a member has answered a PING that was sent
 * at `sent_ns`. */
void pubsub_bus_on_pong(struct pubsub_bus *bus, uint16_t member, uint64_t sent_ns,
                        const struct control_pong *pong);
/* Handle WIRE_SUBSCRIBERS, and send the messages that were kept for the member. */
void pubsub_bus_on_subscribers(struct pubsub_bus *bus, struct connection *connection,
                               const struct control *control);

/* Handle WIRE_PUBLISH. */
void pubsub_bus_on_message(struct pubsub_bus *bus, struct connection *connection,
                           const struct control *control);
/* Handle WIRE_PUBLISH_LOST. */
void pubsub_bus_on_lost(struct pubsub_bus *bus, struct connection *connection,
                        const struct control *control);
/* Handle WIRE_PUBLISH_CHUNK. A chunk that does not continue its message closes the connection. */
void pubsub_bus_on_chunk(struct pubsub_bus *bus, struct connection *connection,
                         const struct control *control);
/* Handle WIRE_PUBLISH_ACK and WIRE_PUBLISH_CHUNK_ACK. */
void pubsub_bus_on_ack(struct pubsub_bus *bus, struct connection *connection,
                       const struct control *control);
void pubsub_bus_on_chunk_ack(struct pubsub_bus *bus, struct connection *connection,
                             const struct control *control);
/* Resume sending after a connection's send queue has drained. */
void pubsub_bus_on_unblocked(struct pubsub_bus *bus, const struct connection *connection);
/* Discard the stream of a member that has lost its connection, and resume the publishers. */
void pubsub_bus_on_closed(struct pubsub_bus *bus, uint16_t member);
/* Stop waiting for stalled members and for lost messages. The `late_ns` by which this tick is late
 * do not count. */
void pubsub_bus_on_tick(struct pubsub_bus *bus, uint64_t late_ns);
