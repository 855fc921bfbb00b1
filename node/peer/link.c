/* node/peer/link.c - connections between members: who dials, what is sent, who is live.
 *
 * The member with the lower index dials (but see node/cluster/removed.c). A member is live while
 * its connection is established, not blocked, and was heard within the last peer-alive-ms. */
#include "node/cluster/handshake.h"
#include "node/env/state.h"
#include "node/peer/subscriber_count.h"
#include "quorum/membership.h"

#include <stdio.h>
#include <string.h>

enum {
    PEERS_TICK_MS = 100,
    FRAME_SLACK = 64 * 1024,
    FRAME_VALUE_MIN = 1024 * 1024,
    TELL_MS = 1000, /* PING comes at least so often: it tells what must be remembered. */
};

size_t peers_frame_size_max(const struct node *node)
{
    return MAX((size_t)node->value_max, (size_t)FRAME_VALUE_MIN) + FRAME_SLACK;
}

/* -- Sending. */

void peers_send_request(struct node *node, struct connection *connection, enum wire_type type,
                        uint64_t request, struct bytes body)
{
    struct frame frame = {
        .type = (uint8_t)type,
        .request = request,
        .flags = (uint16_t)((unsigned)node->phase | (node->memory.rebuilding ? SAYS_AMNESIAC : 0U) |
                            (node->state == NODE_STOPPING ? SAYS_STOPPING : 0U) |
                            (node->quorum != NULL && quorum_transfers_delay_clients(node->quorum)
                                 ? SAYS_LATE
                                 : 0U) |
                            (unsigned)node->room << ROOM_SHIFT),
        .hlc = node->quorum != NULL ? quorum_hlc(node->quorum) : 0,
    };
    size_t start = wire_begin(&connection->out, &frame);

    buf_put_bytes(&connection->out, body);
    wire_end(&connection->out, start);
    connection->sent_ns = node->now.ns;
}

void peers_send_frame(struct node *node, struct connection *connection, enum wire_type type,
                      struct bytes body)
{
    peers_send_request(node, connection, type, 0, body);
}

/* All owners of a key are sent the same DELTA, one after the other: what was packed for the first
 * is copied for the next. Equal is what has the same request, clock and pointers in the same step.
 */
static void put_delta(struct node *node, struct connection *connection,
                      const struct message *message)
{
    struct sent *sent = &node->sent;

    if (sent->connection != NULL && sent->connection != connection && message->request != 0 &&
        memcmp(&sent->message, message, sizeof(*message)) == 0) {
        ASSERT(sent->at + sent->size <= sent->connection->out.size);
        buf_put(&connection->out, sent->connection->out.data + sent->at, sent->size);
        return;
    }
    sent->at = connection->out.size;
    wire_put_message(&connection->out, message);
    sent->size = connection->out.size - sent->at;
    sent->connection = connection;
    memcpy(&sent->message, message, sizeof(*message)); /* With what lies between its fields. */
}

void peers_send(void *context, uint16_t member, const struct message *message)
{
    struct node *node = context;

    ASSERT(member < node->members_count);
    ASSERT(member != node->self);
    struct connection *connection = node->members[member].connection;
    if (connection == NULL || connection->blocked) {
        node->deltas_dropped += message->type == MESSAGE_WRITE;
        return;
    }
    size_t before = connection->out.size;
    if (message->type == MESSAGE_WRITE) {
        put_delta(node, connection, message);
    } else {
        wire_put_message(&connection->out, message);
    }
    if (connection->out.size - before > peers_frame_size_max(node)) {
        node_log(node, LOG_ERROR,
                 "a message of %zu bytes to %s is over the limit of a frame; dropped",
                 connection->out.size - before, node->members[member].ring.name);
        connection->out.size = before;
        node->sent.connection = NULL;
        return;
    }
    connection->sent_ns = node->now.ns;
    node->messages_sent++;
}

void peers_flush(struct node *node)
{
    for (size_t i = 0; i < node->connections_count; i++) {
        struct connection *connection = node->connections[i];
        if (connection->out.size > 0) {
            struct effect *effect = effect_add(node, EFFECT_PEER_SEND);
            effect->peer_send.id = connection->id;
            effect->peer_send.bytes = arena_copy_bytes(&node->step, buf_bytes(&connection->out));
            node->bytes_sent += connection->out.size;
            buf_clear_shrink(&connection->out, 1024 * 1024);
        }
    }
    node->sent.connection = NULL;
}

/* -- Life of a connection. */

