/* node/peer/pubsub_bus.c - messages of publish/subscribe, from node to node.
 *
 * What is published on a node goes to all others, over the connections that carry data: in its
 * order, at most once, and never so much of it that data has to wait for long. Of each connection
 * at most WINDOW_SIZE bytes of messages are under way, as the other side's WIRE_PUBLISHED tells.
 * Who publishes more waits (publish_has_room), so that a message is only dropped for a node that
 * cannot be reached, or has taken in nothing for PATIENCES times peer-alive-ms.
 *
 * A large message is kept here, once for all nodes, and goes in pieces as each of them takes them
 * in. Small ones of other clients go between these; the next large one waits. */
#include "node/env/state.h"
#include "node/peer/subscriber_count.h"

#include "base/pack.h"
#include "base/refbuf.h"

enum {
    WINDOW_SIZE = 4 * 1024 * 1024,
    TELL_SIZE = 256 * 1024, /* Taken in before it is told: the least that a window must hold. */
    PIECE_SIZE = 256 * 1024,
    PIECES_AHEAD = 4 * PIECE_SIZE,
    NOTICES_SIZE = 16 * 1024 * 1024, /* On top, for keyspace notifications: nobody waits. */
    BODY_SLACK = 64,                 /* Around channel and message. */
    PATIENCES = 3,
};

/* Of max-value-bytes, which other nodes may have set higher than this one. */
static const uint64_t LARGE_MAX = (512ULL << 20) + KEY_USER_MAX + 1024;

enum publish_field { PUBLISH_KIND, PUBLISH_CHANNEL, PUBLISH_MESSAGE, PUBLISH_FIELDS_COUNT };
enum piece_field { PIECE_WHOLE, PIECE_AT, PIECE_BYTES, PIECE_FIELDS_COUNT };

/* A piece without fields: what has come of a large message may be forgotten. */
#define FORGET "\x80"

/* ---- Who has room ---- */

static bool is_told(const struct node *node, unsigned index)
{
    return index != node->self && node->members[index].status != MEMBER_GONE;
}

static bool has_room(const struct node *node, const struct connection *connection, size_t size,
                     size_t more)
{
    uint64_t under_way = connection->published - connection->published_taken;
    uint64_t window = MIN(WINDOW_SIZE + more, node->options.peer_queue_max_bytes / 2);

    ASSERT(connection->published >= connection->published_taken);
    return !connection->blocked && (under_way <= TELL_SIZE || under_way + size <= window);
}

static void wait_for(struct node *node, struct connection *connection)
{
    if (connection->full_ns == 0) {
        connection->full_ns = node->now.ns;
    }
}

bool publish_has_room(struct node *node, size_t size, uint64_t last)
{
    bool is_large = size > PUBLICATION_LARGE_SIZE;
    bool has = true;

    if (node->large.size > 0 && (is_large || last == node->large.number)) {
        return false;
    }
    for (unsigned i = 0; i < node->members_count && !is_large; i++) {
        struct connection *connection = node->members[i].connection;
        if (is_told(node, i) && connection != NULL && !connection->stuck &&
            !has_room(node, connection, size + BODY_SLACK, 0)) {
            wait_for(node, connection);
            has = false;
        }
    }
    return has;
}

/* ---- Large messages ---- */

static struct bytes piece_at(const struct large *large, size_t at)
{
    if (at < large->head.size) {
        return (struct bytes){large->head.data + at, large->head.size - at};
    }
    at -= large->head.size;
    return (struct bytes){large->message.data + at,
                          MIN(large->message.size - at, (size_t)PIECE_SIZE)};
}

static void send_piece(struct node *node, struct connection *connection)
{
    size_t at = connection->large_sent;
    struct bytes piece = piece_at(&node->large, at);
    struct buf body;

    buf_init(&body, PIECE_SIZE + BODY_SLACK);
    pack_map(&body, PIECE_FIELDS_COUNT);
    pack_u64(&body, PIECE_WHOLE);
    pack_u64(&body, node->large.size);
    pack_u64(&body, PIECE_AT);
    pack_u64(&body, at);
    pack_u64(&body, PIECE_BYTES);
    pack_bin(&body, piece);
    peers_send_frame(node, connection, WIRE_PUBLISH_PIECE, buf_bytes(&body));
    buf_release(&body);
    connection->large_sent += piece.size;
    connection->pieces += piece.size;
}

