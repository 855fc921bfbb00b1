#include "node/peer/pubsub_bus.h"

#include "base/pack.h"
#include "base/refbuf.h"

enum {
    WINDOW_SIZE = 4 * 1024 * 1024,
    ACK_SIZE = 256 * 1024, /* A receiver acknowledges after this many bytes. */
    CHUNK_SIZE = 256 * 1024,
    CHUNK_WINDOW_SIZE = 4 * CHUNK_SIZE,
    /* Keyspace events cannot wait for the window, so they may exceed it by this much. */
    OVERDRAFT_SIZE = 16 * 1024 * 1024,
    BODY_OVERHEAD = 64,
    STALL_FACTOR = 3, /* Times peer-alive-ms. */
};

/* The highest possible max-value-bytes, plus a channel name and the encoding. */
static const uint64_t LARGE_SIZE_MAX = (512ULL << 20) + KEY_USER_MAX + 1024;

enum publish_field { PUBLISH_KIND, PUBLISH_CHANNEL, PUBLISH_MESSAGE, PUBLISH_FIELDS_COUNT };
enum chunk_field { CHUNK_TOTAL, CHUNK_OFFSET, CHUNK_BYTES, CHUNK_FIELDS_COUNT };

/* A chunk that is an empty map makes the receiver discard its incomplete large message. */
#define CHUNK_ABORT "\x80"

static void release_large(struct pubsub_large *large)
{
    large->size = 0;
    buf_release(&large->head);
    refbuf_release(large->buffer);
    large->buffer = NULL;
}

void pubsub_bus_init(struct pubsub_bus *bus)
{
    ASSERT(bus->large.number == 0);
    buf_init(&bus->large.head, SIZE_MAX);
    for (size_t i = 0; i < ARRAY_COUNT(bus->streams); i++) {
        buf_init(&bus->streams[i].large_in, SIZE_MAX);
    }
}

void pubsub_bus_release(struct pubsub_bus *bus)
{
    release_large(&bus->large);
    for (uint16_t i = 0; i < bus->members->count; i++) {
        buf_release(&bus->streams[i].large_in);
    }
}

/* -- Flow control. */

static struct connection *connection_of(const struct pubsub_bus *bus, uint16_t member)
{
    ASSERT(member < bus->members->count);
    return bus->links->peers[member].connection;
}

static bool is_recipient(const struct pubsub_bus *bus, uint16_t member)
{
    return member != bus->members->self && !member_table_has_left(bus->members, member);
}

static bool fits_window(const struct pubsub_bus *bus, uint16_t member, size_t size,
                        size_t overdraft)
{
    const struct pubsub_stream *stream = &bus->streams[member];
    uint64_t in_flight = stream->sent - stream->acked;
    uint64_t window = MIN(WINDOW_SIZE + overdraft, bus->env->options.peer_queue_max_bytes / 2);

    ASSERT(stream->sent >= stream->acked);
    return !connection_of(bus, member)->blocked &&
           (in_flight <= ACK_SIZE || in_flight + size <= window);
}

static void wait_for(const struct pubsub_bus *bus, struct pubsub_stream *stream)
{
    if (stream->full_since_ns == 0) {
        stream->full_since_ns = bus->env->now.ns;
    }
}

bool pubsub_bus_may_publish(struct pubsub_bus *bus, size_t size, uint64_t last)
{
    bool is_large = size > PUBLICATION_LARGE_SIZE;
    bool may = true;

    ASSERT(last <= bus->large.number);
    if (bus->large.size > 0 && (is_large || last == bus->large.number)) {
        return false;
    }
    for (uint16_t i = 0; i < bus->members->count && !is_large; i++) {
        if (is_recipient(bus, i) && connection_of(bus, i) != NULL && !bus->streams[i].stalled &&
            !fits_window(bus, i, size + BODY_OVERHEAD, 0)) {
            wait_for(bus, &bus->streams[i]);
            may = false;
        }
    }
    return may;
}

/* -- Sending large messages. */

static struct bytes chunk_at(const struct pubsub_large *large, size_t at)
{
    ASSERT(at < large->size);
    if (at < large->head.size) {
        return (struct bytes){large->head.data + at, large->head.size - at};
    }
    at -= large->head.size;
    return (struct bytes){large->message.data + at,
                          MIN(large->message.size - at, (size_t)CHUNK_SIZE)};
}

static void send_chunk(struct pubsub_bus *bus, struct connection *connection)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];
    struct bytes chunk = chunk_at(&bus->large, stream->large_sent);
    struct buf body;

    ASSERT(stream->large_number == bus->large.number);
    buf_init(&body, CHUNK_SIZE + BODY_OVERHEAD);
    pack_map(&body, CHUNK_FIELDS_COUNT);
    pack_u64(&body, CHUNK_TOTAL);
    pack_u64(&body, bus->large.size);
    pack_u64(&body, CHUNK_OFFSET);
    pack_u64(&body, stream->large_sent);
    pack_u64(&body, CHUNK_BYTES);
    pack_bin(&body, chunk);
    link_send_frame(bus->links, connection, WIRE_PUBLISH_CHUNK, buf_bytes(&body));
    buf_release(&body);
    stream->large_sent += chunk.size;
    stream->chunks_sent += chunk.size;
}

