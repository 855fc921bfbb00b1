#include "tests/bench/instructions/cluster.h"

#include "base/prng.h"
#include "node/node.h"
#include "storage/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <valgrind/callgrind.h>

enum {
    NODES = 3,
    TICK_NS = 100000,       /* The duration of a message, a disk request or a sync. */
    FIRST_CLIENT = 1 << 20, /* Client ids lie above the ids of peer connections. */
    BOOTSTRAP_MS = 3000,
    REPLY_MAX_MS = 10000,
};

static const char *const ADDRESSES[NODES] = {"10.0.0.1:8379", "10.0.0.2:8379", "10.0.0.3:8379"};

/* An event that a node receives in the next tick. */
struct pending {
    struct pending *next;
    unsigned node;
    struct event event;
};

struct cluster {
    struct node *nodes[NODES];
    struct storage *stores[NODES];
    uint64_t deadlines_ns[NODES];
    bool is_active[NODES]; /* The node has handled an event in this tick. */
    uint64_t now_ns, dials;
    struct pending *first, **last;
    struct arena arenas[2]; /* The events of even and of odd ticks. */
    struct buf replies[CLUSTER_CLIENTS];
};

NORETURN static void fail(const char *what, struct bytes detail)
{
    fprintf(stderr, "instructions: %s: %.*s\n", what, (int)detail.size, (const char *)detail.data);
    abort();
}

static struct arena *tick_arena(struct cluster *cluster)
{
    return &cluster->arenas[cluster->now_ns / TICK_NS % 2];
}

/* Queue an event of `type` for `node`, and return it for the caller to fill in. */
static struct event *post(struct cluster *cluster, unsigned node, enum event_type type)
{
    struct pending *pending = arena_alloc_zero(tick_arena(cluster), sizeof(*pending));

    pending->node = node;
    pending->event.type = type;
    *cluster->last = pending;
    cluster->last = &pending->next;
    return &pending->event;
}

/* A connection id is 16 * dial number + 4 * local node + remote node. Return the other end's id. */
static uint64_t remote_id(uint64_t id)
{
    return id / 16 * 16 + id % 4 * 4 + id / 4 % 4;
}

static void dial(struct cluster *cluster, unsigned from, uint16_t to)
{
    uint64_t id = ++cluster->dials * 16 + from * 4 + to;

    post(cluster, to, EVENT_PEER_OPEN)->peer_open =
        (struct event_peer_open){remote_id(id), MEMBER_NONE, ADDRESSES[from], ADDRESSES[to]};
    post(cluster, from, EVENT_PEER_OPEN)->peer_open =
        (struct event_peer_open){id, to, ADDRESSES[to], ADDRESSES[from]};
}

static void read_record(struct cluster *cluster, unsigned node, const struct effect_disk_read *read)
{
    struct event_disk_read *result = &post(cluster, node, EVENT_DISK_READ)->disk_read;
    struct buf value;

    buf_init(&value, SIZE_MAX);
    result->id = read->id;
    result->err =
        storage_get(cluster->stores[node], read->family, read->key, STORAGE_TIER_ALL, &value);
    result->value = arena_copy_bytes(tick_arena(cluster), buf_bytes(&value));
    buf_release(&value);
}

static void scan_range(struct cluster *cluster, unsigned node, const struct effect_disk_scan *scan)
{
    struct event_disk_scan *result = &post(cluster, node, EVENT_DISK_SCAN)->disk_scan;
    struct storage_entry *entries = NULL;

    result->id = scan->id;
    result->err = storage_scan(cluster->stores[node], &scan->range, tick_arena(cluster), &entries,
                               &result->entries_count, &result->more);
    result->entries = entries;
}

static void execute(struct cluster *cluster, unsigned node, const struct effect *effect)
{
    struct storage *store = cluster->stores[node];

    switch (effect->type) {
    case EFFECT_CLIENT_SEND:
        buf_put_bytes(&cluster->replies[effect->client_send.id - FIRST_CLIENT],
                      effect->client_send.bytes);
        break;
    case EFFECT_PEER_DIAL:
        dial(cluster, node, effect->peer_dial.member);
        break;
    case EFFECT_PEER_SEND:
        post(cluster, effect->peer_send.id % 4, EVENT_PEER_BYTES)->peer_bytes =
            (struct connection_bytes){
                remote_id(effect->peer_send.id),
                arena_copy_bytes(tick_arena(cluster), effect->peer_send.bytes)};
        break;
    case EFFECT_PEER_CLOSE:
        post(cluster, effect->peer_close.id % 4, EVENT_PEER_CLOSED)->peer_closed.id =
            remote_id(effect->peer_close.id);
        break;
    case EFFECT_DISK_READ:
        read_record(cluster, node, &effect->disk_read);
        break;
    case EFFECT_DISK_SCAN:
        scan_range(cluster, node, &effect->disk_scan);
        break;
    case EFFECT_DISK_PUT:
        storage_put(store, effect->disk_put.family, effect->disk_put.key, effect->disk_put.value);
        break;
    case EFFECT_DISK_DELETE:
        storage_delete(store, effect->disk_delete.family, effect->disk_delete.key);
        break;
    case EFFECT_DISK_COMMIT:
        ASSERT(storage_commit(store) == OK);
        ASSERT(storage_sync(store) == OK);
        post(cluster, node, EVENT_DURABLE)->durable.sequence = effect->disk_commit.sequence;
        break;
    case EFFECT_FATAL:
        fail("a node stopped", bytes_of(effect->fatal.text));
    default: /* Logs and the like do not affect a request. */
        break;
    }
}

