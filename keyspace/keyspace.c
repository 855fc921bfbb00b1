/* keyspace/keyspace.c - creates and wires the modules, and passes the node's events to them. */
#include "keyspace/keyspace.h"

#include "keyspace/dispatch.h"
#include "keyspace/modules.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/hlc.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/upload.h"
#include "quorum/hints/hint_replay.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/transfer.h"
#include "quorum/transfer/transfers.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

static struct voter_hooks voter_hooks_of(struct quorum *quorum)
{
    return (struct voter_hooks){
        .voter = &quorum->txn.voter,
        .hand_over = txn_voter_hand_over,
        .take_over = txn_voter_take_over,
        .on_log_loss = txn_voter_on_log_loss,
    };
}

static struct field_hooks field_hooks_of(struct quorum *quorum)
{
    return (struct field_hooks){
        .expiry = &quorum->field_expiry,
        .room = field_expiry_room,
        .visit = field_expiry_visit,
    };
}

struct quorum *quorum_new(const struct options *config, const struct quorum_options *options)
{
    struct quorum *quorum = mem_alloc_zero(1, sizeof(*quorum));

    env_init(&quorum->env, config, options, (struct dispatcher){message_dispatch, quorum});
    vnode_layer_init(&quorum->vnode, &quorum->env);
    kept_flushes_init(&quorum->kept, &quorum->vnode.store, &quorum->vnode.locks);
    dataset_init(&quorum->dataset, &quorum->vnode);
    access_init(&quorum->access, &quorum->vnode);
    notifier_init(&quorum->notifier, &quorum->vnode.vnodes);
    quorum->notifier.feeds.locks = &quorum->vnode.locks;
    subscriber_init(&quorum->subscriber, &quorum->vnode.vnodes);
    feed_consumer_init(&quorum->feed_consumer, &quorum->notifier.feeds);
    fence_init(&quorum->fence, &quorum->vnode);
    replica_init(&quorum->replica, &quorum->vnode);
    bulk_writes_init(&quorum->bulk_writes, &quorum->vnode, &quorum->fence);
    hints_init(&quorum->hints, &quorum->vnode);
    hint_replay_init(&quorum->hints);
    rounds_init(&quorum->rounds, &quorum->vnode, &quorum->fence);
    coordinator_init(&quorum->coordinator, &quorum->rounds, &quorum->bulk_writes);
    txn_protocol_init(&quorum->txn, &quorum->rounds, &quorum->coordinator);
    txn_scheduler_init(&quorum->scheduler, &quorum->vnode.vnodes, &quorum->coordinator,
                       &quorum->txn);
    key_scans_init(&quorum->key_scans, &quorum->vnode, &quorum->coordinator);
    dbsize_init(&quorum->dbsize, &quorum->vnode);
    change_source_init(&quorum->change_source, &quorum->coordinator);
    consumers_init(&quorum->consumers, &quorum->vnode, &quorum->change_source);
    store_epochs_init(&quorum->store_epochs, &quorum->vnode, &quorum->rounds);
    transfers_init(&quorum->transfers, &quorum->vnode, &quorum->store_epochs,
                   voter_hooks_of(quorum));
    page_gc_init(&quorum->page_gc, &quorum->vnode, &quorum->coordinator, &quorum->txn);
    sweep_init(&quorum->sweep, &quorum->vnode, &quorum->coordinator, field_hooks_of(quorum));
    field_expiry_init(&quorum->field_expiry, &quorum->vnode, &quorum->scheduler,
                      sweep_room_callback(&quorum->sweep));
    flush_sweep_init(&quorum->flush_sweep, &quorum->sweep);
    eviction_init(&quorum->eviction, &quorum->dataset, &quorum->coordinator, &quorum->scheduler);
    anti_entropy_init(&quorum->anti_entropy, &quorum->vnode, &quorum->transfers, &quorum->sweep,
                      &quorum->coordinator);
    disk_scan_init(&quorum->disk_scan, &quorum->vnode);
    scrub_init(&quorum->scrub, &quorum->vnode, &quorum->anti_entropy, &quorum->disk_scan);
    actor_gc_init(&quorum->actor_gc, &quorum->vnode, &quorum->hints, &quorum->scrub);
    return quorum;
}

