#include "node/peer/pubsub_bus.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/refbuf.h"
#include "base/time_units.h"

enum {
    WINDOW_SIZE = 4 * 1024 * 1024,
    ACK_SIZE = 256 * 1024, /* A receiver acknowledges after this many bytes. */
    CHUNK_SIZE = 256 * 1024,
    CHUNK_WINDOW_SIZE = 4 * CHUNK_SIZE,
    /* Messages that do not wait for a window may exceed it by this much. */
    OVERDRAFT_SIZE = 16 * 1024 * 1024,
    QUEUED_SIZE_MAX = 16 * 1024 * 1024,
    QUEUED_OVERHEAD = 512, /* The memory of a queued message beside its bytes. */
    BODY_OVERHEAD = 64,
    NOTICES_SIZE_MAX = 128 * 1024,
    SLOW_MS = 200,
    STALL_FACTOR = 3, /* Times peer-alive-ms. */
};

enum {
    /* One step may have to send the kept messages of all members. These limits bound its work. */
    KEPT_COST_MAX = 8 * 1024 * 1024,
    KEPT_OVERHEAD = 256,
    LEASE_USED_MS = SUBSCRIBERS_LEASE_MS - 10, /* The rest allows for clocks of different speeds. */
    ASK_INTERVAL_MS = LEASE_USED_MS - 50,      /* A new lease arrives before the last one ends. */
    ASK_AFTER_SENT = 8, /* The two frames of a lease add at most a quarter to so many messages. */
};

/* The highest possible max-value-bytes, plus a channel name. */
static const uint64_t LARGE_SIZE_MAX = (512ULL << 20) + KEY_USER_MAX + 1024;

struct queued_message {
    struct list link;
    struct pubsub_large large;
};

/* Return what a small message counts in a window: about the size of its body. */
static uint64_t window_size_of(const struct control_publish *publish)
{
    return publish->channel.size + publish->message.size +
           sizeof(uint64_t) * (1 + (size_t)publish->order.follows_count);
}

static void release_large(struct pubsub_large *large)
{
    large->size = 0;
    buf_release(&large->channel);
    mem_free((void *)(uintptr_t)large->order.follows);
    large->order = (struct publication_order){0};
    refbuf_release(large->buffer);
    large->buffer = NULL;
}

static struct pubsub_large take_queued(struct pubsub_bus *bus)
{
    struct queued_message *first = CONTAINER_OF(bus->queued.next, struct queued_message, link);
    struct pubsub_large large = first->large;

    list_remove(&first->link);
    mem_free(first);
    bus->queued_count--;
    bus->queued_size -= large.size + QUEUED_OVERHEAD;
    return large;
}

static void stream_init(struct pubsub_stream *stream)
{
    *stream = (struct pubsub_stream){0};
    buf_init(&stream->large_in, SIZE_MAX);
    buf_init(&stream->unwanted.kept, SIZE_MAX);
}

static void stream_release(struct pubsub_stream *stream)
{
    buf_release(&stream->large_in);
    buf_release(&stream->unwanted.kept);
}

void pubsub_bus_init(struct pubsub_bus *bus)
{
    ASSERT(bus->large.number == 0);
    buf_init(&bus->large.channel, SIZE_MAX);
    list_init(&bus->queued);
    for (size_t i = 0; i < ARRAY_COUNT(bus->streams); i++) {
        stream_init(&bus->streams[i]);
    }
}

