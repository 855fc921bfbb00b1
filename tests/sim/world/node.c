#include "tests/sim/world/node.h"

#include "base/mutant.h"
#include "keyspace/keyspace.h"
#include "node/env/commit_queue.h"
#include "node/wiring.h"
#include "ring/region.h"
#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/replicas_step.h"
#include "tests/sim/check/catch_up.h"
#include "tests/sim/check/hot_keys.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/restart.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

static const int64_t WALL_START_MS = 1750000000000; /* An arbitrary day in 2025. */

struct sim_node_events {
    struct sim *sim;
    unsigned index;
    struct sim_event timer, turn, start, stats;
};

bool node_is_up(const struct sim *sim, unsigned index)
{
    return sim->nodes[index].state != MACHINE_DOWN;
}

uint64_t node_ready_ns(const struct sim *sim, unsigned index)
{
    return MAX(sim->nodes[index].paused_until_ns, sim->now_ns);
}

int64_t node_wall_ms(const struct sim *sim, unsigned index)
{
    const struct sim_node *node = &sim->nodes[index];
    int64_t at_us = (int64_t)(sim->now_ns / 1000);
    int64_t passed_ms = (at_us + at_us * node->wall_ppm / 1000000) / 1000;
    passed_ms -= passed_ms % sim->swarm.wall_step_ms;
    return WALL_START_MS + passed_ms + node->wall_offset_ms;
}

int64_t wall_lowest_ms(const struct sim *sim, uint64_t at_ns)
{
    return WALL_START_MS + (int64_t)(at_ns / 1000000) + sim->wall_low_ms;
}

/* Track the range of wall clock errors, which bounds the allowed inaccuracy of expiry. */
static void note_wall(struct sim *sim, int64_t wall_ms)
{
    int64_t error_ms = wall_ms - WALL_START_MS - (int64_t)(sim->now_ns / 1000000);
    sim->wall_low_ms = MIN(sim->wall_low_ms, error_ms);
    sim->wall_high_ms = MAX(sim->wall_high_ms, error_ms);
}

uint64_t node_mono_ns(const struct sim *sim, const struct sim_node *node)
{
    uint64_t elapsed = sim->now_ns - node->boot_at_ns;
    return node->mono_base_ns + elapsed * (uint64_t)(1000000 + node->mono_ppm) / 1000000;
}

/* Return the virtual time at which the node's monotonic clock reaches `mono_ns`. */
static uint64_t node_virtual_ns(const struct sim_node *node, uint64_t mono_ns)
{
    uint64_t rate = (uint64_t)(1000000 + node->mono_ppm);
    uint64_t elapsed = mono_ns <= node->mono_base_ns ? 0 : mono_ns - node->mono_base_ns;
    return node->boot_at_ns + (elapsed / rate) * 1000000 +
           (elapsed % rate * 1000000 + rate - 1) / rate;
}

/* In most runs, entries leave the tails of the dot logs at once, so that pulls read the archive. A
 * small log has either no archive or one that overflows. */
static void set_log_limits(const struct swarm *swarm, struct options *options)
{
    static const uint64_t TAIL_BYTES[] = {64, 512, 16 << 20};
    uint64_t bytes = swarm->log_bytes * swarm->partitions;

    if (swarm->log_small) {
        options->log_max_bytes = swarm->seed % 2 == 0 ? 0 : bytes / 2;
        options->log_tail_bytes = bytes - options->log_max_bytes;
    } else {
        options->log_max_bytes = bytes;
        options->log_tail_bytes = TAIL_BYTES[swarm->seed % ARRAY_COUNT(TAIL_BYTES)];
    }
}

/* -- Node options. */

static void set_regions(const struct sim *sim, struct options *options)
{
    const struct layout *layout = &sim->swarm.layout;

    regions_counts(sim, layout->count - (layout->change == LAYOUT_ADDS_REGION), &options->regions);
    options->n = region_counts_total(&options->regions);
    options->r = options->w = region_counts_quorum(&options->regions);
    options->databases[sim->swarm.convergent_database].scope = DATABASE_SCOPE_REGION;
}

static void set_databases(const struct swarm *swarm, struct options *options)
{
    struct options_database *quorum = &options->databases[swarm->quorum_database];

    quorum->consistency_set = true;
    quorum->consistency = CONSISTENCY_QUORUM;
    if (swarm->convergent_clients > 0) {
        options->databases[swarm->convergent_database] = *quorum;
    }
    if (swarm->has_hot_keys) {
        options->databases[HOT_KEYS_QUORUM_DATABASE] = *quorum;
    }
}

static void options_of(const struct sim *sim, const struct sim_node *node, struct options *options)
{
    const struct swarm *swarm = &sim->swarm;
    *options = *sim->options;
    unsigned initial = swarm->shape.nodes - swarm->late;
    /* A node that joined later gets no initial-members. */
    options->members_count =
        clone_member(sim, node->index) < initial && node->configuration.size == 0 ? initial : 0;
    for (unsigned i = 0; i < options->members_count; i++) {
        struct options_member *member = &options->members[i];
        memset(member, 0, sizeof(*member));
        (void)snprintf(member->name, sizeof(member->name), "%s", sim->nodes[i].name);
        (void)snprintf(member->address, sizeof(member->address), "%s", sim->nodes[i].address);
        member->weight = 1;
    }
    (void)snprintf(options->node_name, sizeof(options->node_name), "%s",
                   sim->nodes[clone_member(sim, node->index)].name);
    (void)snprintf(options->peer_listen, sizeof(options->peer_listen), "%s", node->address);
    (void)snprintf(options->client_listen, sizeof(options->client_listen), "10.0.0.%u:6379",
                   node->index + 1);
    (void)snprintf(options->cluster_listen, sizeof(options->cluster_listen), "10.0.0.%u:6380",
                   node->index + 1);
    options->allow_open = ALLOW_OPEN_YES;
    options->partitions = swarm->partitions;
    options->n = swarm->shape.n;
    options->r = swarm->shape.r;
    options->w = swarm->shape.w;
    options->sync = swarm->sync;
    set_databases(swarm, options);
    regions_rack(sim, node->index, options->rack, sizeof(options->rack));
    for (unsigned i = 0; i < options->members_count; i++) {
        regions_rack(sim, i, options->members[i].rack, sizeof(options->members[i].rack));
    }
    if (swarm->layout.count > 0) {
        set_regions(sim, options);
    }
    if (swarm->changes_racks) {
        struct prng prng;
        prng_init(&prng, swarm->seed ^ node->boots << 32 ^ (uint64_t)node->index << 56);
        unsigned rack = (unsigned)prng_below(&prng, 5);
        if (rack > 0) { /* A node without the option keeps its rack. */
            (void)snprintf(options->rack, sizeof(options->rack), "r%u", rack);
        }
    }
    evictions_configure(sim, options);
    options->request_timeout_ms = swarm->request_timeout_ms;
    options->anti_entropy_interval_ms = swarm->anti_entropy_interval_ms;
    options->hedge_ms = swarm->hedge_ms;
    options->actor_gc_threshold = swarm->actor_gc_threshold;
    options->peer_alive_ms = swarm->peer_alive_ms;
    options->requests_max = swarm->requests_max;
    options->siblings_max = swarm->siblings_max;
    options->client_pipeline_max = swarm->client_pipeline_max;
    options->peer_queue_max_bytes = swarm->peer_queue_max_bytes;
    set_log_limits(swarm, options);
    options->transfer_chunk_keys = swarm->transfer_chunk_keys;
    if (swarm->faults[FAULT_CORRUPTION] || swarm->faults[FAULT_SILENT_LOSS]) {
        options->scrub_period_s = 1;
    }
    if (swarm->reverts_records) { /* Guarantee 6 excludes digest reads of an outdated value. */
        options->digest_reads = false;
    }
    options->cache_bytes = swarm->cache_bytes;
    if (swarm->seed % 3 != 0) { /* A checkpoint follows 8 or 64 commits. */
        options->write_buffer_bytes = swarm->seed % 3 == 1 ? 16 * 1024 : 128 * 1024;
    }
    options->hint_bytes_max = swarm->hint_bytes_max;
    if (swarm->has_hot_keys) {
        options->large_value_bytes = HOT_KEYS_LARGE_BYTES;
    }
    if (swarm->collection_percent > 0) { /* Short strings then have many pages. */
        options->large_value_bytes = swarm->seed % 2 == 0 ? 4 * 1024 : 24 * 1024;
    }
    if (swarm->seed % 5 >= 3) { /* All strings are then stored separately. */
        options->separate_value_min_bytes = 1;
    }
    if (swarm->secret) {
        options->secret_size = 32;
        memset(options->secret, 0x5a, options->secret_size);
    }
}

