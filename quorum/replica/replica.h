/* quorum/replica/replica.h - the replica's side of a request: reads, replicated writes and read
 * repair.
 *
 * A read is answered with the difference between the local record and the coordinator's
 * (record/merge.h). No response or acknowledgement leaves before the state that it reveals is
 * durable. */
#pragma once

#include "base/base.h"

struct group_commit;
struct env;
struct health;
struct message;
struct locks;
struct store;
struct summary;
struct vnode_layer;
struct vnodes;

/* The replica keeps no state between messages: it only needs the modules below it. */
struct replica {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct summary *summary;
    struct health *health;
    struct store *store;
    struct locks *locks;
};

/* Initialize the replica. There is nothing to release. */
void replica_init(struct replica *replica, struct vnode_layer *layer);
/* Handle a read request, a replicated write or a read repair from coordinator `from`. The message
 * is borrowed. The reply is sent now or in a later step, and may be a refusal: REFUSE_BLOCKED,
 * REFUSE_BUSY, REFUSE_DISK_FULL, REFUSE_LATE, REFUSE_NOT_REPLICA, REFUSE_CATCHING_UP,
 * REFUSE_UNREADABLE or REFUSE_VALUE. */
void replica_on_message(struct replica *replica, uint16_t from, const struct message *message);
