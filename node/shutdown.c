#include "node/shutdown.h"

#include "base/time_units.h"
#include "node/wiring.h"

enum {
    ANNOUNCE_MS = 500,     /* The longest wait for the peers' acknowledgements and requests. */
    DRAIN_MS = 5000,       /* The longest wait for requests in flight. */
    REDIRECT_MS = 1000,    /* The longest wait for cluster clients to move to other nodes. */
    CLIENT_QUIET_MS = 100, /* A cluster client that is quiet for this long has moved. */
};

static uint64_t elapsed_ms(const struct node *node)
{
    ASSERT(node->env.state == NODE_STOPPING);
    return node_env_since_ms(&node->env, node->shutdown.began_ns);
}

/* Return whether the live peers know of the shutdown and have the answers to their requests, or
 * ANNOUNCE_MS has passed. The limit is needed because the peers go on writing to this replica, so
 * that under a steady load some write always waits for a sync. */
static bool peers_are_done(const struct node *node)
{
    bool all = !keyspace_awaits_disk(node->env.keyspace);

    for (uint16_t i = 0; i < node->members.count; i++) {
        const struct link_peer *peer = &node->links.peers[i];
        all = all && (!peer->live || peer->acked_ns >= node->shutdown.began_ns);
    }
    return all || elapsed_ms(node) >= ANNOUNCE_MS;
}

/* A client cannot know the outcome of a command that is in flight when its connection closes. A
 * cluster client that receives MOVED instead continues at another node and sends nothing more. */
static bool clients_have_moved(const struct node *node)
{
    return clients_are_redirected(node->clients, node->env.now.ns - CLIENT_QUIET_MS * NS_PER_MS) ||
           elapsed_ms(node) >= REDIRECT_MS;
}

static bool is_drained(const struct node *node)
{
    return clients_are_idle(node->clients) && keyspace_idle(node->env.keyspace) &&
           peers_are_done(node) &&
           (!pubsub_bus_is_busy(&node->bus) || elapsed_ms(node) >= DRAIN_MS);
}

static void stop(struct node *node)
{
    (void)node_env_effect(&node->env, EFFECT_STOPPED);
    node_env_move(&node->env, NODE_STOPPED);
}

void shutdown_begin(struct node *node)
{
    struct node_env *env = &node->env;

    if (env->state < NODE_BOOTSTRAPPING) {
        stop(node); /* This process has not acknowledged anything yet. */
        return;
    }
    if (env->state != NODE_STOPPING) {
        bool was_serving = view_cache_get(&node->view)->serving;
        node_env_log(env, LOG_INFO, "stopping: finishing the requests in flight");
        node_env_move(env, NODE_STOPPING);
        node_env_mark(env, DIRTY_VIEW);
        node->shutdown.began_ns = env->now.ns;
        pubsub_bus_drain(&node->bus);
        heartbeat_ping_all(&node->heartbeat);
        clients_drain(node->clients, env->now, was_serving);
        keyspace_drain(env->keyspace, env->now, node_env_after_ns(env, DRAIN_MS));
    }
    shutdown_step(node);
}

static void on_delay_end(void *context, struct timer *timer)
{
    struct node *node = context;

    timer_cancel(node->env.timers, timer);
    if (node->env.state == NODE_SERVING) {
        shutdown_begin(node);
    }
}

void shutdown_announce(struct node *node)
{
    struct node_env *env = &node->env;
    uint32_t delay_ms = env->options.shutdown_delay_ms;

    if (node->shutdown.is_announced) {
        return;
    }
    node->shutdown.is_announced = true;
    if (delay_ms == 0 || env->state != NODE_SERVING || !view_cache_get(&node->view)->ready) {
        shutdown_begin(node);
        return;
    }
    node_env_log_change(env, LOG_INFO, "this node gives up its clients, and stops in %u ms",
                        delay_ms);
    member_health_announce_stop(&node->health);
    node->shutdown.delay = (struct timer){.fire = on_delay_end, .context = node};
    timer_set(env->timers, &node->shutdown.delay, node_env_after_ns(env, delay_ms));
}

void shutdown_step(struct node *node)
{
    if (node->env.state != NODE_STOPPING || shutdown_is_final(node) || !is_drained(node)) {
        return;
    }
    if (!clients_have_moved(node)) {
        clients_close_standalone(node->clients, node->env.now);
        return;
    }
    liveness_leave(&node->liveness);
    link_shut_down(&node->links);
    peer_record_flush(&node->records);
    clock_skew_store(&node->clock_skew);
    actor_mark_clean_stop(&node->actor);
    node->shutdown.mark_sequence = keyspace_sequence(node->env.keyspace);
    ASSERT(shutdown_is_final(node));
}

bool shutdown_is_final(const struct node *node)
{
    return node->shutdown.mark_sequence != 0;
}

void shutdown_on_durable(struct node *node, uint64_t sequence)
{
    if (shutdown_is_final(node) && sequence >= node->shutdown.mark_sequence) {
        stop(node);
    }
}