void pubsub_bus_release(struct pubsub_bus *bus)
{
    release_large(&bus->large);
    while (bus->queued_count > 0) {
        bus->large = take_queued(bus);
        release_large(&bus->large);
    }
    for (uint16_t i = 0; i < bus->members->count; i++) {
        stream_release(&bus->streams[i]);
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

/* Return true if no publisher waits for this member. */
static bool is_stalled(const struct pubsub_bus *bus, uint16_t member)
{
    return bus->streams[member].stalled || !link_is_up(bus->links, member);
}

/* By how much the windows of a slow member are widened. The rest of the overdraft stays free for
 * the messages that cannot wait, and the rest of the queue for data. */
static uint64_t widening_of(const struct pubsub_bus *bus, const struct pubsub_stream *stream)
{
    uint64_t size = MIN((uint64_t)OVERDRAFT_SIZE / 2, bus->env->options.peer_queue_max_bytes / 8);

    return stream->is_slow ? size : 0;
}

static uint64_t chunk_window_of(const struct pubsub_bus *bus, const struct pubsub_stream *stream)
{
    return MIN(CHUNK_WINDOW_SIZE + widening_of(bus, stream),
               bus->env->options.peer_queue_max_bytes / 2);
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

    ASSERT(last <= bus->large.number + bus->queued_count);
    if (bus->large.size > 0 && (is_large || last >= bus->large.number)) {
        return false;
    }
    for (uint16_t i = 0; i < bus->members->count && !is_large; i++) {
        if (is_recipient(bus, i) && connection_of(bus, i) != NULL && !is_stalled(bus, i) &&
            !fits_window(bus, i, size + BODY_OVERHEAD, widening_of(bus, &bus->streams[i]))) {
            wait_for(bus, &bus->streams[i]);
            may = false;
        }
    }
    return may;
}

static void send_small(struct pubsub_bus *bus, uint16_t member,
                       const struct control_publish *publish)
{
    link_send_publication(bus->links, connection_of(bus, member),
                          (struct control){.type = WIRE_PUBLISH, .publish = *publish},
                          bus->published_ns);
    bus->streams[member].sent += window_size_of(publish);
}

/* -- Dropped messages. */

static void send_notice(struct pubsub_bus *bus, uint16_t member, struct control_publish_lost lost)
{
    link_send_publication(bus->links, connection_of(bus, member),
                          (struct control){.type = WIRE_PUBLISH_LOST, .publish_lost = lost},
                          UINT64_MAX /* published_ns */);
}

static void send_notice_for_all(struct pubsub_bus *bus, uint16_t member)
{
    struct pubsub_losses *losses = &bus->streams[member].losses;

    if (losses->concerns_all) {
        losses->concerns_all = false;
        send_notice(bus, member, (struct control_publish_lost){.kind = CHANNEL_PATTERN});
    }
}

/* Give up a message for a member, and tell it so. The notices have a small window of their own,
 * which each PONG opens. Channels without a known subscriber get only half of it. */
static void drop(struct pubsub_bus *bus, uint16_t member, enum channel_kind kind,
                 struct bytes channel)
{
    struct pubsub_losses *losses = &bus->streams[member].losses;
    uint64_t now_ns = bus->env->now.ns;

    bus->dropped++;
    if (connection_of(bus, member) == NULL || losses->concerns_all || MUTANT(lost_message_untold)) {
        return;
    }
    uint64_t hash = hash_seeded(channel, bus->subscribers->seed + now_ns + (uint64_t)kind);
    for (size_t i = 0; i < ARRAY_COUNT(losses->told); i++) {
        if (losses->told[i] == hash) {
            return;
        }
    }
    if (bus->links->peers[member].acked_ns > losses->begun_ns) {
        losses->size = 0;
        losses->begun_ns = now_ns;
    }
    bool is_wanted = subscribers_may_receive(bus->subscribers, member, kind, channel);
    if (losses->size < (is_wanted ? NOTICES_SIZE_MAX : NOTICES_SIZE_MAX / 2)) {
        losses->size += channel.size + BODY_OVERHEAD;
        losses->told[losses->told_count++ % ARRAY_COUNT(losses->told)] = hash;
        send_notice(bus, member, (struct control_publish_lost){kind, channel});
    } else if (is_wanted) {
        losses->concerns_all = true;
    } else {
        losses->untold_ns = now_ns;
    }
}

/* -- Messages without a known subscriber. The rules are those of model/message_routing_model.py. */

static uint64_t cost_of(const struct control_publish *publish)
{
    return publish->channel.size + publish->message.size + KEPT_OVERHEAD;
}

static void keep(struct pubsub_unwanted *unwanted, const struct control_publish *publish,
                 uint64_t published_ns)
{
    buf_put_be64(&unwanted->kept, published_ns);
    buf_put_u8(&unwanted->kept, (uint8_t)publish->kind);
    buf_put_sized(&unwanted->kept, publish->channel);
    buf_put_sized(&unwanted->kept, publish->message);
    unwanted->kept_cost += cost_of(publish);
}

/* Read the next kept message, and return when it was published. */
static uint64_t read_kept(struct reader *in, struct control_publish *publish)
{
    uint64_t published_ns = reader_be64(in);

    *publish = (struct control_publish){.kind = reader_u8(in)};
    publish->channel = reader_sized(in);
    publish->message = reader_sized(in);
    ASSERT(!in->failed);
    return published_ns;
}

/* Send the kept messages, in order and with their age (rules 7 to 9 of
 * model/message_routing_model.py). These messages had room in the window when they were kept. The
 * loss of a connection can resume a publisher before pubsub_bus_on_closed has discarded them. */
static void send_kept(struct pubsub_bus *bus, uint16_t member)
{
    struct pubsub_unwanted *unwanted = &bus->streams[member].unwanted;
    struct control_publish publish;

    if (unwanted->kept_cost == 0 || connection_of(bus, member) == NULL) {
        return;
    }
    for (struct reader in = reader_of(buf_bytes(&unwanted->kept)); reader_left(&in) > 0;) {
        uint64_t published_ns = read_kept(&in, &publish);
        publish.age_ns = MAX(bus->env->now.ns, published_ns + 1) - published_ns;
        send_small(bus, member, &publish);
        unwanted->recent_sent_count++;
    }
    buf_release(&unwanted->kept);
    unwanted->kept_cost = 0;
}

/* A lease lets the node discard the messages that were published before its end (rules 1 and 2 of
 * model/message_routing_model.py). */
static void on_lease(struct pubsub_unwanted *unwanted, uint64_t asked_ns)
{
    struct buf kept = unwanted->kept;
    struct control_publish publish;

    *unwanted = (struct pubsub_unwanted){.lease_end_ns = asked_ns + LEASE_USED_MS * NS_PER_MS,
                                         .asked_ns = MAX(unwanted->asked_ns, asked_ns)};
    buf_init(&unwanted->kept, SIZE_MAX);
    for (struct reader in = reader_of(buf_bytes(&kept)); reader_left(&in) > 0;) {
        uint64_t published_ns = read_kept(&in, &publish);
        if (published_ns >= unwanted->lease_end_ns) {
            keep(unwanted, &publish, published_ns);
        }
    }
    buf_release(&kept);
}

static void ask_for_lease(struct pubsub_bus *bus, uint16_t member)
{
    struct pubsub_unwanted *unwanted = &bus->streams[member].unwanted;

    if (node_env_since_ms(bus->env, unwanted->asked_ns) >= ASK_INTERVAL_MS) {
        unwanted->asked_ns = bus->env->now.ns;
        unwanted->recent_cost = unwanted->recent_sent_count = 0;
        link_send_control(bus->links, connection_of(bus, member),
                          (struct control){.type = WIRE_PING, .request = unwanted->asked_ns});
    }
}

/* Discard or keep a message without an id. Return false if the member must be sent it now. */
static bool omit(struct pubsub_bus *bus, uint16_t member, const struct control_publish *publish,
                 uint64_t published_ns)
{
    struct pubsub_unwanted *unwanted = &bus->streams[member].unwanted;
    uint64_t cost = cost_of(publish), cost_max = KEPT_COST_MAX / bus->members->count;
    bool has_lease = published_ns < unwanted->lease_end_ns || MUTANT(subscriber_lease_endless);

    if (!link_is_up(bus->links, member) ||
        (!has_lease && !barriers_use_leases(bus->barriers, member)) ||
        subscribers_may_receive(bus->subscribers, member, publish->kind, publish->channel)) {
        return false;
    }
    bool is_kept = !has_lease && bus->env->state != NODE_STOPPING &&
                   unwanted->kept_cost + cost <= cost_max &&
                   fits_window(bus, member, unwanted->kept_cost + cost, 0 /* overdraft */);
    if (is_kept) {
        keep(unwanted, publish, published_ns);
    }
    /* A lease is worth its frames if the room may run out soon, or if messages are sent in vain.
     * One message counts at most like one that was sent. */
    unwanted->recent_cost += MIN(cost, cost_max / 2 / ASK_AFTER_SENT);
    if (unwanted->recent_cost >= cost_max / 2 || unwanted->recent_sent_count >= ASK_AFTER_SENT) {
        ask_for_lease(bus, member);
    }
    return has_lease || is_kept;
}

void pubsub_bus_on_subscribers(struct pubsub_bus *bus, struct connection *connection,
                               const struct control *control)
{
    struct pubsub_losses *losses = &bus->streams[connection->member].losses;

    /* These subscriptions may have been on their way when a message was dropped in silence. */
    if (losses->untold_ns > bus->links->peers[connection->member].acked_ns) {
        losses->concerns_all = true;
    }
    subscribers_on_frame(bus->subscribers, connection, control);
    send_kept(bus, connection->member);
}

void pubsub_bus_drain(struct pubsub_bus *bus)
{
    ASSERT(bus->env->state == NODE_STOPPING);
    for (uint16_t i = 0; i < bus->members->count; i++) {
        send_kept(bus, i);
    }
}

/* -- Sending large messages. */

static struct bytes chunk_at(const struct pubsub_large *large, size_t at)
{
    ASSERT(at < large->size);
    if (at < large->channel.size) {
        return (struct bytes){large->channel.data + at, large->channel.size - at};
    }
    at -= large->channel.size;
    return (struct bytes){large->message.data + at,
                          MIN(large->message.size - at, (size_t)CHUNK_SIZE)};
}

static void send_chunk(struct pubsub_bus *bus, struct connection *connection)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];
    struct bytes chunk = chunk_at(&bus->large, stream->large_sent);
    struct control_publish_chunk body = {.kind = bus->large.kind,
                                         .channel_size = bus->large.channel.size,
                                         .total = bus->large.size,
                                         .offset = stream->large_sent,
                                         .data = chunk};

    ASSERT(stream->large_number == bus->large.number);
    if (body.offset + chunk.size == body.total) {
        body.order = bus->large.order;
    }
    link_send_publication(bus->links, connection,
                          (struct control){.type = WIRE_PUBLISH_CHUNK, .publish_chunk = body},
                          bus->large.published_ns);
    stream->large_sent += chunk.size;
    stream->chunks_sent += chunk.size;
}