/* Send the chunks that fit the windows, and release the message once all members have it. */
static void send_chunks(struct pubsub_bus *bus)
{
    uint64_t window = MIN((uint64_t)CHUNK_WINDOW_SIZE, bus->env->options.peer_queue_max_bytes / 2);
    bool is_complete = true;

    if (bus->large.size == 0) {
        return;
    }
    for (uint16_t i = 0; i < bus->members->count; i++) {
        struct connection *connection = connection_of(bus, i);
        struct pubsub_stream *stream = &bus->streams[i];
        if (connection == NULL || stream->large_number != bus->large.number) {
            continue;
        }
        ASSERT(stream->chunks_sent >= stream->chunks_acked);
        while (stream->large_sent < bus->large.size && !connection->blocked &&
               stream->chunks_sent - stream->chunks_acked < window) {
            send_chunk(bus, connection);
        }
        if (stream->large_sent < bus->large.size) {
            wait_for(bus, stream);
            is_complete = false;
        }
    }
    if (is_complete) {
        release_large(&bus->large);
    }
}

/* The bus takes ownership of `head`. */
static uint64_t begin_large(struct pubsub_bus *bus, const struct buf *head,
                            const struct publication *publication)
{
    ASSERT(bus->large.size == 0);
    bus->large = (struct pubsub_large){
        .number = bus->large.number + 1,
        .size = head->size + publication->message.size,
        .head = *head,
        .message = publication->message,
        .buffer = refbuf_retain(publication->share),
    };
    for (uint16_t i = 0; i < bus->members->count; i++) {
        if (!is_recipient(bus, i)) {
            continue;
        }
        if (connection_of(bus, i) == NULL || bus->streams[i].stalled) {
            bus->dropped++;
            continue;
        }
        bus->streams[i].large_number = bus->large.number;
        bus->streams[i].large_sent = 0;
    }
    send_chunks(bus);
    return bus->large.number;
}

/* Stop sending the large message on a stream. Return whether part of it was still unsent. */
static bool abandon_large(struct pubsub_bus *bus, struct pubsub_stream *stream)
{
    bool was_sending = bus->large.size > 0 && stream->large_number == bus->large.number &&
                       stream->large_sent < bus->large.size;

    bus->dropped += was_sending;
    stream->large_number = 0;
    return was_sending;
}

bool pubsub_bus_is_busy(const struct pubsub_bus *bus)
{
    return bus->large.size > 0;
}

/* -- Sending. */

uint64_t pubsub_bus_publish(struct pubsub_bus *bus, const struct publication *publication)
{
    struct buf body;

    ASSERT(publication->kind == CHANNEL_NAME || publication->kind == CHANNEL_SHARD);
    if (bus->members->count == 1) {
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
        return begin_large(bus, &body, publication);
    }
    pack_bin(&body, publication->message);
    for (uint16_t i = 0; i < bus->members->count; i++) {
        struct connection *connection = connection_of(bus, i);
        if (!is_recipient(bus, i)) {
            continue;
        }
        if (connection == NULL ||
            !fits_window(bus, i, body.size, bus->streams[i].stalled ? 0 : OVERDRAFT_SIZE)) {
            bus->dropped++;
            continue;
        }
        link_send_frame(bus->links, connection, WIRE_PUBLISH, buf_bytes(&body));
        bus->streams[i].sent += body.size;
    }
    buf_release(&body);
    return 0;
}

static void resume(struct pubsub_bus *bus)
{
    send_chunks(bus);
    bus->events.resume(bus->events.context);
}

static void on_progress(struct pubsub_bus *bus, struct pubsub_stream *stream)
{
    stream->full_since_ns = 0;
    stream->stalled = false;
    resume(bus);
}

void pubsub_bus_on_ack(struct pubsub_bus *bus, uint16_t member, uint64_t total)
{
    struct pubsub_stream *stream = &bus->streams[member];

    ASSERT(member_table_is_peer(bus->members, member));
    if (total > stream->acked && total <= stream->sent) {
        stream->acked = total;
        on_progress(bus, stream);
    }
}

void pubsub_bus_on_unblocked(struct pubsub_bus *bus, const struct connection *connection)
{
    ASSERT(!connection->blocked);
    if (connection->state == CONNECTION_ESTABLISHED) {
        on_progress(bus, &bus->streams[connection->member]);
    }
}

