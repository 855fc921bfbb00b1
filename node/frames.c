/* node/frames.c - what other members send: bytes become frames, and each goes to its part.
 *
 * Before a connection is established it may say hello, and little else; afterwards a malformed
 * frame ends it. */
#include "node/cluster/handshake.h"
#include "node/env/state.h"
#include "node/peer/subscriber_count.h"
#include "quorum/dispatch.h"
#include "quorum/membership.h"

static void on_phase(struct node *node, struct connection *connection, uint16_t flags)
{
    struct node_member *member = &node->members[connection->member];
    enum phase phase = (enum phase)MIN(flags & SAYS_PHASE, PHASE_SERVING);
    bool rebuilding = (flags & SAYS_AMNESIAC) != 0;

    if (rebuilding != member->rebuilding) {
        member->rebuilding = rebuilding;
        node->view_dirty = true;
        node_log(node, LOG_INFO, "%s %s", member->ring.name,
                 rebuilding ? "is amnesiac: it serves nothing until it has caught up"
                            : "has caught up");
    }
    if (phase != member->phase) {
        member->phase = phase;
        node->view_dirty = node->topology.look = true; /* It may be taken in now. */
        peers_set_live(node, connection->member);
        form_step(node);
    }
    member->late = (flags & SAYS_LATE) != 0;
    room_on_flags(node, connection->member, flags);
    bool stops = (flags & SAYS_STOPPING) != 0;
    node->view_dirty = node->view_dirty || stops != member->stops;
    if (stops && !member->stops) {
        clients_on_member_down(node->clients);
    }
    member->stops = stops;
    quorum_set_stopping(node->quorum, connection->member, stops);
}

/* Handle the messages that wait in the inbox, all from one member, in their order. */
static void inbox_empty(struct node *node, uint16_t member)
{
    const struct connection *connection = node->members[member].connection;
    uint64_t opened_ns = connection != NULL ? connection->opened_ns : 0;

    quorum_prefetch(node->quorum, node->inbox, node->inbox_count);
    for (size_t i = 0; i < node->inbox_count; i++) {
        node->inbox[i].sent_after_ns = MAX(opened_ns, node->members[member].alive_ns);
        quorum_observe_hlc(node->quorum, node->inbox[i].hlc);
        node->messages_received++;
        if (node->phase >= PHASE_STORED && node->state >= NODE_FORMING) {
            wall_on_message(node, &node->inbox[i]);
            quorum_on_message(node->quorum, node->now, member, &node->inbox[i]);
        }
    }
    node->inbox_count = 0;
}

/* Messages are handled in groups: what one waits for from main memory comes while others wait for
 * theirs (quorum_prefetch). Return false when it is malformed. */
static bool inbox_add(struct node *node, uint16_t member, const struct frame *frame)
{
    struct message *message = &node->inbox[node->inbox_count];

    if (wire_get_message(frame, &node->step, message) != OK) {
        return false;
    }
    if (message_timestamp_max(message) > timestamp_limit(node->now.wall_ms)) {
        node_log(node, LOG_WARNING,
                 "%s sent a timestamp more than %d years ahead of this node's clock",
                 node->members[member].ring.name, TIMESTAMP_AHEAD_YEARS);
        return false;
    }
    if (++node->inbox_count == ARRAY_COUNT(node->inbox)) {
        inbox_empty(node, member);
    }
    return true;
}

static void on_unsupported(struct node *node, const struct connection *connection, uint64_t number)
{
    if (!listeners_on_unsupported(node, connection, number)) {
        quorum_on_unsupported(node->quorum, connection->member);
    }
}

/* A clock that is far ahead is ignored here, so that PING and PONG can still tell the time. */
static void hear_clock(struct node *node, const struct frame *frame)
{
    if (frame->hlc <= timestamp_limit(node->now.wall_ms)) {
        quorum_observe_hlc(node->quorum, frame->hlc);
    }
}