/* -- Effects. */

/* Limit on consecutive timers that are due at once. A transfer with small chunks needs one per
 * key. */
enum { TIMERS_OVERDUE_MAX = 256, SHORTAGE_MS = 1500 };

enum ending { PROCESS_CONTINUES, DISK_FAILED, STOPPED, PROCESS_REJOINS, FATAL };

static enum ending execute_effect(struct sim *sim, struct sim_node *node,
                                  const struct effect *effect)
{
    switch (effect->type) {
    case EFFECT_PEER_SEND:
        catch_up_on_send(sim, node->index, effect->peer_send.id, effect->peer_send.bytes);
        net_send(sim, effect->peer_send.id, effect->peer_send.bytes);
        break;
    case EFFECT_CLIENT_SEND:
        net_send(sim, effect->client_send.id, effect->client_send.bytes);
        break;
    case EFFECT_CLIENT_CLOSE:
        net_close(sim, effect->client_close.id);
        break;
    case EFFECT_PEER_CLOSE:
        net_close(sim, effect->peer_close.id);
        break;
    case EFFECT_CLIENT_PAUSE:
        sim_mark(sim, MARK_CLIENT_PAUSED);
        net_pause(sim, effect->client_pause.id, effect->client_pause.paused);
        break;
    case EFFECT_PEER_DIAL:
        net_dial(sim, node->index, effect->peer_dial.member, effect->peer_dial.address);
        break;
    case EFFECT_PEER_UDP:
        net_datagram(sim, node->index, effect->peer_udp.address, effect->peer_udp.bytes);
        break;
    case EFFECT_DISK_READ:
        disk_read(sim, node->index, &effect->disk_read);
        break;
    case EFFECT_DISK_SCAN:
        disk_scan(sim, node->index, &effect->disk_scan);
        break;
    case EFFECT_DISK_PUT:
        disk_put(sim, node->index, &effect->disk_put);
        if (bytes_equal(effect->disk_put.key, BYTES_LITERAL(NODE_CONFIGURATION_RECORD))) {
            members_on_configuration(sim, node->index, effect->disk_put.value);
        }
        invariants_on_put(sim, node->index, &effect->disk_put);
        break;
    case EFFECT_DISK_DELETE:
        disk_delete(sim, node->index, &effect->disk_delete);
        invariants_on_delete(sim, node->index, &effect->disk_delete);
        break;
    case EFFECT_DISK_COMMIT:
        if (!disk_commit(sim, node->index, &effect->disk_commit)) {
            return DISK_FAILED;
        }
        break;
    case EFFECT_DISK_CORRUPT:
        return FATAL; /* The simulated disk never has this kind of corruption. */
    case EFFECT_DISK_COMPACT:
    case EFFECT_DISK_SNAPSHOT: /* No simulated client takes a snapshot. */
    case EFFECT_LOG:
    case EFFECT_TRACE:
    case EFFECT_HTTP_RESPONSE:
    case EFFECT_PEER_LISTEN: /* A simulated node is always listening. */
        break;
    case EFFECT_STOPPED:
        return STOPPED;
    case EFFECT_REJOIN:
        return PROCESS_REJOINS;
    case EFFECT_FATAL:
        return FATAL;
    }
    return PROCESS_CONTINUES;
}

/* Return whether the current loop iteration continues, so that new writes join its batch. */
static bool turn_is_open(const struct sim *sim, const struct sim_node *node)
{
    return node->turn_open && (node->turn_writes || sim->now_ns < node->turn_ns);
}

/* Clean up after the process has exited for any reason. */
static void process_end(struct sim *sim, struct sim_node *node, bool power)
{
    struct sim_node_events *events = node->events;
    invariants_on_end(sim, node->index);
    node_free(node->core);
    node->core = NULL;
    node->has_recovered = false;
    node->state = MACHINE_DOWN;
    /* The real I/O layer closes the iteration's commit before it sends anything, but the simulator
     * sends at once. An exit within an iteration therefore stands for one just after its end. */
    if (node->turn_writes) {
        disk_note_batch_closed(sim, node->index);
    }
    bool loses_marker = turn_is_open(sim, node) || sim->now_ns / 1000 % 2 == 0;
    if (data_loss_has_unsynced(sim, node->index)) {
        power = power && data_loss_allows_power_loss(sim, node->index);
        loses_marker = power; /* After a kill, data_loss_check allows no rebuild. */
        if (power) {
            data_loss_on_reboot(sim, node->index);
        }
    }
    if (loses_marker) {
        disk_clear_shared_marker(sim, node->index);
    }
    refusals_on_fault(sim, node->index, node->index, sim->now_ns);
    node->turn_open = node->turn_writes = false;
    node->paused_until_ns = 0;
    node->deadline_ns = UINT64_MAX;
    sim_cancel(sim, &events->timer);
    sim_cancel(sim, &events->turn);
    sim_cancel(sim, &events->stats);
    net_node_gone(sim, node->index, power && prng_chance(&sim->prng, 2));
    disk_node_gone(sim, node->index, power);
    trace_mix(&sim->trace, node->index, sim->now_ns);
}

