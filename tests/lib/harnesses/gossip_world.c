#include "tests/lib/harnesses/gossip_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PUSH_MS = 30000 };

/* A datagram in flight. */
struct packet {
    struct heap_item item;
    uint16_t from, to;
    size_t size;
    uint8_t data[];
};

static bool is_timer(const struct gossip_world *world, const struct heap_item *item)
{
    uintptr_t at = (uintptr_t)item;
    return at >= (uintptr_t)world->nodes && at < (uintptr_t)(world->nodes + world->count);
}

/* -- Callbacks of the gossip module. */

void gossip_world_deliver(struct gossip_world *world, uint16_t from, uint16_t to,
                          struct bytes datagram, uint64_t delay_ns)
{
    struct packet *packet = mem_alloc(sizeof(*packet) + datagram.size);
    *packet = (struct packet){.from = from, .to = to, .size = datagram.size};
    memcpy(packet->data, datagram.data, datagram.size);
    heap_insert(&world->queue, &packet->item, world->now_ns + delay_ns);
}

static void on_send(void *context, uint16_t member, const char *address, struct bytes datagram)
{
    struct gossip_node *node = context;
    struct gossip_world *world = node->world;
    uint16_t to = address != NULL ? (uint16_t)strtoul(address, NULL, 10) : member;

    world->sent++;
    world->bytes += datagram.size;
    bool passes = node->side == world->nodes[to].side && !node->mute && !world->nodes[to].deaf;
    bool lost = world->lost_permille > 0 && prng_below(&world->prng, 1000) < world->lost_permille;
    if (!passes || lost ||
        (world->on_send != NULL && !world->on_send(world, node->number, to, datagram))) {
        return;
    }
    uint64_t spread_us = world->latency_max_us - world->latency_min_us;
    uint64_t us = world->latency_min_us + prng_below(&world->prng, spread_us + 1);
    gossip_world_deliver(world, node->number, to, datagram,
                         us * 1000 + (uint64_t)node->slow_ms * GOSSIP_MS);
}

static const char *where(void *context, uint16_t member)
{
    const struct gossip_node *node = context;

    return node->world->nodes[member].address;
}

static void on_moved(void *context, uint16_t member, struct bytes address)
{
    const struct gossip_node *node = context;
    struct gossip_world *world = node->world;

    ASSERT(bytes_equal(address, bytes_of(world->nodes[member].address)));
    if (member != world->delivering_from) {
        world->found |= 1ULL << (world->count * node->number + member) % 64;
    }
}

static void on_changed(void *context, uint16_t member)
{
    struct gossip_node *node = context;
    struct gossip_world *world = node->world;
    enum rumor_state state = (enum rumor_state)gossip_record(node->gossip, member)->rumor.state;

    if (state == RUMOR_DEAD && world->nodes[member].gossip != NULL) {
        world->false_deaths++;
    }
    if (member == world->watched && state == RUMOR_SUSPECT && world->suspected_ns == 0) {
        world->suspected_ns = world->now_ns;
    }
    if (member == world->watched && state == RUMOR_DEAD && world->dead_ns == 0) {
        world->dead_ns = world->now_ns;
    }
}

/* -- Time. */

static void set_timer(struct gossip_node *node)
{
    struct gossip_world *world = node->world;

    heap_remove(&world->queue, &node->timer);
    uint64_t at_ns = node->gossip == NULL ? UINT64_MAX : timers_deadline_ns(node->timers);
    if (at_ns != UINT64_MAX) {
        at_ns = MAX(at_ns, MAX(node->paused_until_ns, world->now_ns));
        heap_insert(&world->queue, &node->timer, at_ns);
    }
}

static void deliver(struct gossip_world *world, struct packet *packet)
{
    struct gossip_node *node = &world->nodes[packet->to];

    if (node->gossip != NULL && node->paused_until_ns > world->now_ns) {
        /* The datagram waits in the socket buffer, and timers run first. */
        heap_insert(&world->queue, &packet->item, node->paused_until_ns + 1);
        return;
    }
    if (node->gossip != NULL) {
        world->delivering_from = packet->from;
        gossip_on_datagram(node->gossip, world->now_ns, world->nodes[packet->from].address,
                           (struct bytes){packet->data, packet->size});
        set_timer(node);
    }
    mem_free(packet);
}

static void push_pull(struct gossip_world *world, struct gossip_node *node)
{
    struct gossip_node *peer = &world->nodes[prng_below(&world->prng, world->count)];
    struct buf states[2];

    if (peer == node || peer->gossip == NULL || peer->side != node->side ||
        MAX(peer->paused_until_ns, node->paused_until_ns) > world->now_ns) {
        return;
    }
    buf_init(&states[0], SIZE_MAX);
    buf_init(&states[1], SIZE_MAX);
    gossip_put_state(node->gossip, &states[0]);
    gossip_put_state(peer->gossip, &states[1]);
    enum err err = gossip_on_state(peer->gossip, world->now_ns, buf_bytes(&states[0]));
    ASSERT(err == OK);
    err = gossip_on_state(node->gossip, world->now_ns, buf_bytes(&states[1]));
    ASSERT(err == OK);
    buf_release(&states[0]);
    buf_release(&states[1]);
    set_timer(node);
    set_timer(peer);
}

static void push_all(struct gossip_world *world)
{
    for (unsigned i = 0; world->pushes && i < world->count; i++) {
        if (world->nodes[i].gossip != NULL) {
            push_pull(world, &world->nodes[i]);
        }
    }
    world->push_at_ns += PUSH_MS * (uint64_t)GOSSIP_MS;
}