struct connection *peers_find(struct node *node, uint64_t id)
{
    for (size_t i = 0; i < node->connections_count; i++) {
        if (node->connections[i]->id == id) {
            return node->connections[i];
        }
    }
    return NULL;
}

static void connection_free(struct node *node, struct connection *connection)
{
    node->sent.connection = NULL;
    buf_release(&connection->in);
    buf_release(&connection->out);
    buf_release(&connection->own_hello);
    buf_release(&connection->in_hello);
    buf_release(&connection->large_in);
    mem_free(connection);
}

/* Who is gone is known from its connection alone: a process that has ended closes it, and a host
 * that is cut off loses it after some seconds (end_when_cut in node/io/peer.c). Silence may be
 * load.
 */
static enum reach reach_of(const struct node *node, const struct node_member *member)
{
    const struct connection *connection = member->connection;
    uint64_t alive_ns = (uint64_t)node->options.peer_alive_ms * 1000000;

    if (connection == NULL || member->phase < PHASE_STORED ||
        node->now.ns < member->refuses_until_ns) {
        return node->now.ns < member->expected_until_ns ? REACH_SUSPECT : REACH_DOWN;
    }
    uint64_t silence_ns = node->now.ns - connection->heard_ns;
    return !connection->blocked && silence_ns < alive_ns ? REACH_LIVE : REACH_SUSPECT;
}

void peers_set_live(struct node *node, uint16_t index)
{
    struct node_member *member = &node->members[index];
    const struct connection *connection = member->connection;
    enum reach reach = reach_of(node, member);
    bool live = reach == REACH_LIVE;

    if (live == member->live) {
        if (node->quorum != NULL) {
            quorum_on_member(node->quorum, node->now, index, reach, false);
        }
        return;
    }
    member->live = live;
    member->changed_ns = node->now.ns;
    node->view_dirty = node->topology.look = true;
    if (!live) {
        clients_on_member_down(node->clients);
    }
    node_log_change(node, live ? LOG_INFO : LOG_WARNING, "%s is %s", member->ring.name,
                    live                            ? "up"
                    : twin_is_held(node, index)     ? "down: two processes run with its identity"
                    : member->refuses_until_ns != 0 ? "down for us: it refuses us"
                    : connection == NULL            ? "down: its connection closed"
                    : connection->blocked           ? "slow: its queue is full"
                                                    : "silent");
    bool fresh = live && connection->id != member->live_connection;
    member->live_connection = live ? connection->id : member->live_connection;
    quorum_on_member(node->quorum, node->now, index, reach, fresh);
}

/* Forget the connection. `tell`: the other side does not know yet. */
void peers_close(struct node *node, struct connection *connection, bool tell)
{
    uint16_t index = connection->member;

    for (size_t i = 0; i < node->connections_count; i++) {
        if (node->connections[i] == connection) {
            node->connections[i] = node->connections[--node->connections_count];
            break;
        }
    }
    if (tell) {
        if (connection->out.size > 0) {
            struct effect *effect = effect_add(node, EFFECT_PEER_SEND);
            effect->peer_send.id = connection->id;
            effect->peer_send.bytes = arena_copy_bytes(&node->step, buf_bytes(&connection->out));
        }
        effect_add(node, EFFECT_PEER_CLOSE)->peer_close.id = connection->id;
    }
    if (index != MEMBER_NONE) {
        struct node_member *member = &node->members[index];
        if (member->connection == connection) {
            member->connection = NULL;
            member->heard_ns = connection->heard_ns;
            peers_set_live(node, index);
            publish_on_closed(node, connection);
        }
        if (connection->dialed) {
            member->dialing = false;
            member->dial_at_ns = node->now.ns + (uint64_t)member->backoff_ms * 1000000 / 2 +
                                 prng_below(&node->prng, (uint64_t)member->backoff_ms * 500000 + 1);
            member->backoff_ms = MIN(member->backoff_ms * 2, (uint32_t)PEER_BACKOFF_MAX_MS);
        }
    }
    connection_free(node, connection);
}

void peers_close_all(struct node *node)
{
    while (node->connections_count > 0) {
        peers_close(node, node->connections[node->connections_count - 1], true);
    }
}

void peers_release(struct node *node)
{
    while (node->connections_count > 0) {
        struct connection *connection = node->connections[--node->connections_count];
        if (connection->member != MEMBER_NONE &&
            node->members[connection->member].connection == connection) {
            node->members[connection->member].connection = NULL;
        }
        if (node->state == NODE_STOPPING) {
            effect_add(node, EFFECT_PEER_CLOSE)->peer_close.id = connection->id;
        }
        connection_free(node, connection);
    }
    mem_free(node->connections);
    node->connections = NULL;
    node->connections_capacity = 0;
    node->peers_at_ns = UINT64_MAX;
}