void pubsub_bus_on_closed(struct pubsub_bus *bus, uint16_t member)
{
    struct pubsub_stream *stream = &bus->streams[member];

    ASSERT(connection_of(bus, member) == NULL);
    (void)abandon_large(bus, stream);
    buf_release(&stream->large_in);
    *stream = (struct pubsub_stream){0};
    buf_init(&stream->large_in, SIZE_MAX);
    resume(bus);
}

void pubsub_bus_on_tick(struct pubsub_bus *bus, uint64_t late_ns)
{
    struct node_env *env = bus->env;
    bool any_stalled = false;

    for (uint16_t i = 0; i < bus->members->count; i++) {
        struct connection *connection = connection_of(bus, i);
        struct pubsub_stream *stream = &bus->streams[i];
        if (connection == NULL || stream->full_since_ns == 0) {
            continue;
        }
        stream->full_since_ns = MIN(stream->full_since_ns + late_ns, env->now.ns);
        if (node_env_since_ms(env, stream->full_since_ns) >=
            (uint64_t)STALL_FACTOR * env->options.peer_alive_ms) {
            node_env_log(env, LOG_WARNING,
                         "%s does not acknowledge pub/sub messages: some will be dropped",
                         member_table_name(bus->members, i));
            stream->full_since_ns = 0;
            stream->stalled = any_stalled = true;
            if (abandon_large(bus, stream)) {
                link_send_frame(bus->links, connection, WIRE_PUBLISH_CHUNK,
                                BYTES_LITERAL(CHUNK_ABORT));
            }
        }
    }
    if (any_stalled) {
        resume(bus);
    }
}

/* -- Receiving. */

/* `buffer` holds the body of a large message and is NULL for a small one. */
static bool deliver(struct pubsub_bus *bus, struct bytes body, struct refbuf *buffer)
{
    struct unpack in = unpack_of(body, &bus->env->step);
    uint32_t fields = unpack_map(&in);
    uint64_t kind = CHANNEL_KINDS_COUNT;
    struct publication publication = {.share = buffer};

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
        (buffer != NULL && !refbuf_contains(buffer, publication.message))) {
        return false;
    }
    publication.kind = (enum channel_kind)kind;
    bus->events.deliver(bus->events.context, &publication);
    return true;
}

bool pubsub_bus_on_message(struct pubsub_bus *bus, struct connection *connection,
                           const struct frame *frame)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];

    ASSERT(connection == connection_of(bus, connection->member));
    stream->received += frame->body.size;
    if (stream->received - stream->received_acked >= ACK_SIZE) {
        stream->received_acked = stream->received;
        link_send_request(bus->links, connection, WIRE_PUBLISH_ACK, stream->received,
                          (struct bytes){NULL, 0});
    }
    return deliver(bus, frame->body, NULL);
}

static bool append_chunk(struct pubsub_bus *bus, struct connection *connection, uint64_t total,
                         uint64_t offset, struct bytes chunk)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];
    struct buf *large = &stream->large_in;

    if (offset == 0) {
        buf_release(large); /* The sender may have abandoned the previous message. */
    }
    if (total == 0) {
        return chunk.size == 0;
    }
    if (total > LARGE_SIZE_MAX || offset != large->size || offset >= total || chunk.size == 0 ||
        chunk.size > total - offset) {
        return false;
    }
    buf_put_bytes(large, chunk);
    ASSERT(large->size <= total);
    stream->chunks_received += chunk.size;
    link_send_request(bus->links, connection, WIRE_PUBLISH_CHUNK, stream->chunks_received,
                      (struct bytes){NULL, 0});
    if (large->size < total) {
        return true;
    }
    struct refbuf *buffer = refbuf_from_buf(large);
    bool is_valid = deliver(bus, buf_bytes(&buffer->buf), buffer);
    refbuf_release(buffer);
    return is_valid;
}

bool pubsub_bus_on_chunk(struct pubsub_bus *bus, struct connection *connection,
                         const struct frame *frame)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];
    struct unpack in = unpack_of(frame->body, &bus->env->step);
    struct bytes chunk = {NULL, 0};
    uint64_t total = 0, offset = 0;

    ASSERT(connection == connection_of(bus, connection->member));
    if (frame->body.size == 0) { /* An acknowledgment. */
        if (frame->request > stream->chunks_acked && frame->request <= stream->chunks_sent) {
            stream->chunks_acked = frame->request;
            on_progress(bus, stream);
        }
        return true;
    }
    uint32_t fields = unpack_map(&in);
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        switch (unpack_u64(&in)) {
        case CHUNK_TOTAL:
            total = unpack_u64(&in);
            break;
        case CHUNK_OFFSET:
            offset = unpack_u64(&in);
            break;
        case CHUNK_BYTES:
            chunk = unpack_bin(&in);
            break;
        default:
            unpack_skip(&in);
        }
    }
    return unpack_done(&in) && append_chunk(bus, connection, total, offset, chunk);
}
