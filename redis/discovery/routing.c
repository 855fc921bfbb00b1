#include "redis/discovery/routing.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "redis/resp/slot_map.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/session/multi_queue.h"
#include "redis/session/output.h"
#include "ring/slot.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    CHECK_MS = 100,
    STABLE_MS = 5 * 1000,    /* A member that has returned gets its slots back after this time. */
    SEQUENCE_MS = 60 * 1000, /* A move that recurs after this time is not a duplicate. */
};

/* The longest wait for an unpipelined request to redirect, if the map may name a dead node. */
static const uint64_t URGENT_NS = 500000000;
/* The longest wait for a request to redirect whose slot belongs to another node. */
static const uint64_t FOREIGN_SLOT_NS = 10000000000;
/* A client that returns within this time has found no node across the network partition. */
static const uint64_t BOUNCE_NS = 500000000;

struct routing {
    uint32_t sessions_count; /* In cluster mode. */
    struct timer check;      /* Set while there are such sessions. */
    uint64_t redirected_ns;
    /* The state at the last check. */
    uint32_t partitions_count; /* 0 before the first check. */
    uint16_t *primaries;       /* For each partition: the announced primary. */
    uint64_t *local_ns;        /* For each partition: when this node was last its primary, or 0. */
    bool was_up[CONFIGURATION_MEMBERS_MAX];
};

static void on_timer(void *context, struct timer *timer);

struct routing *routing_new(struct clients *clients)
{
    struct routing *routing = mem_alloc_zero(1, sizeof(*routing));

    routing->check = (struct timer){.fire = on_timer, .context = clients};
    return routing;
}

void routing_free(struct clients *clients)
{
    mem_free(clients->routing->local_ns);
    mem_free(clients->routing->primaries);
    mem_free(clients->routing);
}

void routing_attach(struct session *session)
{
    struct routing *routing = session->clients->routing;

    if (session->listener_mode == LISTENER_CLUSTER && routing->sessions_count++ == 0) {
        routing->partitions_count = 0; /* Earlier changes concern no client. */
        routing_check_soon(session->clients);
    }
}

void routing_detach(struct session *session)
{
    struct routing *routing = session->clients->routing;

    if (session->listener_mode == LISTENER_CLUSTER && --routing->sessions_count == 0) {
        timer_cancel(session->clients->timers, &routing->check);
    }
}

void routing_set_pushes(struct session *session, bool on)
{
    session->routing.wants_pushes = on;
}

/* ---- Detecting changes ---- */

static uint16_t advertised_primary(const struct cluster_view *view, uint32_t partition)
{
    unsigned slot = slot_partition_first(partition, view->place->partitions_count);

    return (uint16_t)slot_map_advertised(view, slot);
}

static bool is_up(const struct cluster_view *view, unsigned member)
{
    return member < view->members_count && view->members[member].live &&
           !view->members[member].stopping && !view->members[member].is_withdrawn;
}

static bool went_down(const struct routing *routing, const struct cluster_view *view,
                      unsigned member)
{
    return routing->was_up[member] && !is_up(view, member);
}

/* Return the primary to announce for a partition. node-redis 6.3.1 waits forever for a connection
 * to an announced node. A member that is down is therefore never announced, and a member that has
 * just returned is announced only once it is stable. */
static uint16_t next_primary(const struct routing *routing, const struct cluster_view *view,
                             uint32_t partition)
{
    uint16_t previous = routing->primaries[partition];
    uint16_t current = advertised_primary(view, partition);

    if (current == previous || current >= view->members_count || previous >= view->members_count) {
        return current;
    }
    if (!is_up(view, current)) {
        return previous;
    }
    bool is_stable = view->members[current].since_ms >= STABLE_MS;
    return is_stable || !is_up(view, previous) ? current : previous;
}

static void record_members(struct routing *routing, const struct cluster_view *view)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        routing->was_up[i] = is_up(view, i);
    }
}

