/* tests/lib/harnesses/transcript_world.c - advances time, steps the nodes and executes their
 * effects. */
#include "tests/lib/harnesses/transcript_world.h"

#include "tests/lib/harnesses/replicas_step.h"

#include "base/prng.h"
#include "storage/memory.h"

#include <stdio.h>
#include <string.h>

/* -- Event queue. */

void world_insert(struct world *world, struct scheduled *scheduled)
{
    struct scheduled **at = &world->queue;

    while (*at != NULL && (*at)->at_ns <= scheduled->at_ns) {
        at = &(*at)->next;
    }
    scheduled->next = *at;
    *at = scheduled;
}

uint64_t world_seen_ns(const struct world_node *node, uint64_t at_ns)
{
    if (at_ns < node->paused_until_ns) {
        at_ns = node->paused_until_ns + MS; /* After a pause, timers run before socket events. */
    }
    return node->turn_ns == 0 ? at_ns : (at_ns + node->turn_ns - 1) / node->turn_ns * node->turn_ns;
}

struct scheduled *world_add(struct world *world, enum scheduled_type type, unsigned node,
                            uint64_t at_ns)
{
    struct scheduled *scheduled = mem_alloc_zero(1, sizeof(*scheduled));

    scheduled->type = type;
    scheduled->node = node;
    scheduled->at_ns = at_ns == UINT64_MAX ? at_ns : world_seen_ns(&world->nodes[node], at_ns);
    scheduled->boot = world->nodes[node].boot;
    arena_init(&scheduled->arena, 256);
    world_insert(world, scheduled);
    return scheduled;
}

static void scheduled_free(struct scheduled *scheduled)
{
    arena_release(&scheduled->arena);
    mem_free(scheduled);
}

void world_pause(struct world *world, unsigned index, uint64_t until_ns)
{
    struct world_node *node = &world->nodes[index];
    struct scheduled *deferred = NULL, **end = &deferred;

    until_ns = MAX(until_ns, node->paused_until_ns);
    for (struct scheduled **at = &world->queue; *at != NULL;) {
        if ((*at)->node != index || (*at)->at_ns >= until_ns) {
            at = &(*at)->next;
            continue;
        }
        *end = *at;
        end = &(*end)->next;
        *at = *end;
        *end = NULL;
    }
    node->paused_until_ns = until_ns;
    node->deadline_ns = MAX(node->deadline_ns, until_ns);
    while (deferred != NULL) {
        struct scheduled *scheduled = deferred;
        deferred = deferred->next;
        scheduled->at_ns = world_seen_ns(node, scheduled->at_ns);
        world_insert(world, scheduled);
    }
}

/* -- Nodes. */

static void on_log(struct world *world, struct world_node *node, const struct effect_log *effect)
{
    note_actor(world, effect->text);
    node->serving = node->serving || strncmp(effect->text, "serving", 7) == 0;
    if (effect->level >= LOG_INFO) {
        print_line(world, "%s: %s", node->name, effect->text);
    }
}

/* Execute one effect. Return false if the process has exited. */
static bool execute_effect(struct world *world, unsigned index, const struct effect *effect)
{
    struct world_node *node = &world->nodes[index];

    switch (effect->type) {
    case EFFECT_CLIENT_SEND:
        world_client_bytes(world, index, effect->client_send.id, effect->client_send.bytes);
        return true;
    case EFFECT_CLIENT_CLOSE:
        world_client_closed(world, index, effect->client_close.id);
        return true;
    case EFFECT_CLIENT_PAUSE:
    case EFFECT_HTTP_RESPONSE:
    case EFFECT_PEER_LISTEN:
    case EFFECT_PEER_UDP: /* Gossip is disabled in transcripts. */
        return true;
    case EFFECT_PEER_DIAL:
        world_net_dial(world, index, effect->peer_dial.member);
        return true;
    case EFFECT_PEER_SEND:
        world_net_send(world, index, effect->peer_send.id, effect->peer_send.bytes);
        return true;
    case EFFECT_PEER_CLOSE:
        world_net_close(world, index, effect->peer_close.id);
        return true;
    case EFFECT_DISK_READ:
    case EFFECT_DISK_SCAN:
        world_disk_request(world, index, effect);
        return true;
    case EFFECT_DISK_PUT:
    case EFFECT_DISK_DELETE:
        world_disk_write(world, node, effect);
        return true;
    case EFFECT_DISK_COMMIT: {
        enum err err = storage_commit(node->storage);
        ASSERT(err == OK);
        node->committed = effect->disk_commit.sequence;
        node->markers[0] = *effect->disk_commit.commit_marker;
        world_disk_sync(world, index);
        return true;
    }
    case EFFECT_DISK_SNAPSHOT: /* Scans read the latest commit instead. */
        return true;
    case EFFECT_DISK_CORRUPT:
        print_line(world, "%s: the store is damaged", node->name);
        world_end(world, index, false);
        return false;
    case EFFECT_LOG:
        on_log(world, node, &effect->log);
        return true;
    case EFFECT_REJOIN:
        print_line(world, "%s rejoins through %s", node->name, effect->rejoin.address);
        world_end(world, index, false);
        return false;
    case EFFECT_STOPPED:
        print_line(world, "%s stops", node->name);
        world_end(world, index, false);
        return false;
    case EFFECT_FATAL:
        print_line(world, "%s stops: %s", node->name, effect->fatal.text);
        world_end(world, index, false);
        return false;
    }
    return true;
}

