#include "tests/sim/faults/aim.h"

#include <string.h>

#include "base/base.h"
#include "tests/sim/faults/swarm.h"

static const uint64_t US = 1000, MS = 1000 * 1000;

static void only_faults(struct swarm *swarm, uint32_t kinds)
{
    for (unsigned i = 0; i < FAULTS_COUNT; i++) {
        swarm->faults[i] = (kinds >> i & 1) != 0;
    }
    swarm->faults_any = true;
    swarm->faults_from_ns = 0;
}

static void only_keys(struct swarm *swarm, enum key_class class, unsigned count)
{
    memset(swarm->keys, 0, sizeof(swarm->keys));
    swarm->keys[class] = count;
    swarm->one_slot = true;
    swarm->odd_percent = swarm->multi_percent = 0;
}

/* Raise the limits, so that requests live long enough to meet the faults. */
static void wide_limits(struct swarm *swarm)
{
    swarm->requests_max = 1000;
    swarm->request_timeout_ms = 1000;
    swarm->peer_queue_max_bytes = 16 << 20;
    swarm->log_small = false;
    swarm->log_partition_max_bytes = 16 << 20;
}

/* Spread `ops` commands from six clients over four seconds. */
static void busy(struct swarm *swarm, unsigned ops)
{
    swarm->clients_count = 6;
    swarm->pipeline_max = 1;
    swarm->ops_max = ops;
    swarm->load_ns = 4000 * MS;
    swarm->think_ns = swarm->load_ns * swarm->clients_count / ops;
    swarm->locality = true;
}

/* Send 600 commands, mostly writes, to a single partition within `load_ms`. */
static void busy_partition(struct swarm *swarm, uint64_t load_ms)
{
    wide_limits(swarm);
    busy(swarm, 600);
    swarm->partitions = 1;
    swarm->load_ns = load_ms * MS;
    swarm->think_ns = swarm->load_ns * swarm->clients_count / swarm->ops_max;
    swarm->write_percent = 60;
}

/* Connections break often and syncs are slower than reconnects, so a replica receives and
 * acknowledges one write twice. */
static void aim_resend(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){3, 3, 1, 3} : (struct shape){4, 4, 2, 3};
    }
    only_keys(swarm, KEY_PLAIN, 2);
    only_faults(swarm, 1U << FAULT_RESET | 1U << FAULT_LINK);
    wide_limits(swarm);
    busy(swarm, 600);
    swarm->faults_gap_ns = (5 + prng_below(prng, 20)) * MS;
    swarm->outage_ns = 100 * MS;
    swarm->net = (struct delay){50 * US, 500 * US, 1, 0};
    swarm->disk_sync = (struct delay){20 * MS, 150 * MS, 1, 0};
    swarm->clock_exchange_ms = 1000;
}

/* With R = 3 and broken links, one replica has a write, another has the version that it replaced,
 * and the coordinator has neither. */
static void aim_holes(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){3, 3, 3, 1} : (struct shape){5, 5, 3, 3};
    }
    only_keys(swarm, KEY_CAUSAL, 1);
    only_faults(swarm, 1U << FAULT_LINK | 1U << FAULT_PARTITION | 1U << FAULT_STALL);
    wide_limits(swarm);
    busy(swarm, 400);
    swarm->write_percent = 50;
    swarm->context_none_percent = 5;
    swarm->context_stale_percent = 0;
    swarm->faults_gap_ns = (20 + prng_below(prng, 100)) * MS;
    swarm->outage_ns = 200 * MS;
    swarm->net = (struct delay){500 * US, 10 * MS, 10, 10};
    swarm->disk_sync = (struct delay){50 * US, 500 * US, 1, 0};
}

/* Wall clocks agree and advance in 50 ms steps, so different nodes pick equal timestamps. */
static void aim_ties(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){3, 3, 2, 2} : (struct shape){5, 5, 3, 3};
    }
    only_keys(swarm, KEY_PLAIN, 2);
    busy(swarm, 800);
    swarm->write_percent = 60;
    swarm->net = (struct delay){2 * MS, 8 * MS, 1, 0};
    swarm->wall_step_ms = 50;
    swarm->wall_spread_ms = swarm->wall_drift_ppm = 0;
    swarm->faults[FAULT_CLOCK] = false;
}