static void record_primaries(struct routing *routing, const struct cluster_view *view,
                             uint64_t now_ns)
{
    uint32_t count = view->place->partitions_count;
    bool is_first = routing->partitions_count != count;

    if (is_first) {
        routing->primaries = mem_resize(routing->primaries, count * sizeof(uint16_t));
        mem_free(routing->local_ns);
        routing->local_ns = mem_alloc_zero(count, sizeof(uint64_t));
        routing->partitions_count = count;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!is_first && routing->primaries[i] == view->self) {
            routing->local_ns[i] = now_ns;
        }
        routing->primaries[i] =
            is_first ? advertised_primary(view, i) : next_primary(routing, view, i);
    }
}

static bool has_changed(const struct routing *routing, const struct cluster_view *view)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        if (went_down(routing, view, i)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < routing->partitions_count; i++) {
        if (routing->primaries[i] != next_primary(routing, view, i)) {
            return true;
        }
    }
    return false;
}

static bool has_member_died(const struct routing *routing, const struct cluster_view *view)
{
    for (unsigned i = 0; i < view->members_count; i++) {
        if (routing->was_up[i] && !view->members[i].live) {
            return true;
        }
    }
    return false;
}

bool routing_was_local(const struct session *session, uint32_t partition)
{
    const struct routing *routing = session->clients->routing;
    uint64_t stale_ns = session->routing.stale_ns;

    if (partition >= routing->partitions_count) {
        return false;
    }
    return routing->primaries[partition] == clients_view(session->clients)->self ||
           (stale_ns != 0 && routing->local_ns[partition] >= stale_ns);
}

/* ---- Announcing changes ---- */

/* The contents of one SMIGRATED push. */
struct slot_moves {
    struct buf encoded;
    size_t count;
    uint64_t incarnations; /* The sum over the members that went down or returned. */
};

struct move {
    uint16_t from, to, partition;
};

static int compare_moves(const void *a, const void *b)
{
    const struct move *left = a, *right = b;

    return left->from != right->from ? left->from - right->from
           : left->to != right->to   ? left->to - right->to
                                     : left->partition - right->partition;
}

/* Write a move for each member that a client may wrongly take for the primary of a partition, and
 * return their number. A client may have fetched its map at another time or from another node, so
 * any replica that went down qualifies. */
static size_t list_moves(const struct routing *routing, const struct cluster_view *view,
                         uint16_t partition, struct move *moves)
{
    const uint16_t *replicas = place_replicas(view->place, partition);
    uint16_t from = routing->primaries[partition], to = next_primary(routing, view, partition);
    size_t count = 0;

    if (!is_up(view, to)) {
        return 0;
    }
    if (from != to && from < view->members_count) {
        moves[count++] = (struct move){from, to, partition};
    }
    for (unsigned i = 0; i < place_replicas_count(view->place); i++) {
        if (replicas[i] != from && went_down(routing, view, replicas[i])) {
            moves[count++] = (struct move){replicas[i], to, partition};
        }
    }
    return count;
}

/* Write the slots of `count` sorted moves, as in "0-511,600". */
static void put_slot_ranges(struct buf *text, const struct move *moves, size_t count,
                            uint32_t partitions_count)
{
    for (size_t i = 0; i < count; i++) {
        unsigned low = slot_partition_first(moves[i].partition, partitions_count);
        while (i + 1 < count && moves[i + 1].partition == moves[i].partition + 1) {
            i++;
        }
        unsigned high = slot_partition_first(moves[i].partition + 1U, partitions_count) - 1U;
        buf_printf(text, low == high ? "%s%u" : "%s%u-%u", text->size == 0 ? "" : ",", low, high);
    }
}

static void reply_address(struct reply *reply, const struct view_member *member)
{
    char text[160];

    snprintf(text, sizeof(text), "%s:%u", member->cluster_host, member->cluster_port);
    reply_bulk_text(reply, text);
}