static void on_ending(struct sim *sim, struct sim_node *node, enum ending ending, const char *text)
{
    switch (ending) {
    case PROCESS_CONTINUES:
        return;
    case DISK_FAILED:
        sim_mark(sim, MARK_COMMIT_ERROR);
        trace_line(&sim->trace, sim->now_ns, "%s: disk failed, process ends", node->name);
        process_end(sim, node, true);
        break;
    case STOPPED:
        node->left = member_has_left(sim, node->index);
        sim_mark(sim, MARK_STOP);
        trace_line(&sim->trace, sim->now_ns, "%s: stopped", node->name);
        disk_write_all(sim, node->index);
        disk_close(sim, node->index);
        /* A graceful shutdown must survive a power failure. */
        process_end(sim, node, prng_chance(&sim->prng, 2));
        break;
    case PROCESS_REJOINS:
        member_rejoins(sim, node->index, text);
        disk_write_all(sim, node->index);
        process_end(sim, node, false);
        node_start_after(sim, node->index, 1000 * 1000); /* The program restarts itself. */
        return;
    case FATAL:
        /* The node's store records its removal. */
        node->left = strstr(text, "has left this cluster") != NULL;
        if (!node->left && !invariants_may_be_fatal(sim, node->index)) {
            sim_fail(sim, CHECK_FATAL, "%s: %s", node->name, text);
        }
        disk_write_all(sim, node->index);
        process_end(sim, node, false);
        break;
    }
    /* A graceful stop can outlast the faults, and its outage must not. */
    uint64_t outage_ns = around(&sim->prng, sim->swarm.outage_ns);
    node_start_after(sim, node->index,
                     sim->faults_ended ? MIN(outage_ns, (uint64_t)1000 * 1000 * 1000) : outage_ns);
}

bool node_has_read_store(const struct sim *sim, unsigned index)
{
    enum node_state state = sim->nodes[index].core->env.state;

    return state >= NODE_IDENTIFYING && state != NODE_STOPPED;
}

void node_disk_failed(struct sim *sim, unsigned index)
{
    on_ending(sim, &sim->nodes[index], DISK_FAILED, NULL);
}

static void set_deadline(struct sim *sim, struct sim_node *node, uint64_t deadline_ns)
{
    if (deadline_ns == node->deadline_ns) {
        return;
    }
    node->deadline_ns = deadline_ns;
    if (deadline_ns == UINT64_MAX) {
        sim_cancel(sim, &node->events->timer);
        return;
    }
    /* A real event loop rounds timers up to milliseconds. */
    uint64_t at = MAX(node_virtual_ns(node, deadline_ns), sim->now_ns);
    sim_at(sim, &node->events->timer, at + 1000 + prng_below(&sim->prng, 1000000));
}

/* Detect a busy loop: too many consecutive timer events that leave the next timer due. */
static void note_timer(struct sim *sim, struct sim_node *node, const struct event *event,
                       uint64_t deadline_ns)
{
    bool is_overdue = deadline_ns <= event->now_ns;
    node->timers_overdue = is_overdue ? node->timers_overdue + 1 : 0;
    if (node->timers_overdue > TIMERS_OVERDUE_MAX) {
        sim_fail(sim, CHECK_BUSY_LOOP, "n%u: %u consecutive timer events left the next timer due",
                 node->index + 1, node->timers_overdue);
    }
}

/* Count an event toward the current loop iteration. An iteration without writes ends without
 * EVENT_BATCH_END. */
static void turn_add_event(struct sim *sim, struct sim_node *node, bool writes)
{
    if (!turn_is_open(sim, node)) {
        node->turn_open = true;
        node->turn_left = 1 + (unsigned)prng_below(&sim->prng, sim->swarm.turn_events_max);
        node->turn_ns = sim->now_ns + prng_below(&sim->prng, sim->swarm.turn_ns);
        node->turn_writes = false;
    }
    if (writes && !node->turn_writes) {
        node->turn_writes = true;
        sim_at(sim, &node->events->turn, node->turn_ns);
    }
    if (--node->turn_left == 0 && writes) {
        struct event turn = {.type = EVENT_BATCH_END};
        node_deliver(sim, node->index, &turn);
    } else if (node->turn_left == 0) {
        node->turn_open = false;
    }
}

/* Execute the effects of one step and schedule the node's timer. */
/* Return the text of an effect that ends the node's process, or NULL if it has none. */
static const char *ending_text(const struct effect *effect)
{
    return effect->type == EFFECT_FATAL          ? effect->fatal.text
           : effect->type == EFFECT_REJOIN       ? effect->rejoin.address
           : effect->type == EFFECT_DISK_CORRUPT ? effect->disk_corrupt.what
                                                 : NULL;
}

static void after_step(struct sim *sim, unsigned index, const struct event *event,
                       const struct effects *effects)
{
    struct sim_node *node = &sim->nodes[index];
    trace_effects(&sim->trace, sim->now_ns, index, effects);
    restart_check(sim, index);
    uint64_t deadline_ns = effects->deadline_ns;
    bool writes = effects->batch_pending;
    for (size_t i = 0; i < effects->count; i++) {
        enum ending ending = execute_effect(sim, node, &effects->items[i]);
        if (ending != PROCESS_CONTINUES) {
            on_ending(sim, node, ending, ending_text(&effects->items[i]));
            return;
        }
    }
    data_loss_check(sim, index);
    damage_check(sim, index);
    excuses_observe(sim, index);
    set_deadline(sim, node, deadline_ns);
    if (event->type == EVENT_TIMER) {
        note_timer(sim, node, event, deadline_ns);
    }
    if (event->type == EVENT_BATCH_END) {
        node->turn_open = node->turn_writes = false;
        sim_cancel(sim, &node->events->turn);
        return;
    }
    turn_add_event(sim, node, writes);
}

void node_deliver(struct sim *sim, unsigned index, struct event *event)
{
    struct sim_node *node = &sim->nodes[index];
    struct effects effects = {.deadline_ns = UINT64_MAX};
    ASSERT(node->core != NULL);
    ASSERT(node->paused_until_ns <= sim->now_ns);
    event->now_ns = node_mono_ns(sim, node);
    event->wall_ms = node_wall_ms(sim, index);
    note_wall(sim, event->wall_ms);
    trace_event(&sim->trace, sim->now_ns, index, event);
    node_step(node->core, event, &effects);
    after_step(sim, index, event, &effects);
}

void node_set_replicas(struct sim *sim, unsigned index, unsigned partition,
                       const struct replica_sets *replicas)
{
    struct sim_node *node = &sim->nodes[index];
    struct event event = {.type = EVENT_STATS, .now_ns = node_mono_ns(sim, node)};
    struct now now = {event.now_ns, node_wall_ms(sim, index)};
    struct effects effects;
    replicas_step(node->core, now, (uint16_t)partition, replicas, &effects);
    after_step(sim, index, &event, &effects);
}

/* -- Timers and other events of the machine. */

static struct sim_node *of_event(struct sim_node_events *events)
{
    return &events->sim->nodes[events->index];
}

/* If the node is paused, postpone `event` and return true. */
static bool paused(struct sim *sim, const struct sim_node *node, struct sim_event *event)
{
    if (node->paused_until_ns <= sim->now_ns) {
        return false;
    }
    sim_at(sim, event, node->paused_until_ns);
    return true;
}

static void timer_run(struct sim *sim, struct sim_event *event)
{
    struct sim_node *node = of_event(CONTAINER_OF(event, struct sim_node_events, timer));
    if (!paused(sim, node, event)) {
        /* The next deadline must be scheduled even if it is equal. */
        node->deadline_ns = UINT64_MAX;
        struct event timer = {.type = EVENT_TIMER};
        node_deliver(sim, node->index, &timer);
    }
}

