/* node/identity/peer_record.c - what members remember of each other, and tell each other in PING
 * and PONG.
 *
 * An older copy of a data directory agrees with itself: store and anchor are from the same day. So
 * every member remembers of every other one the highest store epoch, boot and durable commit that
 * it was told (hello, PING), durably: boots at once, commits every RECALL_STORE_MS and at a clean
 * stop. A hello that says less is answered with FORGOT, and its sender is an amnesiac from then on.
 * Within one store epoch a life, which is one run of a process, must begin with a higher boot than
 * the last one had, and with all the commits that anybody was told of.
 *
 * Nothing here counts commits that hold only such notes, so that an idle cluster writes nothing. */
#include "node/env/state.h"

#include "base/mutant.h"
#include "base/pack.h"
#include "quorum/membership.h"

#include <stdio.h>
#include <string.h>

enum {
    RECALL_FORMAT = 1,
    RECALL_SIZE = 29,
    RECALL_STORE_MS = 2000,
    PING_COMMIT = 1,
    PING_EVENTS = 4, /* 2, 3 and 7: see node/cluster/progress.c. */
    PING_HELD = 5,   /* Of partitions, in MB; */
    PING_ROOM = 6,   /* and what there is room for. Not there: nobody knows. */
    PONG_LIVES = 2,
    PONG_WALL = 3,
    PONG_TWINS = 4,
    PONG_CLOCK = 5,
    FORGOT_EPOCH = 1,
    FORGOT_BOOT = 2,
    FORGOT_COMMIT = 3,
};

/* -- Notes. */

static void recall_store(struct node *node, uint16_t index)
{
    struct recall *recall = &node->members[index].recall;
    uint8_t name[3] = {'m'}, record[RECALL_SIZE] = {RECALL_FORMAT};
    struct bytes value = {record, sizeof(record)};

    be16_set(name + 1, index);
    be32_set(record + 1, recall->epoch);
    be64_set(record + 5, recall->boot);
    be64_set(record + 13, recall->run_id);
    be64_set(record + 21, recall->commit);
    recall->dirty = false;
    node->memory.noting = true;
    quorum_put_meta(node->quorum, (struct bytes){name, sizeof(name)}, &value);
    node->memory.noting = false;
}

enum err recall_load(struct node *node, uint16_t index, struct bytes value)
{
    if (index >= node->members_count || value.size != RECALL_SIZE ||
        value.data[0] != RECALL_FORMAT) {
        return ERR_MALFORMED;
    }
    node->members[index].recall = (struct recall){
        .known = true,
        .epoch = be32_at(value.data + 1),
        .boot = be64_at(value.data + 5),
        .run_id = be64_at(value.data + 13),
        .commit = be64_at(value.data + 21),
    };
    return OK;
}

bool recall_forgot(const struct recall *recall, const struct recall *said)
{
    if (!recall->known || said->run_id == 0 || MUTANT(rollback_undetected)) {
        return false;
    }
    if (said->epoch != recall->epoch) {
        return said->epoch < recall->epoch;
    }
    return said->run_id != recall->run_id &&
           (said->boot <= recall->boot || said->commit < recall->commit);
}

void recall_note(struct node *node, uint16_t index, const struct recall *said, uint64_t durable)
{
    struct recall *recall = &node->members[index].recall;

    if (said->run_id == 0) {
        return; /* A version that does not tell. */
    }
    if (!recall->known || said->epoch > recall->epoch) {
        recall->commit = 0; /* Commits of an older store epoch may be lost by now. */
    }
    bool changed = !recall->known || said->epoch != recall->epoch || said->run_id != recall->run_id;
    recall->known = true;
    recall->epoch = said->epoch;
    recall->boot = said->boot;
    recall->run_id = said->run_id;
    recall->commit = MAX(recall->commit, durable);
    if (changed) {
        recall_store(node, index);
    }
}

static void recall_commit(struct node *node, uint16_t index, uint64_t commit)
{
    struct recall *recall = &node->members[index].recall;

    if (recall->known && commit > recall->commit) {
        recall->commit = commit;
        recall->dirty = true;
    }
}

void recall_keep(struct node *node, bool now)
{
    if (!now && node->now.ns < node->recall_at_ns) {
        return;
    }
    node->recall_at_ns = node->now.ns + (uint64_t)RECALL_STORE_MS * 1000000;
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (node->members[i].recall.dirty) {
            recall_store(node, i);
        }
    }
}

/* -- FORGOT. */

void recall_send_forgot(struct node *node, struct connection *connection)
{
    const struct node_member *member = &node->members[connection->member];
    struct buf body;

    buf_init(&body, 64);
    pack_map(&body, 3);
    pack_u64(&body, FORGOT_EPOCH);
    pack_u64(&body,
             MAX(member->recall.epoch, quorum_store_epoch(node->quorum, connection->member)));
    pack_u64(&body, FORGOT_BOOT);
    pack_u64(&body, member->recall.boot);
    pack_u64(&body, FORGOT_COMMIT);
    pack_u64(&body, member->recall.commit);
    node_log(node, LOG_WARNING,
             "%s forgot what it had told us (boot %llu, commit %llu): it is an older copy of its "
             "data directory, and has to catch up from its peers",
             member->ring.name, (unsigned long long)member->recall.boot,
             (unsigned long long)member->recall.commit);
    peers_send_frame(node, connection, WIRE_FORGOT, buf_bytes(&body));
    buf_release(&body);
}

