/* tests/lib/transcript_world.c - advances time, steps the nodes and executes their effects. */
#include "tests/lib/transcript_world.h"

#include "tests/lib/owners_step.h"

#include "base/prng.h"
#include "storage/memory.h"

#include <stdio.h>
#include <string.h>

/* -- Event queue. */

void world_insert(struct world *world, struct happening *happening)
{
    struct happening **at = &world->happenings;

    while (*at != NULL && (*at)->at_ns <= happening->at_ns) {
        at = &(*at)->next;
    }
    happening->next = *at;
    *at = happening;
}

uint64_t world_seen_ns(const struct world_node *node, uint64_t at_ns)
{
    if (at_ns < node->paused_until_ns) {
        at_ns = node->paused_until_ns + MS; /* After a pause, timers run before socket events. */
    }
    return node->turn_ns == 0 ? at_ns : (at_ns + node->turn_ns - 1) / node->turn_ns * node->turn_ns;
}

struct happening *world_add(struct world *world, enum happening_type type, unsigned node,
                            uint64_t at_ns)
{
    struct happening *happening = mem_alloc_zero(1, sizeof(*happening));

    happening->type = type;
    happening->node = node;
    happening->at_ns = at_ns == UINT64_MAX ? at_ns : world_seen_ns(&world->nodes[node], at_ns);
    happening->boot = world->nodes[node].boot;
    arena_init(&happening->arena, 256);
    world_insert(world, happening);
    return happening;
}

static void happening_free(struct happening *happening)
{
    arena_release(&happening->arena);
    mem_free(happening);
}

void world_pause(struct world *world, unsigned index, uint64_t until_ns)
{
    struct world_node *node = &world->nodes[index];
    struct happening *put_off = NULL, **end = &put_off;

    until_ns = MAX(until_ns, node->paused_until_ns);
    for (struct happening **at = &world->happenings; *at != NULL;) {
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
    while (put_off != NULL) {
        struct happening *happening = put_off;
        put_off = put_off->next;
        happening->at_ns = world_seen_ns(node, happening->at_ns);
        world_insert(world, happening);
    }
}

/* -- Nodes. */

static void on_log(struct world *world, struct world_node *node, const struct effect_log *effect)
{
    note_actor(world, effect->text);
    node->serving = node->serving || strncmp(effect->text, "serving", 7) == 0;
    if (effect->level >= LOG_INFO) {
        tell(world, "%s: %s", node->name, effect->text);
    }
}

/* Execute one effect. Return false if the process has exited. */
static bool carry_out(struct world *world, unsigned index, const struct effect *effect)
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
        node->anchors[0] = *effect->disk_commit.commit_marker;
        world_disk_sync(world, index);
        return true;
    }
    case EFFECT_DISK_CORRUPT:
        tell(world, "%s: the store is damaged", node->name);
        world_end(world, index, false);
        return false;
    case EFFECT_LOG:
        on_log(world, node, &effect->log);
        return true;
    case EFFECT_REJOIN:
        tell(world, "%s begins anew by way of %s", node->name, effect->rejoin.address);
        world_end(world, index, false);
        return false;
    case EFFECT_STOPPED:
        tell(world, "%s stops", node->name);
        world_end(world, index, false);
        return false;
    case EFFECT_FATAL:
        tell(world, "%s stops: %s", node->name, effect->fatal.text);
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
        (void)world_add(world, HAPPENING_TURN, index, world->now_ns);
    }
    for (size_t i = 0; i < effects->count; i++) {
        if (!carry_out(world, index, &effects->items[i])) {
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

void world_set_owners(struct world *world, unsigned index, const struct owners *owners)
{
    struct world_node *node = &world->nodes[index];
    struct now now = {world->now_ns,
                      WORLD_WALL_START_MS + (int64_t)(world->now_ns / MS) + node->skew_ms};
    struct effects effects;

    owners_step(node->core, now, 0, owners, &effects);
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
    options->secret_size = strlen(node->secret);
    memcpy(options->secret, node->secret, options->secret_size);
    node->boot++;
    node->committed = node->durable = node->syncing = 0;
    node->turn_open = node->serving = false;
    buf_clear(&node->written);
    memory_reopen(node->storage);
    node->gets_told = 0;
    node->scans_told = 0;
    prng_init(&prng, index * 1000 + node->boot);
    for (size_t i = 0; i < ARRAY_COUNT(seed); i++) {
        seed[i] = prng_next(&prng);
    }
    event.start.seed = (const uint8_t *)seed;
    event.start.commit_marker = node->has_anchor ? &node->anchors[2] : NULL;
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
    for (unsigned listener_mode = 0; listener_mode < WORLD_FACES; listener_mode++) {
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
        for (unsigned listener_mode = 0; listener_mode < WORLD_FACES; listener_mode++) {
            resp_client_release(&node->clients[listener_mode].parser);
        }
        storage_close(node->storage);
        if (node->copy != NULL) {
            storage_close(node->copy);
        }
        buf_release(&node->written);
    }
    while (world->happenings != NULL) {
        struct happening *happening = world->happenings;
        world->happenings = happening->next;
        happening_free(happening);
    }
    world_net_release(world);
    arena_release(&world->memory);
    arena_release(&world->step);
    mem_free(world->options);
}

/* -- Time. */

static void happen(struct world *world, struct happening *happening)
{
    struct event event = {.type = EVENT_BATCH_END};

    switch (happening->type) {
    case HAPPENING_TURN:
        world_deliver(world, happening->node, &event);
        return;
    case HAPPENING_SYNCED:
        world_disk_synced(world, happening->node);
        return;
    case HAPPENING_READ:
        world_disk_read(world, happening);
        return;
    case HAPPENING_SCAN:
        world_disk_scan(world, happening);
        return;
    case HAPPENING_DIALED:
        world_net_dialed(world, happening);
        return;
    case HAPPENING_BYTES:
    case HAPPENING_CLOSED:
        if (happening->type == HAPPENING_BYTES) {
            event = (struct event){.type = EVENT_PEER_BYTES,
                                   .peer_bytes = {.id = happening->id, .bytes = happening->bytes}};
        } else {
            event = (struct event){.type = EVENT_PEER_CLOSED, .peer_closed = {.id = happening->id}};
        }
        if (world_net_arrives(world, happening)) {
            world_deliver(world, happening->node, &event);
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
    struct happening *happening = world->happenings;

    if (happening != NULL && happening->at_ns != UINT64_MAX && happening->at_ns <= timer_ns) {
        world->happenings = happening->next;
        world->now_ns = MAX(world->now_ns, happening->at_ns);
        struct world_node *node = &world->nodes[happening->node];
        if (node->core != NULL && node->boot == happening->boot) {
            happen(world, happening);
        }
        happening_free(happening);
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
        if (world->happenings != NULL) {
            next_ns = MIN(next_ns, world->happenings->at_ns);
        }
        if (next_ns > at_ns) {
            break;
        }
        world_step(world);
    }
    world->now_ns = MAX(world->now_ns, at_ns);
}
