/* quorum/replica/replica.h - the replica's side of a request: reads, replicated writes and read
 * repair. */
#pragma once

#include "base/base.h"

struct commit;
struct env;
struct health;
struct message;
struct intent_index;
struct store;
struct summary;
struct vnode_layer;
struct vnodes;

/* The replica keeps no state between messages: it only needs the modules below it. */
struct replica {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct health *health;
    struct store *store;
    struct intent_index *intents;
};

/* Initialize the replica. There is nothing to release. */
void replica_init(struct replica *replica, struct vnode_layer *layer);
/* Handle a read request, a replicated write or a read repair from coordinator `from`. The reply is
 * sent now or in a later step. The message is borrowed. */
void replica_on_message(struct replica *replica, uint16_t from, const struct message *message);
