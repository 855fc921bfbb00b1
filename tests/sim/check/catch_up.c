#include "tests/sim/check/catch_up.h"

#include "base/hash.h"
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "keyspace/stats.h"
#include "node/peer/wire.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/net.h"

enum { FRAME_MAX = 256 << 20 };

/* A request sent to a vnode that was catching up. With `ready`, a request that was first sent
 * before the catch-up began, which the vnode may answer later. */
struct asked {
    bool ready;
    uint16_t partition;
    uint64_t boots, begun; /* The receiver's start count and transfer count at the time. */
};

static const struct keyspace *quorum_at(const struct sim *sim, unsigned node)
{
    const struct node *core = sim->nodes[node].core;
    return core == NULL ? NULL : node_keyspace(core);
}

static bool is_syncing(const struct sim *sim, unsigned node, uint16_t partition)
{
    const struct keyspace *keyspace = quorum_at(sim, node);
    if (keyspace == NULL || partition >= sim->swarm.partitions) {
        return false;
    }
    /* The reasons are listed here, so that the check does not rely on the rows that it tests. */
    enum transfer_reason reason = keyspace_transfer_reason(keyspace, partition);
    return reason == TRANSFER_SUSPECT || reason == TRANSFER_DATA_LOSS ||
           reason == TRANSFER_CORRUPT || reason == TRANSFER_DROPPING;
}

/* Return a counter that rises whenever a vnode of `node` begins or ends a catch-up. */
static uint64_t transfers_started(const struct sim *sim, unsigned node)
{
    struct quorum_stats stats;
    keyspace_stats(quorum_at(sim, node), &stats);
    return stats.transfers_started + stats.transfers_completed + stats.scrub_rebuilds_completed +
           stats.scrub_rebuilds_cancelled;
}

/* Return the map key of a request. `query` distinguishes repeated queries of one request, whose
 * responses can overlap. It is the number of a read request plus 1, and 0 for a write. */
static uint64_t request_key(unsigned coordinator, unsigned node, uint64_t request, uint32_t query)
{
    const uint64_t parts[4] = {coordinator, node, request, query};
    return hash_xxh3((struct bytes){(const uint8_t *)parts, sizeof(parts)});
}

static void note(struct sim *sim, unsigned coordinator, unsigned node, const struct frame *frame)
{
    struct asked asked = {.partition = frame->partition, .boots = sim->nodes[node].boots};
    uint32_t query = frame->type == MESSAGE_READ ? frame->flags + 1U : 0;
    uint64_t id = request_key(coordinator, node, frame->request, query);
    const struct asked *before = map_get(&sim->invariants.asked, id);
    asked.ready = !is_syncing(sim, node, frame->partition);
    if (!asked.ready && before != NULL && before->ready && before->boots == asked.boots) {
        return;
    }
    asked.begun = asked.ready ? 0 : transfers_started(sim, node);
    (void)map_set(&sim->invariants.asked, id,
                  arena_copy(&sim->invariants.arena, &asked, sizeof(asked)));
}

static void check(struct sim *sim, unsigned node, unsigned coordinator, uint64_t request,
                  uint32_t query)
{
    const struct asked *asked =
        map_get(&sim->invariants.asked, request_key(coordinator, node, request, query));
    if (asked != NULL && !asked->ready && asked->boots == sim->nodes[node].boots &&
        is_syncing(sim, node, asked->partition) && asked->begun == transfers_started(sim, node)) {
        sim_fail(sim, CHECK_CATCH_UP, "n%u is catching up on partition %u but %s n%u", node + 1,
                 asked->partition, query != 0 ? "answers a read from" : "acknowledges a write from",
                 coordinator + 1);
    }
}

static void check_acks(struct sim *sim, unsigned node, unsigned coordinator,
                       const struct frame *frame)
{
    struct message message;
    arena_reset(&sim->invariants.scratch);
    if (wire_get_message(frame, &sim->invariants.scratch, &message) != OK) {
        return;
    }
    for (uint32_t i = 0; i < message.acks.ids_count; i++) {
        check(sim, node, coordinator, message.acks.ids[i], 0);
    }
}

void catch_up_on_send(struct sim *sim, unsigned from, uint64_t id, struct bytes bytes)
{
    struct frame frame;
    size_t used = 0;
    unsigned to = net_far_end(sim, id);
    if (to >= sim->swarm.shape.nodes) {
        return;
    }
    while (wire_next(bytes, FRAME_MAX, &frame, &used) == OK) {
        switch (frame.type) {
        case MESSAGE_READ:
        case MESSAGE_WRITE:
        case MESSAGE_BULK_WRITE:
        case MESSAGE_REPAIR:
            note(sim, from, to, &frame);
            break;
        case MESSAGE_READ_RESPONSE:
            check(sim, from, to, frame.request, frame.flags + 1U);
            break;
        case MESSAGE_ACKS:
            check_acks(sim, from, to, &frame);
            break;
        default:
            break;
        }
        bytes = (struct bytes){bytes.data + used, bytes.size - used};
    }
}
