/* keyspace/modules.h - struct keyspace: owns all modules. Only the files directly in quorum/
 * include this header.
 *
 * The modules are listed from the lowest to the highest. Each has pointers to lower ones only. */
#pragma once

#include "keyspace/changes/consumers.h"
#include "keyspace/changes/poll.h"
#include "keyspace/changes/source.h"
#include "keyspace/eviction/access.h"
#include "keyspace/eviction/eviction.h"
#include "keyspace/gc/field_expiry.h"
#include "keyspace/gc/page_gc.h"
#include "keyspace/notify/feed_consumer.h"
#include "keyspace/notify/notifier.h"
#include "keyspace/notify/subscriber.h"
#include "keyspace/scan/dbsize.h"
#include "keyspace/scan/scan.h"
#include "keyspace/undo/kept_flushes.h"
#include "quorum/anti_entropy/backlog.h"
#include "quorum/anti_entropy/exchange.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/gc/flush_sweep.h"
#include "quorum/gc/sweep.h"
#include "quorum/hints/hint_query.h"
#include "quorum/hints/hint_store.h"
#include "quorum/replica/bulk_write.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/replica.h"
#include "quorum/scrub/actor_gc.h"
#include "quorum/scrub/compare.h"
#include "quorum/scrub/disk_scan.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/layer.h"
#include "txn/commit/protocol.h"
#include "txn/scheduler/scheduler.h"

struct keyspace {
    struct env env;
    struct vnode_layer vnode;
    struct kept_flushes kept;
    struct dataset dataset;
    struct access_table access;
    struct notifier notifier;
    struct subscriber subscriber;
    struct feed_consumer feed_consumer;
    struct fence fence;
    struct replica replica;
    struct bulk_writes bulk_writes;
    struct hints hints;
    struct hint_query hint_query;
    struct rounds rounds;
    struct coordinator coordinator;
    struct txn_protocol txn;
    struct txn_scheduler scheduler;
    struct key_scans key_scans;
    struct dbsize dbsize;
    struct change_source change_source;
    struct consumers consumers;
    struct store_epochs store_epochs;
    struct transfers transfers;
    struct page_gc page_gc;
    struct sweep sweep;
    struct field_expiry field_expiry;
    struct flush_sweep flush_sweep;
    struct eviction eviction;
    struct anti_entropy anti_entropy;
    struct backlog backlog;
    struct disk_scan disk_scan;
    struct scrub scrub;
    struct actor_gc actor_gc;
};