void gossip_world_run(struct gossip_world *world, uint64_t ms)
{
    uint64_t until_ns = world->now_ns + ms * GOSSIP_MS;

    for (;;) {
        struct heap_item *first = heap_first(&world->queue);
        uint64_t next_ns = first == NULL ? UINT64_MAX : first->key;
        if (MIN(next_ns, world->push_at_ns) > until_ns) {
            world->now_ns = until_ns;
            return;
        }
        if (world->push_at_ns <= next_ns) {
            world->now_ns = world->push_at_ns;
            push_all(world);
            continue;
        }
        world->now_ns = next_ns;
        heap_remove(&world->queue, first);
        if (is_timer(world, first)) {
            struct gossip_node *node = CONTAINER_OF(first, struct gossip_node, timer);
            timers_run(node->timers, (struct now){.ns = world->now_ns});
            set_timer(node);
        } else {
            deliver(world, CONTAINER_OF(first, struct packet, item));
        }
    }
}

uint64_t gossip_world_until(struct gossip_world *world, uint64_t max_ms,
                            bool (*is_so)(const struct gossip_world *world))
{
    enum { STEP_MS = 50 };
    for (uint64_t ms = 0; ms <= max_ms; ms += STEP_MS) {
        if (is_so(world)) {
            return ms;
        }
        gossip_world_run(world, STEP_MS);
    }
    return UINT64_MAX;
}

/* -- Processes. */

void gossip_world_kill(struct gossip_world *world, uint16_t number)
{
    struct gossip_node *node = &world->nodes[number];

    if (node->gossip != NULL) {
        heap_remove(&world->queue, &node->timer);
        gossip_free(node->gossip);
        timers_free(node->timers);
        node->gossip = NULL;
        node->paused_until_ns = 0;
    }
}

void gossip_world_start(struct gossip_world *world, uint16_t number)
{
    struct gossip_node *node = &world->nodes[number];
    struct gossip_options options = {
        .roster = &world->roster,
        .self = number,
        .incarnation = rumor_incarnation(0, ++node->boot),
        .run_id = prng_next(&world->prng) | 1,
        .seed = prng_next(&world->prng),
        .probe_ms = GOSSIP_PROBE_MS,
        .io = {.context = node,
               .send = on_send,
               .changed = on_changed,
               .moved = on_moved,
               .where = where},
    };

    gossip_world_kill(world, number);
    (void)snprintf((char *)options.key.cluster_id, sizeof(options.key.cluster_id), "%s",
                   world->cluster);
    memcpy(options.address, node->address, sizeof(node->address));
    options.timers = node->timers = timers_new((struct timers_options){0});
    node->gossip = gossip_new(&options, world->now_ns);
    for (uint16_t i = 0; i < world->count; i++) {
        if (i != number) {
            gossip_add(node->gossip, world->now_ns, i);
        }
    }
    set_timer(node);
}

void gossip_world_start_all(struct gossip_world *world)
{
    for (uint16_t i = 0; i < world->count; i++) {
        gossip_world_start(world, i);
    }
}

void gossip_world_pause(struct gossip_world *world, uint16_t node, uint64_t ms)
{
    world->nodes[node].paused_until_ns = world->now_ns + ms * GOSSIP_MS;
    set_timer(&world->nodes[node]);
}

void gossip_world_init(struct gossip_world *world, uint16_t count, uint64_t seed)
{
    *world = (struct gossip_world){
        .count = count,
        .now_ns = 1000000000,
        .nodes = mem_alloc_zero(count, sizeof(world->nodes[0])),
        .latency_min_us = 100,
        .latency_max_us = 2000,
        .push_at_ns = PUSH_MS * (uint64_t)GOSSIP_MS,
        .cluster = "one cluster",
        .watched = ROSTER_NONE,
    };
    prng_init(&world->prng, seed);
    heap_init(&world->queue);
    roster_init(&world->roster, count);
    for (uint16_t i = 0; i < count; i++) {
        struct gossip_node *node = &world->nodes[i];
        uint8_t id[ROSTER_ID_SIZE];
        be64_set(id, prng_next(&world->prng));
        be64_set(id + 8, i);
        *node = (struct gossip_node){.world = world, .number = i};
        (void)snprintf(node->address, sizeof(node->address), "%u", i);
        bool added = roster_add(&world->roster, i, id);
        ASSERT(added);
    }
}

void gossip_world_release(struct gossip_world *world)
{
    for (uint16_t i = 0; i < world->count; i++) {
        gossip_world_kill(world, i);
    }
    for (struct heap_item *item; (item = heap_first(&world->queue)) != NULL;) {
        heap_remove(&world->queue, item);
        mem_free(CONTAINER_OF(item, struct packet, item));
    }
    heap_release(&world->queue);
    roster_release(&world->roster);
    mem_free(world->nodes);
}

/* -- Queries. */

void gossip_world_watch(struct gossip_world *world, uint16_t node)
{
    world->watched = node;
    world->suspected_ns = world->dead_ns = 0;
}

enum rumor_state gossip_world_state(const struct gossip_world *world, uint16_t observer,
                                    uint16_t node)
{
    ASSERT(world->nodes[observer].gossip != NULL);
    return (enum rumor_state)gossip_record(world->nodes[observer].gossip, node)->rumor.state;
}

static bool knows(const struct gossip_world *world, bool up, enum rumor_state wanted)
{
    for (uint16_t i = 0; i < world->count; i++) {
        for (uint16_t j = 0; world->nodes[i].gossip != NULL && j < world->count; j++) {
            if ((world->nodes[j].gossip != NULL) == up &&
                gossip_world_state(world, i, j) != wanted) {
                return false;
            }
        }
    }
    return true;
}

bool gossip_world_knows_living(const struct gossip_world *world)
{
    return knows(world, true, RUMOR_ALIVE);
}

bool gossip_world_knows_dead(const struct gossip_world *world)
{
    return knows(world, false, RUMOR_DEAD);
}
