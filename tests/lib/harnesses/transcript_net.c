/* tests/lib/harnesses/transcript_net.c - transcript network: ordered connections with fixed delays.
 */
#include "node/peer/wire.h"
#include "tests/lib/harnesses/transcript_world.h"

static const uint64_t DIAL_TIMEOUT_NS = 1000000000;

static struct world_link *link_of(struct world *world, uint64_t end)
{
    struct world_link *link = world->links;

    while (link != NULL && link->id != end / 2) {
        link = link->next;
    }
    return link;
}

void world_net_dial(struct world *world, unsigned from, unsigned to)
{
    bool cut = world->cut[from][to];
    uint64_t delay_ns = cut ? DIAL_TIMEOUT_NS : 2 * world->delay_ns[from][to];
    struct scheduled *scheduled =
        world_add(world, SCHEDULED_DIALED, from, world->now_ns + delay_ns);

    scheduled->other = to;
}

/* Complete a connection attempt: accepted, refused or timed out. */
void world_net_dialed(struct world *world, const struct scheduled *scheduled)
{
    unsigned from = scheduled->node, to = scheduled->other;
    struct event open = {.type = EVENT_PEER_FAILED, .peer_failed = {.member = (uint16_t)to}};

    if (world->cut[from][to] || world->nodes[to].core == NULL) {
        open.peer_failed.refused = !world->cut[from][to];
        open.peer_failed.reason = world->cut[from][to] ? "no answer in time" : "connection refused";
        world_deliver(world, from, &open);
        return;
    }
    struct world_link *link = mem_alloc_zero(1, sizeof(*link));
    *link = (struct world_link){
        .next = world->links,
        .id = ++world->link_last,
        .ends = {from, to},
        .boots = {world->nodes[from].boot, world->nodes[to].boot},
        .open = {true, true},
    };
    world->links = link;
    uint64_t id = link->id;
    struct event accepted = {.type = EVENT_PEER_OPEN,
                             .peer_open = {.id = id * 2 + 1,
                                           .member = MEMBER_NONE,
                                           .address = world->nodes[from].address,
                                           .local_address = world->nodes[to].address}};
    world_deliver(world, to, &accepted);
    open = (struct event){.type = EVENT_PEER_OPEN,
                          .peer_open = {.id = id * 2,
                                        .member = (uint16_t)to,
                                        .address = world->nodes[to].address,
                                        .local_address = world->nodes[from].address}};
    world_deliver(world, from, &open);
}

/* Return `at_ns`, delayed if needed to keep the bytes of a connection in order. */
static uint64_t behind_ns(const struct world *world, uint64_t end, uint64_t at_ns)
{
    for (const struct scheduled *it = world->queue; it != NULL; it = it->next) {
        bool before = it->type == SCHEDULED_BYTES && it->id == end && it->at_ns != UINT64_MAX;
        at_ns = before ? MAX(at_ns, it->at_ns) : at_ns;
    }
    return at_ns;
}

/* Schedule an event at the other end. The event is held while the link is cut. */
static struct scheduled *world_net_add(struct world *world, enum scheduled_type type,
                                       const struct world_link *link, unsigned side)
{
    unsigned from = link->ends[side], to = link->ends[1 - side];
    uint64_t end = link->id * 2 + (1 - side);
    uint64_t at_ns = behind_ns(world, end, world->now_ns + world->delay_ns[from][to]);
    struct scheduled *scheduled =
        world_add(world, type, to, world->cut[from][to] ? UINT64_MAX : at_ns);

    scheduled->other = from;
    scheduled->id = end;
    return scheduled;
}

/* Rewrite frames so that the receiver treats the newest message types and reasons as unknown. */
static struct bytes as_older(struct world *world, struct bytes bytes)
{
    enum { UNKNOWN = 127, FRAME_MAX = 64 << 20 };
    struct frame frame;
    struct message message;
    struct buf out;
    size_t used = 0;

    buf_init(&out, SIZE_MAX);
    while (bytes.size > 0 && wire_next(bytes, FRAME_MAX, &frame, &used) == OK) {
        if (frame.type == WIRE_SUBSCRIBERS) {
            frame.type = UNKNOWN;
            size_t start = wire_begin(&out, &frame);
            buf_put_bytes(&out, frame.body);
            wire_end(&out, start);
        } else if (frame.type == MESSAGE_REFUSE &&
                   wire_get_message(&frame, &world->step, &message) == OK &&
                   message.refusal.reason == REFUSE_UNREADABLE) {
            message.refusal.reason = (enum refuse_reason)UNKNOWN;
            wire_put_message(&out, &message);
        } else {
            buf_put(&out, bytes.data, used);
        }
        bytes.data += used;
        bytes.size -= used;
    }
    ASSERT(bytes.size == 0);
    struct bytes all = arena_copy_bytes(&world->step, buf_bytes(&out));
    buf_release(&out);
    return all;
}

