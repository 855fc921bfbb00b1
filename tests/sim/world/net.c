#include "tests/sim/world/net.h"

#include "base/coverage.h"
#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/sim.h"

#include <stdio.h>
#include <string.h>

struct sim_end {
    bool is_client;
    unsigned index; /* Node index or client index. */
    uint64_t id;
    uint16_t member;
    enum listener_mode listener_mode;
    bool opening, open; /* Before and after the open event is delivered. */
    bool paused;        /* The end is not reading. */
    bool blocked;       /* The node was notified that its send queue is full. */
    struct sim_event open_event, gone, unblock;
};

/* The time at which one write has crossed the WAN. */
struct arrival {
    uint64_t at_ns;
    size_t size; /* The bytes that are not yet delivered. */
};

struct sim_stream { /* Stream i runs from ends[i] to ends[1 - i]. */
    struct buf bytes;
    size_t head;  /* Offset of the first undelivered byte. */
    bool end;     /* The receiver gets end-of-stream after the remaining bytes. */
    bool swallow; /* Further bytes are discarded. */
    uint64_t stalled_until_ns;
    struct buf arrivals; /* On a WAN or a thin link: a struct arrival per undelivered write. */
    struct sim_event deliver, give_up;
};

struct sim_conn {
    struct list link;
    bool silent; /* One machine is off, so no reset is sent. */
    struct sim_end ends[2];
    struct sim_stream streams[2];
    /* After net_hang_up: */
    struct sim_event hang_up; /* Tells the node. */
    uint64_t hung_up_ns;      /* When the close reaches its machine; 0 once it has been told. */
    bool has_left, is_orderly;
};

struct sim_dial {
    struct list link;
    struct sim_event event;
    unsigned from, to; /* `to` is NO_NODE for an unknown address. */
    uint64_t boots;    /* Start count of the connecting node. */
    uint16_t member;
    bool fails;
};

enum { STREAM_BYTES_MAX = 256 << 20 };

/* Delivers the two streams of a connection and closes its ends. */

/* Return the connection that has the open end `id` and set `*end` to that end, or return NULL. */
static struct sim_conn *conn_of(struct sim *sim, uint64_t id, unsigned *end)
{
    struct sim_conn *conn = map_get(&sim->net.ends, id);
    if (conn != NULL) {
        *end = conn->ends[1].id == id;
        ASSERT(conn->ends[*end].id == id);
    }
    return conn;
}

/* Return whether a network partition blocks the stream from end `from`. */
static bool conn_is_blocked(const struct sim *sim, const struct sim_conn *conn, unsigned from)
{
    const struct sim_end *a = &conn->ends[from], *b = &conn->ends[1 - from];
    if (a->is_client || b->is_client) {
        return false; /* Network partitions do not affect clients. */
    }
    return sim->net.blocked[a->index][b->index];
}

/* Return a random one-way delay for the connection, in nanoseconds. */
static uint64_t conn_latency(struct sim *sim, const struct sim_conn *conn)
{
    bool client = conn->ends[0].is_client;
    uint64_t at = delay_draw(client ? &sim->swarm.client_net : &sim->swarm.net, &sim->prng);
    bool slow = sim->now_ns < sim->net.slow_until_ns;
    if (slow && sim->swarm.has_victim) { /* Its peers still hear from it often enough. */
        unsigned victim = sim->swarm.victim;
        bool is_far = !client && (conn->ends[0].index == victim || conn->ends[1].index == victim);
        return at + (is_far ? sim->swarm.peer_alive_ms * NS_PER_MS * 7 / 10 : 0);
    }
    return MIN(slow ? at * sim->net.slow_factor : at, DELAY_MAX_NS);
}

/* Return the delay that the WAN adds to the connection in each direction. */
static uint64_t conn_wan_ns(const struct sim *sim, const struct sim_conn *conn)
{
    return conn->ends[0].is_client
               ? 0
               : regions_delay_ns(sim, conn->ends[0].index, conn->ends[1].index);
}

static struct arrival *stream_arrivals(const struct sim_stream *stream, size_t *count)
{
    *count = stream->arrivals.size / sizeof(struct arrival);
    return (struct arrival *)(void *)stream->arrivals.data;
}

/* Occupy the link with `size` bytes from end `from`, and return when the last one has left. */
static uint64_t link_transmit_ns(struct sim *sim, const struct sim_conn *conn, unsigned from,
                                 size_t size)
{
    bool is_within_region = sim->swarm.layout.count > 0 && conn_wan_ns(sim, conn) == 0;
    bool has_recovered = sim->swarm.patience_ns != 0 && sim->faults_ended;

    if (sim->swarm.link_bytes_per_s == 0 || conn->ends[0].is_client || is_within_region ||
        has_recovered) {
        return sim->now_ns;
    }
    uint64_t *busy_ns = &sim->net.busy_until_ns[conn->ends[from].index][conn->ends[1 - from].index];
    if (*busy_ns > sim->now_ns) {
        sim_mark(sim, MARK_LINK_QUEUED);
    }
    *busy_ns = MAX(*busy_ns, sim->now_ns) + size * NS_PER_SECOND / sim->swarm.link_bytes_per_s;
    return *busy_ns;
}