static void turn_run(struct sim *sim, struct sim_event *event)
{
    struct sim_node *node = of_event(CONTAINER_OF(event, struct sim_node_events, turn));
    if (!paused(sim, node, event)) {
        struct event turn = {.type = EVENT_BATCH_END};
        node_deliver(sim, node->index, &turn);
    }
}

/* Return what disk_watch() would. An idle shell begins a sync only at the next statistics, so a
 * slow disk shows up to a second late. */
static uint64_t disk_wait_ms(const struct sim *sim, const struct sim_node *node)
{
    uint64_t probed_ns = node->syncs_slowed_ns + NS_PER_SECOND;

    if (node->syncs_slowed_ns != 0 && sim->now_ns > probed_ns) {
        return MIN(sim->now_ns - probed_ns, sim->swarm.slow_sync_ns) / NS_PER_MS;
    }
    return sim->now_ns < node->syncs_hang_until_ns ? 1000 : 0;
}

static void stats_run(struct sim *sim, struct sim_event *event)
{
    struct sim_node *node = of_event(CONTAINER_OF(event, struct sim_node_events, stats));
    if (!paused(sim, node, event)) {
        bool is_short = sim->now_ns < node->disk_short_until_ns;
        struct shell_stats stats = {.resident_bytes = 1,
                                    .disk_free_bytes = is_short ? node->disk_free : UINT64_MAX};
        bool is_slow = sim->now_ns < node->disk_slow_until_ns;
        stats.storage.write_stopped = is_slow && node->disk_slow_factor > 64;
        stats.storage.write_delayed_rate = is_slow && node->disk_slow_factor > 8 ? 1 << 20 : 0;
        stats.disk_wait_ms = disk_wait_ms(sim, node);
        if (is_short) {
            /* Excuse: A report of low disk space counts as a fault for SHORTAGE_MS. The node
             * refuses writes for three seconds and until the next report, and then tells its peers.
             */
            refusals_on_fault(sim, node->index, node->index, sim->now_ns + SHORTAGE_MS * NS_PER_MS);
        }
        struct event tick = {.type = EVENT_STATS, .stats = &stats};
        sim_after(sim, event, 1000000000);
        node_deliver(sim, node->index, &tick);
    }
}

static void start_run(struct sim *sim, struct sim_event *event)
{
    struct sim_node *node = of_event(CONTAINER_OF(event, struct sim_node_events, start));
    if (!node_is_up(sim, node->index) && member_may_run(sim, node->index)) {
        node_start(sim, node->index);
    }
}

void node_start(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    ASSERT(node->core == NULL);
    sim_cancel(sim, &node->events->start);
    if (node->boots++ > 0) {
        sim_mark(sim, MARK_RESTART);
    }
    disk_start(sim, index);
    node->collected = 0;
    node->reads_failed = node->reads_failed && !sim->faults_ended;
    struct options *options = mem_alloc(sizeof(*options));
    options_of(sim, node, options);
    node->core = node_new(options);
    node->core->planner.slice_work = 512; /* Plans take several steps, as in a large cluster. */
    mem_free(options);
    node->state = MACHINE_UP;
    node->boot_at_ns = sim->now_ns;
    node->mono_base_ns = prng_below(&sim->prng, 1000000000000000);
    node->mono_ppm = (int64_t)prng_below(&sim->prng, 201) - 100;
    uint64_t seed[4];
    for (unsigned i = 0; i < ARRAY_COUNT(seed); i++) {
        seed[i] = prng_next(&sim->prng) + (MUTANT(seed_ignored) ? (uint64_t)clock() : 0);
    }
    sim_after(sim, &node->events->stats, 1000000000);
    struct event start = {.type = EVENT_START,
                          .start = {.seed = (const uint8_t *)seed,
                                    .feature_level = member_feature_level(sim, index),
                                    .commit_marker = disk_marker(sim, index),
                                    .last_commit = disk_shared_marker(sim, index),
                                    .configuration = member_configuration(sim, index)}};
    node_deliver(sim, index, &start);
}

void node_start_after(struct sim *sim, unsigned index, uint64_t delay_ns)
{
    sim_after(sim, &sim->nodes[index].events->start, delay_ns);
}

void node_crash(struct sim *sim, unsigned index, bool power)
{
    struct sim_node *node = &sim->nodes[index];
    if (node->core == NULL) {
        return;
    }
    if (node->state == MACHINE_STOPPING) {
        sim_mark(sim, MARK_CRASH_IN_STOP);
    } else if (node->durable == 0) {
        sim_mark(sim, MARK_CRASH_IN_START);
    }
    sim_mark(sim, power ? MARK_POWER_LOSS : MARK_KILL);
    trace_line(&sim->trace, sim->now_ns, "%s: %s", node->name, power ? "power lost" : "killed");
    process_end(sim, node, power);
}

void node_stop(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    if (node->state == MACHINE_UP && node->paused_until_ns <= sim->now_ns) {
        node->state = MACHINE_STOPPING;
        struct event stop = {.type = EVENT_STOP};
        node_deliver(sim, index, &stop);
    }
}

void node_disk_short(struct sim *sim, unsigned index, uint64_t until_ns)
{
    struct sim_node *node = &sim->nodes[index];
    static const uint64_t FREE[] = {0, 512 << 20, 2047 << 20}; /* The disk reserve is 2048 MB. */
    node->disk_short_until_ns = until_ns;
    node->disk_free = FREE[prng_below(&sim->prng, ARRAY_COUNT(FREE))];
    if (node_is_up(sim, index)) {
        sim_after(sim, &node->events->stats, 0); /* Report the free space at once. */
    }
}

void node_pause(struct sim *sim, unsigned index, uint64_t until_ns)
{
    if (node_is_up(sim, index)) {
        sim_mark(sim, MARK_PAUSE);
        trace_line(&sim->trace, sim->now_ns, "%s: paused", sim->nodes[index].name);
        /* Never shorten a pause, because events were postponed to its end. */
        sim->nodes[index].paused_until_ns = MAX(sim->nodes[index].paused_until_ns, until_ns);
        excuses_note(sim, EXCUSE_NODE_PAUSED, (struct subject){.nodes = 1U << index}, sim->now_ns,
                     until_ns);
    }
}

void node_name(unsigned index, char *out, size_t size)
{
    (void)snprintf(out, size, index < 9 ? "n%u" : "nx%u", index + 1);
}

void node_init(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    memset(node, 0, sizeof(*node));
    node->index = index;
    node->deadline_ns = UINT64_MAX;
    node_name(index, node->name, sizeof(node->name));
    (void)snprintf(node->address, sizeof(node->address), "10.0.0.%u:8379", index + 1);
    int64_t spread = sim->swarm.wall_spread_ms, ppm = sim->swarm.wall_drift_ppm;
    node->wall_offset_ms = (int64_t)prng_below(&sim->prng, (uint64_t)(2 * spread + 1)) - spread;
    node->wall_ppm = (int64_t)prng_below(&sim->prng, (uint64_t)(2 * ppm + 1)) - ppm;
    node->events = mem_alloc_zero(1, sizeof(*node->events));
    *node->events = (struct sim_node_events){
        .sim = sim,
        .index = index,
        .timer.run = timer_run,
        .turn.run = turn_run,
        .start.run = start_run,
        .stats.run = stats_run,
    };
    disk_init(sim, index);
}