static void deliver(struct cluster *cluster, unsigned node, struct event *event)
{
    struct effects effects;

    event->now_ns = cluster->now_ns;
    event->wall_ms = 1750000000000 + (int64_t)(cluster->now_ns / 1000000);
    CALLGRIND_TOGGLE_COLLECT;
    node_step(cluster->nodes[node], event, &effects);
    CALLGRIND_TOGGLE_COLLECT;
    cluster->deadlines_ns[node] = effects.deadline_ns;
    cluster->is_active[node] = event->type != EVENT_BATCH_END;
    for (size_t i = 0; i < effects.count; i++) {
        execute(cluster, node, &effects.items[i]);
    }
}

/* Run one iteration of every node's event loop. */
static void tick(struct cluster *cluster)
{
    struct pending *due = cluster->first;

    cluster->first = NULL;
    cluster->last = &cluster->first;
    cluster->now_ns += TICK_NS;
    arena_reset(tick_arena(cluster));
    for (; due != NULL; due = due->next) {
        deliver(cluster, due->node, &due->event);
    }
    for (unsigned node = 0; node < NODES; node++) {
        if (cluster->deadlines_ns[node] <= cluster->now_ns) {
            deliver(cluster, node, &(struct event){.type = EVENT_TIMER});
        }
        if (cluster->is_active[node]) {
            deliver(cluster, node, &(struct event){.type = EVENT_BATCH_END});
        }
    }
}

static void set_option(struct options *options, const char *key, const char *value)
{
    struct buf error;

    buf_init(&error, SIZE_MAX);
    if (options_set(options, key, value, &error) != OK) {
        fail(key, buf_bytes(&error));
    }
    buf_release(&error);
}

static void start_node(struct cluster *cluster, unsigned node)
{
    struct options *options = mem_alloc(sizeof(*options));
    struct arena *arena = tick_arena(cluster);
    uint64_t *seed = ARENA_ARRAY(arena, uint64_t, 4);
    struct prng prng;

    options_init(options);
    set_option(options, "node-name", arena_printf(arena, "n%u", node + 1));
    set_option(options, "peer-listen", ADDRESSES[node]);
    set_option(options, "initial-members",
               arena_printf(arena, "n1@%s,n2@%s,n3@%s", ADDRESSES[0], ADDRESSES[1], ADDRESSES[2]));
    set_option(options, "cache-bytes", "1gb"); /* The shell would derive it from the machine. */
    options->gossip.probe_ms = 0;              /* The harness delivers no datagrams. */
    options->secret_size = 32;
    memset(options->secret, 's', options->secret_size);
    cluster->nodes[node] = node_new(options);
    mem_free(options);

    cluster->stores[node] = memory_new();
    prng_init(&prng, node);
    for (size_t i = 0; i < 4; i++) {
        seed[i] = prng_next(&prng);
    }
    post(cluster, node, EVENT_START)->start.seed = (const uint8_t *)seed;
}

struct cluster *cluster_new(void)
{
    struct cluster *cluster = mem_alloc_zero(1, sizeof(*cluster));

    cluster->last = &cluster->first;
    arena_init(&cluster->arenas[0], 1 << 16);
    arena_init(&cluster->arenas[1], 1 << 16);
    for (unsigned node = 0; node < NODES; node++) {
        start_node(cluster, node);
    }
    cluster_run(cluster, BOOTSTRAP_MS);
    for (unsigned client = 0; client < CLUSTER_CLIENTS; client++) {
        buf_init(&cluster->replies[client], SIZE_MAX);
        post(cluster, 0, EVENT_CLIENT_OPEN)->client_open =
            (struct event_client_open){.id = FIRST_CLIENT + client, .address = "10.0.0.9:50000"};
    }
    return cluster;
}

void cluster_free(struct cluster *cluster)
{
    for (unsigned node = 0; node < NODES; node++) {
        node_free(cluster->nodes[node]);
        storage_close(cluster->stores[node]);
    }
    for (unsigned client = 0; client < CLUSTER_CLIENTS; client++) {
        buf_release(&cluster->replies[client]);
    }
    arena_release(&cluster->arenas[0]);
    arena_release(&cluster->arenas[1]);
    mem_free(cluster);
}

void cluster_call(struct cluster *cluster, const struct buf *requests, struct bytes expected)
{
    uint64_t deadline_ns = cluster->now_ns + (uint64_t)REPLY_MAX_MS * 1000000;

    for (unsigned client = 0; client < CLUSTER_CLIENTS; client++) {
        buf_clear(&cluster->replies[client]);
        post(cluster, 0, EVENT_CLIENT_BYTES)->client_bytes =
            (struct connection_bytes){FIRST_CLIENT + client, buf_bytes(&requests[client])};
    }
    for (unsigned client = 0; client < CLUSTER_CLIENTS; client++) {
        const struct buf *reply = &cluster->replies[client];
        while (reply->size < expected.size && cluster->now_ns < deadline_ns) {
            tick(cluster);
        }
        if (!bytes_equal(buf_bytes(reply), expected)) {
            fail("unexpected reply", buf_bytes(reply));
        }
    }
}

void cluster_run(struct cluster *cluster, uint64_t ms)
{
    for (uint64_t end_ns = cluster->now_ns + ms * 1000000; cluster->now_ns < end_ns;) {
        tick(cluster);
    }
}