/* Note that `size` bytes, or the end of the stream if that is 0, begin to cross the WAN. A long
 * write arrives in pieces of half a second, because a link that carries data is not silent. */
static void stream_depart(struct sim *sim, struct sim_conn *conn, unsigned from, size_t size)
{
    size_t piece_max = sim->swarm.link_bytes_per_s > 0 ? sim->swarm.link_bytes_per_s / 2 : SIZE_MAX;

    do {
        size_t piece = MIN(size, piece_max);
        struct arrival arrival = {link_transmit_ns(sim, conn, from, piece) + conn_wan_ns(sim, conn),
                                  piece};
        if (arrival.at_ns > sim->now_ns) {
            buf_put(&conn->streams[from].arrivals, &arrival, sizeof(arrival));
        }
        size -= piece;
    } while (size > 0);
}

/* Return the number of undelivered bytes. */
static size_t stream_left(const struct sim_stream *stream)
{
    return stream->bytes.size - stream->head;
}

/* Return the number of undelivered bytes that are not still crossing the WAN. */
static size_t stream_arrived(const struct sim *sim, const struct sim_stream *stream)
{
    size_t count, size = 0;
    const struct arrival *arrivals = stream_arrivals(stream, &count);

    for (size_t i = 0; i < count && arrivals[i].at_ns <= sim->now_ns; i++) {
        size += arrivals[i].size;
    }
    return count == 0 ? stream_left(stream) : MIN(size, stream_left(stream));
}

/* Mark the next `size` bytes as delivered. */
static void stream_advance(struct sim_stream *stream, size_t size)
{
    size_t count, done = 0;
    struct arrival *arrivals = stream_arrivals(stream, &count);

    stream->head += size;
    for (; done < count && size > 0 && size >= arrivals[done].size; done++) {
        size -= arrivals[done].size;
    }
    if (done < count) {
        arrivals[done].size -= size;
    }
    if (done > 0) {
        buf_consume(&stream->arrivals, done * sizeof(*arrivals));
    }
    if (stream_left(stream) == 0) {
        stream->head = 0;
        buf_clear(&stream->bytes);
    }
}

/* Return when the next byte, or else the end of the stream, has crossed the WAN. */
static uint64_t stream_next_ns(const struct sim *sim, const struct sim_stream *stream)
{
    size_t count;
    const struct arrival *arrivals = stream_arrivals(stream, &count);

    return count == 0 ? sim->now_ns
                      : MAX(sim->now_ns, arrivals[stream_left(stream) > 0 ? 0 : count - 1].at_ns);
}

/* Schedule a delivery from end `from` if there is something to deliver and none is scheduled. */
static void stream_kick(struct sim *sim, struct sim_conn *conn, unsigned from)
{
    struct sim_stream *stream = &conn->streams[from];
    if (!sim_is_pending(&stream->deliver) && (stream_left(stream) > 0 || stream->end)) {
        sim_at(sim, &stream->deliver, stream_next_ns(sim, stream) + conn_latency(sim, conn));
    }
}

static void stream_drop(struct sim_stream *stream)
{
    stream->head = 0;
    buf_release(&stream->bytes);
    buf_release(&stream->arrivals);
}

/* Discard a random tail of the undelivered bytes, and all bytes sent from now on. */
static void stream_cut(struct sim *sim, struct sim_stream *stream)
{
    size_t left = stream_left(stream);
    if (left > 0) {
        size_t kept = (size_t)prng_below(&sim->prng, left + 1);
        stream->bytes.size = stream->head + kept;
        if (kept > 0 && kept < left) {
            sim_mark(sim, MARK_STREAM_CUT);
        }
    }
    stream->swallow = true;
}

/* Free the link between two nodes of the bytes that no stream holds any more. */
static void link_release_dropped(struct sim *sim, unsigned from, unsigned to)
{
    uint64_t *busy_ns = &sim->net.busy_until_ns[from][to], needed_ns = sim->now_ns;

    if (*busy_ns <= sim->now_ns) {
        return;
    }
    LIST_FOR (item, &sim->net.conns) {
        const struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        for (unsigned i = 0; i < 2 && !conn->ends[0].is_client; i++) {
            size_t count;
            const struct arrival *arrivals = stream_arrivals(&conn->streams[i], &count);
            if (count > 0 && conn->ends[i].index == from && conn->ends[1 - i].index == to) {
                needed_ns = MAX(needed_ns, arrivals[count - 1].at_ns);
            }
        }
    }
    *busy_ns = MIN(*busy_ns, needed_ns);
}

/* Close one end without notifying either side. */
static void end_close(struct sim *sim, struct sim_conn *conn, unsigned end)
{
    struct sim_end *at = &conn->ends[end];
    ASSERT(at->open || at->opening);
    at->open = at->opening = false;
    (void)map_remove(&sim->net.ends, at->id);
    sim_cancel(sim, &at->open_event);
    sim_cancel(sim, &at->gone);
    sim_cancel(sim, &at->unblock);
    sim_cancel(sim, &conn->hang_up);
    stream_drop(&conn->streams[1 - end]); /* The incoming stream has no reader now. */
    if (!conn->ends[0].is_client) {
        link_release_dropped(sim, conn->ends[1 - end].index, at->index);
    }
    sim_cancel(sim, &conn->streams[1 - end].deliver);
    sim_cancel(sim, &conn->streams[1 - end].give_up);
}