bool recall_on_forgot(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct unpack in = unpack_of(frame->body, &node->step);
    uint64_t said[FORGOT_COMMIT + 1] = {0};
    uint32_t fields = unpack_map(&in);
    char words[256];

    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        if (field >= FORGOT_EPOCH && field <= FORGOT_COMMIT) {
            said[field] = unpack_u64(&in);
        } else {
            unpack_skip(&in);
        }
    }
    uint32_t own = node->memory.commit_marker.epoch;
    if (!unpack_done(&in) || said[FORGOT_EPOCH] < own || said[FORGOT_EPOCH] >= UINT32_MAX) {
        return true;
    }
    (void)snprintf(words, sizeof(words),
                   "%s remembers boot %llu and commit %llu, the data directory began at boot %llu "
                   "and commit %llu: it is an older copy",
                   node->members[connection->member].ring.name,
                   (unsigned long long)said[FORGOT_BOOT], (unsigned long long)said[FORGOT_COMMIT],
                   (unsigned long long)node->boot, (unsigned long long)node->memory.recovered);
    node->boot = MAX(node->boot, said[FORGOT_BOOT]);
    memory_forget(node, (uint32_t)said[FORGOT_EPOCH] + 1, words);
    start_new_actor(node);
    peers_close_all(node);
    return false;
}

/* -- PING and PONG. */

void recall_ping(struct node *node, struct connection *connection)
{
    struct buf body;

    uint32_t events = node->options.notify_events;
    uint64_t room = share_room(node, node->self);

    buf_init(&body, SIZE_MAX);
    pack_map(&body,
             1U + (events != 0) + (room != UINT64_MAX ? 2U : 0U) + topology_put_ping(node, NULL));
    pack_u64(&body, PING_COMMIT);
    pack_u64(&body, memory_durable(node));
    if (events != 0) {
        pack_u64(&body, PING_EVENTS);
        pack_u64(&body, events);
    }
    if (room != UINT64_MAX) {
        pack_u64(&body, PING_HELD);
        pack_u64(&body, share_held(node) >> 20);
        pack_u64(&body, PING_ROOM);
        pack_u64(&body, room >> 20);
    }
    (void)topology_put_ping(node, &body);
    /* The number comes back with the answer: whoever answers was alive now. */
    peers_send_request(node, connection, WIRE_PING, node->now.ns, buf_bytes(&body));
    buf_release(&body);
}

static void send_pong(struct node *node, struct connection *connection, uint64_t request)
{
    struct buf body;

    buf_init(&body, SIZE_MAX);
    pack_map(&body, 4);
    pack_u64(&body, PONG_WALL);
    pack_u64(&body, (uint64_t)node->wall_own_ms);
    pack_u64(&body, PONG_CLOCK);
    pack_u64(&body, node->now.ns);
    pack_u64(&body, PONG_LIVES);
    twin_put_lives(node, &body, true /* let_in */);
    pack_u64(&body, PONG_TWINS);
    twin_put_lives(node, &body, false);
    peers_send_request(node, connection, WIRE_PONG, request, buf_bytes(&body));
    buf_release(&body);
}

void recall_on_ping(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct unpack in = unpack_of(frame->body, &node->step);
    uint32_t fields = frame->body.size > 0 ? unpack_map(&in) : 0;
    uint64_t events = 0, held = 0, room = UINT64_MAX >> 20;

    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        if (field == PING_COMMIT) {
            uint64_t commit = unpack_u64(&in);
            if (!in.failed) {
                recall_commit(node, connection->member, commit);
            }
        } else if (field == PING_EVENTS) {
            events = unpack_u64(&in);
        } else if (field == PING_ROOM) {
            room = unpack_u64(&in);
        } else if (field == PING_HELD) {
            held = unpack_u64(&in);
        } else {
            topology_on_ping(node, connection, field, &in);
        }
    }
    if (fields > 0 && !in.failed) {
        node->members[connection->member].notify_events = (uint32_t)events;
        share_on_ping(node, connection->member, held, room);
        progress_share_events(node);
    }
    send_pong(node, connection, frame->request);
}

void recall_on_pong(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct node_member *member = &node->members[connection->member];
    struct unpack in = unpack_of(frame->body, &node->step);
    uint32_t fields = frame->body.size > 0 ? unpack_map(&in) : 0;
    uint64_t sent_ns = MIN(frame->request, node->now.ns);

    bool is_first = member->alive_ns == 0;
    member->alive_ns = MAX(member->alive_ns, sent_ns);
    twin_on_alive(node, connection, sent_ns);
    twin_on_let_in(node, connection->member);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        if (field == PONG_WALL) {
            uint64_t wall_ms = unpack_u64(&in);
            if (!in.failed && wall_ms <= INT64_MAX / 4) {
                wall_on_pong(node, connection->member, sent_ns, (int64_t)wall_ms);
            }
        } else if (field == PONG_CLOCK) {
            uint64_t clock_ns = unpack_u64(&in);
            if (!in.failed) {
                quorum_observe_member_clock(node->quorum, node->now, connection->member, sent_ns,
                                            clock_ns);
            }
        } else if (field == PONG_LIVES || field == PONG_TWINS) {
            twin_on_lives(node, &in, sent_ns, field == PONG_LIVES);
        } else {
            unpack_skip(&in);
        }
    }
    twin_look(node);
    if (node->state == NODE_STOPPING) {
        node->peers_at_ns = node->now.ns; /* It knows, and nothing more may be waited for. */
    }
    if (is_first && node->keeps_actor) {
        form_step(node); /* It has judged our hello. */
    }
}