void publish_release(struct node *node)
{
    struct large *large = &node->large;

    large->size = 0;
    buf_release(&large->head);
    refbuf_release(large->share);
    large->share = NULL;
}

/* Send what finds room. Return true when all of it has left, or there is nothing to send. */
static bool large_step(struct node *node)
{
    uint64_t ahead = MIN((uint64_t)PIECES_AHEAD, node->options.peer_queue_max_bytes / 2);
    bool has_left = true;

    if (node->large.size == 0) {
        return true;
    }
    for (unsigned i = 0; i < node->members_count; i++) {
        struct connection *connection = node->members[i].connection;
        if (connection == NULL || connection->large_number != node->large.number) {
            continue;
        }
        while (connection->large_sent < node->large.size && !connection->blocked &&
               connection->pieces - connection->pieces_taken < ahead) {
            send_piece(node, connection);
        }
        if (connection->large_sent < node->large.size) {
            wait_for(node, connection);
            has_left = false;
        }
    }
    if (has_left) {
        publish_release(node);
    }
    return has_left;
}

static uint64_t large_begin(struct node *node, struct buf *head,
                            const struct publication *publication)
{
    ASSERT(node->large.size == 0); /* publish_has_room has said so. */
    node->large = (struct large){
        .number = node->large.number + 1,
        .size = head->size + publication->message.size,
        .head = *head,
        .message = publication->message,
        .share = refbuf_retain(publication->share),
    };
    for (unsigned i = 0; i < node->members_count; i++) {
        struct connection *connection = node->members[i].connection;
        if (!is_told(node, i)) {
            continue;
        }
        if (connection == NULL || connection->stuck) {
            node->publishes_dropped++;
            continue;
        }
        connection->large_number = node->large.number;
        connection->large_sent = 0;
    }
    (void)large_step(node);
    return node->large.number;
}

/* The rest of it does not go there. Return false when nothing was to. */
static bool large_give_up(struct node *node, struct connection *connection)
{
    bool was_coming = node->large.size > 0 && connection->large_number == node->large.number &&
                      connection->large_sent < node->large.size;

    node->publishes_dropped += was_coming;
    connection->large_number = 0;
    return was_coming;
}

bool publish_is_busy(const struct node *node)
{
    return node->large.size > 0;
}

/* ---- Sending ---- */

uint64_t publish_send(struct node *node, const struct publication *publication)
{
    struct buf body;

    if (node->members_count == 1) {
        return 0;
    }
    buf_init(&body, SIZE_MAX);
    pack_map(&body, PUBLISH_FIELDS_COUNT);
    pack_u64(&body, PUBLISH_KIND);
    pack_u64(&body, publication->kind);
    pack_u64(&body, PUBLISH_CHANNEL);
    pack_bin(&body, publication->channel);
    pack_u64(&body, PUBLISH_MESSAGE);
    if (publication->share != NULL) {
        pack_bin_head(&body, publication->message.size);
        return large_begin(node, &body, publication);
    }
    pack_bin(&body, publication->message);
    for (unsigned i = 0; i < node->members_count; i++) {
        struct connection *connection = node->members[i].connection;
        if (!is_told(node, i)) {
            continue;
        }
        if (connection == NULL ||
            !has_room(node, connection, body.size, connection->stuck ? 0 : NOTICES_SIZE)) {
            node->publishes_dropped++;
            continue;
        }
        peers_send_frame(node, connection, WIRE_PUBLISH, buf_bytes(&body));
        connection->published += body.size;
    }
    buf_release(&body);
    return 0;
}

void publish_go_on(struct node *node, struct connection *connection)
{
    connection->full_ns = 0;
    connection->stuck = false;
    (void)large_step(node);
    clients_on_peers_writable(node->clients, node->now);
}

void publish_on_closed(struct node *node, struct connection *connection)
{
    (void)large_give_up(node, connection);
    listeners_on_closed(node, connection);
    publish_go_on(node, connection);
}

void publish_on_taken(struct node *node, struct connection *connection, const struct frame *frame)
{
    if (frame->request > connection->published_taken && frame->request <= connection->published) {
        connection->published_taken = frame->request;
        publish_go_on(node, connection);
    }
}