/* Close an end and notify its client or node. */
static void end_gone(struct sim *sim, struct sim_conn *conn, unsigned end)
{
    struct sim_end *at = &conn->ends[end];
    bool was_open = at->open;
    end_close(sim, conn, end);
    if (at->is_client) {
        client_on_closed(sim, at->index, at->id);
    } else if (was_open) {
        bool peer = !conn->ends[0].is_client;
        struct event event = {.type = peer ? EVENT_PEER_CLOSED : EVENT_CLIENT_CLOSED};
        if (peer) {
            event.peer_closed = (struct event_peer_closed){.id = at->id};
        } else {
            event.client_closed = (struct connection_id){at->id};
        }
        node_deliver(sim, at->index, &event);
    } else if (end == 0) { /* The connection was lost before its open event. */
        struct event event = {.type = EVENT_PEER_FAILED, .peer_failed = {.member = at->member}};
        node_deliver(sim, at->index, &event);
    }
}

/* If the node at `end` is paused, postpone `event` until the pause ends and return true. */
static bool end_defer_if_paused(struct sim *sim, const struct sim_end *end, struct sim_event *event)
{
    if (end->is_client) {
        return false;
    }
    uint64_t ready = node_ready_ns(sim, end->index);
    if (ready <= sim->now_ns) {
        return false;
    }
    sim_at(sim, event, ready);
    return true;
}

static void gone_run(struct sim *sim, struct sim_conn *conn, unsigned end)
{
    if (!end_defer_if_paused(sim, &conn->ends[end], &conn->ends[end].gone)) {
        end_gone(sim, conn, end);
    }
}

static void gone_run_0(struct sim *sim, struct sim_event *event)
{
    gone_run(sim, CONTAINER_OF(event, struct sim_conn, ends[0].gone), 0);
}

static void gone_run_1(struct sim *sim, struct sim_event *event)
{
    gone_run(sim, CONTAINER_OF(event, struct sim_conn, ends[1].gone), 1);
}

/* Let an end notice the loss of its connection after `delay_ns`, unless it will do so earlier. */
static void end_notice(struct sim *sim, struct sim_conn *conn, unsigned end, uint64_t delay_ns)
{
    struct sim_end *at = &conn->ends[end];
    if ((at->open || at->opening) &&
        (!sim_is_pending(&at->gone) || at->gone.item.key > sim->now_ns + delay_ns)) {
        sim_after(sim, &at->gone, delay_ns);
    }
}

static void unblock_run(struct sim *sim, struct sim_conn *conn, unsigned end)
{
    struct sim_end *at = &conn->ends[end];
    bool full = stream_left(&conn->streams[end]) > sim->swarm.peer_queue_max_bytes;
    if (at->open && at->blocked != full && !end_defer_if_paused(sim, at, &at->unblock)) {
        at->blocked = full;
        sim_mark(sim, MARK_PEER_BLOCKED);
        struct event event = {.type = EVENT_PEER_BLOCKED,
                              .peer_blocked = {.id = at->id, .blocked = full}};
        node_deliver(sim, at->index, &event);
    }
}

static void unblock_run_0(struct sim *sim, struct sim_event *event)
{
    unblock_run(sim, CONTAINER_OF(event, struct sim_conn, ends[0].unblock), 0);
}

static void unblock_run_1(struct sim *sim, struct sim_event *event)
{
    unblock_run(sim, CONTAINER_OF(event, struct sim_conn, ends[1].unblock), 1);
}

/* Notify the sending node when its queue exceeds the limit or falls below half of the limit. */
static void stream_measure(struct sim *sim, struct sim_conn *conn, unsigned from)
{
    struct sim_end *sender = &conn->ends[from];
    size_t left = stream_left(&conn->streams[from]);
    uint64_t bound = sim->swarm.peer_queue_max_bytes;
    bool notify = sender->blocked ? left < bound / 2 : left > bound;
    if (!conn->ends[0].is_client && sender->open && notify && !sim_is_pending(&sender->unblock)) {
        sim_after(sim, &sender->unblock, 0);
    }
}

static void give_up_run(struct sim *sim, struct sim_conn *conn, unsigned from)
{
    if (conn_is_blocked(sim, conn, from)) {
        sim_mark(sim, MARK_STALLED_LOST);
        conn->streams[0].swallow = conn->streams[1].swallow = true;
        end_notice(sim, conn, from, 0);
        end_notice(sim, conn, 1 - from, around(&sim->prng, 4 * sim->swarm.outage_ns));
    }
}

static void give_up_run_0(struct sim *sim, struct sim_event *event)
{
    give_up_run(sim, CONTAINER_OF(event, struct sim_conn, streams[0].give_up), 0);
}

static void give_up_run_1(struct sim *sim, struct sim_event *event)
{
    give_up_run(sim, CONTAINER_OF(event, struct sim_conn, streams[1].give_up), 1);
}

