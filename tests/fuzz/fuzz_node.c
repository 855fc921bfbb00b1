#include "tests/fuzz/fuzz_node.h"

#include "base/refbuf.h"
#include "storage/memory.h"

#include <string.h>

static const int64_t WALL_START_MS = 1750000000000; /* Some day in 2025. */
static const uint64_t START_NS = 1000000000;

enum { VALUE_MAX = 64 << 20, STEPS_MAX = 1000000 };

struct fuzz_read {
    bool is_scan;
    uint64_t id;
    struct bytes key;
    struct storage_range range;
    struct arena arena;
};

void fuzz_node_options(struct options *options)
{
    options_init(options);
    memcpy(options->node_name, "n1", 3);
    options->partitions = 8;
    options->cache_bytes = 1024 * 1024;
    options->max_value_bytes = 64 * 1024;
    options->max_request_bytes = 256 * 1024;
    options->requests_max = 64;
    options->client_pipeline_max = 16;
}

/* ---- Effects ---- */

static struct fuzz_stream *stream_of(struct fuzz_stream *streams, uint64_t id)
{
    ASSERT(id < FUZZ_STREAMS);
    ASSERT(streams[id].open);
    ASSERT(!streams[id].closed); /* Nothing may follow a close. */
    return &streams[id];
}

static void read_begin(struct fuzz_node *node, const struct effect *effect)
{
    struct fuzz_read *read = mem_alloc_zero(1, sizeof(*read));

    arena_init(&read->arena, 512);
    read->is_scan = effect->type == EFFECT_DISK_SCAN;
    if (read->is_scan) {
        read->id = effect->disk_scan.id;
        read->range = effect->disk_scan.range;
        read->range.from = arena_copy_bytes(&read->arena, effect->disk_scan.range.from);
        read->range.to = arena_copy_bytes(&read->arena, effect->disk_scan.range.to);
    } else {
        read->id = effect->disk_read.id;
        read->range.family = effect->disk_read.family;
        read->key = arena_copy_bytes(&read->arena, effect->disk_read.key);
    }
    if (node->reads_count == node->reads_capacity) {
        node->reads_capacity = MAX((size_t)16, node->reads_capacity * 2);
        node->reads = mem_resize(node->reads, node->reads_capacity * sizeof(struct fuzz_read *));
    }
    node->reads[node->reads_count++] = read;
}

static void carry_out(struct fuzz_node *node, const struct effect *effect)
{
    switch (effect->type) {
    case EFFECT_CLIENT_SEND:
        ASSERT(effect->client_send.share == NULL ||
               refbuf_contains(effect->client_send.share, effect->client_send.bytes));
        buf_put_bytes(&stream_of(node->clients, effect->client_send.id)->out,
                      effect->client_send.bytes);
        return;
    case EFFECT_CLIENT_CLOSE:
        stream_of(node->clients, effect->client_close.id)->closed = true;
        return;
    case EFFECT_CLIENT_PAUSE:
        stream_of(node->clients, effect->client_pause.id)->paused = effect->client_pause.paused;
        return;
    case EFFECT_PEER_SEND:
        buf_put_bytes(&stream_of(node->peers, effect->peer_send.id)->out, effect->peer_send.bytes);
        return;
    case EFFECT_PEER_CLOSE:
        stream_of(node->peers, effect->peer_close.id)->closed = true;
        return;
    case EFFECT_DISK_READ:
    case EFFECT_DISK_SCAN:
        read_begin(node, effect);
        return;
    case EFFECT_DISK_PUT:
        storage_put(node->storage, effect->disk_put.family, effect->disk_put.key,
                    effect->disk_put.value);
        return;
    case EFFECT_DISK_DELETE:
        storage_delete(node->storage, effect->disk_delete.family, effect->disk_delete.key);
        return;
    case EFFECT_DISK_COMMIT:
        ASSERT(storage_commit(node->storage) == OK);
        ASSERT(effect->disk_commit.sequence > node->committed);
        node->committed = effect->disk_commit.sequence;
        node->commit_marker = *effect->disk_commit.commit_marker;
        return;
    case EFFECT_DISK_SNAPSHOT: /* Scans read the latest commit instead. */
        return;
    case EFFECT_DISK_CORRUPT:
        node->fatal = true;
        return;
    case EFFECT_LOG:
        ASSERT(effect->log.text != NULL);
        node->logged++;
        return;
    case EFFECT_STOPPED:
        node->stopped = true;
        return;
    case EFFECT_REJOIN:
    case EFFECT_FATAL:
        ASSERT(strlen(effect->type == EFFECT_FATAL ? effect->fatal.text : effect->rejoin.address) >
               0);
        node->fatal = true;
        return;
    case EFFECT_PEER_UDP:
    case EFFECT_HTTP_RESPONSE:
    case EFFECT_PEER_LISTEN:
    case EFFECT_PEER_DIAL:
        return; /* There is no peer to receive it. */
    }
}