static void collect_moves(struct slot_moves *moves, const struct routing *routing,
                          const struct cluster_view *view)
{
    struct reply reply = {.buf = &moves->encoded, .resp = 3};
    struct move *list = mem_alloc(sizeof(*list) * routing->partitions_count *
                                  (1 + place_replicas_count(view->place)));
    size_t count = 0;
    struct buf slots;

    for (uint16_t p = 0; p < routing->partitions_count; p++) {
        count += list_moves(routing, view, p, list + count);
    }
    qsort(list, count, sizeof(*list), compare_moves);
    buf_init(&slots, 1024 * 1024);
    for (size_t first = 0, end = 0; first < count; first = end) {
        unsigned from = list[first].from, to = list[first].to;
        while (end < count && list[end].from == from && list[end].to == to) {
            end++;
        }
        buf_clear(&slots);
        put_slot_ranges(&slots, list + first, end - first, routing->partitions_count);
        moves->count++;
        moves->incarnations += view->members[is_up(view, from) ? to : from].verdict.incarnation;
        reply_array(&reply, 3);
        reply_address(&reply, view->members + from);
        reply_address(&reply, view->members + to);
        reply_bulk(&reply, buf_bytes(&slots));
    }
    mem_free(list);
    buf_release(&slots);
}

/* A client that is connected to several nodes gets a push from each, and detects duplicates by the
 * sequence number. The number must be equal on all nodes, yet differ when the same move happens
 * again. It is therefore a hash of the moves, the members' boot counts and incarnations, and the
 * minute. */
static int64_t sequence_of(const struct clients *clients, const struct slot_moves *moves)
{
    const struct cluster_view *view = clients_view(clients);
    struct buf input;

    buf_init(&input, moves->encoded.size + 8 * (size_t)view->members_count + 24);
    buf_put_bytes(&input, buf_bytes(&moves->encoded));
    for (unsigned i = 0; i < view->members_count; i++) {
        buf_put_be64(&input, view->members[i].boot);
    }
    buf_put_be64(&input, moves->incarnations);
    buf_put_be64(&input, (uint64_t)clients->now.wall_ms / SEQUENCE_MS);
    uint64_t hash = hash_xxh3(buf_bytes(&input));
    buf_release(&input);
    return (int64_t)(hash >> 12) + 1; /* JavaScript integers are exact only up to 2^53. */
}

static void mark_stale(struct session_routing *state, uint64_t now_ns, bool is_urgent)
{
    /* The earliest change counts, so that a series of changes cannot postpone the MOVED. */
    if (state->stale_ns == 0 || (is_urgent && !state->is_urgent)) {
        state->stale_ns = now_ns;
    }
    state->is_urgent = state->is_urgent || is_urgent;
}

static void announce(struct clients *clients, const struct slot_moves *moves, bool is_urgent)
{
    struct buf push;
    struct reply reply = {.buf = &push, .resp = 3};

    buf_init(&push, moves->encoded.size + 1024);
    reply_push(&reply, 3);
    reply_bulk_text(&reply, "SMIGRATED");
    reply_integer(&reply, sequence_of(clients, moves));
    reply_array(&reply, moves->count);
    buf_put_bytes(&push, buf_bytes(&moves->encoded));
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->routing.wants_pushes && session->resp >= 3) {
            output_push(session, buf_bytes(&push));
        } else if (session->listener_mode == LISTENER_CLUSTER) {
            mark_stale(&session->routing, clients->now.ns, is_urgent);
        }
    }
    buf_release(&push);
}

void routing_check_soon(struct clients *clients)
{
    if (clients->routing->sessions_count > 0) {
        timer_set_by(clients->timers, &clients->routing->check, 0);
    }
}

/* Look for changes of the slot map, and announce them. */
static void on_timer(void *context, struct timer *timer)
{
    struct clients *clients = context;
    struct routing *routing = clients->routing;
    const struct cluster_view *view = clients_view(clients);

    timer_set(clients->timers, timer, clients->now.ns + CHECK_MS * NS_PER_MS);
    if (view->place == NULL) {
        return;
    }
    if (routing->partitions_count != view->place->partitions_count) {
        record_primaries(routing, view, clients->now.ns);
    } else if (has_changed(routing, view)) {
        struct slot_moves moves = {.count = 0};
        buf_init(&moves.encoded, 64 * 1024 * 1024);
        collect_moves(&moves, routing, view);
        if (moves.count > 0) {
            announce(clients, &moves, has_member_died(routing, view));
        }
        buf_release(&moves.encoded);
        record_primaries(routing, view, clients->now.ns);
    }
    record_members(routing, view);
}