static void hand_over(struct sim *sim, struct sim_conn *conn, unsigned from, struct bytes bytes)
{
    struct sim_end *to = &conn->ends[1 - from];
    if (to->is_client) {
        client_on_bytes(sim, to->index, to->id, bytes);
        return;
    }
    bool peer = !conn->ends[0].is_client;
    struct event event = {.type = peer ? EVENT_PEER_BYTES : EVENT_CLIENT_BYTES};
    *(peer ? &event.peer_bytes : &event.client_bytes) = (struct connection_bytes){to->id, bytes};
    node_deliver(sim, to->index, &event);
}

/* Return whether delivery must wait. The code that removes the obstacle calls stream_kick. */
static bool stream_waits(struct sim *sim, struct sim_conn *conn, unsigned from)
{
    struct sim_stream *stream = &conn->streams[from];
    struct sim_end *to = &conn->ends[1 - from];
    if (conn_is_blocked(sim, conn, from)) {
        if (!sim_is_pending(&stream->give_up)) {
            sim_after(sim, &stream->give_up, around(&sim->prng, 2 * sim->swarm.outage_ns));
        }
        return true;
    }
    if (to->opening || to->paused || end_defer_if_paused(sim, to, &stream->deliver)) {
        return true;
    }
    uint64_t next_ns = MAX(stream->stalled_until_ns, stream_next_ns(sim, stream));
    if (next_ns > sim->now_ns) {
        sim_at(sim, &stream->deliver, next_ns);
        return true;
    }
    return false;
}

/* Tell the node if the close of its client has arrived. The node must be able to take an event. */
static void report_hang_up(struct sim *sim, struct sim_conn *conn)
{
    struct sim_end *to = &conn->ends[1];

    if (conn->hung_up_ns != 0 && conn->hung_up_ns <= sim->now_ns && to->open) {
        struct event event = {.type = EVENT_CLIENT_HUNG_UP,
                              .client_hung_up = {to->id, sim->now_ns - conn->hung_up_ns,
                                                 .is_reset = !conn->is_orderly}};
        conn->hung_up_ns = 0;
        node_deliver(sim, to->index, &event);
    }
}

static void hang_up_run(struct sim *sim, struct sim_event *event)
{
    struct sim_conn *conn = CONTAINER_OF(event, struct sim_conn, hang_up);

    if (!end_defer_if_paused(sim, &conn->ends[1], event)) {
        report_hang_up(sim, conn);
    }
}

static void deliver_end(struct sim *sim, struct sim_conn *conn, unsigned from)
{
    struct sim_end *to = &conn->ends[1 - from];

    if (!conn->has_left) {
        end_gone(sim, conn, 1 - from);
        return;
    }
    conn->streams[from].end = false;
    node_deliver(sim, to->index, &(struct event){.type = EVENT_CLIENT_EOF, .client_eof = {to->id}});
}

static void deliver_run(struct sim *sim, struct sim_conn *conn, unsigned from)
{
    struct sim_stream *stream = &conn->streams[from];
    if (stream_waits(sim, conn, from)) {
        return;
    }
    if (conn->hung_up_ns != 0 && conn->hung_up_ns <= sim->now_ns) {
        stream_kick(sim, conn, from);
        report_hang_up(sim, conn); /* Before the bytes, which may have waited through a pause. */
        return;
    }
    ASSERT(conn->ends[1 - from].open);
    size_t size = stream_arrived(sim, stream);
    if (size == 0) {
        if (stream->end) {
            deliver_end(sim, conn, from);
        }
        return;
    }
    if (prng_chance(&sim->prng, sim->swarm.split_one_in)) {
        size = 1 + (size_t)prng_below(&sim->prng, size);
        sim_mark(sim, MARK_STREAM_SPLIT);
    }
    hand_over(sim, conn, from, (struct bytes){stream->bytes.data + stream->head, size});
    if (!conn->ends[1 - from].open) {
        return; /* The receiver closed the connection or exited. */
    }
    stream_advance(stream, size);
    stream_measure(sim, conn, from);
    stream_kick(sim, conn, from);
}

static void deliver_run_0(struct sim *sim, struct sim_event *event)
{
    deliver_run(sim, CONTAINER_OF(event, struct sim_conn, streams[0].deliver), 0);
}

static void deliver_run_1(struct sim *sim, struct sim_event *event)
{
    deliver_run(sim, CONTAINER_OF(event, struct sim_conn, streams[1].deliver), 1);
}

/* Initialise end `from` of a new connection and its outgoing stream. */
static void stream_init(struct sim_conn *conn, unsigned from)
{
    struct sim_end *end = &conn->ends[from];
    struct sim_stream *stream = &conn->streams[from];
    end->gone.run = from == 0 ? gone_run_0 : gone_run_1;
    end->unblock.run = from == 0 ? unblock_run_0 : unblock_run_1;
    stream->deliver.run = from == 0 ? deliver_run_0 : deliver_run_1;
    stream->give_up.run = from == 0 ? give_up_run_0 : give_up_run_1;
    buf_init(&stream->bytes, STREAM_BYTES_MAX);
    buf_init(&stream->arrivals, SIZE_MAX);
}

enum { DIAL_MAX_MS = 1000 }; /* PEER_CONNECT_MS in node/io/peer.h. */