/* Schedule the node's timer and execute the effects of one step. */
static void after_step(struct world *world, unsigned index, bool turn,
                       const struct effects *effects)
{
    struct world_node *node = &world->nodes[index];

    /* An overdue timer fires in the next millisecond. On a busy node it fires after the other
     * events of the current iteration. */
    bool now = node->turn_ns > 0 && node->timer_ns != world->now_ns;
    node->deadline_ns = effects->deadline_ns <= world->now_ns ? world->now_ns + (now ? 0 : MS)
                                                              : effects->deadline_ns;
    if (node->deadline_ns != UINT64_MAX) {
        node->deadline_ns = world_seen_ns(node, node->deadline_ns);
    }
    if (turn) {
        node->turn_open = false;
    } else if (!node->turn_open) {
        node->turn_open = true; /* The iteration ends after all events of this instant. */
        (void)world_add(world, SCHEDULED_TURN, index, world->now_ns);
    }
    for (size_t i = 0; i < effects->count; i++) {
        if (!execute_effect(world, index, &effects->items[i])) {
            return;
        }
    }
}

void world_deliver(struct world *world, unsigned index, struct event *event)
{
    struct world_node *node = &world->nodes[index];
    struct effects effects = {.deadline_ns = UINT64_MAX};

    ASSERT(node->core != NULL);
    event->now_ns = world->now_ns;
    event->wall_ms = WORLD_WALL_START_MS + (int64_t)(world->now_ns / MS) + node->skew_ms;
    node->deadline_ns = UINT64_MAX;
    node_step(node->core, event, &effects);
    after_step(world, index, event->type == EVENT_BATCH_END, &effects);
}

void world_set_replicas(struct world *world, unsigned index, const struct replica_sets *replicas)
{
    struct world_node *node = &world->nodes[index];
    struct now now = {world->now_ns,
                      WORLD_WALL_START_MS + (int64_t)(world->now_ns / MS) + node->skew_ms};
    struct effects effects;

    replicas_step(node->core, now, 0, replicas, &effects);
    after_step(world, index, false, &effects);
}

void world_start(struct world *world, unsigned index)
{
    struct world_node *node = &world->nodes[index];
    struct options *options = mem_alloc(sizeof(*options));
    struct event event = {.type = EVENT_START};
    struct prng prng;
    uint64_t seed[4];

    ASSERT(node->core == NULL);
    *options = *world->options;
    (void)snprintf(options->node_name, sizeof(options->node_name), "%s", node->member);
    (void)snprintf(options->peer_listen, sizeof(options->peer_listen), "%s", node->address);
    (void)snprintf(options->client_listen, sizeof(options->client_listen), "10.0.0.%u:6379",
                   index + 1);
    if (options->cluster_listen[0] == '\0') {
        (void)snprintf(options->cluster_listen, sizeof(options->cluster_listen), "10.0.0.%u:6380",
                       index + 1);
    }
    options->gossip.probe_ms = 0;
    if (node->admission.size > 0) {
        options->members_count = 0;
    }
    node->boot++;
    node->committed = node->durable = node->syncing = 0;
    node->turn_open = node->serving = false;
    buf_clear(&node->written);
    memory_reopen(node->storage);
    node->gets_printed = 0;
    node->scans_printed = 0;
    prng_init(&prng, index * 1000 + node->boot);
    for (size_t i = 0; i < ARRAY_COUNT(seed); i++) {
        seed[i] = prng_next(&prng);
    }
    if (!node->has_marker) {
        event.start.configuration = node->admission;
    }
    event.start.seed = (const uint8_t *)seed;
    event.start.commit_marker = node->has_marker ? &node->markers[2] : NULL;
    struct last_commit last_commit = node->last_commit;
    event.start.last_commit = &last_commit;
    node->last_commit = (struct last_commit){0};
    node->core = node_new(options);
    mem_free(options);
    world_deliver(world, index, &event);
}