void fuzz_node_deliver(struct fuzz_node *node, struct event *event)
{
    struct effects effects;

    if (node->fatal || node->stopped) {
        return;
    }
    ASSERT(++node->steps < STEPS_MAX); /* Detects a livelock inside the node. */
    event->now_ns = node->now_ns;
    event->wall_ms = WALL_START_MS + (int64_t)(node->now_ns / 1000000);
    node_step(node->core, event, &effects);
    for (size_t i = 0; i < effects.count; i++) {
        carry_out(node, &effects.items[i]);
    }
    node->deadline_ns = effects.deadline_ns;
}

/* ---- Pending I/O ---- */

static void read_free(struct fuzz_read *read)
{
    arena_release(&read->arena);
    mem_free(read);
}

static void read_end(struct fuzz_node *node, size_t index)
{
    struct fuzz_read *read = node->reads[index];
    struct storage_entry *entries = NULL;
    struct event event;
    struct buf value;

    buf_init(&value, VALUE_MAX);
    node->reads_count--;
    memmove(node->reads + index, node->reads + index + 1,
            (node->reads_count - index) * sizeof(struct fuzz_read *));
    if (read->is_scan) {
        event = (struct event){.type = EVENT_DISK_SCAN, .disk_scan = {.id = read->id}};
        event.disk_scan.err = storage_scan(node->storage, &read->range, &read->arena, &entries,
                                           &event.disk_scan.entries_count, &event.disk_scan.more);
        event.disk_scan.entries = entries;
    } else {
        event = (struct event){.type = EVENT_DISK_READ, .disk_read = {.id = read->id}};
        event.disk_read.err =
            storage_get(node->storage, read->range.family, read->key, STORAGE_TIER_ALL, &value);
        event.disk_read.value = buf_bytes(&value);
    }
    fuzz_node_deliver(node, &event);
    buf_release(&value);
    read_free(read);
}

static void turn(struct fuzz_node *node)
{
    fuzz_node_deliver(node, &(struct event){.type = EVENT_BATCH_END});
}

static void sync(struct fuzz_node *node)
{
    ASSERT(storage_sync(node->storage) == OK);
    node->durable = node->committed;
    fuzz_node_deliver(
        node, &(struct event){.type = EVENT_DURABLE, .durable = {.sequence = node->durable}});
}

bool fuzz_node_some(struct fuzz_node *node)
{
    bool reading = node->reads_count > 0, syncing = node->durable < node->committed;

    if (reading && (node->eager || !syncing || prng_chance(&node->prng, 2))) {
        read_end(node, node->eager ? 0 : (size_t)prng_below(&node->prng, node->reads_count));
        return true;
    }
    if (syncing) {
        sync(node);
        return true;
    }
    uint64_t committed = node->committed;
    turn(node);
    return node->committed > committed || node->reads_count > 0;
}

void fuzz_node_settle(struct fuzz_node *node)
{
    for (;;) {
        turn(node);
        if (node->fatal || node->stopped) {
            return;
        }
        if (fuzz_node_some(node)) {
            continue;
        }
        if (node->deadline_ns > node->now_ns) {
            return;
        }
        /* Transactions advance through a timer that is due at once. */
        fuzz_node_deliver(node, &(struct event){.type = EVENT_TIMER});
    }
}

