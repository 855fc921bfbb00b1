#include "node/frames.h"

#include "keyspace/dispatch.h"
#include "keyspace/membership.h"
#include "node/peer/wire.h"
#include "node/wiring.h"
#include "quorum/record/timestamp.h"

/* -- Messages of the keyspace. */

/* The keyspace has extended its own requests. Others wait for the link too. */
static void on_in_transit(struct node *node, const struct message_in_transit *notice)
{
    peer_query_on_transit(&node->queries, notice);
    if (keyspace_transit_concerns_clients(node->env.keyspace, notice)) {
        clients_on_transit(node->clients, node->env.now);
    }
}

static void inbox_flush(struct node *node, uint16_t member)
{
    const struct link_peer *peer = &node->links.peers[member];
    uint64_t opened_ns = peer->connection != NULL ? peer->connection->opened_ns : 0;
    struct frames *frames = &node->frames;
    struct node_env *env = &node->env;

    ASSERT(member_table_is_peer(&node->members, member));
    keyspace_prefetch(env->keyspace, frames->inbox, frames->inbox_count);
    link_count_messages(&node->links, frames->inbox_count);
    for (size_t i = 0; i < frames->inbox_count; i++) {
        struct message *message = &frames->inbox[i];
        message->sent_after_ns = MAX(opened_ns, peer->acked_ns);
        keyspace_observe_hlc(env->keyspace, message->hlc);
        if (node->identity.phase >= PHASE_STORED && env->state >= NODE_BOOTSTRAPPING) {
            step_profile_enter(env->profile, "peer message", message_row(message->type)->name);
            clock_skew_on_message(&node->clock_skew, message);
            keyspace_on_message(env->keyspace, env->now, member, message);
            if (message->type == MESSAGE_IN_TRANSIT) {
                on_in_transit(node, &message->in_transit);
            }
        }
    }
    frames->inbox_count = 0;
}

/* Return false if the message is malformed. */
static bool inbox_add(struct node *node, uint16_t member, const struct frame *frame)
{
    struct frames *frames = &node->frames;
    struct message *message = &frames->inbox[frames->inbox_count];

    ASSERT(frames->inbox_count < ARRAY_COUNT(frames->inbox));
    if (wire_get_message(frame, &node->env.step, message) != OK) {
        return false;
    }
    if (message->timestamp_max > timestamp_limit(node->env.now.wall_ms)) {
        node_env_log(&node->env, LOG_WARNING,
                     "%s sent a timestamp more than %d years ahead of this node's clock",
                     member_table_name(&node->members, member), TIMESTAMP_AHEAD_YEARS);
        return false;
    }
    if (++frames->inbox_count == ARRAY_COUNT(frames->inbox)) {
        inbox_flush(node, member);
    }
    return true;
}

/* -- Control messages. */

/* React to the status in the flags of a PING or PONG. */
static void on_status(struct node *node, uint16_t member, uint16_t flags)
{
    struct peer_status before = link_on_status(&node->links, member, flags);
    struct peer_status status = node->links.peers[member].status;
    struct node_env *env = &node->env;

    split_on_status(&node->split, member, status.was_running);
    if (status.rebuilding != before.rebuilding) {
        node_env_mark(env, DIRTY_VIEW);
        node_env_log_change(env, LOG_INFO, "%s %s", member_table_name(&node->members, member),
                            status.rebuilding
                                ? "has lost data and serves nothing until it has caught up"
                                : "has caught up");
    }
    if (status.phase != before.phase) {
        node_env_mark(env, DIRTY_VIEW | DIRTY_PROPOSAL); /* A joining member may be ready now. */
        link_update(&node->links, member);
        bootstrap_step(&node->bootstrap);
    }
    disk_space_on_peer(&node->disk_space, member, before.disk);
    if (status.stopping != before.stopping || status.is_withdrawn != before.is_withdrawn) {
        node_env_mark(env, DIRTY_VIEW);
    }
    if (status.stopping && !before.stopping) {
        clients_on_member_down(node->clients);
    }
    keyspace_set_stopping(env->keyspace, member, status.stopping);
    keyspace_set_withdrawn(env->keyspace, member, status.is_withdrawn);
}

