/* quorum/vnode/observer.h - events that the vnode layer publishes to the layers above it.
 *
 * Observers are called synchronously, in the order in which they were added. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct object;
struct version;
struct vnodes;

enum { VNODE_OBSERVERS_MAX = 16 };

/* Any callback may be NULL. All arguments are borrowed. */
struct vnode_observer {
    void *context;
    /* A record is about to be saved. The cache still holds its previous value. */
    void (*on_change)(void *context, struct bytes key, const struct object *before,
                      const struct object *after);
    /* A record was read from the disk into the cache. */
    void (*on_load)(void *context, struct bytes key, const struct object *object);
    /* A quarantined record is rewritten from the cache, or deleted if `cached` is NULL. */
    void (*on_discard)(void *context, struct bytes key, const struct object *cached);
    /* Tombstone GC has removed `version` from a record. */
    void (*on_collected)(void *context, struct bytes key, const struct version *version);
    /* The partition has a new epoch, with new replicas. */
    void (*on_replicas)(void *context, uint16_t partition);
    /* The replica with this index has lost data: its earlier reports are void. */
    void (*on_replica_reset)(void *context, uint16_t partition, unsigned replica);
    /* A partition transfer into this vnode has ended. */
    void (*on_caught_up)(void *context, uint16_t partition);
    /* Another replica is catching up, or this vnode has cancelled its rebuild. The event may
     * repeat. */
    void (*on_status)(void *context, uint16_t partition);
    /* A transfer that did more than supply missed writes has ended. */
    void (*on_rebuilt)(void *context, uint16_t partition);
    /* The rebuild of a vnode has begun, advanced or ended. Other replicas should learn it soon. */
    void (*on_rebuild)(void *context);
    /* The stored records of the partition may be corrupt and should be read again. */
    void (*on_suspect)(void *context, uint16_t partition);
    /* A range of records could not be read. */
    void (*on_scan_failed)(void *context, enum err err);
    /* A partition that waits for a comparison or a rebuild may be able to proceed. */
    void (*on_recheck)(void *context);
    /* The first pass after the start has read all records. */
    void (*on_counted)(void *context);
};

/* Add an observer, for as long as `vnodes` exists. */
void vnodes_observe(struct vnodes *vnodes, struct vnode_observer observer);
/* Each of these calls the callback of the same name in every observer that has one. */
void vnodes_notify_change(const struct vnodes *vnodes, struct bytes key,
                          const struct object *before, const struct object *after);
void vnodes_notify_load(const struct vnodes *vnodes, struct bytes key, const struct object *object);
void vnodes_notify_discard(const struct vnodes *vnodes, struct bytes key,
                           const struct object *cached);
void vnodes_notify_collected(const struct vnodes *vnodes, struct bytes key,
                             const struct version *version);
void vnodes_notify_replicas(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_replica_reset(const struct vnodes *vnodes, uint16_t partition, unsigned replica);
void vnodes_notify_caught_up(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_status(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_rebuilt(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_rebuild(const struct vnodes *vnodes);
void vnodes_notify_suspect(const struct vnodes *vnodes, uint16_t partition);
void vnodes_notify_scan_failed(const struct vnodes *vnodes, enum err err);
void vnodes_notify_recheck(const struct vnodes *vnodes);
void vnodes_notify_counted(const struct vnodes *vnodes);