static void open_run(struct sim *sim, struct sim_conn *conn, unsigned end)
{
    struct sim_end *at = &conn->ends[end];
    ASSERT(at->opening);
    if (end_defer_if_paused(sim, at, &at->open_event)) {
        return;
    }
    at->opening = false;
    at->open = true;
    if (at->is_client) {
        client_on_open(sim, at->index, at->id);
    } else {
        bool peer = !conn->ends[0].is_client;
        char address[32];
        (void)snprintf(address, sizeof(address), "10.%u.0.%u:%u", peer ? 0U : 1U,
                       conn->ends[1 - end].index + 1, 1024 + (unsigned)(at->id % 60000));
        struct event event = {
            .type = EVENT_CLIENT_OPEN,
            .client_open = {.id = at->id, .listener_mode = at->listener_mode, .address = address}};
        if (peer) {
            event = (struct event){
                .type = EVENT_PEER_OPEN,
                .peer_open = {.id = at->id, .member = at->member, .address = address}};
        }
        node_deliver(sim, at->index, &event);
    }
    if (at->open) {
        stream_kick(sim, conn, 1 - end);
    }
}

static void open_run_0(struct sim *sim, struct sim_event *event)
{
    open_run(sim, CONTAINER_OF(event, struct sim_conn, ends[0].open_event), 0);
}

static void open_run_1(struct sim *sim, struct sim_event *event)
{
    open_run(sim, CONTAINER_OF(event, struct sim_conn, ends[1].open_event), 1);
}

static struct sim_conn *conn_new(struct sim *sim)
{
    struct sim_conn *conn = mem_alloc_zero(1, sizeof(*conn));
    for (unsigned i = 0; i < 2; i++) {
        struct sim_end *end = &conn->ends[i];
        end->id = ++sim->next_id;
        end->member = MEMBER_NONE;
        end->opening = true;
        end->open_event.run = i == 0 ? open_run_0 : open_run_1;
        stream_init(conn, i);
        (void)map_set(&sim->net.ends, end->id, conn);
    }
    list_push_back(&sim->net.conns, &conn->link);
    return conn;
}

uint64_t net_connect(struct sim *sim, unsigned client, unsigned node,
                     enum listener_mode listener_mode)
{
    struct sim_conn *conn = conn_new(sim);
    node = clone_reached(sim, node);
    conn->ends[0].is_client = true;
    conn->ends[0].index = client;
    conn->ends[1].index = node;
    conn->ends[1].listener_mode = listener_mode;
    if (!node_is_up(sim, node)) { /* The connection is refused. */
        end_close(sim, conn, 1);
        end_notice(sim, conn, 0, conn_latency(sim, conn));
        return conn->ends[0].id;
    }
    sim_after(sim, &conn->ends[1].open_event, conn_latency(sim, conn));
    sim_after(sim, &conn->ends[0].open_event, conn_latency(sim, conn));
    return conn->ends[0].id;
}

static void dial_free(struct sim *sim, struct sim_dial *dial)
{
    sim_cancel(sim, &dial->event);
    list_remove(&dial->link);
    mem_free(dial);
}

static void dial_run(struct sim *sim, struct sim_event *event)
{
    struct sim_dial *dial = CONTAINER_OF(event, struct sim_dial, event);
    unsigned from = dial->from, to = dial->to;
    if (!node_is_up(sim, from) || sim->nodes[from].boots != dial->boots) {
        dial_free(sim, dial);
        return;
    }
    uint64_t ready = node_ready_ns(sim, from);
    if (ready > sim->now_ns) {
        sim_at(sim, &dial->event, ready);
        return;
    }
    bool refused = to == NO_NODE || !node_is_up(sim, to);
    if (!refused && !dial->fails && (sim->net.blocked[from][to] || sim->net.blocked[to][from])) {
        uint64_t wait_ns = around(&sim->prng, 2 * sim->swarm.outage_ns);
        dial->fails = true; /* The attempt times out. */
        sim_after(sim, &dial->event, MIN(wait_ns, (uint64_t)DIAL_MAX_MS * 1000000));
        return;
    }
    uint16_t member = dial->member;
    bool fails = dial->fails;
    dial_free(sim, dial);
    if (refused || fails) {
        sim_mark(sim, refused ? MARK_DIAL_REFUSED : MARK_DIAL_TIMEOUT);
        struct event failed = {.type = EVENT_PEER_FAILED,
                               .peer_failed = {.member = member, .refused = refused}};
        node_deliver(sim, from, &failed);
        return;
    }
    struct sim_conn *conn = conn_new(sim);
    conn->ends[0].index = from;
    conn->ends[0].member = member;
    conn->ends[1].index = to;
    sim_after(sim, &conn->ends[0].open_event, 0);
    sim_after(sim, &conn->ends[1].open_event, conn_wan_ns(sim, conn) + conn_latency(sim, conn));
}

void net_dial(struct sim *sim, unsigned from, uint16_t member, const char *address)
{
    struct sim_dial *dial = mem_alloc_zero(1, sizeof(*dial));
    *dial = (struct sim_dial){
        .event.run = dial_run,
        .from = from,
        .to = NO_NODE,
        .boots = sim->nodes[from].boots,
        .member = member,
    };
    for (unsigned i = 0; i < clone_nodes(sim); i++) {
        if (strcmp(sim->nodes[i].address, address) == 0) {
            dial->to = i;
        }
    }
    list_push_back(&sim->net.dials, &dial->link);
    uint64_t wan_ns = dial->to == NO_NODE ? 0 : regions_delay_ns(sim, from, dial->to);
    sim_after(sim, &dial->event,
              2 * wan_ns + delay_draw(&sim->swarm.net, &sim->prng) +
                  delay_draw(&sim->swarm.net, &sim->prng));
}