/* Tiny dot logs force a multi-chunk partition transfer after any missed write. Meanwhile both sides
 * crash, old messages arrive late, keys change and disk reads are slow. */
static void aim_logs(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 4) ? (struct shape){4, 4, 2, 3} : (struct shape){3, 3, 2, 2};
    }
    /* A late plain version is hidden by its timestamp, but a late causal version is a sibling. */
    only_keys(swarm, prng_chance(prng, 2) ? KEY_PLAIN : KEY_CAUSAL, 6);
    only_faults(swarm, 1U << FAULT_RESET | 1U << FAULT_STALL | 1U << FAULT_KILL |
                           (prng_chance(prng, 2) ? 1U << FAULT_LINK : 1U << FAULT_POWER));
    wide_limits(swarm);
    busy(swarm, 900);
    swarm->log_small = true;
    swarm->log_partition_max_bytes = 128;
    swarm->transfer_chunk_keys = 1 + (uint32_t)prng_below(prng, 2);
    swarm->write_percent = 70;
    swarm->delete_percent = 30;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (30 + prng_below(prng, 100)) * MS;
    swarm->outage_ns = (20 + prng_below(prng, 200)) * MS;
    swarm->net = (struct delay){200 * US, 5 * MS, 10, 20};
    swarm->disk_read = (struct delay){MS, 30 * MS, 1, 0};
    swarm->disk_sync = (struct delay){50 * US, MS, 1, 0};
    swarm->cache_bytes = 0;
    swarm->disk_miss_percent = 100;
    swarm->slow_reads = true;
    swarm->clock_exchange_ms = 50;
}

/* Connections break constantly while the version vectors of many partitions are in flight. */
static void aim_clocks(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){3, 3, 2, 2} : (struct shape){5, 3, 2, 2};
    }
    swarm->one_slot = false;
    swarm->partitions = 16;
    only_faults(swarm, 1U << FAULT_RESET | 1U << FAULT_HALF_OPEN);
    wide_limits(swarm);
    busy(swarm, 300);
    swarm->load_ns = 2000 * MS;
    swarm->faults_gap_ns = (5 + prng_below(prng, 30)) * MS;
    swarm->outage_ns = 50 * MS;
    swarm->net = (struct delay){MS, 40 * MS, 1, 0};
    swarm->clock_exchange_ms = 50;
}

static void aim_crash(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    (void)any_shape;
    only_faults(swarm, 1U << FAULT_KILL | 1U << FAULT_POWER | 1U << FAULT_POWER_ALL |
                           1U << FAULT_DISK_SLOW);
    wide_limits(swarm);
    busy(swarm, 500);
    swarm->down_max = swarm->shape.nodes;
    swarm->faults_gap_ns = (50 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = 50 * MS;
    swarm->disk_sync = (struct delay){MS, 30 * MS, 1, 0};
    swarm->clock_exchange_ms = 50;
}

/* All nodes repeatedly lose power at once, while syncs are slow and most commands are reads. */
static void aim_blackout(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape = (struct shape){3, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 1 + (unsigned)prng_below(prng, 2));
    only_faults(swarm, 1U << FAULT_POWER_ALL | 1U << FAULT_POWER);
    wide_limits(swarm);
    busy(swarm, 800);
    swarm->write_percent = 30;
    swarm->delete_percent = 20;
    swarm->down_max = swarm->shape.nodes;
    swarm->faults_gap_ns = (60 + prng_below(prng, 100)) * MS;
    swarm->outage_ns = 5 * MS;
    swarm->net = (struct delay){50 * US, 500 * US, 1, 0};
    swarm->disk_sync = (struct delay){2 * MS, 40 * MS, 1, 0};
    swarm->clock_exchange_ms = 50;
}

/* Processes die and restart before the replicas have synced their earlier requests. */
static void aim_restart(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape = (struct shape){3, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 1);
    swarm->keys[KEY_CAUSAL] = swarm->keys[KEY_QUORUM] = 1;
    only_faults(swarm, 1U << FAULT_KILL | 1U << FAULT_DISK_SLOW);
    wide_limits(swarm);
    busy(swarm, 900);
    swarm->write_percent = 70;
    swarm->context_none_percent = 60;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (20 + prng_below(prng, 80)) * MS;
    swarm->outage_ns = 5 * MS;
    swarm->net = (struct delay){50 * US, 500 * US, 1, 0};
    swarm->disk_sync = (struct delay){MS, 10 * MS, 30, 5};
    swarm->disk_read = (struct delay){10 * US, 100 * US, 1, 0};
    swarm->slow_reads = false;
}

/* Deletes race with writes, and replicas miss some of each. */
static void aim_deletes(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){3, 3, 2, 2} : (struct shape){5, 5, 3, 3};
    }
    only_keys(swarm, KEY_PLAIN, 2);
    swarm->keys[KEY_CAUSAL] = 1;
    only_faults(swarm, 1U << FAULT_LINK | 1U << FAULT_PARTITION | 1U << FAULT_RESET);
    wide_limits(swarm);
    busy(swarm, 500);
    swarm->write_percent = 60;
    swarm->delete_percent = 45;
    swarm->faults_gap_ns = (20 + prng_below(prng, 100)) * MS;
    swarm->outage_ns = 200 * MS;
    swarm->net = (struct delay){200 * US, 5 * MS, 10, 20};
}