/* Send the chunks that fit the windows, and release the message once all members have it. */
static void send_chunks(struct pubsub_bus *bus)
{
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
        uint64_t window = chunk_window_of(bus, stream);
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

/* Make the first queued message the one in flight. */
static void begin_large(struct pubsub_bus *bus)
{
    ASSERT(bus->large.size == 0);
    bus->large = take_queued(bus);
    for (uint16_t i = 0; i < bus->members->count; i++) {
        if (!is_recipient(bus, i)) {
            continue;
        }
        struct pubsub_stream *stream = &bus->streams[i];
        uint64_t in_flight = stream->chunks_sent - stream->chunks_acked;
        stream->is_slow |= connection_of(bus, i) != NULL && is_stalled(bus, i);
        if (connection_of(bus, i) == NULL ||
            (is_stalled(bus, i) && in_flight + bus->large.size > chunk_window_of(bus, stream))) {
            drop(bus, i, bus->large.kind, buf_bytes(&bus->large.channel));
            continue;
        }
        send_kept(bus, i);
        stream->large_number = bus->large.number;
        stream->large_sent = 0;
    }
}

static void send_large(struct pubsub_bus *bus)
{
    send_chunks(bus);
    while (bus->large.size == 0 && bus->queued_count > 0) {
        begin_large(bus);
        send_chunks(bus);
    }
}

static uint64_t publish_large(struct pubsub_bus *bus, const struct publication *publication)
{
    size_t size = publication->channel.size + publication->message.size;
    uint64_t number = bus->large.number + bus->queued_count + 1;

    if (bus->large.size > 0 && bus->queued_size + size > QUEUED_SIZE_MAX) {
        for (uint16_t i = 0; i < bus->members->count; i++) {
            if (is_recipient(bus, i)) {
                drop(bus, i, publication->kind, publication->channel);
            }
        }
        return 0;
    }
    struct queued_message *queued = mem_alloc(sizeof(*queued));
    struct pubsub_large *large = &queued->large;
    *large = (struct pubsub_large){
        .number = number,
        .kind = publication->kind,
        .size = size,
        .published_ns = bus->published_ns,
        .message = publication->message,
        .buffer = refbuf_retain(publication->share),
    };
    large->order.id = publication->order.id;
    if (publication->order.follows_count > 0) {
        size_t follows_size = publication->order.follows_count * sizeof(uint64_t);
        large->order.follows =
            memcpy(mem_alloc(follows_size), publication->order.follows, follows_size);
        large->order.follows_count = publication->order.follows_count;
    }
    buf_init(&large->channel, SIZE_MAX);
    buf_put_bytes(&large->channel, publication->channel);
    list_push_back(&bus->queued, &queued->link);
    bus->queued_count++;
    bus->queued_size += size + QUEUED_OVERHEAD;
    send_large(bus);
    return number;
}

/* Stop sending the large message on a stream. Return whether part of it was still unsent. */
static bool abandon_large(struct pubsub_bus *bus, uint16_t member)
{
    struct pubsub_stream *stream = &bus->streams[member];
    bool was_sending = bus->large.size > 0 && stream->large_number == bus->large.number &&
                       stream->large_sent < bus->large.size;

    if (was_sending) {
        drop(bus, member, bus->large.kind, buf_bytes(&bus->large.channel));
    }
    stream->large_number = 0;
    return was_sending;
}

bool pubsub_bus_is_busy(const struct pubsub_bus *bus)
{
    return bus->large.size > 0;
}

/* -- Sending. */

static void publish_small(struct pubsub_bus *bus, const struct publication *publication)
{
    const struct control_publish publish = {.kind = publication->kind,
                                            .channel = publication->channel,
                                            .message = publication->message,
                                            .order = publication->order};
    /* A message with an id is never omitted (rule 6 of model/message_routing_model.py). */
    bool is_for_all = publication->order.id != 0;
    uint64_t published_ns = is_for_all ? 0 : node_env_read_clock_ns(bus->env);

    for (uint16_t i = 0; i < bus->members->count; i++) {
        bool is_connected = connection_of(bus, i) != NULL;
        if (!is_recipient(bus, i) ||
            (is_connected && !is_for_all && omit(bus, i, &publish, published_ns))) {
            continue;
        }
        if (!MUTANT(kept_message_overtaken)) {
            send_kept(bus, i);
        }
        if (is_connected && fits_window(bus, i, window_size_of(&publish), OVERDRAFT_SIZE)) {
            send_small(bus, i, &publish);
        } else {
            drop(bus, i, publish.kind, publish.channel);
        }
    }
}

static void on_due(void *context, uint64_t token, const void *publication)
{
    const struct pubsub_bus *bus = context;

    (void)token;
    bus->events.deliver(bus->events.context, publication);
}

static bool admit(struct pubsub_bus *bus, const struct publication *publication)
{
    return delivery_admit(bus->delivery, publication, (struct callback){on_due, bus, 0});
}

struct published pubsub_bus_publish(struct pubsub_bus *bus, const struct publication *publication)
{
    struct publication own = *publication;
    struct published published = {0};

    ASSERT(own.kind == CHANNEL_NAME || own.kind == CHANNEL_SHARD);
    if (bus->members->count == 1) {
        own.order = (struct publication_order){0};
    } else {
        if (own.order.id == 0 && (own.order.follows_count > 0 || own.share != NULL)) {
            own.order.id = keyspace_next_publication(bus->env->keyspace);
        }
        if (own.share != NULL) {
            published.large_number = publish_large(bus, &own);
        } else {
            publish_small(bus, &own);
        }
    }
    published.id = own.order.id;
    published.is_held = !admit(bus, &own);
    published.is_behind = bus->delivery->is_behind;
    return published;
}

static void resume(struct pubsub_bus *bus)
{
    send_large(bus);
    bus->events.resume(bus->events.context);
}

static void on_progress(struct pubsub_bus *bus, struct pubsub_stream *stream)
{
    stream->full_since_ns = 0;
    stream->stalled = false;
    stream->is_slow &= stream->sent - stream->acked > WINDOW_SIZE ||
                       stream->chunks_sent - stream->chunks_acked > CHUNK_WINDOW_SIZE;
    resume(bus);
}

void pubsub_bus_on_ack(struct pubsub_bus *bus, struct connection *connection,
                       const struct control *control)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];
    uint64_t total = control->publish_ack.received;

    ASSERT(connection == connection_of(bus, connection->member));
    if (total > stream->acked && total <= stream->sent) {
        stream->acked = total;
        on_progress(bus, stream);
    }
}