void fuzz_node_pass(struct fuzz_node *node, uint64_t ms)
{
    uint64_t until_ns = node->now_ns + ms * 1000000;

    while (!node->fatal && !node->stopped && node->deadline_ns <= until_ns) {
        node->now_ns = MAX(node->now_ns + 1, node->deadline_ns);
        fuzz_node_deliver(node, &(struct event){.type = EVENT_TIMER});
        fuzz_node_settle(node);
    }
    node->now_ns = MAX(node->now_ns, until_ns);
}

/* ---- Start and stop ---- */

void fuzz_node_start(struct fuzz_node *node, const struct options *options, struct storage *storage,
                     const struct commit_marker *commit_marker, uint64_t seed)
{
    static const uint8_t SEED[32] = "the same for every run of a test";

    *node = (struct fuzz_node){
        .storage = storage, .eager = seed == 0, .now_ns = START_NS, .deadline_ns = UINT64_MAX};
    prng_init(&node->prng, seed);
    for (unsigned i = 0; i < FUZZ_STREAMS; i++) {
        buf_init(&node->clients[i].out, SIZE_MAX);
        buf_init(&node->peers[i].out, SIZE_MAX);
    }
    node->core = node_new(options);
    fuzz_node_deliver(node,
                      &(struct event){.type = EVENT_START,
                                      .start = {.seed = SEED, .commit_marker = commit_marker}});
    fuzz_node_settle(node);
}

void fuzz_node_release(struct fuzz_node *node)
{
    for (size_t i = 0; i < node->reads_count; i++) {
        read_free(node->reads[i]);
    }
    mem_free(node->reads);
    for (unsigned i = 0; i < FUZZ_STREAMS; i++) {
        buf_release(&node->clients[i].out);
        buf_release(&node->peers[i].out);
    }
    node_free(node->core);
}

void fuzz_client_open(struct fuzz_node *node, uint64_t id, enum listener_mode listener_mode)
{
    ASSERT(!node->clients[id].open);
    node->clients[id].open = true;
    fuzz_node_deliver(node, &(struct event){.type = EVENT_CLIENT_OPEN,
                                            .client_open = {.id = id,
                                                            .listener_mode = listener_mode,
                                                            .address = "127.0.0.1:50000"}});
}

void fuzz_client_bytes(struct fuzz_node *node, uint64_t id, struct bytes bytes)
{
    ASSERT(node->clients[id].open);
    if (!node->clients[id].closed) {
        fuzz_node_deliver(node, &(struct event){.type = EVENT_CLIENT_BYTES,
                                                .client_bytes = {.id = id, .bytes = bytes}});
    }
}

void fuzz_client_close(struct fuzz_node *node, uint64_t id)
{
    ASSERT(node->clients[id].open);
    if (!node->clients[id].closed && id % 2 == 0) { /* The node might still have read from it. */
        fuzz_node_deliver(node,
                          &(struct event){.type = EVENT_CLIENT_EOF, .client_eof = {.id = id}});
    }
    if (!node->clients[id].closed) {
        fuzz_node_deliver(
            node, &(struct event){.type = EVENT_CLIENT_CLOSED, .client_closed = {.id = id}});
    }
    buf_clear(&node->clients[id].out);
    node->clients[id].open = node->clients[id].closed = node->clients[id].paused = false;
}

void fuzz_peer_open(struct fuzz_node *node, uint64_t id)
{
    ASSERT(!node->peers[id].open);
    node->peers[id].open = true;
    fuzz_node_deliver(
        node, &(struct event){
                  .type = EVENT_PEER_OPEN,
                  .peer_open = {.id = id, .member = MEMBER_NONE, .address = "127.0.0.1:50001"}});
}

void fuzz_peer_bytes(struct fuzz_node *node, uint64_t id, struct bytes bytes)
{
    ASSERT(node->peers[id].open);
    if (!node->peers[id].closed) {
        fuzz_node_deliver(node, &(struct event){.type = EVENT_PEER_BYTES,
                                                .peer_bytes = {.id = id, .bytes = bytes}});
    }
}

void fuzz_peer_close(struct fuzz_node *node, uint64_t id)
{
    ASSERT(node->peers[id].open);
    if (!node->peers[id].closed) {
        fuzz_node_deliver(node,
                          &(struct event){.type = EVENT_PEER_CLOSED, .peer_closed = {.id = id}});
    }
    buf_clear(&node->peers[id].out);
    node->peers[id].open = node->peers[id].closed = false;
}