static void aim_unreadable(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    (void)any_shape;
    only_faults(swarm, 1U << FAULT_DISK_READ | (uint32_t)prng_below(prng, 2) << FAULT_KILL);
    wide_limits(swarm);
    busy(swarm, 400);
    swarm->down_max = 1;
    swarm->faults_gap_ns = (50 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = 100 * MS;
    swarm->cache_bytes = 0;
    swarm->disk_miss_percent = 50;
    /* Frequent new keys and long loop iterations create keys during the startup key count. */
    swarm->keys[KEY_QUORUM] = 1;
    swarm->keys[KEY_EXPIRY] = 0;
    swarm->once_max = 300;
    swarm->turn_ns = 5 * MS;
    swarm->turn_events_max = 30;
}

static void aim_expiry(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    (void)any_shape;
    only_keys(swarm, KEY_EXPIRY, 2);
    only_faults(swarm, 1U << FAULT_LINK | 1U << FAULT_PARTITION | 1U << FAULT_RESET);
    wide_limits(swarm);
    busy(swarm, 300);
    swarm->faults_gap_ns = (50 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = 300 * MS;
    swarm->wall_spread_ms = 5;
    swarm->wall_drift_ppm = 50;
}

static void aim_sloppy(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{5, 3, 2, 2}, {4, 3, 2, 2}, {5, 3, 1, 3}, {7, 3, 2, 2}};
    if (any_shape || swarm->shape.nodes <= swarm->shape.n) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    only_keys(swarm, KEY_SLOPPY, 3);
    swarm->keys[KEY_PLAIN] = 1;
    only_faults(swarm, 1U << FAULT_KILL | 1U << FAULT_POWER | 1U << FAULT_PARTITION |
                           1U << FAULT_LINK | (uint32_t)prng_below(prng, 2) << FAULT_STOP);
    wide_limits(swarm);
    busy(swarm, 500);
    swarm->write_percent = 70;
    swarm->delete_percent = (unsigned)(prng_chance(prng, 2) ? 45 : 10);
    swarm->once_max = 120;
    swarm->down_max = 2 + (unsigned)prng_below(prng, 2);
    swarm->faults_gap_ns = (50 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = 500 * MS;
    swarm->wall_spread_ms = 5;
    swarm->disk_sync = (struct delay){MS, 30 * MS, 1, 0};
    swarm->clock_exchange_ms = 50;
}

/* Replica sets change faster than the nodes learn of the changes. */
static void aim_moves(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 3) ? (struct shape){4, 3, 2, 2} : (struct shape){5, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 2);
    only_faults(swarm, 1U << FAULT_LINK | 1U << FAULT_PARTITION |
                           (uint32_t)prng_below(prng, 2) << FAULT_KILL |
                           (uint32_t)prng_below(prng, 2) << FAULT_STALL);
    wide_limits(swarm);
    busy(swarm, 800);
    swarm->partitions = 1;
    swarm->write_percent = 50;
    swarm->delete_percent = (unsigned)(prng_chance(prng, 2) ? 40 : 10);
    swarm->down_max = 1;
    swarm->faults_gap_ns = (20 + prng_below(prng, 100)) * MS;
    swarm->outage_ns = 100 * MS;
    swarm->net = (struct delay){200 * US, 5 * MS, 10, 20};
    swarm->disk_sync = (struct delay){50 * US, MS, 1, 0};
    swarm->clock_exchange_ms = 50;
    swarm->moves_gap_ns = (5 + prng_below(prng, 20)) * MS;
}

/* Links break and stall constantly in a cluster with fallbacks, which strict writes must not
 * count. */
static void aim_strict(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape || swarm->shape.nodes <= swarm->shape.n) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){5, 3, 1, 3} : (struct shape){5, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 1);
    only_faults(swarm, 1U << FAULT_PARTITION | 1U << FAULT_LINK | 1U << FAULT_STALL);
    wide_limits(swarm);
    busy(swarm, 900);
    swarm->write_percent = 50;
    swarm->delete_percent = 10;
    swarm->raised_percent = 0;
    swarm->faults_gap_ns = (20 + prng_below(prng, 60)) * MS;
    swarm->outage_ns = 100 * MS;
    swarm->net = (struct delay){MS, 20 * MS, 10, 10};
    swarm->disk_sync = (struct delay){50 * US, 500 * US, 1, 0};
    swarm->peer_alive_ms = 600;
}

