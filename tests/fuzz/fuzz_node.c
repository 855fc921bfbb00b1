#include "tests/fuzz/fuzz_node.h"

#include "base/refbuf.h"
#include "base/time_units.h"

#include <string.h>

enum { STEPS_MAX = 1000000 };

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

/* The fuzzer is at the other end of every connection, so the cluster executes the rest only. */
static bool on_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct fuzz_node *node = CONTAINER_OF(cluster, struct fuzz_node, cluster);

    (void)index;
    switch (effect->type) {
    case EFFECT_CLIENT_SEND:
        ASSERT(effect->client_send.share == NULL ||
               refbuf_contains(effect->client_send.share, effect->client_send.bytes));
        buf_put_bytes(&stream_of(node->clients, effect->client_send.id)->out,
                      effect->client_send.bytes);
        return false;
    case EFFECT_CLIENT_CLOSE:
        stream_of(node->clients, effect->client_close.id)->closed = true;
        return false;
    case EFFECT_CLIENT_PAUSE:
        stream_of(node->clients, effect->client_pause.id)->paused = effect->client_pause.paused;
        return false;
    case EFFECT_PEER_SEND:
        buf_put_bytes(&stream_of(node->peers, effect->peer_send.id)->out, effect->peer_send.bytes);
        return false;
    case EFFECT_PEER_CLOSE:
        stream_of(node->peers, effect->peer_close.id)->closed = true;
        return false;
    case EFFECT_PEER_UDP:
    case EFFECT_PEER_DIAL:
        return false;
    case EFFECT_LOG:
        ASSERT(effect->log.text != NULL);
        return true;
    case EFFECT_STOPPED:
        node->stopped = true;
        return true;
    case EFFECT_REJOIN:
    case EFFECT_FATAL:
        ASSERT(strlen(effect->type == EFFECT_FATAL ? effect->fatal.text : effect->rejoin.address) >
               0);
        node->fatal = true;
        node->is_too_old = effect->type == EFFECT_FATAL &&
                           strstr(effect->fatal.text, "requires feature level") != NULL;
        return true;
    case EFFECT_DISK_CORRUPT:
        node->fatal = true;
        return true;
    default:
        return true;
    }
}

static void step(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects)
{
    struct fuzz_node *node = CONTAINER_OF(cluster, struct fuzz_node, cluster);

    ASSERT(++node->steps < STEPS_MAX); /* Detects a livelock inside the node. */
    node_step(cluster->hosts[index].core, event, effects);
}

void fuzz_node_deliver(struct fuzz_node *node, struct event *event)
{
    cluster_deliver(&node->cluster, 0, event);
}

bool fuzz_node_some(struct fuzz_node *node)
{
    size_t count = node->cluster.events.count;

    if (node->eager || count == 0) {
        return cluster_step(&node->cluster, node->cluster.now_ns);
    }
    cluster_step_event(&node->cluster, (size_t)prng_below(&node->prng, count));
    return true;
}

void fuzz_node_settle(struct fuzz_node *node)
{
    while (fuzz_node_some(node)) {
    }
}

void fuzz_node_pass(struct fuzz_node *node, uint64_t ms)
{
    cluster_run(&node->cluster, ms * NS_PER_MS);
}

/* ---- Start and stop ---- */

void fuzz_node_start(struct fuzz_node *node, const struct options *options, struct storage *storage,
                     const struct commit_marker *commit_marker, uint64_t seed)
{
    struct cluster *cluster = &node->cluster;

    *node = (struct fuzz_node){.storage = storage, .eager = seed == 0};
    prng_init(&node->prng, seed);
    for (unsigned i = 0; i < FUZZ_STREAMS; i++) {
        buf_init(&node->clients[i].out, SIZE_MAX);
        buf_init(&node->peers[i].out, SIZE_MAX);
    }
    cluster_init(cluster, 1);
    *cluster->options = *options;
    cluster->hooks = (struct cluster_hooks){.step = step, .effect = on_effect};
    cluster->now_ns = NS_PER_SECOND;
    cluster->overdue_ns = 0;

    struct host *host = node->host = &cluster->hosts[0];
    memcpy(host->name, options->node_name, sizeof(host->name) - 1);
    memcpy(host->address, options->peer_listen, sizeof(host->address) - 1);
    host->is_initial = true;
    host->sync_ns = host->read_ns = host->scan_ns = 0;
    storage_close(host->directory.storage);
    host->directory = (struct directory){.storage = storage, .has_marker = commit_marker != NULL};
    if (commit_marker != NULL) {
        host->directory.marker = *commit_marker;
    }
    cluster_start(cluster, 0);
    fuzz_node_settle(node);
}

void fuzz_node_release(struct fuzz_node *node)
{
    for (unsigned i = 0; i < FUZZ_STREAMS; i++) {
        buf_release(&node->clients[i].out);
        buf_release(&node->peers[i].out);
    }
    cluster_kill(&node->cluster, 0, false /* power */);
    (void)cluster_take_directory(&node->cluster, 0);
    cluster_release(&node->cluster);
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
        cluster_send(&node->cluster, 0, id, bytes);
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
        cluster_disconnect(&node->cluster, 0, id);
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