void publish_on_timer(struct node *node, uint64_t late_ns)
{
    uint64_t patience_ns = (uint64_t)PATIENCES * node->options.peer_alive_ms * 1000000;
    bool gave_up = false;

    for (unsigned i = 0; i < node->members_count; i++) {
        struct connection *connection = node->members[i].connection;
        if (connection == NULL || connection->full_ns == 0) {
            continue;
        }
        connection->full_ns = MIN(connection->full_ns + late_ns, node->now.ns);
        if (node->now.ns - connection->full_ns >= patience_ns) {
            node_log(node, LOG_WARNING, "%s takes in no messages of PUBLISH: it misses some",
                     node->members[i].ring.name);
            connection->full_ns = 0;
            connection->stuck = gave_up = true;
            if (large_give_up(node, connection)) {
                peers_send_frame(node, connection, WIRE_PUBLISH_PIECE, BYTES_LITERAL(FORGET));
            }
        }
    }
    if (gave_up) {
        (void)large_step(node);
        clients_on_peers_writable(node->clients, node->now);
    }
}

/* ---- Receiving ---- */

/* `share`: where the body of a large one lies; else NULL. */
static bool deliver(struct node *node, struct bytes body, struct refbuf *share)
{
    struct unpack in = unpack_of(body, &node->step);
    uint32_t fields = unpack_map(&in);
    uint64_t kind = CHANNEL_KINDS_COUNT;
    struct publication publication = {.share = share};

    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        switch (unpack_u64(&in)) {
        case PUBLISH_KIND:
            kind = unpack_u64(&in);
            break;
        case PUBLISH_CHANNEL:
            publication.channel = unpack_bin(&in);
            break;
        case PUBLISH_MESSAGE:
            publication.message = unpack_bin(&in);
            break;
        default:
            unpack_skip(&in);
        }
    }
    if (!unpack_done(&in) || (kind != CHANNEL_NAME && kind != CHANNEL_SHARD) ||
        (share != NULL && !refbuf_contains(share, publication.message))) {
        return false;
    }
    publication.kind = (enum channel_kind)kind;
    clients_on_published(node->clients, node->now, &publication);
    return true;
}

bool publish_on_frame(struct node *node, struct connection *connection, const struct frame *frame)
{
    connection->heard_published += frame->body.size;
    if (connection->heard_published - connection->told_published >= TELL_SIZE) {
        connection->told_published = connection->heard_published;
        peers_send_request(node, connection, WIRE_PUBLISHED, connection->heard_published,
                           (struct bytes){NULL, 0});
    }
    return deliver(node, frame->body, NULL);
}

static bool take_piece(struct node *node, struct connection *connection, uint64_t whole,
                       uint64_t at, struct bytes piece)
{
    struct buf *large = &connection->large_in;

    if (at == 0) {
        buf_release(large); /* Of one that was given up. */
    }
    if (whole == 0) {
        return piece.size == 0;
    }
    if (whole > LARGE_MAX || at != large->size || at >= whole || piece.size == 0 ||
        piece.size > whole - at) {
        return false;
    }
    buf_put_bytes(large, piece);
    connection->heard_pieces += piece.size;
    peers_send_request(node, connection, WIRE_PUBLISH_PIECE, connection->heard_pieces,
                       (struct bytes){NULL, 0});
    if (large->size < whole) {
        return true;
    }
    struct refbuf *share = refbuf_from_buf(large);
    bool fits = deliver(node, buf_bytes(&share->buf), share);
    refbuf_release(share);
    return fits;
}

bool publish_on_piece(struct node *node, struct connection *connection, const struct frame *frame)
{
    struct unpack in = unpack_of(frame->body, &node->step);
    struct bytes piece = {NULL, 0};
    uint64_t whole = 0, at = 0;

    if (frame->body.size == 0) {
        if (frame->request > connection->pieces_taken && frame->request <= connection->pieces) {
            connection->pieces_taken = frame->request;
            publish_go_on(node, connection);
        }
        return true;
    }
    uint32_t fields = unpack_map(&in);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        switch (unpack_u64(&in)) {
        case PIECE_WHOLE:
            whole = unpack_u64(&in);
            break;
        case PIECE_AT:
            at = unpack_u64(&in);
            break;
        case PIECE_BYTES:
            piece = unpack_bin(&in);
            break;
        default:
            unpack_skip(&in);
        }
    }
    return unpack_done(&in) && take_piece(node, connection, whole, at, piece);
}