/* Disks lose a long run of synced commits, so they hold values that were deleted long ago. */
static void aim_old(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape = (struct shape){3, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 8);
    only_faults(swarm, 1U << FAULT_FORGET);
    wide_limits(swarm);
    busy(swarm, 600);
    swarm->write_percent = 80;
    swarm->delete_percent = 50;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (300 + prng_below(prng, 400)) * MS;
    swarm->outage_ns = 20 * MS;
    swarm->clock_exchange_ms = 20;
}

/* Disks lose synced data, one at a time, during a write-heavy workload. */
static void aim_forget(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 4) ? (struct shape){5, 5, 3, 3} : (struct shape){3, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 2);
    swarm->keys[KEY_CAUSAL] = 1;
    only_faults(swarm, 1U << FAULT_FORGET | 1U << FAULT_STOP |
                           (prng_chance(prng, 2) ? 1U << FAULT_LINK : 0));
    wide_limits(swarm);
    busy(swarm, 900);
    swarm->write_percent = 60;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (100 + prng_below(prng, 400)) * MS;
    swarm->outage_ns = 50 * MS;
    swarm->clock_exchange_ms = 50;
}

/* Disk reads fail during partition transfers, and the cache is disabled. */
static void aim_rot(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    aim_forget(swarm, prng, any_shape);
    only_faults(swarm, 1U << FAULT_FORGET | 1U << FAULT_DISK_READ);
    swarm->keys[KEY_PLAIN] = 6;
    swarm->faults_gap_ns = (20 + prng_below(prng, 60)) * MS;
    swarm->outage_ns = 200 * MS;
    swarm->cache_bytes = 0;
    swarm->disk_miss_percent = 50;
}

/* Nodes join and leave in addition to the generated faults. */
static void aim_members(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{4, 3, 2, 2}, {5, 3, 2, 2}, {4, 3, 1, 3}, {6, 5, 3, 3}};
    if (any_shape) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    swarm->late = swarm->shape.nodes > 1 ? 1 + (unsigned)prng_below(prng, 2) : 0;
    swarm->late = MIN(swarm->late, swarm->shape.nodes - 1);
    swarm->leavers = swarm->shape.nodes > swarm->shape.n ? (unsigned)prng_below(prng, 2) : 0;
    swarm->faults[FAULT_FORGET] = swarm->faults_any && prng_chance(prng, 3);
    if (swarm->shape.nodes - swarm->late == 1) {
        /* A sole initial member would need `ringfort join` after data loss. */
        swarm->faults[FAULT_FORGET] = false;
    }
    swarm->faults[FAULT_ROT] = swarm->faults[FAULT_ROT] && !swarm->faults[FAULT_FORGET];
}