void quorum_free(struct quorum *quorum)
{
    ASSERT(quorum->env.depth == 0);
    timers_stop(quorum->env.background);
    timers_stop(quorum->env.timers);
    scrub_release(&quorum->scrub);
    disk_scan_release(&quorum->disk_scan);
    anti_entropy_release(&quorum->anti_entropy);
    eviction_release(&quorum->eviction);
    flush_sweep_release(&quorum->flush_sweep);
    field_expiry_release(&quorum->field_expiry);
    page_gc_release(&quorum->page_gc);
    transfers_release(&quorum->transfers);
    consumers_release(&quorum->consumers);
    change_source_release(&quorum->change_source);
    dbsize_release(&quorum->dbsize);
    key_scans_release(&quorum->key_scans);
    txn_scheduler_release(&quorum->scheduler);
    txn_protocol_release(&quorum->txn);
    coordinator_release(&quorum->coordinator);
    hint_replay_release(&quorum->hints);
    hints_release(&quorum->hints);
    bulk_writes_release(&quorum->bulk_writes);
    fence_release(&quorum->fence);
    feed_consumer_release(&quorum->feed_consumer);
    subscriber_release(&quorum->subscriber);
    notifier_release(&quorum->notifier);
    access_release(&quorum->access);
    dataset_release(&quorum->dataset);
    kept_flushes_release(&quorum->kept);
    vnode_layer_release(&quorum->vnode);
    uploads_release(&quorum->env);
    env_release(&quorum->env);
    mem_free(quorum);
}

bool quorum_is_overdue(const struct quorum *quorum, uint64_t arrived_ns)
{
    return env_is_overdue(&quorum->env, arrived_ns);
}

void quorum_on_cutoff(struct quorum *quorum, struct now now, const struct cutoff *cutoff)
{
    env_enter(&quorum->env, now);
    txn_scheduler_on_cutoff(&quorum->scheduler, cutoff);
    env_leave(&quorum->env);
}

void quorum_on_resume(struct quorum *quorum, struct now now, uint64_t paused_ns)
{
    ASSERT(quorum->env.depth == 0);
    env_enter(&quorum->env, now);
    env_on_resume(&quorum->env, paused_ns);
    readiness_on_sleep(&quorum->vnode.readiness, paused_ns);
    env_leave(&quorum->env);
}

void quorum_observe_hlc(struct quorum *quorum, uint64_t hlc)
{
    hlc_observe(&quorum->env, hlc);
}

uint64_t quorum_sequence(const struct quorum *quorum)
{
    return quorum->vnode.commit.sequence;
}

uint64_t quorum_next_publication(struct quorum *quorum)
{
    return publication_id(quorum->env.options.self, hlc_next(&quorum->env, 0));
}

void quorum_age_publications(struct quorum *quorum)
{
    txn_voter_age_publications(&quorum->txn.voter);
}

uint64_t quorum_oldest_transaction_ns(const struct quorum *quorum)
{
    return txn_scheduler_oldest_ns(&quorum->scheduler);
}

uint64_t quorum_hlc(const struct quorum *quorum)
{
    return quorum->env.hlc;
}

bool quorum_idle(const struct quorum *quorum)
{
    return quorum->env.requests_in_flight == 0 && txn_protocol_is_idle(&quorum->txn) &&
           txn_scheduler_is_idle(&quorum->scheduler) && quorum->vnode.store.loads_count == 0 &&
           quorum->vnode.commit.waiters_count == 0 && key_scans_is_idle(&quorum->key_scans) &&
           dbsize_is_idle(&quorum->dbsize);
}

const struct dotset *quorum_dotset(const struct quorum *quorum, uint16_t partition)
{
    ASSERT(partition < quorum->env.options.partitions_count);
    return &quorum->vnode.vnodes.partitions[partition].vector;
}

void quorum_serve(struct quorum *quorum, struct now now)
{
    env_enter(&quorum->env, now);
    if (!quorum->env.serving) {
        txn_protocol_serve(&quorum->txn);
        checkpoint_serve(&quorum->vnode.checkpoint);
        disk_scan_serve(&quorum->disk_scan);
    }
    env_serve(&quorum->env);
    page_gc_serve(&quorum->page_gc);
    hints_drop_corrupt(&quorum->hints);
    for (uint32_t p = 0; p < quorum->env.options.partitions_count; p++) {
        handoff_next(&quorum->transfers, (uint16_t)p);
        health_on_start(&quorum->vnode.health, (uint16_t)p);
        readiness_reset(&quorum->vnode.readiness, (uint16_t)p, false /* wait */);
    }
    anti_entropy_run_now(&quorum->anti_entropy);
    eviction_wake(&quorum->eviction);
    env_leave(&quorum->env);
}