void node_release(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    if (node->core != NULL) {
        process_end(sim, node, false);
    }
    sim_cancel(sim, &node->events->start);
    disk_release(sim, index);
    mem_free(node->events);
}

/* A simulated disk with slow and failing reads, scans, writes and syncs. */

enum { DISK_VALUE_MAX = 128 << 20, MARKERS_OLD = 512, HISTORY_MAX = 2000 };

/* A read or scan in flight. */
struct sim_request {
    struct list link;
    struct sim_event event;
    struct sim *sim;
    unsigned index;
    uint64_t id;
    bool is_scan, is_early; /* is_early: the data is read at submission, not at completion. */
    enum storage_family family;
    struct bytes key;
    struct storage_range range;
    struct commit_position position; /* A scan begins once this is written. */
    struct arena arena;
    enum err err;
    struct buf value;
    struct storage_entry *entries;
    size_t entries_count;
    bool more;
};

/* The stages of the commit marker: running sync, page cache and disk. */
enum marker_stage { MARKER_SYNCING, MARKER_WRITTEN, MARKER_SYNCED, MARKER_STAGES };

struct sim_disk {
    struct sim *sim;
    unsigned index;
    struct commit_queue queue;
    struct commit_write write; /* The running write, if the queue has one. */
    /* A write takes two steps. The store gets its commits, and shared memory notes that later. */
    struct sim_event store, note;
    struct sim_event sync, interval, report;
    uint64_t syncing_count; /* The unsynced writes of the store when the running sync began. */
    uint64_t delivered;     /* The last EVENT_DURABLE. */
    bool is_blocked;        /* The last EVENT_DISK_BLOCKED. */
    /* Lower bounds of the highest timestamp in the closed commits, after the running write, in the
     * store, and after the running sync. */
    uint64_t closed_max, writing_max, written_max, syncing_max;
    struct list scans_waiting; /* Requests that wait for their position in the queue. */
    struct commit_marker markers[MARKER_STAGES];
    struct commit_marker old[MARKERS_OLD]; /* Ring buffer of earlier commit markers. */
    unsigned old_count;
    bool has_marker;
    struct last_commit
        last_commit; /* The shared-memory commit marker, which may outlive the process. */
};

static uint64_t slowed(const struct sim *sim, const struct sim_node *node, uint64_t delay_ns)
{
    bool slow = sim->now_ns < node->disk_slow_until_ns;
    return MIN(slow ? delay_ns * node->disk_slow_factor : delay_ns, DELAY_MAX_NS);
}

static void request_free(struct sim *sim, struct sim_request *request)
{
    sim_cancel(sim, &request->event);
    list_remove(&request->link);
    buf_release(&request->value);
    arena_release(&request->arena);
    mem_free(request);
}

/* Perform the read or scan, with any injected fault. */
static void request_do(struct sim *sim, struct sim_request *request)
{
    struct sim_node *node = &sim->nodes[request->index];
    if (sim->now_ns < node->read_error_until_ns) {
        sim_mark(sim, MARK_READ_ERROR);
        request->err = ERR_IO;
    } else if (request->is_scan) {
        request->err = storage_scan(node->storage, &request->range, &request->arena,
                                    &request->entries, &request->entries_count, &request->more);
    } else {
        request->err = storage_get(node->storage, request->family, request->key, STORAGE_TIER_ALL,
                                   &request->value);
        if (request->err == OK && sim->now_ns < node->read_corrupt_until_ns) {
            sim_mark(sim, MARK_READ_CORRUPT);
            request->value.data[prng_below(&sim->prng, request->value.size)] ^=
                (uint8_t)(1U << prng_below(&sim->prng, 8));
        }
    }
}

static void request_run(struct sim *sim, struct sim_event *at)
{
    struct sim_request *request = CONTAINER_OF(at, struct sim_request, event);
    uint64_t ready =
        MAX(node_ready_ns(sim, request->index), sim->nodes[request->index].reads_hang_until_ns);
    if (ready > sim->now_ns) {
        sim_at(sim, at, ready);
        return;
    }
    if (!request->is_early) {
        request_do(sim, request);
    }
    struct event event;
    if (request->is_scan) {
        event = (struct event){.type = EVENT_DISK_SCAN,
                               .disk_scan = {.id = request->id, .err = request->err}};
        event.disk_scan.entries = request->entries;
        event.disk_scan.entries_count = request->entries_count;
        event.disk_scan.more = request->more;
    } else {
        event = (struct event){.type = EVENT_DISK_READ,
                               .disk_read = {.id = request->id,
                                             .err = request->err,
                                             .value = buf_bytes(&request->value)}};
    }
    list_remove(&request->link); /* The node may exit while it handles the event. */
    node_deliver(sim, request->index, &event);
    request_free(sim, request);
}

static struct sim_request *request_new(struct sim *sim, unsigned index, uint64_t id)
{
    struct sim_request *request = mem_alloc_zero(1, sizeof(*request));
    request->event.run = request_run;
    request->sim = sim;
    request->index = index;
    request->id = id;
    arena_init(&request->arena, 512);
    buf_init(&request->value, DISK_VALUE_MAX);
    list_push_back(&sim->nodes[index].requests, &request->link);
    return request;
}

/* Schedule the completion: at once for a cache hit, and after a disk delay for a miss. */
static void request_begin(struct sim *sim, struct sim_request *request, bool miss)
{
    struct sim_node *node = &sim->nodes[request->index];
    request->is_early = !miss || !sim->swarm.disk_late || prng_chance(&sim->prng, 2);
    if (request->is_early) {
        request_do(sim, request);
    }
    if (miss) {
        sim_mark(sim, MARK_DISK_MISS);
    }
    uint64_t delay_ns = miss ? delay_draw(&sim->swarm.disk_read, &sim->prng) : 0;
    sim_after(sim, &request->event, slowed(sim, node, delay_ns));
}

void disk_read(struct sim *sim, unsigned index, const struct effect_disk_read *effect)
{
    struct sim_request *request = request_new(sim, index, effect->id);
    request->family = effect->family;
    request->key = arena_copy_bytes(&request->arena, effect->key);
    request_begin(sim, request, percent(&sim->prng, sim->swarm.disk_miss_percent));
}

static void begin_work(struct sim *sim, struct sim_node *node);

void disk_scan(struct sim *sim, unsigned index, const struct effect_disk_scan *effect)
{
    struct sim_disk *disk = sim->nodes[index].disk;
    struct sim_request *request = request_new(sim, index, effect->id);
    request->is_scan = true;
    request->range = *effect->range;
    request->range.from = arena_copy_bytes(&request->arena, effect->range->from);
    request->range.to = arena_copy_bytes(&request->arena, effect->range->to);
    request->range.prefixes = arena_copy_bytes(&request->arena, effect->range->prefixes);
    request->position = commit_queue_await(&disk->queue);
    if (commit_position_is_reached(request->position, disk->queue.written)) {
        request_begin(sim, request, true /* miss */);
        return;
    }
    sim_mark(sim, disk->queue.open != NULL ? MARK_SCAN_WAITS : MARK_SCAN_WAITS_FOR_WRITE);
    list_remove(&request->link);
    list_push_back(&disk->scans_waiting, &request->link);
    begin_work(sim, &sim->nodes[index]);
}