static unsigned count_flushes(struct bytes bytes)
{
    const struct bytes word = BYTES_LITERAL("FLUSHDB");
    const uint8_t *at = bytes.data, *end = bytes.data + bytes.size;
    unsigned count = 0;

    while ((at = memmem(at, (size_t)(end - at), word.data, word.size)) != NULL) {
        at += word.size;
        count++;
    }
    return count;
}

void net_send(struct sim *sim, uint64_t id, struct bytes bytes)
{
    unsigned end = 0;
    struct sim_conn *conn = conn_of(sim, id, &end);
    if (conn == NULL || bytes.size == 0) {
        return;
    }
    struct sim_end *to = &conn->ends[1 - end];
    if (conn->has_left) { /* The first reply after an orderly close provokes a reset. */
        if (conn->is_orderly && conn->hung_up_ns == 0) {
            conn->is_orderly = false;
            conn->hung_up_ns = sim->now_ns + conn_latency(sim, conn);
            sim_at(sim, &conn->hang_up, conn->hung_up_ns);
        }
        return;
    }
    if (!to->open && !to->opening) { /* The other end is closed, so a reset comes back. */
        if (!conn->silent && !sim_is_pending(&conn->ends[end].gone)) {
            end_notice(sim, conn, end, 2 * conn_wan_ns(sim, conn) + conn_latency(sim, conn));
        }
        return;
    }
    if (conn->streams[end].swallow) {
        return;
    }
    sim->net.flushes_count += conn->ends[end].is_client ? count_flushes(bytes) : 0;
    buf_put_bytes(&conn->streams[end].bytes, bytes);
    stream_depart(sim, conn, end, bytes.size);
    stream_kick(sim, conn, end);
    stream_measure(sim, conn, end);
}

void net_close(struct sim *sim, uint64_t id)
{
    unsigned end = 0;
    struct sim_conn *conn = conn_of(sim, id, &end);
    if (conn == NULL) {
        return;
    }
    end_close(sim, conn, end);
    struct sim_end *other = &conn->ends[1 - end];
    if (other->open || other->opening) { /* Deliver the remaining bytes, then end-of-stream. */
        conn->streams[end].end = true;
        stream_depart(sim, conn, end, 0);
        stream_kick(sim, conn, end);
    }
}

uint64_t net_hang_up(struct sim *sim, uint64_t id, bool is_orderly)
{
    unsigned end = 0;
    struct sim_conn *conn = conn_of(sim, id, &end);

    net_close(sim, id);
    if (conn == NULL || (!conn->ends[1].open && !conn->ends[1].opening)) {
        return sim->now_ns;
    }
    ASSERT(conn->ends[end].is_client);
    conn->has_left = true;
    conn->is_orderly = is_orderly;
    conn->hung_up_ns = sim->now_ns + conn_latency(sim, conn);
    conn->hang_up.run = hang_up_run;
    sim_at(sim, &conn->hang_up, conn->hung_up_ns);
    return conn->hung_up_ns;
}

void net_pause(struct sim *sim, uint64_t id, bool on)
{
    unsigned end = 0;
    struct sim_conn *conn = conn_of(sim, id, &end);
    if (conn != NULL && conn->ends[end].paused != on) {
        conn->ends[end].paused = on;
        stream_kick(sim, conn, 1 - end);
    }
}

void net_init(struct sim_net *net)
{
    memset(net, 0, sizeof(*net));
    map_init(&net->ends);
    list_init(&net->conns);
    list_init(&net->dials);
    list_init(&net->datagrams);
}

void net_release(struct sim *sim)
{
    net_datagrams_release(sim);
    LIST_FOR_SAFE (item, after, &sim->net.dials) {
        dial_free(sim, CONTAINER_OF(item, struct sim_dial, link));
    }
    LIST_FOR_SAFE (item, after, &sim->net.conns) {
        struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        for (unsigned i = 0; i < 2; i++) {
            sim_cancel(sim, &conn->ends[i].open_event);
            sim_cancel(sim, &conn->ends[i].gone);
            sim_cancel(sim, &conn->ends[i].unblock);
            sim_cancel(sim, &conn->streams[i].deliver);
            sim_cancel(sim, &conn->streams[i].give_up);
            stream_drop(&conn->streams[i]);
        }
        sim_cancel(sim, &conn->hang_up);
        list_remove(&conn->link);
        mem_free(conn);
    }
    map_release(&sim->net.ends);
}

/* A model of UDP between nodes. */

enum { LOST_ONE_IN = 50, DOUBLED_ONE_IN = 50, REPLAYED_ONE_IN = 200, REPLAY_MAX_S = 20 };

struct sim_datagram {
    struct list link;
    struct sim_event event;
    unsigned from, to;
    size_t size;
    uint8_t data[];
};

static void datagram_free(struct sim *sim, struct sim_datagram *datagram)
{
    sim_cancel(sim, &datagram->event);
    list_remove(&datagram->link);
    mem_free(datagram);
}