/* -- Open, closed, time. */

static bool is_unauthenticated(const struct connection *connection)
{
    return (!connection->established || connection->held) && !connection->dialed;
}

/* Return how many unauthenticated connections come from the same host as `connection`. */
static unsigned count_from_host(const struct node *node, const struct connection *connection)
{
    const char *colon = strrchr(connection->address, ':');
    size_t size = colon != NULL ? (size_t)(colon - connection->address) + 1 : 0;
    unsigned count = 0;

    for (size_t i = 0; i < node->connections_count; i++) {
        const struct connection *other = node->connections[i];
        count +=
            is_unauthenticated(other) && memcmp(other->address, connection->address, size) == 0;
    }
    return count;
}

/* Choose the unauthenticated connection to close next: one from the host that has the most, if
 * possible one without a valid HELLO, and of those the oldest. A member sends its HELLO at once, so
 * a flood of connections displaces its own connections and not the member's. */
static struct connection *next_stranger_out(const struct node *node, unsigned *count)
{
    struct connection *out = NULL;
    unsigned out_rank = 0;

    *count = 0;
    for (size_t i = 0; i < node->connections_count; i++) {
        struct connection *it = node->connections[i];
        if (!is_unauthenticated(it)) {
            continue;
        }
        unsigned rank = 2 * count_from_host(node, it) + !it->hello_heard;
        if (out == NULL || rank > out_rank || (rank == out_rank && it->id < out->id)) {
            out = it;
            out_rank = rank;
        }
        (*count)++;
    }
    return out;
}

static void make_room_for_stranger(struct node *node)
{
    unsigned count;
    struct connection *stranger = next_stranger_out(node, &count);

    if (count < PEER_UNAUTHENTICATED_MAX) {
        return;
    }
    struct effect *effect = effect_add(node, EFFECT_PEER_CLOSE);
    effect->peer_close.id = stranger->id;
    effect->peer_close.discard_unsent = true;
    node->strangers++;
    peers_close(node, stranger, false);
}

void peers_on_open(struct node *node, const struct event_peer_open *event)
{
    bool dialed = event->member != MEMBER_NONE;

    if (node->state < NODE_FORMING || node->stop_sequence != 0) {
        effect_add(node, EFFECT_PEER_CLOSE)->peer_close.id = event->id;
        if (dialed) {
            node->members[event->member].dialing = false;
        }
        return;
    }
    if (!dialed) {
        make_room_for_stranger(node);
    }
    struct connection *connection = mem_alloc_zero(1, sizeof(*connection));
    connection->id = event->id;
    connection->member = event->member;
    connection->dialed = dialed;
    connection->opened_ns = connection->heard_ns = node->now.ns;
    hello_note_own(connection, event->local_address);
    buf_init(&connection->in, PEER_BEFORE_HELLO_MAX);
    buf_init(&connection->out, SIZE_MAX);
    buf_init(&connection->own_hello, PEER_BEFORE_HELLO_MAX);
    buf_init(&connection->in_hello, PEER_BEFORE_HELLO_MAX);
    buf_init(&connection->large_in, SIZE_MAX);
    (void)snprintf(connection->address, sizeof(connection->address), "%s",
                   event->address != NULL ? event->address : "?");
    if (node->connections_count == node->connections_capacity) {
        node->connections_capacity = MAX((size_t)8, node->connections_capacity * 2);
        node->connections = mem_resize(node->connections,
                                       node->connections_capacity * sizeof(node->connections[0]));
    }
    node->connections[node->connections_count++] = connection;
    if (dialed) {
        hello_send(node, connection);
    }
}

/* Once, and not of a restart: why somebody is not there is asked at night. */
static void tell_unreached(struct node *node, uint16_t index, const char *why)
{
    struct node_member *member = &node->members[index];
    uint64_t away_ns = node->now.ns - MIN(node->now.ns, member->changed_ns);

    if (why != NULL && !member->unreached_told &&
        away_ns >= (uint64_t)PEER_UNREACHED_MS * 1000000) {
        member->unreached_told = true;
        node_log(node, LOG_WARNING, "%s cannot be reached at %s: %s", member->ring.name,
                 detect_address(node, index), why);
    }
}