void pubsub_bus_on_chunk_ack(struct pubsub_bus *bus, struct connection *connection,
                             const struct control *control)
{
    struct pubsub_stream *stream = &bus->streams[connection->member];
    uint64_t total = control->publish_chunk_ack.received;

    ASSERT(connection == connection_of(bus, connection->member));
    if (total > stream->chunks_acked && total <= stream->chunks_sent) {
        stream->chunks_acked = total;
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
    (void)abandon_large(bus, member);
    stream_release(stream);
    stream_init(stream);
    resume(bus);
}

/* -- Late messages. */

/* Return a time such that this node has published the messages of its earlier transactions. */
static uint64_t published_until_ns(const struct pubsub_bus *bus)
{
    uint64_t oldest_ns = keyspace_oldest_transaction_ns(bus->env->keyspace);

    /* The transactions of those messages were in flight or in the future at the last tick. */
    if (bus->events.has_unsent(bus->events.context)) {
        return bus->published_ns;
    }
    return MIN(oldest_ns, bus->env->now.ns);
}

/* A PONG overtakes the large messages that are still being sent, and the frames that wait for the
 * window of the link. */
uint32_t pubsub_bus_unpublished_ms(const struct pubsub_bus *bus,
                                   const struct connection *connection)
{
    uint64_t until_ns = bus->large.size > 0 ? bus->large.published_ns : published_until_ns(bus);
    uint64_t age_ns = bus->env->now.ns - MIN(until_ns, link_published_ns(connection));

    return (uint32_t)MIN((age_ns + NS_PER_MS - 1) / NS_PER_MS, (uint64_t)UINT32_MAX);
}

void pubsub_bus_on_pong(struct pubsub_bus *bus, uint16_t member, uint64_t sent_ns,
                        const struct control_pong *pong)
{
    struct pubsub_stream *stream = &bus->streams[member];
    uint64_t age_ns = pong->unpublished_ms * NS_PER_MS;

    stream->received_ns = MAX(stream->received_ns, sent_ns - MIN(sent_ns, age_ns));
    subscribers_on_pong(bus->subscribers, member);
    if (pong->grants_lease) {
        on_lease(&stream->unwanted, sent_ns);
    }
}

/* A publication that has arrived may still be held, for as long as any transaction lasts that has
 * begun before. It is therefore forgotten after two waits for the transactions of all nodes. */
static void forget_delivered(struct pubsub_bus *bus, uint64_t received_ns)
{
    struct node_env *env = bus->env;

    if (bus->arrived_ns == 0 && received_ns > bus->aged_ns) {
        bus->arrived_ns = env->now.ns;
    }
    if (bus->arrived_ns != 0 && received_ns > bus->arrived_ns + PUBLICATION_RECENT_MS * NS_PER_MS) {
        keyspace_age_publications(env->keyspace);
        bus->delivered_ns = bus->aged_ns;
        bus->aged_ns = env->now.ns;
        bus->arrived_ns = 0;
    }
}

bool pubsub_bus_needs_pongs(const struct pubsub_bus *bus)
{
    return bus->delivery->ordered_ns != 0 && bus->delivery->ordered_ns >= bus->delivered_ns;
}

static void collect_reports(struct pubsub_bus *bus)
{
    uint64_t received_ns = bus->published_ns = published_until_ns(bus);

    for (uint16_t i = 0; i < bus->members->count; i++) {
        if (is_recipient(bus, i) && link_is_up(bus->links, i)) {
            received_ns = MIN(received_ns, bus->streams[i].received_ns);
        }
    }
    delivery_set_received(bus->delivery,
                          MUTANT(late_message_passed_over) ? UINT64_MAX : received_ns);
    forget_delivered(bus, received_ns);
}

void pubsub_bus_on_tick(struct pubsub_bus *bus, uint64_t late_ns)
{
    struct node_env *env = bus->env;
    bool any_change = false;

    collect_reports(bus);
    for (uint16_t i = 0; i < bus->members->count; i++) {
        struct connection *connection = connection_of(bus, i);
        struct pubsub_stream *stream = &bus->streams[i];
        if (stream->unwanted.kept_cost > 0 && !link_is_up(bus->links, i)) {
            send_kept(bus, i);
        }
        if (connection != NULL && !connection->blocked) {
            send_notice_for_all(bus, i);
        }
        if (connection == NULL || stream->full_since_ns == 0) {
            continue;
        }
        stream->full_since_ns = MIN(stream->full_since_ns + late_ns, env->now.ns);
        uint64_t full_ms = node_env_since_ms(env, stream->full_since_ns);
        if (!stream->is_slow && full_ms >= SLOW_MS) {
            stream->is_slow = any_change = true;
        }
        /* A member cannot acknowledge the messages that wait behind other large frames. */
        uint64_t idle_ms =
            MIN(full_ms, node_env_since_ms(env, link_publications_advanced_ns(connection)));
        if (!link_is_up(bus->links, i) ||
            idle_ms >= (uint64_t)STALL_FACTOR * env->options.peer_alive_ms) {
            node_env_log(env, LOG_WARNING,
                         "%s does not acknowledge pub/sub messages: some will be dropped",
                         member_table_name(bus->members, i));
            stream->full_since_ns = 0;
            stream->stalled = any_change = true;
            if (abandon_large(bus, i)) {
                link_send_publication(bus->links, connection,
                                      (struct control){.type = WIRE_PUBLISH_CHUNK},
                                      UINT64_MAX /* published_ns */);
            }
        }
    }
    if (any_change) {
        resume(bus);
    }
}

/* -- Receiving. */

/* The payload of `result` is the number of bytes to acknowledge. */
static void acknowledge(void *context, uint64_t connection_id, const void *result)
{
    const struct pubsub_bus *bus = context;
    const struct publication *ack = result;
    struct connection *connection = link_find(bus->links, connection_id);

    if (connection != NULL && connection->state == CONNECTION_ESTABLISHED) {
        link_send_control(bus->links, connection,
                          (struct control){.type = WIRE_PUBLISH_ACK,
                                           .publish_ack = {be64_at(ack->message.data)}});
    }
}

void pubsub_bus_on_message(struct pubsub_bus *bus, struct connection *connection,
                           const struct control *control)
{
    const struct control_publish *body = &control->publish;
    struct pubsub_stream *stream = &bus->streams[connection->member];

    ASSERT(connection == connection_of(bus, connection->member));
    stream->received += window_size_of(body);
    if (stream->received - stream->received_acked >= ACK_SIZE) {
        stream->received_acked = stream->received;
        /* It queues like a message, so that a sender waits for a node that delivers slowly. */
        uint8_t received[sizeof(uint64_t)];
        const struct publication ack = {.message = {received, sizeof(received)}};
        be64_set(received, stream->received);
        if (delivery_admit(bus->delivery, &ack,
                           (struct callback){acknowledge, bus, connection->id})) {
            acknowledge(bus, connection->id, &ack);
        }
    }
    struct publication publication = {.kind = body->kind,
                                      .channel = body->channel,
                                      .message = body->message,
                                      .order = body->order};
    if (body->age_ns != 0) {
        uint64_t now_ns = node_env_read_clock_ns(bus->env);
        publication.published_before_ns =
            now_ns + 1 - MIN(now_ns, timers_least_elapsed_ns(body->age_ns));
    }
    if (admit(bus, &publication)) {
        on_due(bus, 0, &publication);
    }
}

void pubsub_bus_on_lost(struct pubsub_bus *bus, struct connection *connection,
                        const struct control *control)
{
    const struct control_publish_lost *lost = &control->publish_lost;
    const struct publication notice = {
        .kind = lost->kind, .channel = lost->channel, .is_lost = true};

    (void)connection;
    if (admit(bus, &notice)) {
        on_due(bus, 0, &notice);
    }
}

/* `last` is the chunk that has completed `large`. */
static void deliver_large(struct pubsub_bus *bus, struct buf *large,
                          const struct control_publish_chunk *last)
{
    struct publication publication = {
        .kind = last->kind, .share = refbuf_from_buf(large), .order = last->order};
    struct reader in = reader_of(buf_bytes(&publication.share->buf));

    publication.channel = reader_bytes(&in, last->channel_size);
    publication.message = reader_bytes(&in, reader_left(&in));
    if (admit(bus, &publication)) {
        on_due(bus, 0, &publication);
    }
    refbuf_release(publication.share);
}

void pubsub_bus_on_chunk(struct pubsub_bus *bus, struct connection *connection,
                         const struct control *control)
{
    const struct control_publish_chunk *chunk = &control->publish_chunk;
    struct pubsub_stream *stream = &bus->streams[connection->member];
    struct buf *large = &stream->large_in;

    ASSERT(connection == connection_of(bus, connection->member));
    if (chunk->offset == 0) {
        buf_release(large); /* The sender may have abandoned the previous message. */
    }
    if (chunk->total == 0 && chunk->data.size == 0) {
        return;
    }
    if (chunk->total > LARGE_SIZE_MAX || chunk->channel_size > chunk->total ||
        chunk->offset != large->size || chunk->offset >= chunk->total || chunk->data.size == 0 ||
        chunk->data.size > chunk->total - chunk->offset) {
        link_close_malformed(bus->links, connection, control->type);
        return;
    }
    buf_put_bytes(large, chunk->data);
    stream->chunks_received += chunk->data.size;
    link_send_control(bus->links, connection,
                      (struct control){.type = WIRE_PUBLISH_CHUNK_ACK,
                                       .publish_chunk_ack = {stream->chunks_received}});
    if (large->size == chunk->total) {
        deliver_large(bus, large, chunk);
    }
}