static void begin_waiting_scans(struct sim *sim, struct sim_node *node)
{
    LIST_FOR_SAFE (item, after, &node->disk->scans_waiting) {
        struct sim_request *request = CONTAINER_OF(item, struct sim_request, link);
        if (commit_position_is_reached(request->position, node->disk->queue.written)) {
            list_remove(item);
            list_push_back(&node->requests, item);
            request_begin(sim, request, true /* miss */);
        }
    }
}

void disk_put(struct sim *sim, unsigned index, const struct effect_disk_put *effect)
{
    commit_queue_put(&sim->nodes[index].disk->queue, effect->family, effect->key, &effect->value);
}

void disk_delete(struct sim *sim, unsigned index, const struct effect_disk_delete *effect)
{
    commit_queue_put(&sim->nodes[index].disk->queue, effect->family, effect->key, NULL);
}

/* Write the commit marker after a sync. The marker itself is synced the first time, so that the
 * file exists and has the flag `unsynced` if needed, and at random afterwards. */
static void marker_write(struct sim *sim, struct sim_disk *disk, const struct commit_marker *marker)
{
    disk->markers[MARKER_WRITTEN] = *marker;
    disk->old[disk->old_count++ % MARKERS_OLD] = *marker;
    bool sets_flag = marker->unsynced && disk->queue.synced == 0;
    if (!disk->has_marker || sets_flag || prng_chance(&sim->prng, 4)) {
        disk->markers[MARKER_SYNCED] = *marker;
    }
    disk->has_marker = true;
}

const struct commit_marker *disk_marker(const struct sim *sim, unsigned index)
{
    const struct sim_disk *disk = sim->nodes[index].disk;
    return disk->has_marker ? &disk->markers[MARKER_WRITTEN] : NULL;
}

const struct last_commit *disk_shared_marker(const struct sim *sim, unsigned index)
{
    return &sim->nodes[index].disk->last_commit;
}

void disk_clear_shared_marker(struct sim *sim, unsigned index)
{
    sim->nodes[index].disk->last_commit = (struct last_commit){0};
}

void disk_note_batch_closed(struct sim *sim, unsigned index)
{
    struct commit_id *closed = &sim->nodes[index].disk->last_commit.closed;

    *closed = (struct commit_id){.commit = closed->commit + 1};
}

/* -- Commits. The events below stand for the threads of node/io/disk.c. */

/* Tell the core what has changed since the last report. */
static void report_run(struct sim *sim, struct sim_event *at)
{
    struct sim_disk *disk = CONTAINER_OF(at, struct sim_disk, report);
    struct sim_node *node = &sim->nodes[disk->index];

    if (paused(sim, node, at)) {
        return;
    }
    if (disk->is_blocked != disk->queue.is_full) {
        disk->is_blocked = disk->queue.is_full;
        struct event event = {.type = EVENT_DISK_BLOCKED, .disk_blocked = {disk->is_blocked}};
        node_deliver(sim, node->index, &event);
    }
    if (node->durable > disk->delivered) { /* Both are 0 if the process has just exited. */
        disk->delivered = node->durable;
        struct event event = {.type = EVENT_DURABLE, .durable = {.sequence = node->durable}};
        node_deliver(sim, node->index, &event);
    }
}

/* Return true if the core must learn that the queue has become full, or has room again. The limit
 * is small only during a fault of the disk, so that a full queue needs no excuse of its own. */
static bool update_full(struct sim *sim, struct sim_node *node)
{
    struct commit_queue *queue = &node->disk->queue;
    bool has_fault = sim->now_ns < MAX(node->disk_slow_until_ns, node->syncs_hang_until_ns);

    queue->bytes_max = UINT64_MAX;
    if (has_fault && sim->swarm.commit_queue_bytes > 0) {
        queue->bytes_max = sim->swarm.commit_queue_bytes;
    }
    if (!commit_queue_update_full(queue)) {
        return false;
    }
    sim_mark(sim, queue->is_full ? MARK_QUEUE_FULL : MARK_QUEUE_HAS_ROOM);
    return true;
}

/* Do what the event loop does when a thread wakes it. Return true if a report is due. */
static bool on_progress(struct sim *sim, struct sim_node *node)
{
    uint64_t durable = commit_queue_take_report(&node->disk->queue);

    node->durable = MAX(node->durable, durable);
    begin_waiting_scans(sim, node);
    return update_full(sim, node) || durable != 0;
}

static void write_begin(struct sim_disk *disk)
{
    commit_queue_begin_write(&disk->queue, &disk->write);
    if (disk->write.sequence == disk->queue.closed.sequence) {
        disk->writing_max = disk->closed_max;
    }
}

static void store_change(void *context, enum storage_family family, struct bytes key,
                         const struct bytes *value)
{
    if (value != NULL) {
        storage_put(context, family, key, *value);
    } else {
        storage_delete(context, family, key);
    }
}

/* Give the running write to the store. Return false if that fails. */
static bool write_store(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    commit_write_visit(&disk->write, store_change, node->storage);
    if (storage_commit(node->storage) != OK) {
        return false;
    }
    node->written = disk->write.sequence;
    disk->written_max = disk->writing_max;
    if (disk->queue.open == NULL && node->written == node->committed) {
        invariants_on_commit(sim, node->index);
    }
    return true;
}

/* Return true if the thread would wake the event loop. */
static bool write_end(struct sim_disk *disk)
{
    disk->last_commit.written = (struct commit_id){disk->write.sequence, disk->write.marker.hash};
    commit_write_release(&disk->write);
    return commit_queue_end_write(&disk->queue, &disk->write);
}

/* Write the closed commits without delay. Return false if that fails. */
static bool write_all(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    sim_cancel(sim, &disk->store);
    sim_cancel(sim, &disk->note);
    (void)commit_queue_await(&disk->queue);
    while (disk->queue.is_writing || commit_queue_is_write_due(&disk->queue)) {
        if (!disk->queue.is_writing) {
            write_begin(disk);
        }
        if (node->written < disk->write.sequence && !write_store(sim, node)) {
            return false;
        }
        (void)write_end(disk);
    }
    return true;
}

void disk_write_all(struct sim *sim, unsigned index)
{
    bool is_written = write_all(sim, &sim->nodes[index]);

    MAYBE(is_written); /* The process exits in either case. */
}

/* Return the duration of one of the two steps of a write. */
static uint64_t write_step_ns(struct sim *sim, const struct sim_node *node)
{
    uint64_t sync_ns = delay_draw(&sim->swarm.disk_sync, &sim->prng);

    return slowed(sim, node, sync_ns * sim->swarm.disk_write_percent / 100) / 2;
}

static void sync_begin(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    disk->markers[MARKER_SYNCING] = commit_queue_begin_sync(&disk->queue);
    disk->syncing_max = disk->written_max;
    disk->syncing_count = memory_unsynced(node->storage);
    uint64_t delay_ns = delay_draw(&sim->swarm.disk_sync, &sim->prng);
    delay_ns = slowed(sim, node, delay_ns) + sim->swarm.sync_delay_ns;
    if (node->syncs_slowed_ns != 0) {
        delay_ns += sim->swarm.slow_sync_ns;
    }
    sim_after(sim, &disk->sync, delay_ns);
}