void quorum_drain(struct quorum *quorum, struct now now, uint64_t until_ns)
{
    struct group_commit *commit = &quorum->vnode.commit;

    env_enter(&quorum->env, now);
    env_drain(&quorum->env, until_ns);
    if (group_commit_is_deferred(commit, group_commit_newest(commit))) {
        group_commit_open(commit); /* The stop would wait for the end of the deferral. */
    }
    txn_reservations_drain(&quorum->scheduler.reservations);
    env_leave(&quorum->env);
}

void quorum_on_read(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    struct bytes record)
{
    env_enter(&quorum->env, now);
    store_on_read(&quorum->vnode.store, id, err, record);
    env_leave(&quorum->env);
}

void quorum_on_scan(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more)
{
    ASSERT(quorum->env.depth == 0);
    env_enter(&quorum->env, now);
    range_scan_on_result(&quorum->env, id, err, entries, count, more);
    env_leave(&quorum->env);
}

void quorum_put_meta(struct quorum *quorum, struct bytes name, const struct bytes *value)
{
    ASSERT(name.size > 0);
    group_commit_put_meta(&quorum->vnode.commit, name, value);
}

void quorum_query(struct quorum *quorum, struct now now, const struct cluster_query *query)
{
    ASSERT(quorum->env.serving || query->kind == CLUSTER_QUERY_TRANSACTION);
    env_enter(&quorum->env, now);
    uint64_t outer = tracer_enter(&quorum->env.tracer, query->span);
    switch (query->kind) {
    case CLUSTER_QUERY_OPERATION:
        if (query->op->wants_access) {
            access_flush(&quorum->access);
        }
        txn_scheduler_start_op(&quorum->scheduler, query->op, query->waiter);
        break;
    case CLUSTER_QUERY_TRANSACTION:
        txn_scheduler_start(&quorum->scheduler, query->transaction, query->waiter);
        break;
    case CLUSTER_QUERY_LIST:
        key_scan_start(&quorum->key_scans, query->list, query->waiter);
        break;
    case CLUSTER_QUERY_FLUSHED:
        kept_flushes_on_request(&quorum->kept, query->flushed, query->waiter);
        break;
    case CLUSTER_QUERY_COUNT:
        dbsize_start(&quorum->dbsize, query->count, query->waiter);
        break;
    case CLUSTER_QUERY_CHANGES:
        consumers_start(&quorum->consumers, query->changes, query->waiter);
        break;
    case CLUSTER_QUERY_LOG:
        log_archive_list(&quorum->vnode.vnodes, query->log, query->waiter);
        break;
    default:
        ASSERT(false);
    }
    tracer_leave(&quorum->env.tracer, outer);
    env_leave(&quorum->env);
}

bool quorum_subscribe(struct quorum *quorum, struct now now, struct bytes key)
{
    env_set_now(&quorum->env, now);
    return subscriber_add(&quorum->subscriber, key);
}

void quorum_unsubscribe(struct quorum *quorum, struct now now, struct bytes key)
{
    env_enter(&quorum->env, now);
    subscriber_remove(&quorum->subscriber, key);
    env_leave(&quorum->env);
}

struct feed_consumer *quorum_feed_consumer(struct quorum *quorum, struct now now)
{
    env_set_now(&quorum->env, now);
    return &quorum->feed_consumer;
}

struct tracer *quorum_tracer(struct quorum *quorum)
{
    return &quorum->env.tracer;
}

bool quorum_batch_is_open(const struct quorum *quorum)
{
    return group_commit_is_open(&quorum->vnode.commit);
}

void quorum_erase_journal(struct quorum *quorum)
{
    checkpoint_erase_journal(&quorum->vnode.checkpoint);
}

void quorum_require_sync(struct quorum *quorum)
{
    group_commit_require_sync(&quorum->vnode.commit);
}

bool quorum_must_sync(const struct quorum *quorum, uint64_t sequence)
{
    return quorum->vnode.commit.must_sync == sequence;
}

bool quorum_is_deferred(const struct quorum *quorum, uint64_t sequence)
{
    return group_commit_is_deferred(&quorum->vnode.commit, sequence);
}

uint64_t quorum_close_batch(struct quorum *quorum, struct now now)
{
    env_set_now(&quorum->env, now);
    /* These records only describe the batch, so they do not make it more urgent. */
    bool defers = group_commit_defer(&quorum->vnode.commit, true);
    txn_log_on_batch_end(&quorum->txn.voter.entries.log);
    disk_scan_on_batch_end(&quorum->disk_scan);
    checkpoint_on_batch_end(&quorum->vnode.checkpoint);
    (void)group_commit_defer(&quorum->vnode.commit, defers);
    uint64_t sequence = group_commit_close(&quorum->vnode.commit);
    ASSERT(!group_commit_is_open(&quorum->vnode.commit));
    ASSERT(sequence < quorum->vnode.commit.sequence);
    return sequence;
}