static void datagram_run(struct sim *sim, struct sim_event *event)
{
    struct sim_datagram *datagram = CONTAINER_OF(event, struct sim_datagram, event);
    unsigned to = datagram->to;

    if (node_is_up(sim, to) && node_ready_ns(sim, to) > sim->now_ns) {
        sim_at(sim, event, node_ready_ns(sim, to)); /* The datagram waits in the socket buffer. */
        return;
    }
    if (node_is_up(sim, to)) {
        struct event arrived = {.type = EVENT_PEER_UDP,
                                .peer_udp = {.address = sim->nodes[datagram->from].address,
                                             .bytes = {datagram->data, datagram->size}}};
        node_deliver(sim, to, &arrived);
    }
    datagram_free(sim, datagram);
}

static void datagram_post(struct sim *sim, unsigned from, unsigned to, struct bytes bytes,
                          uint64_t delay_ns)
{
    struct sim_datagram *datagram = mem_alloc_zero(1, sizeof(*datagram) + bytes.size);

    datagram->event.run = datagram_run;
    datagram->from = from;
    datagram->to = to;
    datagram->size = bytes.size;
    memcpy(datagram->data, bytes.data, bytes.size);
    list_push_back(&sim->net.datagrams, &datagram->link);
    sim_after(sim, &datagram->event, regions_delay_ns(sim, from, to) + delay_ns);
}

void net_datagram(struct sim *sim, unsigned from, const char *address, struct bytes bytes)
{
    unsigned to = 0, nodes = clone_nodes(sim);

    while (to < nodes && strcmp(sim->nodes[to].address, address) != 0) {
        to++;
    }
    if (to == nodes || sim->net.blocked[from][to] ||
        (!sim->faults_ended && prng_chance(&sim->prng, LOST_ONE_IN))) {
        return;
    }
    datagram_post(sim, from, to, bytes, delay_draw(&sim->swarm.net, &sim->prng));
    if (prng_chance(&sim->prng, DOUBLED_ONE_IN)) {
        datagram_post(sim, from, to, bytes, delay_draw(&sim->swarm.net, &sim->prng));
    }
    if (prng_chance(&sim->prng, REPLAYED_ONE_IN)) {
        uint64_t delay_ms = prng_below(&sim->prng, REPLAY_MAX_S * 1000);
        datagram_post(sim, from, to, bytes, delay_ms * 1000000);
    }
}

void net_datagrams_release(struct sim *sim)
{
    while (!list_empty(&sim->net.datagrams)) {
        datagram_free(sim, CONTAINER_OF(sim->net.datagrams.next, struct sim_datagram, link));
    }
}

/* Faults that reset, block or stall connections. */

enum {
    NOTICE_MAX_NS = 1000 * 1000 * 1000 /* Time to notice a lost connection after the faults end. */
};

/* Return how long `end` takes to notice that the other machine is off. A client must notice before
 * it reports a missing reply, because a node that has left may be switched off in any run. */
static uint64_t silence_timeout_ns(struct sim *sim, const struct sim_end *end)
{
    if (sim->faults_ended) {
        return prng_below(&sim->prng, NOTICE_MAX_NS);
    }
    uint64_t timeout_ns = around(&sim->prng, 2 * sim->swarm.outage_ns);

    return end->is_client ? MIN(timeout_ns, CLIENT_WAIT_MAX_MS * NS_PER_MS / 2) : timeout_ns;
}

void net_node_gone(struct sim *sim, unsigned node, bool silent)
{
    LIST_FOR (item, &sim->net.conns) {
        struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        for (unsigned i = 0; i < 2; i++) {
            struct sim_end *end = &conn->ends[i], *other = &conn->ends[1 - i];
            if (end->is_client || end->index != node || (!end->open && !end->opening)) {
                continue;
            }
            end_close(sim, conn, i);
            if (!other->open && !other->opening) {
                continue;
            }
            if (silent || prng_chance(&sim->prng, 3)) {
                stream_cut(sim, &conn->streams[i]);
            }
            conn->silent = silent;
            coverage_count("silent_stop_after_faults", silent && sim->faults_ended);
            if (silent) { /* The other end notices only through its own timeout. */
                end_notice(sim, conn, 1 - i, silence_timeout_ns(sim, other));
            } else {
                conn->streams[i].end = true;
                stream_depart(sim, conn, i, 0);
                stream_kick(sim, conn, i);
            }
        }
    }
}

void net_block(struct sim *sim, unsigned from, unsigned to, bool on)
{
    ASSERT(from != to);
    sim->net.blocked[from][to] = on || regions_are_split(sim, from, to);
    if (sim->net.blocked[from][to]) {
        refusals_on_fault(sim, from, to, sim->now_ns);
        return;
    }
    LIST_FOR (item, &sim->net.conns) {
        struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        for (unsigned i = 0; i < 2; i++) {
            struct sim_end *end = &conn->ends[1 - i];
            if (!conn->ends[0].is_client && conn->ends[i].index == from && end->index == to &&
                (end->open || end->opening)) {
                sim_cancel(sim, &conn->streams[i].give_up);
                stream_kick(sim, conn, i);
            }
        }
    }
}

