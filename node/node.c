/* node/node.c - one step of a node: an event goes to the part that it concerns. */
#include "node/cluster/handshake.h"
#include "node/env/state.h"
#include "node/peer/subscriber_count.h"

#include "base/mutant.h"

#include <string.h>

enum {
    SLEPT_MS = 500, /* A loop that is late by more has stood still. */
};

/* -- Life. */

static int member_compare(const struct options_member *a, const struct options_member *b)
{
    return strcmp(a->name, b->name);
}

/* Members sorted by name, so that an index means the same everywhere. */
static void node_init_members(struct node *node)
{
    const struct options *options = &node->options;
    struct options_member alone = {.weight = options->weight};
    struct options_member *sorted =
        mem_alloc_zero(MAX(options->members_count, 1U), sizeof(*sorted));

    if (options->members_count == 0) {
        memcpy(alone.name, options->node_name, sizeof(alone.name));
        memcpy(alone.rack, options->rack, sizeof(alone.rack));
        memcpy(alone.address, hello_address(node), sizeof(alone.address));
        sorted[0] = alone;
    }
    node->members_count = (uint16_t)MAX(options->members_count, 1U);
    for (unsigned i = 0; i < options->members_count; i++) {
        unsigned at = i;
        for (; at > 0 && member_compare(&options->members[i], &sorted[at - 1]) < 0; at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = options->members[i];
    }
    node->members = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(node->members[0]));
    for (unsigned i = 0; i < node->members_count; i++) {
        struct node_member *member = &node->members[i];
        memcpy(member->ring.name, sorted[i].name, sizeof(member->ring.name));
        memcpy(member->ring.rack, sorted[i].rack, sizeof(member->ring.rack));
        member->ring.weight = MAX(sorted[i].weight, 1U);
        memcpy(member->address, sorted[i].address, sizeof(member->address));
        member->backoff_ms = PEER_BACKOFF_MIN_MS;
        if (strcmp(sorted[i].name, options->node_name) == 0) {
            node->self = (uint16_t)i;
        }
    }
    mem_free(sorted);
}

static void node_init_place(struct node *node)
{
    struct ring_member *ring = mem_alloc_zero(node->members_count, sizeof(*ring));

    for (unsigned i = 0; i < node->members_count; i++) {
        ring[i] = node->members[i].ring;
    }
    place_init(&node->place, ring, node->members_count, node->options.partitions, node->options.n,
               NULL);
    mem_free(ring);
}

void node_init_quorum(struct node *node)
{
    const struct options *options = &node->options;
    struct quorum_options quorum = {
        .self = node->self,
        .members_count = node->members_count,
        .n = (uint8_t)options->n,
        .r = (uint8_t)options->r,
        .w = (uint8_t)options->w,
        .partitions_count = options->partitions,
        .hash_seed = node->hash_seed,
        .cache_bytes = options->cache_bytes / 2, /* The other half is RocksDB's block cache. */
        .log_partition_max_bytes = options->log_partition_max_bytes,
        .transfer_chunk_keys = options->transfer_chunk_keys,
        .transfer_bytes_per_second = options->transfer_bytes_per_second,
        .scrub_bytes_per_second = options->scrub_bytes_per_second,
        .scrub_period_s = options->scrub_period_s,
        .value_max_bytes = options->max_value_bytes,
        .blob_bytes_per_second = options->large_bytes_per_second,
        .hint_bytes_max = options->hint_bytes_max,
        .hint_bytes_per_second = options->hint_bytes_per_second,
        .max_clock_drift_ms = options->max_clock_drift_ms,
        .hedge_ms = options->hedge_ms,
        .requests_max = options->requests_max,
        .siblings_max = options->siblings_max,
        .clock_exchange_ms = options->anti_entropy_interval_ms,
        .place = &node->place,
        .io = io_of_quorum(node),
    };

    if (node->quorum != NULL) {
        quorum_free(node->quorum); /* It knew too little, and has done nothing. */
    }
    node->quorum = quorum_new(&quorum);
}

struct node *node_new(const struct options *options)
{
    struct node *node = mem_alloc_zero(1, sizeof(*node));

    node->options = *options;
    node->value_max = options->max_value_bytes;
    arena_init(&node->step, 256 * 1024);
    buf_init(&node->large.head, SIZE_MAX);
    list_init(&node->shares);
    list_init(&node->askings);
    node->port =
        options->peer_listen[0] != '\0' && (options->members_count > 0 || options->join[0] != '\0')
            ? PORT_OPEN
            : PORT_CLOSED;
    node_init_members(node);
    node_init_place(node);
    topology_from_options(node);
    node->view_members = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(node->view_members[0]));
    return node;
}