void world_net_send(struct world *world, unsigned from, uint64_t end, struct bytes bytes)
{
    struct world_link *link = link_of(world, end);
    unsigned side = (unsigned)(end % 2);

    if (link == NULL || !link->open[side]) {
        return;
    }
    ASSERT(link->ends[side] == from);
    print_frames(world, from, link->ends[1 - side], bytes);
    if (link->open[1 - side]) {
        struct scheduled *scheduled = world_net_add(world, SCHEDULED_BYTES, link, side);
        bool older = world->nodes[link->ends[1 - side]].older;
        scheduled->bytes =
            arena_copy_bytes(&scheduled->arena, older ? as_older(world, bytes) : bytes);
    }
}

void world_net_close(struct world *world, unsigned from, uint64_t end)
{
    struct world_link *link = link_of(world, end);
    unsigned side = (unsigned)(end % 2);

    if (link != NULL && link->open[side]) {
        ASSERT(link->ends[side] == from);
        link->open[side] = false;
        (void)world_net_add(world, SCHEDULED_CLOSED, link, side);
    }
}

void world_net_reset(struct world *world, unsigned a, unsigned b)
{
    for (struct world_link *link = world->links; link != NULL; link = link->next) {
        bool between = (link->ends[0] == a && link->ends[1] == b) ||
                       (link->ends[0] == b && link->ends[1] == a);
        for (unsigned side = 0; between && side < 2; side++) {
            struct scheduled *closed =
                world_add(world, SCHEDULED_CLOSED, link->ends[side], world->now_ns);
            closed->other = link->ends[1 - side];
            closed->id = link->id * 2 + side;
        }
    }
}

void world_net_node_gone(struct world *world, unsigned node)
{
    for (struct world_link *link = world->links; link != NULL; link = link->next) {
        for (unsigned side = 0; side < 2; side++) {
            if (link->ends[side] == node && link->open[side]) {
                world_net_close(world, node, link->id * 2 + side);
            }
        }
    }
}

bool world_net_arrives(struct world *world, const struct scheduled *scheduled)
{
    struct world_link *link = link_of(world, scheduled->id);
    unsigned side = (unsigned)(scheduled->id % 2);

    if (link == NULL || !link->open[side]) {
        return false;
    }
    if (scheduled->type == SCHEDULED_CLOSED) {
        link->open[side] = false;
    }
    return link->boots[side] == world->nodes[scheduled->node].boot;
}

void world_net_block(struct world *world, unsigned a, unsigned b, bool on)
{
    struct event event = {.type = EVENT_PEER_BLOCKED, .peer_blocked = {.blocked = on}};

    for (struct world_link *link = world->links; link != NULL; link = link->next) {
        for (unsigned side = 0; side < 2; side++) {
            if (link->ends[side] == a && link->ends[1 - side] == b && link->open[side]) {
                event.peer_blocked.id = link->id * 2 + side;
            }
        }
    }
    if (event.peer_blocked.id != 0) {
        world_deliver(world, a, &event);
    }
}

void world_net_heal(struct world *world, unsigned a, unsigned b)
{
    struct scheduled **at = &world->queue, *held = NULL, **last = &held;

    world->cut[a][b] = world->cut[b][a] = false;
    while (*at != NULL) {
        struct scheduled *scheduled = *at;
        bool between = (scheduled->node == a && scheduled->other == b) ||
                       (scheduled->node == b && scheduled->other == a);
        if (scheduled->at_ns == UINT64_MAX && between) {
            *at = scheduled->next;
            scheduled->next = NULL;
            *last = scheduled;
            last = &scheduled->next;
        } else {
            at = &scheduled->next;
        }
    }
    while (held != NULL) {
        struct scheduled *scheduled = held;
        held = held->next;
        scheduled->at_ns =
            world_seen_ns(&world->nodes[scheduled->node],
                          behind_ns(world, scheduled->id, world->now_ns + world->delay_ns[a][b]));
        world_insert(world, scheduled);
    }
}

void world_net_release(struct world *world)
{
    while (world->links != NULL) {
        struct world_link *link = world->links;
        world->links = link->next;
        mem_free(link);
    }
}