static void aim_count(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape = (struct shape){3, 3, 2, 2};
    }
    only_keys(swarm, KEY_COUNTER, 2);
    only_faults(swarm, 1U << FAULT_KILL | 1U << FAULT_LINK | 1U << FAULT_PARTITION |
                           (uint32_t)prng_below(prng, 2) << FAULT_POWER |
                           (uint32_t)prng_below(prng, 2) << FAULT_STOP);
    wide_limits(swarm);
    busy(swarm, 500);
    swarm->write_percent = 70;
    swarm->delete_percent = 20;
    swarm->touch_percent = (unsigned)prng_below(prng, 2) * 15;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (50 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = 100 * MS;
    swarm->wall_spread_ms = 5;
}

/* Clients pipeline commands for one key, so that waiting commands are coalesced. */
static void aim_pipeline(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    aim_count(swarm, prng, any_shape);
    only_keys(swarm, prng_chance(prng, 2) ? KEY_COUNTER : KEY_PLAIN, 1);
    swarm->pipeline_max = 12;
    swarm->client_pipeline_max = 1000;
    swarm->clients_count = 3;
    swarm->delete_percent = 5;
    swarm->think_ns = 1 * MS;
    swarm->net = (struct delay){500 * US, 5 * MS, 10, 10};
}

/* Replicas are rebuilt after repeated corruption or data loss, during partial writes and handoffs.
 * Most keys are causal, because only a causal write knows which versions it replaced. */
static void aim_heal(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{3, 3, 2, 2}, {4, 3, 2, 2}, {5, 5, 3, 3}, {4, 4, 2, 3}};
    if (any_shape) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    bool flush = prng_chance(prng, 4); /* FLUSHDB needs keys whose checker allows deletes. */
    only_keys(swarm, flush ? KEY_PLAIN : KEY_CAUSAL, 1 + (unsigned)prng_below(prng, 3));
    /* One command must be able to name all keys. */
    swarm->keys[KEY_PLAIN] += (unsigned)prng_below(prng, 2);
    swarm->keys[KEY_COUNTER] = !flush && prng_chance(prng, 4);
    swarm->flush_percent = flush ? 5 : 0;
    swarm->touch_percent = prng_chance(prng, 2) ? 25 : 0;
    only_faults(swarm, 1U << (prng_chance(prng, 5) ? FAULT_FORGET : FAULT_ROT) |
                           1U << FAULT_PARTITION | 1U << FAULT_LINK |
                           (uint32_t)prng_below(prng, 2) << FAULT_KILL |
                           (uint32_t)prng_below(prng, 2) << FAULT_RESET |
                           (uint32_t)prng_below(prng, 2) << FAULT_STALL);
    busy_partition(swarm, 15000);
    swarm->delete_percent = (unsigned)(prng_chance(prng, 2) ? 40 : 10);
    swarm->log_small = prng_chance(prng, 4);
    swarm->log_partition_max_bytes = swarm->log_small ? 256 : swarm->log_partition_max_bytes;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (20 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = (50 + prng_below(prng, 300)) * MS;
    swarm->net = (struct delay){200 * US, 5 * MS, 10, 20};
    swarm->cache_bytes = prng_chance(prng, 2) ? 0 : swarm->cache_bytes;
    swarm->clock_exchange_ms = 50;
    swarm->moves_gap_ns = prng_chance(prng, 2) ? (100 + prng_below(prng, 1000)) * MS : 0;
}

/* A disk silently loses records, and restarts clear the caches that could reveal the loss. */
static void aim_vanish(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape = (struct shape){3, 3, 2, 2};
    }
    only_keys(swarm, KEY_PLAIN, 8);
    swarm->keys[KEY_CAUSAL] = 4;
    only_faults(swarm, 1U << FAULT_VANISH | 1U << FAULT_KILL);
    wide_limits(swarm);
    busy(swarm, 300);
    swarm->down_max = 1;
    swarm->faults_gap_ns = (100 + prng_below(prng, 400)) * MS;
    swarm->outage_ns = 50 * MS;
    swarm->clock_exchange_ms = 200;
}