/* ---- Redirections ---- */

/* A deferred call must keep its place in the order of its key, and a large request is too expensive
 * to send twice. */
static bool can_be_resent(const struct invocation *in)
{
    return in->call == NULL &&
           in->session->input.request_size < in->clients->options->large_value_bytes;
}

/* Return true if this request should carry the MOVED that refreshes a stale map. ioredis passes a
 * MOVED inside a pipeline on to the application, and few clients handle one in a transaction. */
static bool is_refresh_due(const struct invocation *in)
{
    const struct session *session = in->session;
    const struct session_routing *state = &session->routing;
    bool is_pipelined = !session->input.is_alone || session->calls.count > 0;

    return state->stale_ns != 0 && can_be_resent(in) && session->multi == NULL &&
           (!is_pipelined ||
            (state->is_urgent && in->clients->now.ns - state->stale_ns >= URGENT_NS));
}

/* Some clients update only the slot that MOVED names. A refresh therefore prefers a slot that
 * really belongs to another node; a client with a stale map soon sends one. */
static bool waits_for_foreign_slot(const struct session *session, const struct cluster_view *view,
                                   unsigned slot)
{
    return !session->routing.is_urgent && slot_map_primary(view, slot) == view->self &&
           session->clients->now.ns - session->routing.stale_ns < FOREIGN_SLOT_NS;
}

/* Return the member to try across a network partition, or -1. A client that has just come back from
 * there gets -1, so that the no-quorum error makes it back off. */
static int cross_partition(struct invocation *in, const struct cluster_view *view, unsigned slot)
{
    struct session_routing *state = &in->session->routing;
    uint64_t now_ns = in->clients->now.ns;
    int target = slot_map_unreachable_primary(view, slot);
    bool bounced = state->crossed_ns != 0 && state->crossed_slot == slot &&
                   now_ns - state->crossed_ns < BOUNCE_NS;

    if (target < 0 || bounced || !can_be_resent(in)) {
        return -1;
    }
    state->crossed_ns = now_ns;
    state->crossed_slot = slot;
    return target;
}

bool routing_redirect(struct invocation *in)
{
    struct session *session = in->session;

    if (session->listener_mode != LISTENER_CLUSTER || multi_queue_is_running(session->multi)) {
        return false;
    }
    const struct cluster_view *view = clients_view(in->clients);
    bool is_leaving = hold_is_draining(in->clients) ||
                      (view->members_count > 0 && view->members[view->self].status == MEMBER_GONE);
    bool hands_over = is_leaving || is_refresh_due(in);
    struct command_keys keys = command_keys(in->command, in->argv, in->argc);
    if ((!hands_over && view->lost == 0) || view->place == NULL || keys.count == 0) {
        return false;
    }
    unsigned slot = slot_of(in->argv[command_key_index(&keys, 0)]);
    int target = -1;
    if (hands_over) {
        if (!is_leaving && waits_for_foreign_slot(session, view, slot)) {
            return false;
        }
        target = slot_map_successor(view, slot);
        session->routing.stale_ns = 0;
        session->routing.is_urgent = false;
    }
    if (target < 0 && view->lost > 0) {
        if (slot_map_reply_if_down(&in->reply, view)) {
            return true;
        }
        target = cross_partition(in, view, slot);
    }
    if (target < 0) {
        return false;
    }
    in->clients->routing->redirected_ns = in->clients->now.ns;
    reply_error_printf(&in->reply, "MOVED %u %s:%u", slot, view->members[target].cluster_host,
                       view->members[target].cluster_port);
    return true;
}

void routing_drain(struct clients *clients)
{
    clients->routing->redirected_ns = clients->now.ns; /* A request may already be in transit. */
}

bool routing_is_quiet(const struct clients *clients, uint64_t since_ns)
{
    return clients->routing->sessions_count == 0 || clients->routing->redirected_ns < since_ns;
}
