/* quorum/replica/bulk_write.h - applies a batch of plain writes to the keys of one partition.
 *
 * A bulk write has no query phase. Its coordinator gives the keys consecutive dots and
 * timestamps, and lists the versions of its own copy as replaced. A replica acknowledges the batch
 * only if each key then holds nothing but its new version. Every earlier write is on one of the
 * acknowledging replicas, so the batch outranks it as a SET would. model/bulk_model.py is the
 * specification.
 *
 * As in a partition transfer, range scans yield the local records, and the results bypass the
 * cache. The scans are repeated if one of the keys changes meanwhile. All keys are then written in
 * one step, and enter the dot log, from which anti-entropy supplies a replica that missed them. */
#pragma once

#include "base/list.h"
#include "quorum/record/bulk.h"

struct env;
struct fence;
struct message;
struct vnode_layer;

/* A batch with the local records of its keys. */
struct bulk_write;

/* `on_read` is called once, in a later step. `write` is valid during the call. It is NULL if the
 * records are unreadable or too large, keep changing, or lie among too many other keys. */
struct bulk_waiter {
    void (*on_read)(void *context, uint64_t id, struct bulk_write *write);
    void *context;
    uint64_t id;
};

/* The batches whose local records are being read. */
struct bulk_writes {
    struct env *env;
    struct vnode_layer *layer;
    struct fence *fence;

    struct list all;
    size_t size; /* The bytes of their entries and records. */
    uint64_t id_last;
};

/* Initialize the module, which observes the vnodes from now on. */
void bulk_writes_init(struct bulk_writes *writes, struct vnode_layer *layer, struct fence *fence);
/* Free all batches. Waiters are dropped without a callback. */
void bulk_writes_release(struct bulk_writes *writes);
/* Return true if no further batch may start now, for lack of memory or because of a write stall. */
bool bulk_writes_are_busy(const struct bulk_writes *writes);
/* Start to read the local records for a copy of `batch`. Return false, without a callback, if
 * bulk_decode rejects the batch or a key is not in `partition`. */
MUST_CHECK bool bulk_write_read(struct bulk_writes *writes, uint16_t partition, struct bytes batch,
                                struct bulk_waiter waiter);
/* Apply `write` in the open batch, with new dots of this node. Return the message for the other
 * replicas, which is allocated from `arena` and lacks only its key and its batch. Return NULL, and
 * change nothing, if a key is locked or the keys have too many versions. */
struct message *bulk_write_issue(struct bulk_write *write, struct arena *arena);
/* Apply a MESSAGE_BULK_WRITE, and acknowledge it once it is durable, or refuse it. */
void bulk_write_on_message(struct bulk_writes *writes, uint16_t from,
                           const struct message *message);