void world_end(struct world *world, unsigned index, bool power)
{
    struct world_node *node = &world->nodes[index];

    ASSERT(node->core != NULL);
    world_net_node_gone(world, index);
    for (unsigned listener_mode = 0; listener_mode < WORLD_LISTENERS; listener_mode++) {
        world_client_closed(world, index, node->clients[listener_mode].id);
    }
    node_free(node->core);
    node->core = NULL;
    node->boot++; /* Invalidate the events queued for this process. */
    node->deadline_ns = UINT64_MAX;
    (void)memory_crash(node->storage, power ? MEMORY_CRASH_POWER : MEMORY_CRASH_PROCESS, 0);
}

void world_release(struct world *world)
{
    for (unsigned i = 0; i < world->nodes_count; i++) {
        struct world_node *node = &world->nodes[i];
        if (node->core != NULL) {
            node_free(node->core);
        }
        for (unsigned listener_mode = 0; listener_mode < WORLD_LISTENERS; listener_mode++) {
            resp_client_release(&node->clients[listener_mode].parser);
        }
        storage_close(node->storage);
        if (node->copy != NULL) {
            storage_close(node->copy);
        }
        buf_release(&node->written);
    }
    while (world->queue != NULL) {
        struct scheduled *scheduled = world->queue;
        world->queue = scheduled->next;
        scheduled_free(scheduled);
    }
    world_net_release(world);
    arena_release(&world->memory);
    arena_release(&world->step);
    mem_free(world->options);
}

/* -- Time. */

static void run_scheduled(struct world *world, struct scheduled *scheduled)
{
    struct event event = {.type = EVENT_BATCH_END};

    switch (scheduled->type) {
    case SCHEDULED_TURN:
        world_deliver(world, scheduled->node, &event);
        return;
    case SCHEDULED_SYNCED:
        world_disk_synced(world, scheduled->node);
        return;
    case SCHEDULED_READ:
        world_disk_read(world, scheduled);
        return;
    case SCHEDULED_SCAN:
        world_disk_scan(world, scheduled);
        return;
    case SCHEDULED_DIALED:
        world_net_dialed(world, scheduled);
        return;
    case SCHEDULED_BYTES:
    case SCHEDULED_CLOSED:
        if (scheduled->type == SCHEDULED_BYTES) {
            event = (struct event){.type = EVENT_PEER_BYTES,
                                   .peer_bytes = {.id = scheduled->id, .bytes = scheduled->bytes}};
        } else {
            event = (struct event){.type = EVENT_PEER_CLOSED, .peer_closed = {.id = scheduled->id}};
        }
        if (world_net_arrives(world, scheduled)) {
            world_deliver(world, scheduled->node, &event);
        }
        return;
    }
}

/* Return the earliest timer deadline, and set `*index` to its node. */
static uint64_t next_timer(const struct world *world, unsigned *index)
{
    uint64_t at_ns = UINT64_MAX;

    for (unsigned i = 0; i < world->nodes_count; i++) {
        if (world->nodes[i].core != NULL && world->nodes[i].deadline_ns < at_ns) {
            at_ns = world->nodes[i].deadline_ns;
            *index = i;
        }
    }
    return at_ns;
}

void world_step(struct world *world)
{
    unsigned index = 0;
    uint64_t timer_ns = next_timer(world, &index);
    struct scheduled *scheduled = world->queue;

    if (scheduled != NULL && scheduled->at_ns != UINT64_MAX && scheduled->at_ns <= timer_ns) {
        world->queue = scheduled->next;
        world->now_ns = MAX(world->now_ns, scheduled->at_ns);
        struct world_node *node = &world->nodes[scheduled->node];
        if (node->core != NULL && node->boot == scheduled->boot) {
            run_scheduled(world, scheduled);
        }
        scheduled_free(scheduled);
    } else if (timer_ns != UINT64_MAX) {
        struct event event = {.type = EVENT_TIMER};
        world->now_ns = MAX(world->now_ns, timer_ns);
        world->nodes[index].timer_ns = world->now_ns;
        world_deliver(world, index, &event);
    }
}

void world_run(struct world *world, uint64_t at_ns)
{
    unsigned index;

    for (;;) {
        uint64_t next_ns = next_timer(world, &index);
        if (world->queue != NULL) {
            next_ns = MIN(next_ns, world->queue->at_ns);
        }
        if (next_ns > at_ns) {
            break;
        }
        world_step(world);
    }
    world->now_ns = MAX(world->now_ns, at_ns);
}