static void on_ping(struct node *node, struct connection *connection, const struct control *control)
{
    on_status(node, connection->member, control->flags);
    handshake_on_ping(&node->handshake, connection);
    heartbeat_on_ping(&node->heartbeat, connection, control);
}

static void on_pong(struct node *node, struct connection *connection, const struct control *control)
{
    bool is_first = node->links.peers[connection->member].acked_ns == 0;

    on_status(node, connection->member, control->flags);
    heartbeat_on_pong(&node->heartbeat, connection, control);
    if (node->env.state == NODE_STOPPING) {
        link_tick_soon(&node->links); /* The shutdown may have waited only for this answer. */
    }
    if (is_first && node->actor.is_reused) {
        bootstrap_step(&node->bootstrap); /* The member has accepted this node's HELLO. */
    }
}

static void on_member_frame(struct node *node, struct connection *connection,
                            const struct frame *frame);

/* Return true for the frames that can wait for the window of their sender. */
static bool may_be_fragmented(const struct frame *frame)
{
    return message_row(frame->type) != NULL || frame->type == WIRE_PUBLISH ||
           frame->type == WIRE_PUBLISH_CHUNK || frame->type == WIRE_BARRIER ||
           frame->type == WIRE_SNAPSHOT_RESPONSE;
}

/* Give an empty buffer the capacity for the frame that begins with `start`, because a buffer that
 * grows copies its contents. A frame begins with the size of its remainder. */
static void reserve_frame(struct buf *buf, struct bytes start, size_t size_max)
{
    if (start.size >= sizeof(uint32_t)) {
        (void)buf_reserve(buf, MIN(sizeof(uint32_t) + be32_at(start.data), size_max));
        buf_clear(buf);
    }
}

/* The fragments together must be exactly one frame. */
static void on_fragment(struct node *node, struct connection *connection,
                        const struct control *control)
{
    struct buf *fragments = &connection->fragments;
    struct frame frame;
    size_t size = 0;

    if (fragments->size == 0) {
        reserve_frame(fragments, control->fragment.data, connection->in.size_max);
    }
    buf_put_bytes(fragments, control->fragment.data);
    enum err err = wire_next(buf_bytes(fragments), connection->in.size_max, &frame, &size);
    if (err == ERR_INCOMPLETE) {
        return;
    }
    if (err != OK || size != fragments->size || !may_be_fragmented(&frame)) {
        link_close_malformed(&node->links, connection, control->type);
        return;
    }
    /* The frame may close the connection, which would free its buffer. */
    struct buf whole = *fragments;
    uint16_t member = connection->member;
    buf_init(fragments, whole.size_max);
    on_member_frame(node, connection, &frame);
    inbox_flush(node, member);
    buf_release(&whole);
}

/* The frame is one of a newer version, or belongs to the handshake. */
static void on_unsupported(struct node *node, struct connection *connection,
                           const struct control *control)
{
    link_send_control(&node->links, connection,
                      (struct control){.type = WIRE_UNSUPPORTED, .request = control->request});
}