void net_heal(struct sim *sim)
{
    unsigned nodes = clone_nodes(sim);
    for (unsigned a = 0; a < nodes; a++) {
        for (unsigned b = 0; b < nodes; b++) {
            if (sim->net.blocked[a][b]) {
                net_block(sim, a, b, false);
            }
        }
    }
    sim->net.slow_until_ns = 0;
}

/* Let the bytes arrive that wait for a link which was too slow for the load. */
static void drain_links(struct sim *sim)
{
    memset(sim->net.busy_until_ns, 0, sizeof(sim->net.busy_until_ns));
    LIST_FOR (item, &sim->net.conns) {
        struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        buf_clear(&conn->streams[0].arrivals);
        buf_clear(&conn->streams[1].arrivals);
    }
}

void net_settle(struct sim *sim)
{
    static const uint64_t DIAL_MAX_NS = 25000000000;
    enum { SOON_NS = 10 * 1000 * 1000 };
    if (sim->swarm.patience_ns != 0 || sim->swarm.has_unsupported_links) {
        drain_links(sim);
    }
    LIST_FOR (item, &sim->net.conns) {
        struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        for (unsigned i = 0; i < 2; i++) {
            const struct sim_end *other = &conn->ends[1 - i];
            bool lost = !other->open && !other->opening;
            struct sim_event *deliver = &conn->streams[i].deliver;
            conn->streams[i].stalled_until_ns = 0;
            if (sim_is_pending(deliver)) { /* Deliver delayed bytes soon. */
                sim_after(sim, deliver, prng_below(&sim->prng, SOON_NS));
            }
            if (lost || conn->streams[0].swallow || conn->streams[1].swallow) {
                end_notice(sim, conn, i, prng_below(&sim->prng, NOTICE_MAX_NS));
            }
        }
    }
    /* In a long run, a connection attempt can be minutes away. */
    LIST_FOR (item, &sim->net.dials) {
        struct sim_event *event = &CONTAINER_OF(item, struct sim_dial, link)->event;
        if (event->item.key > sim->now_ns + DIAL_MAX_NS) {
            sim_after(sim, event, prng_below(&sim->prng, NOTICE_MAX_NS));
        }
    }
}

/* Return a random open connection between two nodes, or NULL. */
static struct sim_conn *conn_pick(struct sim *sim)
{
    struct sim_conn *picked = NULL;
    unsigned seen = 0;
    LIST_FOR (item, &sim->net.conns) {
        struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        bool whole = !conn->ends[0].is_client && conn->ends[0].open && conn->ends[1].open;
        if (whole && prng_below(&sim->prng, ++seen) == 0) {
            picked = conn;
        }
    }
    return picked;
}

void net_reset_one(struct sim *sim)
{
    struct sim_conn *conn = conn_pick(sim);
    if (conn == NULL) {
        return;
    }
    sim_mark(sim, MARK_RESET);
    refusals_on_fault(sim, conn->ends[0].index, conn->ends[1].index, sim->now_ns);
    for (unsigned i = 0; i < 2; i++) {
        stream_cut(sim, &conn->streams[i]);
        end_notice(sim, conn, i, prng_below(&sim->prng, 4 * sim->swarm.net.high));
    }
}

void net_half_open_one(struct sim *sim)
{
    struct sim_conn *conn = conn_pick(sim);
    if (conn == NULL) {
        return;
    }
    sim_mark(sim, MARK_HALF_OPEN);
    refusals_on_fault(sim, conn->ends[0].index, conn->ends[1].index, sim->now_ns);
    unsigned first = (unsigned)prng_below(&sim->prng, 2);
    conn->silent = true;
    for (unsigned i = 0; i < 2; i++) {
        stream_cut(sim, &conn->streams[i]);
    }
    end_notice(sim, conn, first, 0);
    end_notice(sim, conn, 1 - first, around(&sim->prng, 2 * sim->swarm.outage_ns));
}

void net_stall_one(struct sim *sim, uint64_t until_ns)
{
    struct sim_conn *conn = conn_pick(sim);
    if (conn != NULL) {
        sim_mark(sim, MARK_STREAM_STALL);
        refusals_on_fault(sim, conn->ends[0].index, conn->ends[1].index, until_ns);
        conn->streams[prng_below(&sim->prng, 2)].stalled_until_ns = until_ns;
    }
}

bool net_clients_quiet(const struct sim *sim)
{
    LIST_FOR (item, &sim->net.conns) {
        const struct sim_conn *conn = CONTAINER_OF(item, struct sim_conn, link);
        const struct sim_end *node = &conn->ends[1];
        if (!conn->ends[0].is_client || !(node->open || node->opening)) {
            continue;
        }
        const struct node *core = sim->nodes[node->index].core;
        bool may_be_held =
            !conn->ends[0].open && !conn->silent && core != NULL && core->env.state != NODE_SERVING;
        if (stream_left(&conn->streams[0]) > 0 || may_be_held) {
            return false;
        }
    }
    return true;
}

unsigned net_far_end(struct sim *sim, uint64_t id)
{
    unsigned end;
    const struct sim_conn *conn = conn_of(sim, id, &end);

    return conn == NULL ? NO_NODE : conn->ends[1 - end].index;
}