/* Begin the sync and the write that are due. */
static void begin_work(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    if (commit_queue_is_sync_due(&disk->queue)) {
        sync_begin(sim, node);
    }
    if (commit_queue_is_write_due(&disk->queue)) {
        if (disk->queue.syncing != 0) {
            sim_mark(sim, MARK_WRITE_BESIDE_SYNC);
        }
        write_begin(disk);
        sim_after(sim, &disk->store, write_step_ns(sim, node));
    }
}

/* If the process is paused or the device hangs, postpone `event` and return true. */
static bool hangs(struct sim *sim, const struct sim_node *node, struct sim_event *event)
{
    uint64_t ready_ns = MAX(node_ready_ns(sim, node->index), node->syncs_hang_until_ns);

    if (ready_ns <= sim->now_ns) {
        return false;
    }
    sim_at(sim, event, ready_ns);
    return true;
}

static void store_run(struct sim *sim, struct sim_event *at)
{
    struct sim_node *node = &sim->nodes[CONTAINER_OF(at, struct sim_disk, store)->index];

    if (sim->now_ns < node->syncs_hang_until_ns) {
        sim_mark(sim, MARK_WRITE_HUNG);
    }
    if (hangs(sim, node, at)) {
        return;
    }
    if (!write_store(sim, node)) {
        node_disk_failed(sim, node->index);
        return;
    }
    sim_after(sim, &node->disk->note, write_step_ns(sim, node));
}

static void note_run(struct sim *sim, struct sim_event *at)
{
    struct sim_node *node = &sim->nodes[CONTAINER_OF(at, struct sim_disk, note)->index];

    if (paused(sim, node, at)) {
        return;
    }
    bool wakes_loop = write_end(node->disk);
    begin_work(sim, node);
    if (wakes_loop && on_progress(sim, node)) {
        sim_after(sim, &node->disk->report, 0);
    }
}

bool disk_catch_up(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];

    if (node->written == node->committed) {
        return true;
    }
    if (sim->now_ns < node->syncs_hang_until_ns) {
        return false;
    }
    if (!write_all(sim, node)) {
        node_disk_failed(sim, index);
        return false;
    }
    begin_work(sim, node);
    if (on_progress(sim, node)) {
        sim_after(sim, &node->disk->report, 0);
    }
    return true;
}

static void interval_run(struct sim *sim, struct sim_event *at)
{
    struct sim_node *node = &sim->nodes[CONTAINER_OF(at, struct sim_disk, interval)->index];

    commit_queue_request_sync(&node->disk->queue);
    begin_work(sim, node);
    sim_after(sim, at, sim->options->sync_interval_ms * NS_PER_MS);
}

static void sync_run(struct sim *sim, struct sim_event *at)
{
    struct sim_disk *disk = CONTAINER_OF(at, struct sim_disk, sync);
    struct sim_node *node = &sim->nodes[disk->index];

    if (hangs(sim, node, at)) {
        return;
    }
    /* A real sync may or may not cover the writes that have overlapped it. */
    uint64_t count =
        sim->swarm.disk_write_percent > 0 ? disk->syncing_count : memory_unsynced(node->storage);
    if (memory_sync_oldest(node->storage, count) != OK) {
        node_disk_failed(sim, node->index);
        return;
    }
    marker_write(sim, disk, &disk->markers[MARKER_SYNCING]);
    commit_queue_end_sync(&disk->queue);
    node->durable_max = disk->syncing_max;
    begin_work(sim, node);
    if (on_progress(sim, node)) {
        sim_cancel(sim, &disk->report);
        report_run(sim, &disk->report);
    }
}

bool disk_commit(struct sim *sim, unsigned index, const struct effect_disk_commit *effect)
{
    struct sim_node *node = &sim->nodes[index];
    struct sim_disk *disk = node->disk;

    disk->last_commit.closed = (struct commit_id){effect->sequence, effect->commit_marker->hash};
    commit_queue_close(&disk->queue, effect);
    node->committed = effect->sequence;
    disk->closed_max = node->applied_max;
    bool writes_at_once = sim->swarm.disk_write_percent == 0;
    if (writes_at_once && !write_all(sim, node)) {
        return false;
    }
    if (writes_at_once ? on_progress(sim, node) : update_full(sim, node)) {
        sim_after(sim, &disk->report, 0);
    }
    if (MUTANT(commit_marker_before_sync)) {
        marker_write(sim, disk, effect->commit_marker);
    }
    begin_work(sim, node);
    return true;
}

/* With `sync = always`, the node must have synced everything by itself. */
void disk_close(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    struct commit_marker *markers = node->disk->markers;

    if (sim->swarm.sync != SYNC_ALWAYS && node->written > 0 && storage_sync(node->storage) == OK) {
        markers[MARKER_WRITTEN] = node->disk->queue.written_marker;
        markers[MARKER_WRITTEN].unsynced = false;
        markers[MARKER_SYNCED] = markers[MARKER_WRITTEN];
        node->disk->has_marker = true;
    }
}

/* Record how far the commits of a process had come when it exited. */
static void mark_crash(struct sim *sim, const struct sim_node *node, bool power)
{
    const struct commit_queue *queue = &node->disk->queue;

    if (node->written < node->committed) {
        sim_mark(sim, power ? MARK_POWER_LOSS_BEFORE_WRITE : MARK_KILL_BEFORE_WRITE);
    }
    if (!power && queue->written.sequence < node->written) {
        sim_mark(sim, MARK_KILL_BEFORE_NOTE);
    }
    if (queue->synced < node->written) {
        sim_mark(sim, power ? MARK_POWER_LOSS_BEFORE_SYNC : MARK_KILL_BEFORE_SYNC);
    }
}

/* Drop what the process has in memory. */
static void forget_process(struct sim *sim, struct sim_node *node)
{
    struct sim_disk *disk = node->disk;

    LIST_FOR_SAFE (item, after, &node->requests) {
        request_free(sim, CONTAINER_OF(item, struct sim_request, link));
    }
    LIST_FOR_SAFE (item, after, &disk->scans_waiting) {
        request_free(sim, CONTAINER_OF(item, struct sim_request, link));
    }
    sim_cancel(sim, &disk->store);
    sim_cancel(sim, &disk->note);
    sim_cancel(sim, &disk->sync);
    sim_cancel(sim, &disk->interval);
    sim_cancel(sim, &disk->report);
    if (disk->queue.is_writing) {
        commit_write_release(&disk->write);
    }
    commit_queue_release(&disk->queue);
    commit_queue_init(&disk->queue, sim->swarm.sync, UINT64_MAX);
    node->committed = node->written = node->durable = disk->delivered = 0;
    disk->is_blocked = false;
}