/* Restarts and partitions let the original and the clone reach different nodes. */
static void aim_clone(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{3, 3, 2, 2}, {5, 3, 2, 2}, {5, 5, 3, 3}};
    if (any_shape) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    only_faults(swarm, 1U << FAULT_CLONE | 1U << FAULT_KILL |
                           (uint32_t)prng_below(prng, 2) << FAULT_PARTITION |
                           (uint32_t)prng_below(prng, 2) << FAULT_LINK |
                           (uint32_t)prng_below(prng, 2) << FAULT_PAUSE |
                           (uint32_t)prng_below(prng, 2) << FAULT_STOP);
    wide_limits(swarm);
    busy(swarm, 300);
    swarm->faults_gap_ns = (100 + prng_below(prng, 400)) * MS;
    swarm->outage_ns = (50 + prng_below(prng, 1000)) * MS;
}

/* Almost no causal write has a context, so a key gets more siblings than a context can name. */
static void aim_siblings(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    if (any_shape) {
        swarm->shape =
            prng_chance(prng, 2) ? (struct shape){3, 3, 2, 2} : (struct shape){5, 3, 2, 2};
    }
    only_keys(swarm, KEY_CAUSAL, 1);
    only_faults(swarm, 1U << FAULT_LINK | (uint32_t)prng_below(prng, 2) << FAULT_KILL |
                           (uint32_t)prng_below(prng, 2) << FAULT_POWER |
                           (uint32_t)prng_below(prng, 2) << FAULT_PARTITION);
    wide_limits(swarm);
    busy(swarm, 300);
    swarm->siblings_max = 64;
    swarm->write_percent = 60;
    swarm->delete_percent = 0;
    swarm->context_none_percent = 99;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (50 + prng_below(prng, 400)) * MS;
    swarm->outage_ns = 200 * MS;
}

/* Large values are written and fetched while nodes die, disks fill up or fail, and connections
 * break. */
static void aim_large(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{3, 3, 2, 2}, {5, 3, 2, 2}, {2, 2, 2, 1}, {4, 4, 2, 3}};
    if (any_shape) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    only_faults(swarm, 0);
    for (unsigned i = 0; i < FAULT_CLOCK; i++) {
        swarm->faults[i] = prng_chance(prng, 3);
    }
    swarm->faults[FAULT_DISK_READ] = prng_chance(prng, 2);
    swarm->faults[FAULT_DISK_SLOW] = prng_chance(prng, 2);
    swarm->faults[FAULT_CLIENT] = prng_chance(prng, 2);
    wide_limits(swarm);
    busy(swarm, 300);
    swarm->write_percent = 50;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (30 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = (20 + prng_below(prng, 500)) * MS;
    swarm->value_big_one_in = 3;
}

/* Repeated power failures leave enough time for actor GC, which then meets data loss, late hints
 * and broken links. */
static void aim_retire(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{3, 3, 2, 2}, {5, 3, 2, 2}, {4, 4, 2, 3}, {4, 3, 2, 2}};
    if (any_shape) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    only_keys(swarm, KEY_PLAIN, 2);
    swarm->keys[KEY_CAUSAL] = 1;
    swarm->keys[KEY_COUNTER] = (unsigned)prng_below(prng, 2);
    swarm->keys[KEY_SLOPPY] = swarm->shape.nodes > swarm->shape.n;
    only_faults(swarm, 1U << FAULT_POWER | (uint32_t)prng_below(prng, 2) << FAULT_LINK |
                           (uint32_t)prng_below(prng, 2) << FAULT_FORGET |
                           (uint32_t)prng_below(prng, 2) << FAULT_DISK_SLOW);
    busy_partition(swarm, 30000);
    swarm->delete_percent = 30;
    swarm->down_max = 1;
    swarm->faults_gap_ns = (300 + prng_below(prng, 2000)) * MS;
    swarm->outage_ns = (20 + prng_below(prng, 200)) * MS;
    swarm->clock_exchange_ms = 50;
}