static void dispatch(struct node *node, struct connection *connection,
                     const struct control *control)
{
    switch (control->type) {
#define CONTROL_OF(number, NAME, name, tag, handler, module)                                       \
    case WIRE_##NAME:                                                                              \
        step_profile_enter(node->env.profile, "peer message", #NAME);                              \
        handler(module, connection, control);                                                      \
        return;
#include "node/peer/control_table.h"
    }
    on_unsupported(node, connection, control);
}

static void on_member_frame(struct node *node, struct connection *connection,
                            const struct frame *frame)
{
    bool is_message = message_row(frame->type) != NULL;
    struct control control;

    ASSERT(connection->state == CONNECTION_ESTABLISHED);
    if (is_message && inbox_add(node, connection->member, frame)) {
        return;
    }
    inbox_flush(node, connection->member);
    /* A timestamp far in the future is ignored here, so that PING and PONG still report clocks. */
    if (frame->hlc <= timestamp_limit(node->env.now.wall_ms)) {
        keyspace_observe_hlc(node->env.keyspace, frame->hlc);
    }
    if (is_message || wire_get_control(frame, &node->env.step, &control) == ERR_MALFORMED) {
        link_close_malformed(&node->links, connection, frame->type);
    } else {
        dispatch(node, connection, &control);
    }
}

/* Handle a frame on a connection that is held, or is in its handshake. */
static void on_other_frame(struct node *node, struct connection *connection,
                           const struct frame *frame)
{
    struct control control;
    bool is_valid = wire_get_control(frame, &node->env.step, &control) == OK;

    if (is_valid && control.type == WIRE_REFUSED) {
        handshake_on_refused(&node->handshake, connection, &control);
    } else if (is_valid && connection->state == CONNECTION_HELD) {
        duplicate_on_held_frame(&node->duplicates, connection, &control);
    } else if (is_valid) {
        handshake_on_frame(&node->handshake, connection, &control);
    } else if (connection->state != CONNECTION_HELD) {
        link_close(&node->links, connection);
    }
}

/* Return false if no more frames may be read; the connection may then have been freed. */
static bool on_frame(struct node *node, struct connection *connection, const struct frame *frame)
{
    uint64_t id = connection->id;

    if (connection->state != CONNECTION_ESTABLISHED) {
        on_other_frame(node, connection, frame);
        return link_find(&node->links, id) != NULL;
    }
    on_member_frame(node, connection, frame);
    return frame->type != WIRE_REMOVED && link_find(&node->links, id) != NULL;
}

/* -- Framing. */

/* Handle every complete frame in `in`. Return the number of bytes used, or SIZE_MAX if the
 * connection must not be used any more. */
static size_t consume_frames(struct node *node, struct connection *connection, struct bytes in)
{
    size_t used = 0;

    ASSERT(node->frames.inbox_count == 0); /* The messages would be attributed to this member. */
    for (;;) {
        struct bytes rest = {in.data + used, in.size - used};
        bool is_authenticated = connection->state >= CONNECTION_ESTABLISHED;
        struct frame frame;
        size_t size = 0;
        enum err err = wire_next(rest, connection->in.size_max, &frame, &size);
        if (err != OK && is_authenticated) {
            inbox_flush(node, connection->member);
        }
        if (err == ERR_INCOMPLETE) {
            return used;
        }
        if (err == ERR_UNSUPPORTED && !is_authenticated && frame.type <= WIRE_REFUSED) {
            handshake_on_other_version(&node->handshake, connection, frame.version);
            return SIZE_MAX;
        }
        if (err != OK) {
            /* Framing is lost, so nothing after this byte can be trusted. */
            node_env_log(&node->env, is_authenticated ? LOG_WARNING : LOG_DEBUG, "closed %s: %s",
                         connection->address, err_text(err));
            rejoin_on_malformed(&node->rejoin, connection, rest);
            link_close(&node->links, connection);
            return SIZE_MAX;
        }
        used += size;
        if (!on_frame(node, connection, &frame) || node->env.state == NODE_STOPPED) {
            return SIZE_MAX;
        }
    }
}

void frames_on_bytes(struct node *node, uint64_t id, struct bytes bytes)
{
    struct connection *connection = link_find(&node->links, id);

    if (connection == NULL) {
        return;
    }
    struct buf *partial = &connection->in;
    link_on_received(&node->links, connection, bytes.size);
    /* Complete a buffered frame first. The buffer never grows beyond the maximum frame size. */
    while (partial->size > 0 && bytes.size > 0) {
        size_t size = MIN(bytes.size, partial->size_max - partial->size);
        if (size == 0) {
            link_close(&node->links, connection);
            return;
        }
        buf_put(partial, bytes.data, size);
        bytes = (struct bytes){bytes.data + size, bytes.size - size};
        size_t used = consume_frames(node, connection, buf_bytes(partial));
        if (used == SIZE_MAX) {
            return;
        }
        buf_consume(partial, used);
    }
    if (bytes.size == 0) {
        if (partial->size == 0) {
            buf_clear_shrink(partial, 256 * 1024);
        }
        return;
    }
    size_t used = consume_frames(node, connection, bytes);
    if (used != SIZE_MAX && used < bytes.size &&
        buf_append(partial, bytes.data + used, bytes.size - used) != OK) {
        link_close(&node->links, connection);
    }
}