void quorum_on_durable(struct quorum *quorum, struct now now, uint64_t sequence)
{
    ASSERT(sequence < quorum->vnode.commit.sequence);
    if (sequence <= quorum->vnode.commit.durable) {
        env_set_now(&quorum->env, now);
        return;
    }
    env_enter(&quorum->env, now);
    group_commit_on_durable(&quorum->vnode.commit, sequence);
    transfers_on_durable(&quorum->transfers);
    env_leave(&quorum->env);
}

void quorum_on_options_changed(struct quorum *quorum, struct now now, const struct options *old)
{
    const struct options *config = quorum->env.config;

    if (!quorum->env.serving) {
        return;
    }
    env_enter(&quorum->env, now);
    if (config->scrub_bytes_per_second != old->scrub_bytes_per_second) {
        disk_scan_wake(&quorum->disk_scan);
    }
    if (config->anti_entropy_interval_ms != old->anti_entropy_interval_ms) {
        anti_entropy_run_now(&quorum->anti_entropy);
    }
    hint_on_options_changed(&quorum->hints);
    eviction_wake(&quorum->eviction);
    env_leave(&quorum->env);
}

void quorum_note_small_request(struct quorum *quorum)
{
    throttle_on_small_request(&quorum->env);
}

void quorum_set_write_stall(struct quorum *quorum, enum write_stall write_stall)
{
    write_stall_set(&quorum->env, write_stall);
}

void quorum_set_disk_free(struct quorum *quorum, struct now now, uint64_t free_bytes)
{
    env_set_now(&quorum->env, now);
    kept_flushes_on_disk(&quorum->kept, free_bytes);
    size_limits_on_disk(&quorum->eviction.limits, free_bytes);
    eviction_wake(&quorum->eviction);
}

bool quorum_expects_space(struct quorum *quorum)
{
    return size_limits_expect_space(&quorum->eviction.limits);
}

bool quorum_is_out_of_memory(struct quorum *quorum, uint8_t database)
{
    return size_limits_refuse(&quorum->eviction.limits, database);
}

bool quorum_is_near_refusal(struct quorum *quorum, uint64_t bytes)
{
    return size_limits_are_near_refusal(&quorum->eviction.limits, bytes);
}

bool quorum_evicts_for_disk(const struct quorum *quorum, uint16_t member)
{
    return dataset_evicts_for_disk(&quorum->dataset, member);
}

bool quorum_admit_write(struct quorum *quorum, struct now now, uint8_t database, uint64_t bytes,
                        uint64_t running_bytes)
{
    env_set_now(&quorum->env, now);
    return size_limits_admit(&quorum->eviction.limits, database, bytes, running_bytes);
}

void quorum_touch(struct quorum *quorum, struct now now, struct key_use use)
{
    env_set_now(&quorum->env, now);
    access_touch(&quorum->access, use);
}

struct key_access quorum_access(struct quorum *quorum, struct now now, struct bytes key,
                                int64_t written_ms)
{
    env_set_now(&quorum->env, now);
    return access_of(&quorum->access, key, written_ms);
}

void quorum_set_cache_bytes(struct quorum *quorum, uint64_t bytes)
{
    cache_set_limit(&quorum->vnode.store.cache, bytes);
}

uint64_t *quorum_shrinkage(struct quorum *quorum)
{
    return quorum->vnode.store.shrinkage;
}

void quorum_observe_wall_clock(struct quorum *quorum, struct now now, int64_t common_ms)
{
    env_set_now(&quorum->env, now);
    wall_clock_observe(&quorum->env, common_ms);
}

void quorum_start_wall_clock(struct quorum *quorum, struct now now, int64_t stored_ms)
{
    env_set_now(&quorum->env, now);
    wall_clock_start(&quorum->env, stored_ms);
}

void quorum_confirm_wall_clock(struct quorum *quorum, struct now now, int64_t confirmed_ms)
{
    env_set_now(&quorum->env, now);
    wall_clock_confirm(&quorum->env, confirmed_ms);
}

int64_t quorum_confirmed_time_ms(struct quorum *quorum, struct now now)
{
    env_set_now(&quorum->env, now);
    return wall_clock_confirmed_ms(&quorum->env);
}

uint32_t quorum_suspect_waits(const struct quorum *quorum)
{
    return coordinator_suspect_waits(&quorum->coordinator);
}