void node_set_clock(struct node *node, uint64_t (*clock_ns)(void))
{
    ASSERT(node->clients == NULL);
    node->clock_ns = clock_ns;
}

void node_free(struct node *node)
{
    if (node->clients != NULL) {
        clients_free(node->clients);
    }
    if (node->quorum != NULL) {
        quorum_free(node->quorum);
    }
    peers_release(node);
    topology_release(node);
    detect_release(node);
    place_release(&node->place);
    mem_free(node->members);
    mem_free(node->view_members);
    mem_free(node->view_map);
    mem_free(node->effects);
    publish_release(node);
    listeners_release(node);
    node_drop_shares(node);
    arena_release(&node->step);
    mem_free(node);
}

static void node_start(struct node *node, const struct event_start *event)
{
    const struct clients_io io = io_of_clients(node);
    uint64_t seed;

    ASSERT(node->state == NODE_STOPPED);
    ASSERT(event->seed != NULL);
    memcpy(node->seed, event->seed, sizeof(node->seed));
    memcpy(&seed, node->seed, sizeof(seed));
    prng_init(&node->prng, seed);
    for (unsigned i = 0; i < node->members_count; i++) {
        node->members[i].changed_ns = node->now.ns;
    }
    node->hash_seed = prng_next(&node->prng);
    node_init_quorum(node);
    node->clients = clients_new(&node->options, &io, node->now, prng_next(&node->prng));
    node->state = NODE_LOADING_META;
    start_on_start(node, event);
    if (node->state != NODE_STOPPED) {
        load_begin(node);
    }
}

/* -- The step. */

static void on_scan(struct node *node, const struct event_disk_scan *event)
{
    if (load_on_scan(node, event)) {
        return;
    }
    struct quorum_scanned *entries =
        ARENA_ARRAY(&node->step, struct quorum_scanned, event->entries_count);
    for (size_t i = 0; i < event->entries_count; i++) {
        entries[i] = (struct quorum_scanned){event->entries[i].key, event->entries[i].value};
    }
    quorum_on_scan(node->quorum, node->now, event->id, event->err, entries, event->entries_count,
                   event->more);
}

static void on_timer(struct node *node)
{
    if (node->peers_at_ns <= node->now.ns) {
        peers_on_timer(node);
    }
    if (clients_deadline_ns(node->clients) <= node->now.ns) {
        clients_on_timer(node->clients, node->now);
    }
    if (quorum_deadline_ns(node->quorum) <= node->now.ns) {
        quorum_on_timer(node->quorum, node->now);
    }
    detect_on_timer(node);
    stop_step(node);
}

static bool turn_writes(const struct node *node)
{
    return node->quorum != NULL && node->state != NODE_STOPPED &&
           (quorum_batch_is_open(node->quorum) || start_hlc_is_due(node));
}

static void on_turn(struct node *node)
{
    start_keep_hlc(node);
    uint64_t sequence = quorum_close_batch(node->quorum, node->now);
    if (sequence != 0) {
        memory_on_turn(node, sequence);
    }
}

static void on_durable(struct node *node, uint64_t sequence)
{
    memory_on_durable(node, sequence);
    quorum_on_durable(node->quorum, node->now, sequence);
    topology_on_durable(node, sequence);
    start_on_durable(node, sequence);
    form_on_durable(node, sequence);
    stop_on_durable(node, sequence);
    stop_step(node);
}

static void on_page(struct node *node, struct bytes path)
{
    struct buf page;

    buf_init(&page, SIZE_MAX);
    unsigned status = clients_page(node->clients, node->now, path, &page);
    struct effect *effect = effect_add(node, EFFECT_HTTP_RESPONSE);
    effect->http_response.status = status;
    effect->http_response.body = arena_copy_bytes(&node->step, buf_bytes(&page));
    buf_release(&page);
}