static void aim_msets(struct swarm *swarm, struct prng *prng, bool any_shape)
{
    static const struct shape SHAPES[] = {{3, 3, 2, 2}, {5, 3, 2, 2}, {4, 3, 2, 2}, {5, 3, 1, 3}};
    if (any_shape) {
        swarm->shape = SHAPES[prng_below(prng, ARRAY_COUNT(SHAPES))];
    }
    only_keys(swarm, KEY_PLAIN, 3);
    swarm->keys[prng_chance(prng, 2) ? KEY_QUORUM : KEY_SLOPPY] = 2;
    only_faults(swarm, 1U << FAULT_LINK | (uint32_t)prng_below(prng, 2) << FAULT_PARTITION |
                           (uint32_t)prng_below(prng, 2) << FAULT_KILL |
                           (uint32_t)prng_below(prng, 2) << FAULT_PAUSE |
                           (uint32_t)prng_below(prng, 2) << FAULT_CLOCK);
    wide_limits(swarm);
    busy(swarm, 500);
    swarm->one_slot = prng_chance(prng, 2);
    swarm->multi_percent = 60;
    swarm->write_percent = 70;
    swarm->delete_percent = (unsigned)(prng_chance(prng, 2) ? 40 : 5);
    swarm->down_max = 1;
    swarm->faults_gap_ns = (20 + prng_below(prng, 200)) * MS;
    swarm->outage_ns = (50 + prng_below(prng, 1000)) * MS;
    swarm->clock_exchange_ms = 50;
    swarm->moves_gap_ns = prng_chance(prng, 3) ? (20 + prng_below(prng, 100)) * MS : 0;
}

static const struct {
    const char *word;
    void (*apply)(struct swarm *swarm, struct prng *prng, bool any_shape);
} AIMS[AIMS_COUNT] = {
    [AIM_DRAWN] = {"drawn", NULL},
    [AIM_RESEND] = {"resend", aim_resend},
    [AIM_HOLES] = {"holes", aim_holes},
    [AIM_TIES] = {"ties", aim_ties},
    [AIM_LOGS] = {"logs", aim_logs},
    [AIM_CLOCKS] = {"clocks", aim_clocks},
    [AIM_CRASH] = {"crash", aim_crash},
    [AIM_BLACKOUT] = {"blackout", aim_blackout},
    [AIM_RESTART] = {"restart", aim_restart},
    [AIM_DELETES] = {"deletes", aim_deletes},
    [AIM_UNREADABLE] = {"unreadable", aim_unreadable},
    [AIM_EXPIRY] = {"expiry", aim_expiry},
    [AIM_SLOPPY] = {"sloppy", aim_sloppy},
    [AIM_MOVES] = {"moves", aim_moves},
    [AIM_STRICT] = {"strict", aim_strict},
    [AIM_FORGET] = {"forget", aim_forget},
    [AIM_OLD] = {"old", aim_old},
    [AIM_ROT] = {"rot", aim_rot},
    [AIM_MEMBERS] = {"members", aim_members},
    [AIM_COUNT] = {"count", aim_count},
    [AIM_HEAL] = {"heal", aim_heal},
    [AIM_VANISH] = {"vanish", aim_vanish},
    [AIM_CLONE] = {"clone", aim_clone},
    [AIM_PIPELINE] = {"pipeline", aim_pipeline},
    [AIM_SIBLINGS] = {"siblings", aim_siblings},
    [AIM_LARGE] = {"large", aim_large},
    [AIM_RETIRE] = {"retire", aim_retire},
    [AIM_MSETS] = {"msets", aim_msets},
};

const char *aim_word(enum aim aim)
{
    ASSERT(aim < AIMS_COUNT);
    return AIMS[aim].word;
}

enum aim aim_of(const char *word)
{
    enum aim aim = AIM_DRAWN;
    while (aim < AIMS_COUNT && strcmp(word, AIMS[aim].word) != 0) {
        aim++;
    }
    return aim;
}

void aim_apply(enum aim aim, struct swarm *swarm, struct prng *prng, bool any_shape)
{
    ASSERT(aim < AIMS_COUNT);
    if (AIMS[aim].apply != NULL) {
        AIMS[aim].apply(swarm, prng, any_shape);
    }
}
