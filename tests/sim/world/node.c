#include "tests/sim/world/node.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/mutant.h"
#include "quorum/quorum.h"
#include "tests/lib/replicas_step.h"
#include "tests/sim/check/catch_up.h"
#include "tests/sim/sim.h"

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

/* Track the range of wall clock errors, which bounds the allowed inaccuracy of expiry. */
static void note_wall(struct sim *sim, int64_t wall_ms)
{
    int64_t error_ms = wall_ms - WALL_START_MS - (int64_t)(sim->now_ns / 1000000);
    sim->wall_low_ms = MIN(sim->wall_low_ms, error_ms);
    sim->wall_high_ms = MAX(sim->wall_high_ms, error_ms);
}

static uint64_t node_mono_ns(const struct sim *sim, const struct sim_node *node)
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

/* -- Node options. */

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
    options->databases[swarm->quorum_database].consistency_set = true;
    options->databases[swarm->quorum_database].consistency = CONSISTENCY_QUORUM;
    options->request_timeout_ms = swarm->request_timeout_ms;
    options->anti_entropy_interval_ms = swarm->clock_exchange_ms;
    options->hedge_ms = swarm->hedge_ms;
    options->actor_gc_threshold = swarm->actor_gc_threshold;
    options->peer_alive_ms = swarm->peer_alive_ms;
    options->requests_max = swarm->requests_max;
    options->siblings_max = swarm->siblings_max;
    options->client_pipeline_max = swarm->client_pipeline_max;
    options->peer_queue_max_bytes = swarm->peer_queue_max_bytes;
    options->log_partition_max_bytes = swarm->log_partition_max_bytes;
    options->transfer_chunk_keys = swarm->transfer_chunk_keys;
    if (swarm->faults[FAULT_CORRUPTION] || swarm->faults[FAULT_SILENT_LOSS]) {
        options->scrub_period_s = 1;
    }
    options->page_gc_period_s = swarm->page_gc_period_s;
    options->cache_bytes = swarm->cache_bytes;
    options->hint_bytes_max = swarm->hint_bytes_max;
    options->large_value_bytes = swarm->large_value_bytes;
    if (swarm->secret) {
        options->secret_size = 32;
        memset(options->secret, 0x5a, options->secret_size);
    }
}

/* -- Effects. */

/* Limit on consecutive timers that are due at once. A transfer with small chunks needs one per
 * key. */
enum { TIMERS_OVERDUE_MAX = 256 };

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
        storage_put(node->storage, effect->disk_put.family, effect->disk_put.key,
                    effect->disk_put.value);
        if (bytes_equal(effect->disk_put.key, BYTES_LITERAL(NODE_CONFIGURATION_RECORD))) {
            members_on_configuration(sim, node->index, effect->disk_put.value);
        }
        invariants_on_put(sim, node->index, &effect->disk_put);
        break;
    case EFFECT_DISK_DELETE:
        storage_delete(node->storage, effect->disk_delete.family, effect->disk_delete.key);
        invariants_on_delete(sim, node->index, &effect->disk_delete);
        break;
    case EFFECT_DISK_COMMIT:
        return disk_commit(sim, node->index, &effect->disk_commit) ? PROCESS_CONTINUES
                                                                   : DISK_FAILED;
    case EFFECT_DISK_CORRUPT:
        return FATAL;          /* The simulated disk never has this kind of corruption. */
    case EFFECT_DISK_SNAPSHOT: /* No simulated client takes a snapshot. */
    case EFFECT_LOG:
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
    node->state = MACHINE_DOWN;
    /* The real I/O layer sends nothing before the iteration's commit, but the simulator does. The
     * shared-memory commit marker is therefore invalid after an exit within an iteration. */
    if (turn_is_open(sim, node) || sim->now_ns / 1000 % 2 == 0) {
        disk_clear_shared_marker(sim, node->index);
    }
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
        /* A graceful shutdown must survive a power failure. */
        process_end(sim, node, prng_chance(&sim->prng, 2));
        break;
    case PROCESS_REJOINS:
        member_rejoins(sim, node->index, text);
        process_end(sim, node, false);
        node_start_after(sim, node->index, 1000 * 1000); /* The program restarts itself. */
        return;
    case FATAL:
        /* The node's store records its removal. */
        node->left = strstr(text, "has left this cluster") != NULL;
        if (!node->left && !invariants_may_be_fatal(sim, node->index)) {
            sim_fail(sim, CHECK_FATAL, "%s: %s", node->name, text);
        }
        process_end(sim, node, false);
        break;
    }
    node_start_after(sim, node->index, around(&sim->prng, sim->swarm.outage_ns));
}

void node_disk_failed(struct sim *sim, unsigned index)
{
    on_ending(sim, &sim->nodes[index], DISK_FAILED, NULL);
}

static void timer_set(struct sim *sim, struct sim_node *node, uint64_t deadline_ns)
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
    timer_set(sim, node, deadline_ns);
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
    node->silently_lost = false;
    node->reads_failed = node->reads_failed && !sim->faults_ended;
    struct options *options = mem_alloc(sizeof(*options));
    options_of(sim, node, options);
    node->core = node_new(options);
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