void disk_node_gone(struct sim *sim, unsigned index, bool power)
{
    struct sim_node *node = &sim->nodes[index];
    enum memory_crash how = MEMORY_CRASH_PROCESS;

    mark_crash(sim, node, power);
    if (power) {
        how = prng_chance(&sim->prng, 2) ? MEMORY_CRASH_POWER : MEMORY_CRASH_PREFIX;
    }
    uint64_t random = prng_next(&sim->prng);
    struct memory_loss loss = memory_crash(node->storage, how, random);
    if (loss.lost > 0) {
        sim_mark(sim, MARK_COMMITS_LOST);
    }
    tombstones_on_loss(sim, index, power ? 0 : node->written);
    if (power && prng_chance(&sim->prng, 2)) {
        node->disk->markers[MARKER_WRITTEN] = node->disk->markers[MARKER_SYNCED];
    }
    /* New timestamps need to exceed only those that the disk is certain to have kept. */
    node->applied_max = power ? node->durable_max : node->disk->written_max;
    forget_process(sim, node);
}

/* Return the number of `size` bytes (4 or 8) that begins a metadata record, or 0 without one. */
static uint64_t meta_number(struct storage *storage, struct bytes name, size_t size)
{
    struct buf value;
    buf_init(&value, 1024);
    uint64_t number = 0;
    if (storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, &value) == OK) {
        ASSERT(value.size >= size);
        number = size == 8 ? be64_at(value.data) : be32_at(value.data);
    }
    buf_release(&value);
    return number;
}

/* Restore the last commit marker written at or before `commit`. Return false if there is none. */
static bool marker_roll_back(struct sim_disk *disk, uint64_t commit)
{
    const struct commit_marker *best = NULL;
    for (unsigned i = 0; i < MIN(disk->old_count, (unsigned)MARKERS_OLD); i++) {
        const struct commit_marker *old = &disk->old[i];
        if (old->commit <= commit && old->bootstrapped &&
            (best == NULL || old->commit > best->commit)) {
            best = old;
        }
    }
    if (best != NULL) {
        disk->markers[MARKER_WRITTEN] = disk->markers[MARKER_SYNCED] = *best;
    }
    return best != NULL;
}

enum data_loss disk_lose_data(struct sim *sim, unsigned index, enum data_loss kind,
                              struct peer_record *copy)
{
    struct storage *storage = sim->nodes[index].storage;
    struct sim_disk *disk = sim->nodes[index].disk;
    uint8_t epoch[3] = {'e'};
    be16_set(epoch + 1, (uint16_t)index);
    if (kind == DATA_LOSS_TAIL || kind == DATA_LOSS_ROLLBACK) {
        struct memory_loss loss =
            memory_crash(storage, MEMORY_CRASH_LOST_SYNC, prng_next(&sim->prng));
        memory_reopen(storage);
        copy->commit = meta_number(storage, BYTES_LITERAL("commit"), 8);
        copy->boot = meta_number(storage, BYTES_LITERAL("boot"), 8) + 1;
        copy->epoch = (uint32_t)meta_number(storage, (struct bytes){epoch, sizeof(epoch)}, 4);
        bool turned = loss.lost_synced > 0 &&
                      (kind == DATA_LOSS_TAIL || marker_roll_back(disk, copy->commit));
        if (!turned) {
            kind = DATA_LOSS_MARKER;
        }
    }
    if (kind == DATA_LOSS_STORE || kind == DATA_LOSS_ALL) {
        memory_wipe(storage);
    }
    if (kind == DATA_LOSS_MARKER || kind == DATA_LOSS_ALL) {
        disk->has_marker = false;
    }
    if (kind == DATA_LOSS_ALL) {
        disk->old_count = 0; /* A new data directory has no earlier state to return to. */
    }
    return kind;
}

struct copying {
    struct storage *to;
    enum storage_family family;
};

static void copy_one(void *context, struct bytes key, struct bytes value)
{
    const struct copying *copying = context;

    storage_put(copying->to, copying->family, key, value);
}

void disk_copy(struct sim *sim, unsigned from, unsigned to)
{
    static const enum storage_family FAMILIES[] = {STORAGE_DATA, STORAGE_LOG, STORAGE_HINT,
                                                   STORAGE_META, STORAGE_DUE};
    struct sim_disk *disk = sim->nodes[to].disk;
    struct storage *storage = sim->nodes[to].storage;

    memory_reopen(storage);
    for (unsigned i = 0; i < ARRAY_COUNT(FAMILIES); i++) {
        struct copying copying = {storage, FAMILIES[i]};
        memory_for_each(sim->nodes[from].storage, FAMILIES[i], copy_one, &copying);
    }
    enum err err = storage_commit(storage);
    ASSERT(err == OK);
    err = storage_sync(storage);
    ASSERT(err == OK);
    memcpy(disk->markers, sim->nodes[from].disk->markers, sizeof(disk->markers));
    disk->has_marker = sim->nodes[from].disk->has_marker;
}

void disk_fail_write(struct sim *sim, unsigned index)
{
    uint64_t nth = 1 + prng_below(&sim->prng, 3);
    if (prng_chance(&sim->prng, 2)) {
        memory_fail_commit(sim->nodes[index].storage, nth);
    } else {
        memory_fail_sync(sim->nodes[index].storage, nth);
    }
}

void disk_end_faults(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    node_disk_short(sim, index, 0);
    node->disk_slow_until_ns = node->read_error_until_ns = node->read_corrupt_until_ns = 0;
    node->syncs_hang_until_ns = node->reads_hang_until_ns = node->syncs_slowed_ns = 0;
    struct sim_event *const running[] = {&node->disk->sync, &node->disk->store, &node->disk->note};
    for (size_t i = 0; i < ARRAY_COUNT(running); i++) {
        if (sim_is_pending(running[i])) {
            sim_after(sim, running[i], 0);
        }
    }
    LIST_FOR (item, &node->requests) {
        sim_after(sim, &CONTAINER_OF(item, struct sim_request, link)->event, 0);
    }
    if (node_is_up(sim, index)) {
        memory_fail_commit(node->storage, 0);
        memory_fail_sync(node->storage, 0);
    }
}

void disk_start(struct sim *sim, unsigned index)
{
    struct sim_disk *disk = sim->nodes[index].disk;

    disk->closed_max = disk->writing_max = disk->written_max = sim->nodes[index].applied_max;
    memory_reopen(sim->nodes[index].storage);
    hints_on_start(sim, index);
    if (sim->swarm.sync == SYNC_INTERVAL) {
        sim_after(sim, &disk->interval, sim->options->sync_interval_ms * NS_PER_MS);
    }
}

void disk_init(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    list_init(&node->requests);
    node->storage = memory_new();
    if (sim->swarm.faults[FAULT_DATA_LOSS]) {
        memory_keep_history(node->storage, HISTORY_MAX);
    }
    node->disk = mem_alloc_zero(1, sizeof(*node->disk));
    *node->disk = (struct sim_disk){.sim = sim,
                                    .index = index,
                                    .store.run = store_run,
                                    .note.run = note_run,
                                    .sync.run = sync_run,
                                    .interval.run = interval_run,
                                    .report.run = report_run};
    commit_queue_init(&node->disk->queue, sim->swarm.sync, UINT64_MAX);
    list_init(&node->disk->scans_waiting);
}

void disk_release(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    ASSERT(list_empty(&node->requests));
    sim_cancel(sim, &node->disk->sync);
    storage_close(node->storage);
    mem_free(node->disk);
}