void peers_on_failed(struct node *node, const struct event_peer_failed *event)
{
    ASSERT(event->member < node->members_count);
    struct node_member *member = &node->members[event->member];

    tell_unreached(node, event->member, event->reason);
    member->dialing = false;
    member->unreachable = true;
    member->ended = event->refused;
    member->moved_fails = !member->moved_fails;
    member->dial_at_ns = node->now.ns + (uint64_t)member->backoff_ms * 1000000 / 2 +
                         prng_below(&node->prng, (uint64_t)member->backoff_ms * 500000 + 1);
    member->backoff_ms = MIN(member->backoff_ms * 2, (uint32_t)PEER_BACKOFF_MAX_MS);
    form_step(node);
}

void peers_on_closed(struct node *node, uint64_t id)
{
    struct connection *connection = peers_find(node, id);

    if (connection != NULL) {
        if (connection->established) {
            twin_gone(node, connection);
            node->members[connection->member].ended = true; /* Or the next dial finds nobody. */
        }
        peers_close(node, connection, false);
    }
}

void peers_on_blocked(struct node *node, uint64_t id, bool on)
{
    struct connection *connection = peers_find(node, id);

    if (connection != NULL) {
        connection->blocked = on;
        if (!on) {
            publish_go_on(node, connection);
        }
        if (connection->established) {
            peers_set_live(node, connection->member);
        }
    }
}

static void dial_members(struct node *node)
{
    for (uint16_t i = 0; i < node->members_count; i++) {
        struct node_member *member = &node->members[i];
        if (member->expected_until_ns != 0 && member->expected_until_ns <= node->now.ns) {
            member->expected_until_ns = 0;
            peers_set_live(node, i);
        }
        if (i == node->self || (i < node->self && !gone_knocks(node, i))) {
            continue;
        }
        if (member->connection == NULL && !member->dialing && member->status != MEMBER_GONE &&
            member->dial_at_ns <= node->now.ns) {
            member->dialing = true;
            struct effect *effect = effect_add(node, EFFECT_PEER_DIAL);
            effect->peer_dial.member = i;
            effect->peer_dial.address = detect_address(node, i);
        }
    }
}

void peers_on_timer(struct node *node)
{
    uint32_t ping_ms = MIN((uint32_t)PEER_PING_MS, node->options.peer_alive_ms / 3);
    uint64_t ping_ns = (uint64_t)ping_ms * 1000000;
    uint64_t late_ns = node->now.ns - MIN(node->now.ns, node->peers_at_ns);
    uint64_t hello_ns = (uint64_t)PEER_HELLO_TIMEOUT_MS * 1000000;

    node->peers_at_ns = node->now.ns + (uint64_t)MIN((uint32_t)PEERS_TICK_MS, ping_ms) * 1000000;
    for (size_t i = 0; i < node->connections_count; i++) {
        struct connection *connection = node->connections[i];
        /* It was we who slept: what the others said meanwhile has not been read yet. */
        connection->heard_ns = MIN(connection->heard_ns + late_ns, node->now.ns);
        if (connection->held) {
            i -= !twin_on_timer(node, connection);
            continue;
        }
        if (!connection->established) {
            if (node->now.ns - connection->opened_ns > hello_ns) {
                if (connection->dialed) {
                    struct node_member *silent = &node->members[connection->member];
                    tell_unreached(node, connection->member,
                                   "it takes the connection and says nothing (is it stopped?)");
                    silent->moved_fails = !silent->moved_fails;
                }
                peers_close(node, connection, true);
                i--; /* The last one took its place. */
            }
            continue;
        }
        struct node_member *member = &node->members[connection->member];
        bool quiet = node->now.ns - MIN(connection->sent_ns, connection->heard_ns) >= ping_ns;
        uint64_t pinged_ago_ns = node->now.ns - member->pinged_ns;
        bool woke = member->pinged_ns < node->woke_ns; /* What it says next is new: forward.c. */
        if ((quiet && pinged_ago_ns >= ping_ns) || pinged_ago_ns >= TELL_MS * 1000000ULL || woke) {
            member->pinged_ns = node->now.ns;
            recall_ping(node, connection);
        }
        peers_set_live(node, connection->member);
    }
    publish_on_timer(node, late_ns);
    listeners_on_timer(node);
    dial_members(node);
    detect_step(node);
    recall_keep(node, false /* now */);
    memory_step(node);
    topology_on_timer(node);
    if (node->state == NODE_FORMING) {
        form_step(node);
    }
}