/* A frame of an established member. Return false when the connection is gone. */
static bool on_member_frame(struct node *node, struct connection *connection,
                            const struct frame *frame)
{
    bool is_message = frame->type >= MESSAGE_READ && frame->type < MESSAGE_END;
    bool fits = true;

    if (is_message && inbox_add(node, connection->member, frame)) {
        return true;
    }
    inbox_empty(node, connection->member);
    hear_clock(node, frame);
    switch (frame->type) {
    case WIRE_PING:
        on_phase(node, connection, frame->flags);
        recall_on_ping(node, connection, frame);
        return true;
    case WIRE_PONG:
        on_phase(node, connection, frame->flags);
        recall_on_pong(node, connection, frame);
        return true;
    case WIRE_FORM:
        form_on_form(node, connection, frame);
        return true;
    case WIRE_FORGOT:
        return recall_on_forgot(node, connection, frame);
    case WIRE_TWIN:
        twin_on_told(node, connection, frame);
        return true;
    case WIRE_GONE:
        gone_on_told(node, frame->body);
        return false;
    case WIRE_PUBLISHED:
        publish_on_taken(node, connection, frame);
        return true;
    case WIRE_UNSUPPORTED:
        on_unsupported(node, connection, frame->request);
        return true;
    case WIRE_CONFIGURATION:
        if (frame->body.size == 0) {
            topology_tell(node, connection); /* It was asked for. */
        } else {
            fits = topology_learn(node, frame->body);
        }
        break;
    case WIRE_VOTE:
        fits = vote_on_frame(node, connection, frame->body);
        break;
    case WIRE_RUMORS:
        fits = detect_on_rumors(node, connection, frame);
        break;
    case WIRE_PUBLISH:
        fits = publish_on_frame(node, connection, frame);
        break;
    case WIRE_LISTENERS:
        fits = listeners_on_frame(node, connection, frame);
        break;
    case WIRE_PUBLISH_PIECE:
        fits = publish_on_piece(node, connection, frame);
        break;
    default:
        fits = !is_message;
        if (fits) { /* Of a newer version. */
            peers_send_request(node, connection, WIRE_UNSUPPORTED, frame->request,
                               (struct bytes){NULL, 0});
        }
    }
    if (!fits) {
        node_log(node, LOG_WARNING, "a malformed message (type %u) from %s: closed", frame->type,
                 node->members[connection->member].ring.name);
        peers_close(node, connection, true);
    }
    return fits;
}

static bool on_frame(struct node *node, struct connection *connection, const struct frame *frame)
{
    uint64_t id = connection->id;

    if (frame->type == WIRE_REFUSED) {
        if (connection->established) {
            inbox_empty(node, connection->member); /* What it said before still counts. */
        }
        hello_on_refused(node, connection, frame);
        return false;
    }
    if (connection->held) {
        twin_on_frame(node, connection, frame);
        return peers_find(node, id) != NULL;
    }
    if (connection->established) {
        return on_member_frame(node, connection, frame) && peers_find(node, id) != NULL;
    }
    if (frame->type == WIRE_HELLO) {
        hello_on_hello(node, connection, frame);
    } else if (frame->type == WIRE_PROOF) {
        hello_on_proof(node, connection, frame->body);
    } else {
        node->strangers++;
        peers_close(node, connection, true);
    }
    return peers_find(node, id) != NULL;
}

/* Handle every whole frame. Return how many bytes were used, or SIZE_MAX when the connection is
 * gone. */
static size_t consume_frames(struct node *node, struct connection *connection, struct bytes in)
{
    size_t used = 0;

    ASSERT(node->inbox_count == 0); /* Another member would be taken for their sender. */
    for (;;) {
        struct frame frame;
        size_t consumed = 0;
        struct bytes rest = {in.data + used, in.size - used};
        size_t limit =
            connection->established ? peers_frame_size_max(node) : (size_t)PEER_BEFORE_HELLO_MAX;
        enum err err = wire_next(rest, limit, &frame, &consumed);
        if (err != OK && connection->established) {
            inbox_empty(node, connection->member);
        }
        if (err == ERR_INCOMPLETE) {
            return used;
        }
        if (err != OK) {
            /* Framing is lost; nothing after this byte can be trusted. */
            node->strangers += !connection->established;
            node_log(node, connection->established ? LOG_WARNING : LOG_DEBUG, "closed %s: %s",
                     connection->address, err_text(err));
            peers_close(node, connection, true);
            return SIZE_MAX;
        }
        used += consumed;
        if (!on_frame(node, connection, &frame)) {
            return SIZE_MAX;
        }
    }
}

void peers_on_bytes(struct node *node, const struct connection_bytes *event)
{
    struct connection *connection = peers_find(node, event->id);
    struct bytes in = event->bytes;

    if (connection == NULL) {
        return;
    }
    node->bytes_received += in.size;
    connection->heard_ns = node->now.ns;
    if (connection->established) {
        peers_set_live(node, connection->member);
    }
    while (connection->in.size > 0 && in.size > 0) {
        /* Complete the frame that has begun, a piece at a time: what is kept never passes a frame.
         */
        size_t piece = MIN(in.size, connection->in.size_max - connection->in.size);
        if (piece == 0) {
            peers_close(node, connection, true); /* A frame that long cannot be. */
            return;
        }
        buf_put(&connection->in, in.data, piece);
        in = (struct bytes){in.data + piece, in.size - piece};
        size_t used = consume_frames(node, connection, buf_bytes(&connection->in));
        if (used == SIZE_MAX) {
            return;
        }
        buf_consume(&connection->in, used);
    }
    if (in.size == 0) {
        if (connection->in.size == 0) {
            buf_clear_shrink(&connection->in, 256 * 1024);
        }
        return;
    }
    size_t used = consume_frames(node, connection, in);
    if (used != SIZE_MAX && used < in.size &&
        buf_append(&connection->in, in.data + used, in.size - used) != OK) {
        peers_close(node, connection, true);
    }
}
