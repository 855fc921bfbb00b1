/* quorum/transfer/deleter.h - deletes the keys of a partition, a few at a time.
 *
 * The keys are scanned and deleted one by one, because a range delete would slow down every read.
 * The deleter has no durable state: after a restart it begins with the first key that is left. */
#pragma once

#include "base/base.h"

struct deleter;
struct throttle_stream;
struct transfer_schedule;
struct vnode_layer;

/* The pointers are borrowed, and must outlive the deleter. */
struct deleter_options {
    struct vnode_layer *layer;
    struct transfer_schedule *schedule;
    struct throttle_stream *throttle; /* Of all deleters of the node. */
    uint16_t partition;               /* Its vnode must accept no writes. */
    /* No key is left. The callback must free the deleter. */
    void (*on_done)(void *context, uint16_t partition);
    void *context;
};

/* Return an idle deleter. */
struct deleter *deleter_new(const struct deleter_options *options);
/* Free a deleter, or nothing if it is NULL. The result of a scan in flight is ignored. */
void deleter_free(struct deleter *deleter);
/* Begin to scan and delete the next keys. Return false, and do nothing, if a scan is in flight or
 * has just failed, or if the throttle forbids it. */
bool deleter_step(struct deleter *deleter);
/* Return true if a scan is in flight. */
bool deleter_is_scanning(const struct deleter *deleter);