static void dispatch(struct node *node, const struct event *event)
{
    if (node->stop_sequence != 0 && event->type != EVENT_BATCH_END &&
        event->type != EVENT_DURABLE) {
        return; /* The clean-stop mark is written: nothing may follow it. */
    }
    switch (event->type) {
    case EVENT_START:
        node_start(node, &event->start);
        return;
    case EVENT_STOP:
        stop_begin(node);
        return;
    case EVENT_BATCH_END:
        on_turn(node);
        return;
    case EVENT_TIMER:
        on_timer(node);
        return;
    case EVENT_CLIENT_OPEN:
        clients_on_open(node->clients, node->now, event->client_open.id,
                        event->client_open.listener_mode, event->client_open.address);
        return;
    case EVENT_CLIENT_BYTES:
        clients_on_bytes(node->clients, node->now, event->client_bytes.id,
                         event->client_bytes.bytes);
        return;
    case EVENT_CLIENT_BLOCKED:
        clients_on_blocked(node->clients, node->now, event->client_blocked.id,
                           event->client_blocked.unsent_bytes);
        return;
    case EVENT_CLIENT_EOF:
        clients_on_ended(node->clients, node->now, event->client_eof.id);
        return;
    case EVENT_CLIENT_CLOSED:
        clients_on_closed(node->clients, node->now, event->client_closed.id);
        stop_step(node);
        return;
    case EVENT_PEER_OPEN:
        peers_on_open(node, &event->peer_open);
        return;
    case EVENT_PEER_FAILED:
        peers_on_failed(node, &event->peer_failed);
        return;
    case EVENT_PEER_BYTES:
        peers_on_bytes(node, &event->peer_bytes);
        return;
    case EVENT_PEER_CLOSED:
        peers_on_closed(node, event->peer_closed.id);
        return;
    case EVENT_PEER_BLOCKED:
        peers_on_blocked(node, event->peer_blocked.id, event->peer_blocked.blocked);
        return;
    case EVENT_PEER_UDP:
        detect_on_datagram(node, &event->peer_udp);
        return;
    case EVENT_PEER_LISTEN:
        operator_on_port(node, event->peer_listen.err);
        return;
    case EVENT_HTTP_REQUEST:
        on_page(node, event->http_request.path);
        return;
    case EVENT_DISK_READ:
        quorum_on_read(node->quorum, node->now, event->disk_read.id, event->disk_read.err,
                       event->disk_read.value);
        return;
    case EVENT_DISK_SCAN:
        on_scan(node, &event->disk_scan);
        return;
    case EVENT_DURABLE:
        on_durable(node, event->durable.sequence);
        return;
    case EVENT_STATS:
        node->shell = *event->stats;
        room_on_stats(node);
        return;
    }
}

static uint64_t node_deadline_ns(const struct node *node)
{
    bool waits_for_mark = node->stop_sequence != 0 && !MUTANT(stop_spins);

    if (node->state == NODE_STOPPED || waits_for_mark) {
        return UINT64_MAX; /* Time changes nothing any more; the shell bounds the stop. */
    }
    uint64_t deadline = MIN(node->peers_at_ns, detect_deadline_ns(node));
    deadline = MIN(deadline, clients_deadline_ns(node->clients));
    return MIN(deadline, quorum_deadline_ns(node->quorum));
}

/* Who was stopped, or got no time, finds that everybody's time is over, and the answers of the
 * others still in its sockets. Whoever waits for them gets that time back. */
static void give_time_back(struct node *node)
{
    uint64_t due_ns = MAX(node->peers_at_ns, node->woke_ns);
    uint64_t late_ns = node->now.ns - MIN(node->now.ns, due_ns);

    if (late_ns >= SLEPT_MS * 1000000ULL) {
        node->woke_ns = node->now.ns;
        quorum_on_resume(node->quorum, node->now, late_ns);
    }
}

void node_step(struct node *node, const struct event *event, struct effects *effects)
{
    ASSERT(event->now_ns >= node->now.ns);
    node->now = (struct now){event->now_ns, wall_now_ms(node, event)};
    node->wall_own_ms = event->wall_ms;
    arena_reset(&node->step);
    node_drop_shares(node);
    node->effects_count = 0;
    bool started = node->clients != NULL;
    if ((started && node->state != NODE_STOPPED) || event->type == EVENT_START) {
        if (started) {
            give_time_back(node);
        }
        dispatch(node, event);
        topology_catch_up(node);
        peers_flush(node);
    }
    *effects = (struct effects){
        .items = node->effects,
        .count = node->effects_count,
        .deadline_ns = node_deadline_ns(node),
        .batch_pending = turn_writes(node),
    };
}

const struct options *node_options(const struct node *node)
{
    return &node->options;
}

const struct quorum *node_quorum(const struct node *node)
{
    return node->quorum;
}
