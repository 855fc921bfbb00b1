/* redis/pubsub/outbox.h - publishes the messages and keyspace events of writes, in slices.
 *
 * The messages of one write are normally published at once. When a step of the loop has done enough
 * work, the rest waits in a queue, and so do the messages of all later writes, which keeps them in
 * order. A write with only a few keyspace events is answered meanwhile. Pure. */
#pragma once

#include "redis/pubsub/pubsub.h"
#include "redis/session/env.h"
#include "redis/types/effects.h"

/* The side effects of a command or transaction. All fields are borrowed. */
struct outgoing {
    struct bytes results;           /* Validated by program_output_parse. */
    struct publication_order order; /* That of the transaction, or zero. */
    struct call *call; /* NULL if there is no client. Its `output` may hold `results`. */
    /* With `call`: this is called once, possibly before outbox_publish returns. In its borrowed
     * `results`, each PUBLISH command has the number of its receivers. `publisher` has ended, or is
     * NULL if there is nothing to wait for. */
    void (*on_end)(struct call *call, struct bytes results, const struct publisher *publisher);
};

/* Return a new clients->outbox. */
struct outbox *outbox_new(struct clients *clients);
/* Free clients->outbox, and the detached calls that wait for it. */
void outbox_free(struct clients *clients);

/* Return true if `results` have a message or a keyspace event. */
bool outbox_has_messages(struct bytes results);
/* Publish the messages and keyspace events of all results, in order. No reply may be half written.
 */
void outbox_publish(struct clients *clients, const struct outgoing *outgoing);
/* Do the same for one EFFECT_EVENT or EFFECT_PUBLISH, which takes the place of outgoing.results. */
void outbox_publish_effect(struct clients *clients, struct outgoing outgoing,
                           const struct side_effect *effect);
/* Return true if no message is waiting. */
bool outbox_is_empty(const struct clients *clients);
/* Return true if so many events are waiting that no further command on data may start. The sessions
 * in SESSIONS_PUBLISHING are woken when that ends. */
bool outbox_is_full(const struct clients *clients);
